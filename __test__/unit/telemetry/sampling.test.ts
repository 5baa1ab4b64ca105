/** What samplers see, what recorded spans get, and what the others are spared. */
import assert from 'node:assert/strict'
import { channel } from 'node:diagnostics_channel'
import { type TestContext, after, before, describe, it } from 'node:test'
import type { Attributes, Link } from '@opentelemetry/api'
import { SpanStatusCode, context, metrics, propagation, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } from '@opentelemetry/core'
import type { Histogram } from '@opentelemetry/sdk-metrics'
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics'
import type { Sampler } from '@opentelemetry/sdk-trace-base'
import {
  BasicTracerProvider,
  InMemorySpanExporter,
  SamplingDecision,
  SimpleSpanProcessor
} from '@opentelemetry/sdk-trace-base'
import { ClientRegistry } from '../../../ts/client/client-registry.js'
import { observed } from '../../../ts/consumer/listener/observed.js'
import type { ProcessEvent } from '../../../ts/consumer/listener/process-event.js'
import { CONCURRENT_STATUSES, statusReader } from '../../../ts/consumer/listener/results.js'
import { ConsumerHooks } from '../../../ts/consumer/member/hooks.js'
import type { MessageExt } from '../../../ts/message/message-ext.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import { Message } from '../../../ts/message/message.js'
import { decodeProperties } from '../../../ts/message/properties.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { Producer } from '../../../ts/producer/producer.js'
import { type InstrumentOptions, instrument } from '../../../ts/telemetry/opentelemetry.js'
import { FakeRemoting } from '../../support/fakes/fake-remoting.js'

const { NOT_RECORD, RECORD_AND_SAMPLED } = SamplingDecision
const TRACE_ID = '0af7651916cd43dd8448eb211c80319c'
const CARRIED: Readonly<Record<string, string>> = {
  traceparent: `00-${TRACE_ID}-b7ad6b7169203331-01`,
  baggage: 'tenant=t1'
}
const SYSTEM = { 'messaging.system': 'rocketmq', 'messaging.system.name': 'rocketmq' }
const OF_CALL = {
  ...SYSTEM,
  'messaging.operation.name': 'process',
  'messaging.operation.type': 'process',
  'messaging.destination.name': 'T',
  'messaging.consumer.group.name': 'cg',
  'messaging.destination.partition.id': 'a:2'
}

/** Attributes of RocketMQ, each under its current and its deprecated name. */
function underBothNames(attributes: Attributes): Attributes {
  const entries = Object.entries(attributes)
  const withPrefix = (prefix: string) => entries.map(([name, value]) => [prefix + name, value] as const)
  return Object.fromEntries([...withPrefix('rocketmq.'), ...withPrefix('messaging.rocketmq.')])
}

/** Instruments the process for one test, with a sampler that notes what it sees. */
function instrumented(t: TestContext, decision: SamplingDecision, options: InstrumentOptions = {}) {
  const asked: { attributes: Attributes; links: Link[] }[] = []
  const sampler: Sampler = {
    shouldSample(_context, _traceId, _name, _kind, attributes, links) {
      asked.push({ attributes: { ...attributes }, links })
      return { decision }
    }
  }
  const spans = new InMemorySpanExporter()
  const tracerProvider = new BasicTracerProvider({ sampler, spanProcessors: [new SimpleSpanProcessor(spans)] })
  const { disable } = instrument({ tracerProvider, ...options })
  t.after(disable)
  return { asked, spans, disable }
}

/** A stand-in for a received message, which notes the fields and properties that are read. */
function received(reads: string[] = []): MessageExt {
  const getProperty = (name: string): string | undefined => (reads.push(name), CARRIED[name])
  const fields = { topic: 'T', msgId: 'id', tags: 'paid', keys: 'k1 k2', orderingKey: 'o', bodyLength: 4, getProperty }
  return new Proxy(fields as unknown as MessageExt, {
    get(target, name) {
      if (name !== 'getProperty') reads.push(String(name))
      return Reflect.get(target, name)
    }
  })
}

/** Calls a listener as a consumer does. */
function call(listener: () => unknown, messages = [received()]): unknown {
  const consumer = {
    clientId: 'client',
    consumerGroup: 'shop%cg',
    namespace: 'shop',
    timeoutMs: 60_000,
    hooks: new ConsumerHooks(assert.ifError),
    statusOf: statusReader(CONCURRENT_STATUSES, false, assert.ifError)
  }
  const { signal } = new AbortController()
  const callContext = { messageQueue: new MessageQueue('T', 'a', 2), signal, timeoutSignal: signal }
  return observed(listener, CONCURRENT_STATUSES, consumer)(messages, callContext)
}

async function startProducer(
  t: TestContext,
  options: Partial<ProducerOptions> = {}
): Promise<{ producer: Producer; remoting: FakeRemoting }> {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 1 } })
  remoting.onSend = ({ pending }) => pending.onSent(0, 0, 0, 0, '0A00000100002A9F0000000000000001', true, undefined)
  const producer = new Producer(
    { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', ...options },
    new ClientRegistry(() => remoting)
  )
  await producer.start()
  t.after(() => producer.shutdown())
  return { producer, remoting }
}

class Reader extends MetricReader {
  protected async onShutdown(): Promise<void> {}
  protected async onForceFlush(): Promise<void> {}

  /** The attributes of each series, with its sum or its number of measurements. */
  async counts(name: string): Promise<[Attributes, number][]> {
    const { resourceMetrics } = await this.collect()
    const all = resourceMetrics.scopeMetrics.flatMap(scope => scope.metrics)
    const points = all.find(({ descriptor }) => descriptor.name === name)?.dataPoints ?? []
    return points.map(({ attributes, value }) => [
      attributes,
      typeof value === 'number' ? value : (value as Histogram).count
    ])
  }
}

before(() => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  const propagators = [new W3CTraceContextPropagator(), new W3CBaggagePropagator()]
  propagation.setGlobalPropagator(new CompositePropagator({ propagators }))
})
after(() => (context.disable(), propagation.disable()))

describe('a listener call', () => {
  it('runs in its span and in the wrapper that a subscriber has set', t => {
    instrumented(t, RECORD_AND_SAMPLED)
    const seen: unknown[] = []
    function wrap(event: unknown): void {
      ;(event as ProcessEvent).within = listener => (seen.push('wrapper'), listener())
    }
    const start = channel('tracing:rocketmq-native:process:start')
    start.subscribe(wrap)
    t.after(() => start.unsubscribe(wrap))
    call(() => void seen.push(trace.getActiveSpan()?.isRecording()))
    assert.deepEqual(seen, ['wrapper', true])
  })

  it('shows a sampler its links, and all attributes of its span', t => {
    const { asked, spans } = instrumented(t, RECORD_AND_SAMPLED)
    call(() => undefined)
    call(() => undefined, [received(), received()])
    const common = { ...OF_CALL, 'messaging.client.id': 'client', ...underBothNames({ namespace: 'shop' }) }
    const single = {
      ...common,
      'messaging.message.body.size': 4,
      'messaging.message.id': 'id',
      ...underBothNames({ 'message.tag': 'paid', 'message.keys': ['k1', 'k2'], 'message.group': 'o' })
    }
    const batch = { ...common, 'messaging.message.body.size': 8, 'messaging.batch.message_count': 2 }
    assert.deepEqual(
      asked.map(({ attributes, links }) => [attributes, links.map(link => link.context.traceId)]),
      [
        [single, [TRACE_ID]],
        [batch, [TRACE_ID, TRACE_ID]]
      ]
    )
    assert.deepEqual(
      spans.getFinishedSpans().map(({ attributes }) => attributes),
      [single, batch]
    )
  })

  it('that is not sampled reads each field once, and its end is not followed', t => {
    instrumented(t, NOT_RECORD)
    const [reads, result] = [[] as string[], Promise.resolve()]
    assert.equal(
      call(() => result, [received(reads)]),
      result
    )
    const repeated = reads.filter((name, at) => name !== 'topic' && reads.indexOf(name) < at)
    assert.deepEqual(repeated, [])
  })

  it('that is not sampled passes its trace and baggage on to what the listener sends', async t => {
    instrumented(t, NOT_RECORD, { processSpanAsChild: true })
    const { producer, remoting } = await startProducer(t)
    await call(async () => {
      await Promise.resolve()
      await producer.send({ topic: 'T', body: 'next' })
    })
    const sent = decodeProperties(remoting.sends[0]!.fields.properties)
    assert.match(sent.get('traceparent')!, new RegExp(`^00-${TRACE_ID}-[\\da-f]{16}-00$`))
    assert.equal(sent.get('baggage'), 'tenant=t1')
  })

  it('that is not sampled still runs in its span, and ends, for a subscriber of the tracing channel', async t => {
    instrumented(t, NOT_RECORD)
    const ended: boolean[] = []
    const onEnd = (event: unknown): void => void ended.push((event as ProcessEvent).success)
    const asyncEnd = channel('tracing:rocketmq-native:process:asyncEnd')
    asyncEnd.subscribe(onEnd)
    t.after(() => asyncEnd.unsubscribe(onEnd))
    await call(async () => assert.ok(trace.getActiveSpan()))
    assert.deepEqual(ended, [true])
  })

  it('that is not sampled is counted and timed, with its failure', async t => {
    const reader = new Reader()
    instrumented(t, NOT_RECORD, { meterProvider: new MeterProvider({ readers: [reader] }) })
    await call(async () => undefined, [received(), received()])
    call(() => 'RECONSUME_LATER')
    assert.throws(() => call(() => JSON.parse('{')))
    const failures = ['RECONSUME_LATER', 'SyntaxError'].map(type => [{ ...OF_CALL, 'error.type': type }, 1])
    assert.deepEqual(await reader.counts('messaging.client.consumed.messages'), [[OF_CALL, 2], ...failures])
    assert.deepEqual(await reader.counts('messaging.process.duration'), [[OF_CALL, 1], ...failures])
  })

  it('ends its span after disable(), and a later one has none', async t => {
    const { spans, disable } = instrumented(t, RECORD_AND_SAMPLED)
    const running = call(async () => 'RECONSUME_LATER')
    disable()
    await running
    await call(async () => undefined)
    assert.deepEqual(
      spans.getFinishedSpans().map(({ status, attributes }) => [status.code, attributes['error.type']]),
      [[SpanStatusCode.ERROR, 'RECONSUME_LATER']]
    )
  })
})

describe('a send', () => {
  it('shows a sampler its links, and all that is known at its start', async t => {
    const { asked } = instrumented(t, NOT_RECORD)
    const { producer } = await startProducer(t, { namespaceV2: 'shop' })
    await producer.send({ topic: 'T', body: 'body', tags: 'paid', keys: 'k', orderingKey: 'o', properties: CARRIED })
    const { 'messaging.client.id': clientId, ...others } = asked[0]!.attributes
    assert.match(String(clientId), /@/)
    assert.deepEqual(others, {
      ...SYSTEM,
      'messaging.operation.name': 'send',
      'messaging.operation.type': 'send',
      'messaging.destination.name': 'T',
      'messaging.message.body.size': 4,
      ...underBothNames({
        namespace: 'shop',
        'message.type': 'fifo',
        'message.group': 'o',
        'message.tag': 'paid',
        'message.keys': ['k']
      })
    })
    assert.equal(asked[0]!.links[0]?.context.traceId, TRACE_ID)
  })

  it('records the message as it was at the call', async t => {
    const { spans } = instrumented(t, RECORD_AND_SAMPLED)
    const { producer } = await startProducer(t)
    const message = new Message({ topic: 'T', body: 'body', keys: 'sent' })
    const sending = producer.send(message)
    message.keys = 'changed'
    await sending
    assert.deepEqual(spans.getFinishedSpans()[0]!.attributes['messaging.rocketmq.message.keys'], ['sent'])
  })
})

it('a global meter provider that is set after instrument() gets the later sends and calls', async t => {
  instrumented(t, NOT_RECORD)
  const { producer } = await startProducer(t)
  const sendInCall = (): unknown => call(async () => void (await producer.send({ topic: 'T', body: 'body' })))
  await sendInCall()
  const reader = new Reader()
  metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }))
  t.after(() => metrics.disable())
  await sendInCall()
  for (const name of ['messaging.client.sent.messages', 'messaging.client.consumed.messages']) {
    assert.deepEqual(
      (await reader.counts(name)).map(([, count]) => count),
      [1],
      name
    )
  }
})

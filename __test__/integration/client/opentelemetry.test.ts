/** OpenTelemetry from end to end: the context of a span arrives with the message. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { SpanStatusCode, context, propagation } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { W3CTraceContextPropagator } from '@opentelemetry/core'
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader
} from '@opentelemetry/sdk-metrics'
import { TracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace'
import { type MessageExt, Producer, PushConsumer, startServer } from '../../../ts/index.js'
import { instrument } from '../../../ts/telemetry/opentelemetry.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { TestConsumer, gateway, sendTexts, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

it('a consumer gets the context of the span that sent the message, alone and in a batch', async t => {
  propagation.setGlobalPropagator(new W3CTraceContextPropagator())
  t.after(() => propagation.disable())
  const exporter = new InMemorySpanExporter()
  const tracerProvider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] })
  const instrumentation = instrument({ tracerProvider })
  t.after(() => instrumentation.disable())

  await using server = await startServer()
  const namesrvAddr = server.nameServerAddress
  await using producer = new Producer({ namesrvAddr, producerGroup: 'watched' })
  await producer.start()
  await producer.send({ topic: 'T', body: 'alone', properties: { mine: 'yes' } })
  await producer.send([
    { topic: 'T', body: 'first' },
    { topic: 'T', body: 'second' }
  ])
  await using consumer = new PushConsumer({
    namesrvAddr,
    consumerGroup: 'readers',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
  })
  const received: MessageExt[] = []
  consumer.subscribe('T', '*')
  consumer.registerMessageListener(messages => void received.push(...messages))
  await consumer.start()
  await until('three messages', () => received.length === 3)
  const [alone, batch] = exporter.getFinishedSpans().map(span => {
    const { traceId, spanId } = span.spanContext()
    return `00-${traceId}-${spanId}-01`
  })
  const contexts = new Map(received.map(each => [each.body.toString(), each.getProperty('traceparent')]))
  assert.deepEqual(Object.fromEntries(contexts), { alone, first: batch, second: batch })
  assert.equal(received.find(each => each.body.toString() === 'alone')?.getProperty('mine'), 'yes')
})

it('a listener runs within a span that is linked to the one that sent the message, and lag is told', async t => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  propagation.setGlobalPropagator(new W3CTraceContextPropagator())
  t.after(() => (context.disable(), propagation.disable()))
  const exporter = new InMemorySpanExporter()
  const tracerProvider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] })
  const metricExporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE)
  const reader = new PeriodicExportingMetricReader({ exporter: metricExporter, exportIntervalMillis: 3_600_000 })
  const meterProvider = new MeterProvider({ readers: [reader] })
  const instrumentation = instrument({ tracerProvider, meterProvider })
  t.after(() => instrumentation.disable())

  await using server = await startServer()
  await using producer = await startProducer(server)
  await producer.createTopic('TBW102', 'Linked', 1)
  await sendTexts(producer, 'Linked', ['good', 'bad'])
  const stuck = gateway()
  await using consumer = await TestConsumer.start(server, {
    topic: 'Linked',
    consumeThreadMax: 1,
    listener: async ([message]) => {
      if (message!.body.toString() === 'stuck') await stuck.passed
      await producer.send({ topic: 'Answers', body: 'a' })
      if (message!.body.toString() === 'bad') throw new TypeError('no')
    },
    onError: allow(LISTENER_FAILURE)
  })
  const spansOf = (name: string) => exporter.getFinishedSpans().filter(span => span.name === name)
  await until('two calls have ended', () => spansOf('process Linked').length === 2)
  const [good, bad] = spansOf('process Linked')
  const sent = spansOf('send Linked').map(span => span.spanContext().spanId)
  assert.deepEqual(
    [good, bad].map(span => span!.links[0]!.context.spanId),
    sent
  )
  assert.equal(spansOf('send Answers')[0]!.parentSpanContext?.spanId, good!.spanContext().spanId)
  assert.equal(good!.attributes['messaging.consumer.group.name'], 'consumers')
  assert.deepEqual([good!.status.code, bad!.status.code], [SpanStatusCode.UNSET, SpanStatusCode.ERROR])
  assert.equal(bad!.attributes['error.type'], 'TypeError')

  await sendTexts(producer, 'Linked', ['stuck', 'behind', 'it'])
  const lag = async (): Promise<boolean> => {
    await reader.forceFlush()
    const metrics = metricExporter
      .getMetrics()
      .at(-1)!
      .scopeMetrics.flatMap(scope => scope.metrics)
    const points = metrics.find(({ descriptor }) => descriptor.name === 'rocketmq.consumer.lag.messages')!.dataPoints
    return points.some(({ value, attributes }) => value === 3 && attributes['messaging.destination.name'] === 'Linked')
  }
  await until('three messages are not consumed', lag)
  stuck.open()
  assert.equal(consumer.consumer.state, 'RUNNING')
})

for (const processSpanAsChild of [false, true]) {
  it(`the process span is a child of the send span only on request (${processSpanAsChild})`, async t => {
    propagation.setGlobalPropagator(new W3CTraceContextPropagator())
    t.after(() => propagation.disable())
    const exporter = new InMemorySpanExporter()
    const tracerProvider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] })
    t.after(instrument({ tracerProvider, processSpanAsChild }).disable)
    await using server = await startServer()
    await using producer = await startProducer(server)
    await sendTexts(producer, 'Traced', ['a'])
    await using _ = await TestConsumer.start(server, {
      topic: 'Traced',
      consumeMode: processSpanAsChild ? 'POP' : 'PULL'
    })
    await until('both spans have ended', () => exporter.getFinishedSpans().length === 2)
    const [send, process] = exporter.getFinishedSpans()
    const { spanId } = send!.spanContext()
    assert.equal(process!.parentSpanContext?.spanId, processSpanAsChild ? spanId : undefined)
    assert.equal(process!.links[0]?.context.spanId, spanId)
  })
}

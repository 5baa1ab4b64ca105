/** What differs for POP consumers and the gateway behind Apache's proxy, which serves POP only over gRPC. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { MessageExt, ProducerOptions, PushConsumerOptions, SimpleConsumerOptions } from '../../ts/index.js'
import { MessageQueue, Producer, PushConsumer, SimpleConsumer, startGateway } from '../../ts/index.js'
import { RequestCode } from '../../ts/remoting/request-code.js'
import { OUTAGE, allow } from '../support/background-errors.js'
import { gateway, numbered, repetitive } from '../support/clients/clients.js'
import { LONG_MS, take, textsOf } from '../support/clients/pulling.js'
import { rawCommand } from '../support/clients/raw-command.js'
import { call } from '../support/gateway.js'
import { worker } from '../support/gateway-worker.js'
import { until } from '../support/until.js'
import { ProxiedCluster } from './helpers/proxied-cluster.js'

/** The proxy refuses a receive with less. */
const SHORTEST_INVISIBLE_MS = 10_000
/** On such a broker, the proxy starts a group without an offset at the last message, even of a young queue. */
const SKIPS_BACKLOG = { initPopOffsetByCheckMsgInMem: false }

const queueOn = (broker: number, topic: string) => new MessageQueue(topic, `broker-${broker}`, 0)

const receive = (consumer: SimpleConsumer, count: number) =>
  take(consumer.messages({ signal: AbortSignal.timeout(LONG_MS) }), count)

describe("behind Apache's proxy, with two brokers", () => {
  let cluster: ProxiedCluster
  let producer: Producer
  before(async () => {
    cluster = await ProxiedCluster.start({ brokers: [SKIPS_BACKLOG, {}] })
    producer = await startProducer()
  })
  after(async () => {
    for (const each of [producer, cluster]) await each?.[Symbol.asyncDispose]()
  })

  async function startProducer(options: Partial<ProducerOptions> = {}): Promise<Producer> {
    const started = new Producer({
      ...cluster.proxied,
      producerGroup: 'producers',
      sendMsgTimeout: LONG_MS,
      onError: allow(OUTAGE),
      ...options
    })
    await started.start()
    return started
  }

  async function sendTo(broker: number, topic: string, bodies: readonly string[]): Promise<void> {
    for (const body of bodies) await producer.send({ topic, body }, queueOn(broker, topic))
  }

  /** With this invisible time, a job that is not handed back stays away until its test has failed. */
  const common = (consumerGroup: string) =>
    ({
      ...cluster.proxied,
      consumerGroup,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      invisibleTimeMs: 600_000
    }) as const

  async function startSimple(topic: string, options: Partial<SimpleConsumerOptions> = {}): Promise<SimpleConsumer> {
    const consumer = new SimpleConsumer({ ...common(topic), ...options })
    consumer.subscribe(topic)
    await consumer.start()
    return consumer
  }

  async function startWorker(
    topic: string,
    handler: (message: MessageExt) => unknown,
    options: Partial<PushConsumerOptions> = {}
  ): Promise<PushConsumer> {
    const consumer = new PushConsumer({ ...common(topic), consumeMode: 'POP', ...options })
    consumer.subscribe(topic, '*', async message => void (await handler(message)))
    await consumer.start()
    return consumer
  }

  /** Waits until a broker holds a long poll of the topic's group. */
  function untilPolling(broker: number, topic: string): Promise<boolean> {
    const fields = { consumerGroup: topic, topic, queueId: '-1' }
    return until('the broker holds a poll', async () => {
      const { extFields } = await rawCommand(cluster.brokers[broker]!.port, RequestCode.POLLING_INFO, fields)
      return Number(extFields?.['pollingNum']) > 0
    })
  }

  describe('while it runs', { concurrency: true }, () => {
    // An empty receive takes 5 seconds, so these jobs would not finish if each had to wait for the idle broker.
    it("an idle broker does not keep a worker's only slot from a busy one", async () => {
      const topic = 'OneIdle'
      await cluster.createJobs(topic)
      const bodies = numbered('busy', 100)
      await sendTo(0, topic, bodies)
      const done: string[] = []
      await using _ = await startWorker(topic, ({ body }) => done.push(String(body)), { consumeThreadMax: 1 })
      await until("the busy broker's jobs are done", () => done.length >= bodies.length)
      await sendTo(1, topic, ['late'])
      await until("the idle broker's job is done", () => done.length > bodies.length)
      assert.deepEqual(done.toSorted(), [...bodies, 'late'])
    })

    it('an orderly group runs each good job once, behind jobs that fail', async () => {
      const topic = 'Orderly'
      await cluster.createJobs(topic)
      await cluster.admin.groups.update(topic, { consumeMessageOrderly: true })
      const bodies = numbered('good', 50)
      await sendTo(0, topic, ['bad', 'flaky', ...bodies])
      const runs: string[] = []
      function run({ body, reconsumeTimes }: MessageExt): void {
        runs.push(String(body))
        if (runs.at(-1) === 'bad' || (runs.at(-1) === 'flaky' && reconsumeTimes === 0)) throw new Error('no luck')
      }
      await using _ = await startWorker(topic, run, { retry: { attempts: 3, backoff: 100 }, onError: allow(/no luck/) })
      await until('the last job has run', () => runs.includes(bodies.at(-1)!))
      assert.deepEqual(runs, ['bad', 'bad', 'bad', 'flaky', 'flaky', ...bodies])
    })

    it('an idle broker does not delay the receives of single messages from a busy one', async () => {
      const topic = 'OneIdleSimple'
      await cluster.createJobs(topic)
      const bodies = numbered('busy', 50)
      await sendTo(1, topic, bodies)
      await using consumer = await startSimple(topic)
      const signal = AbortSignal.timeout(LONG_MS)
      const received: MessageExt[] = []
      while (received.length < bodies.length) received.push(...(await consumer.receive({ maxMessages: 1, signal })))
      assert.deepEqual(textsOf(received).toSorted(), bodies)
    })

    for (const compressType of ['ZLIB', 'LZ4', 'ZSTD'] as const) {
      it(`inflates a body in ${compressType}, which the proxy labels GZIP`, async () => {
        const topic = `Compressed${compressType}`
        await cluster.createJobs(topic)
        const body = repetitive(50_000)
        await using compressing = await startProducer({ compressType, producerGroup: topic })
        await compressing.send({ topic, body })
        await using consumer = await startSimple(topic)
        const [message] = await receive(consumer, 1)
        assert.ok(message?.body.equals(body))
      })
    }

    it("keeps a message's id, tag, keys, properties and position", async () => {
      const topic = 'Fields'
      await cluster.createJobs(topic)
      await sendTo(1, topic, ['first'])
      const sent = { topic, body: 'tea ✓', tags: 'paid', keys: 'order-7 shop-1', properties: { région: 'süd' } }
      const { msgId } = await producer.send(sent, queueOn(1, topic))
      await using consumer = await startSimple(topic)
      const message = (await receive(consumer, 2)).find(each => each.msgId === msgId)!
      assert.deepEqual(
        [message.topic, String(message.body), message.tags, message.keys, message.getProperty('région')],
        [topic, sent.body, sent.tags, sent.keys, 'süd']
      )
      assert.deepEqual(
        [message.brokerName, message.queueId, Number(message.queueOffset), message.reconsumeTimes],
        ['broker-1', 0, 1, 0]
      )
    })

    it('a new group that starts at the first offset gets the whole backlog', async () => {
      const topic = 'Backlog'
      await cluster.createJobs(topic)
      const bodies = numbered('old', 10)
      await sendTo(0, topic, bodies)
      await using consumer = await startSimple(topic)
      assert.deepEqual(textsOf(await receive(consumer, bodies.length)).toSorted(), bodies)
    })

    it('a new group that starts at the last offset gets all that is sent before its first receive', async () => {
      const topic = 'FromLast'
      await cluster.createJobs(topic)
      await using consumer = await startSimple(topic, { consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET' })
      const bodies = numbered('new', 5)
      await sendTo(0, topic, bodies)
      assert.deepEqual(textsOf(await receive(consumer, bodies.length)).toSorted(), bodies)
    })

    it('a job that a poll takes during a shutdown is handed back without using up an attempt', async () => {
      const topic = 'DuringShutdown'
      await cluster.createJobs(topic)
      await using leaving = await startWorker(topic, () => undefined)
      await untilPolling(0, topic)
      await Promise.all([leaving.shutdown(), sendTo(0, topic, ['late'])])
      await using next = await startSimple(topic)
      const [message] = await receive(next, 1)
      assert.deepEqual([String(message?.body), message?.reconsumeTimes], ['late', 0])
    })

    // The proxy does not cancel its own pop when the client cancels a receive.
    it('no poll is left to take a job after a shutdown', async () => {
      const topic = 'AfterShutdown'
      await cluster.createJobs(topic)
      await using leaving = await startWorker(topic, () => undefined)
      await untilPolling(0, topic)
      await leaving.shutdown()
      await sendTo(0, topic, ['late'])
      await using next = await startSimple(topic)
      const [message] = await receive(next, 1)
      assert.deepEqual([String(message?.body), message?.reconsumeTimes], ['late', 0])
    })

    // Such a dead letter names the broker's retry topic as its origin.
    it('a dead letter that the proxy has made itself is replayed to its topic', async () => {
      const topic = 'ProxyLetter'
      await cluster.createJobs(topic)
      await cluster.admin.groups.update(topic, { retryMaxTimes: 0 })
      await sendTo(0, topic, ['crashes'])
      await using consumer = await startSimple(topic)
      const [first] = await receive(consumer, 1)
      await consumer.changeInvisibleTime(first!, 0)
      const next = receive(consumer, 1)
      await until('it is a dead letter', () => cluster.admin.messages.countDeadLetters(topic))
      await cluster.admin.messages.replay(topic)
      const [replayed] = await next
      assert.deepEqual([replayed?.topic, String(replayed?.body), replayed?.reconsumeTimes], [topic, 'crashes', 0])
      const { queues } = await cluster.admin.topics.stats(topic)
      const stored = queues.reduce((sum, { maxOffset }) => sum + maxOffset.toNumber(), 0)
      assert.equal(stored, 2, 'the replay is in the topic, and not only in its retry topic')
    })

    it("reports a replay that waits in the group's retry topic, which the proxy cannot pop", async () => {
      const topic = 'OnlyGroup'
      await cluster.createJobs(topic)
      await sendTo(0, topic, ['hopeless'])
      const reports: string[] = []
      await using consumer = await startSimple(topic, {
        retry: { attempts: 1 },
        pollNameServerInterval: 1_000,
        onError: error => void reports.push(error.message)
      })
      await consumer.nack((await receive(consumer, 1))[0]!, { error: new Error('no') })
      await until('it is a dead letter', () => cluster.admin.messages.countDeadLetters(topic))
      await cluster.admin.messages.replay(topic, { onlyGroup: true })
      await until('the replay is reported', async () => {
        await consumer.receive({ waitMs: 1_000 }).catch((error: Error) => reports.push(error.message))
        return reports.some(text => text.includes(`wait in %RETRY%${topic}`))
      })
    })

    it("refuses at the start a worker's invisible time that the proxy would refuse", async () => {
      const topic = 'TooShort'
      await cluster.createJobs(topic)
      const reason = /needs an invisibleTimeMs of at least 10000/
      await using consumer = new PushConsumer({
        ...common(topic),
        consumeMode: 'POP',
        invisibleTimeMs: SHORTEST_INVISIBLE_MS - 1,
        onError: allow(reason)
      })
      consumer.subscribe(topic, '*', () => undefined)
      await assert.rejects(consumer.start(), { code: 'RMQ_NOT_SUPPORTED', message: reason })
    })

    it('a gateway receives, extends, retries and makes dead letters, and another one settles its handles', async () => {
      const topic = 'OverHttp'
      await cluster.createJobs(topic)
      await cluster.admin.groups.update(topic, { retryMaxTimes: 1 })
      await using receiving = await startGateway(cluster.proxied)
      await using settling = await startGateway(cluster.proxied)
      const { next } = worker(receiving, topic, topic)
      const { settle } = worker(settling, topic, topic)
      const send = async (body: string) =>
        assert.equal((await call(receiving, `/v1/topics/${topic}/messages`, { body })).status, 201)

      await send('good')
      const good = await next()
      const extended = await settle({ extend: [{ handle: good.handle, invisibleTimeMs: 60_000 }] })
      const acknowledged = await settle({ ack: [extended.body.extend[0].handle] })
      assert.deepEqual([good.body, good.attempt, acknowledged.status], ['good', 1, 200])

      await send('bad')
      const retried = await settle({ fail: [{ handle: (await next()).handle, delayMs: 1_000 }] })
      assert.equal(retried.body.fail[0].state, 'retrying')
      const again = await next()
      assert.deepEqual([again.topic, again.body, again.attempt], [topic, 'bad', 2])
      assert.equal((await settle({ fail: [{ handle: again.handle, reason: 'no stock' }] })).body.fail[0].state, 'dead')
      const letter = await until(
        'it is a dead letter',
        async () => (await cluster.admin.messages.deadLetters(topic).next()).value
      )
      // The gateway has only the handle, so the broker copies its own record, which has no reason.
      assert.deepEqual([String(letter?.body), letter?.failure], ['bad', undefined])
    })
  })

  it('loses no job when the proxy is killed under load and starts again', async () => {
    const topic = 'Restart'
    await cluster.createJobs(topic)
    const confirmed: string[] = []
    const done = new Set<string>()
    const proxyIsBack = gateway()
    let heldJobs = 0
    const handler = async ({ body }: MessageExt) => {
      // These jobs outlive the proxy that delivered them.
      if (done.size >= 200 && heldJobs < 4) {
        heldJobs++
        await proxyIsBack.passed
      }
      done.add(String(body))
    }
    const options = { invisibleTimeMs: SHORTEST_INVISIBLE_MS, onError: allow(OUTAGE, /invisible time .* expired/) }
    await using one = await startWorker(topic, handler, options)
    await using two = await startWorker(topic, handler, options)

    // The jobs bypass the proxy, so that they keep arriving while it is down.
    await using direct = await startProducer({ ...cluster.direct, producerGroup: topic })
    const loadEnds = new AbortController()
    const load = (async () => {
      while (!loadEnds.signal.aborted) {
        await until('the backlog is small', () => loadEnds.signal.aborted || confirmed.length - done.size < 1_000)
        const body = `job${confirmed.length}`
        await direct.send({ topic, body })
        confirmed.push(body)
      }
    })()
    try {
      await until('jobs are running', () => heldJobs === 4)
      await cluster.proxy.restart()
      proxyIsBack.open()
      const sentBefore = confirmed.length
      await until('new jobs are done', () => done.has(`job${sentBefore + 100}`))
    } finally {
      proxyIsBack.open()
      loadEnds.abort()
      await load
    }
    await until('every job is done', () => confirmed.every(body => done.has(body)))
    await Promise.all([one.shutdown(), two.shutdown()])
  })
})

/** What producers and consumers must do on every kind of deployment. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Admin } from '../../../ts/index.js'
import { LitePullConsumer, PushConsumer, TransactionProducer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { TestConsumer, numbered, repetitive, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

/** How the tests reach a deployment. */
export interface Deployment {
  /** For clients. */
  readonly nameServerAddress: string
  readonly credentials?: { readonly accessKey: string; readonly secretKey: string }
  /** Connected to the brokers themselves. */
  readonly admin: Admin
  /** Apache's proxy checks the `message.type` of topics, and ends transactions only after a check. */
  readonly isProxy?: true
  /** Apache's 4.8.0 creates a dead-letter topic that nobody may read. */
  readonly hidesDeadLetters?: true
}

/** Settings that keep retries and transaction checks short. */
export const QUICK_BROKER = {
  messageDelayLevel: Array(18).fill('1s').join(' '),
  transactionTimeOut: 200,
  transactionCheckInterval: 500,
  // Checks that no producer hears count too: the default would discard a half message after 7.5 s.
  transactionCheckMax: 200,
  mappedFileSizeCommitLog: 1 << 24,
  maxMessageSize: 65_536
}

/** Options for a JVM that has just started on a busy machine. */
export const PATIENT = { mqClientApiTimeout: 20_000 }

/** Creates a topic of one queue, and waits for its route. */
export async function createTopic({ admin, isProxy }: Deployment, topic: string, type = 'NORMAL'): Promise<string> {
  await admin.topics.create(topic, {
    readQueueNums: 1,
    writeQueueNums: 1,
    ...(isProxy && { attributes: { 'message.type': type } })
  })
  await until(`${topic} has a route`, () => admin.topics.route(topic))
  return topic
}

/** Creates a topic, and returns the options of its clients. Their groups have its name. */
export async function prepareTopic(at: Deployment, name: string, type?: string) {
  const topic = await createTopic(at, name, type)
  // Behind a proxy no heartbeat creates it, and a missing route is cached for 20 s.
  await createTopic(at, `%RETRY%${topic}`)
  const client = { ...PATIENT, namesrvAddr: at.nameServerAddress, credentials: at.credentials }
  const sending = { ...client, producerGroup: topic, sendMsgTimeout: 20_000 }
  const consuming = { ...client, consumerGroup: topic, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const
  return { at, topic, sending, consuming }
}

/** Defines the tests. Topics and groups begin with `prefix`, so they can run concurrently. */
export function itSendsAndConsumes(prefix: string, deployment: () => Deployment): void {
  const prepare = (name: string, type?: string) => prepareTopic(deployment(), prefix + name, type)

  it('keeps the id, keys and ordering key of each message in a batch', async () => {
    const { at, topic, sending, consuming } = await prepare('Batch', 'FIFO')
    await using producer = await startProducer(at, { ...sending, autoBatch: true })
    const messages = numbered('m', 6).map(body => ({ topic, body, keys: body, orderingKey: body }))
    const results = [
      ...(await producer.sendBatch(messages.slice(0, 3))),
      ...(await Promise.all(messages.slice(3).map(message => producer.send(message))))
    ]
    await using consumer = await TestConsumer.start(at, { ...consuming, topic })
    // Sends with different keys have no order among each other.
    const received = (await consumer.untilReceived(6)).toSorted((one, other) => one.body.compare(other.body))
    assert.deepEqual(
      received.map(each => [each.msgId, each.keys, each.getProperty('__SHARDINGKEY')]),
      messages.map(({ body }, index) => [results[index]!.msgId, body, body])
    )
  })

  it('keeps the order of five keys among 300 concurrent sends, and the id and key of each', async () => {
    const { at, topic, sending, consuming } = await prepare('Burst', 'FIFO')
    await using producer = await startProducer(at, sending)
    const bodies = numbered('m', 300)
    const results = await Promise.all(
      bodies.map((body, index) => producer.send({ topic, body, orderingKey: `key${index % 5}` }))
    )
    await using consumer = await TestConsumer.start(at, { ...consuming, topic })
    const received = await consumer.untilReceived(bodies.length)
    const byBody = new Map(received.map(message => [`${message.body}`, message]))
    for (const [index, { msgId, queueOffset }] of results.entries()) {
      const message = byBody.get(bodies[index]!)!
      assert.deepEqual([message.msgId, message.orderingKey], [msgId, `key${index % 5}`])
      assert.ok(message.queueOffset.equals(queueOffset))
      assert.ok(index < 5 || queueOffset.greaterThan(results[index - 5]!.queueOffset), `${index} is out of order`)
    }
  })

  it('delivers compressed bodies that have waited so long for their key that they share a batch', async () => {
    const { at, topic, sending, consuming } = await prepare('Overdue', 'FIFO')
    await using producer = await startProducer(at, sending)
    // Only a few, because a proxy that takes no batches gets them one at a time.
    const bodies = numbered('m', 5).map(name => name.padEnd(8_000, '.'))
    const send = (body: string) => producer.send({ topic, body, orderingKey: 'k' }, 6_000)
    await send(bodies[0]!)
    const sends = bodies.slice(1).map(send)
    // A third of their timeout passes.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_100)
    await Promise.all(sends)
    await using consumer = await TestConsumer.start(at, { ...consuming, topic })
    const received = (await consumer.untilReceived(bodies.length)).toSorted((a, b) =>
      a.queueOffset.compare(b.queueOffset)
    )
    assert.deepEqual(
      received.map(({ body }) => `${body}`),
      bodies
    )
  })

  // One at a time. If a topic changes while Apache's 4.8.0 creates a dead-letter topic, both registrations can carry
  // the same data version. The name server then ignores the second, and the dead-letter topic gets no route.
  describe('a message that keeps failing', { concurrency: false }, () => {
    for (const orderly of [false, true]) {
      it(`retries, dead-letters and replays a compressed message of ${orderly ? 'an orderly' : 'a concurrent'} group`, async () => {
        const { at, topic, sending, consuming } = await prepare(orderly ? 'Orderly' : 'Retried')
        const { messages } = at.admin
        await using producer = await startProducer(at, sending)
        const body = repetitive(2 * QUICK_BROKER.maxMessageSize)
        const { msgId } = await producer.send({ topic, body })
        const bodies: Buffer[] = []
        await using consumer = new PushConsumer({
          ...consuming,
          maxReconsumeTimes: 1,
          suspendCurrentQueueTimeMillis: 10,
          onError: allow(LISTENER_FAILURE)
        })
        consumer.subscribe(topic)
        const failTwice = (message: { body: Buffer }): void => assert.ok(bodies.push(message.body) > 2)
        if (orderly) consumer.eachMessage(failTwice, { orderly })
        else consumer.eachMessage(failTwice)
        await consumer.start()
        await until('it is a dead letter', async () => (await messages.countDeadLetters(topic)) === 1)
        if (at.hidesDeadLetters) {
          await assert.rejects(messages.replay(topic), { message: /topics update '?%DLQ%\w+'? --perm rw/ })
          await at.admin.topics.update(`%DLQ%${topic}`, { perm: 6 })
        }
        await until(
          'it is tracked as one',
          async () => (await messages.track((await messages.find(topic, msgId))!))[0]?.trackType === 'DEAD_LETTER'
        )
        assert.equal(await messages.replay(topic, { onlyGroup: true }), 1)
        await until('it is redelivered', () => bodies.length === 3)
        assert.ok(bodies.every(each => each.equals(body)))
        assert.equal(await messages.countDeadLetters(topic), 0)
      })
    }
  })

  it('has the broker retry a failed message with default options', async () => {
    const { at, topic, sending, consuming } = await prepare('Default')
    await using producer = await startProducer(at, sending)
    await producer.send({ topic, body: 'x' })
    await using consumer = await TestConsumer.start(at, {
      ...consuming,
      topic,
      onError: allow(LISTENER_FAILURE),
      listener: ([message]) => assert.ok(message!.reconsumeTimes > 0)
    })
    const [retried] = await consumer.untilReceived(1)
    assert.equal(retried!.getProperty('RETRY_TOPIC'), topic)
  })

  it('commits transactions, at once or when the broker checks', async () => {
    const { at, topic, sending, consuming } = await prepare('Transaction', 'TRANSACTION')
    await using producer = new TransactionProducer({
      ...sending,
      transactionListener: {
        executeLocalTransaction: ({ body }) => (String(body) === 'now' ? 'COMMIT_MESSAGE' : 'UNKNOW'),
        checkLocalTransaction: ({ body }) => (at.isProxy || String(body) === 'checked' ? 'COMMIT_MESSAGE' : 'UNKNOW')
      }
    })
    await producer.start()
    for (const body of ['now', 'checked']) await producer.sendMessageInTransaction({ topic, body })
    await using consumer = await TestConsumer.start(at, { ...consuming, topic })
    await until('both arrive', () => new Set(consumer.bodies).size === 2)
  })

  it('polls a message with a delay level, and commits it', async () => {
    const { at, topic, sending, consuming } = await prepare('Delay', 'DELAY')
    await using producer = await startProducer(at, sending)
    await producer.send({ topic, body: 'later', delayTimeLevel: 1 })
    await using consumer = new LitePullConsumer({ ...consuming, autoCommit: false })
    consumer.subscribe(topic)
    await consumer.start()
    const message = await until('it arrives', async () => (await consumer.poll(200))[0])
    assert.ok(message.storeTimestamp - message.bornTimestamp >= 1_000)
    const [waiting] = (await at.admin.groups.lag(topic, { topic })).queues
    assert.ok(waiting!.lag.eq(1) && waiting!.oldestAgeMs! < 60_000)
    await consumer.commit()
    assert.equal((await at.admin.groups.lag(topic, { topic })).lag.toNumber(), 0)
  })
}

/** Defines the test for a deployment of 5.x. */
export function itDeliversTimers(
  prefix: string,
  deployment: () => Deployment,
  twoSeconds: { delayMs: number } | { delayTimeSec: number } = { delayMs: 2_000 }
): void {
  it('delivers a timer', async () => {
    const { at, topic, sending, consuming } = await prepareTopic(deployment(), `${prefix}Timer`, 'DELAY')
    await using producer = await startProducer(at, sending)
    await producer.send({ topic, body: 'later', ...twoSeconds })
    await using consumer = await TestConsumer.start(at, { ...consuming, topic })
    const [message] = await consumer.untilReceived(1)
    // Apache rounds down to the second.
    assert.ok(message!.storeTimestamp - message!.bornTimestamp >= 1_000)
  })
}

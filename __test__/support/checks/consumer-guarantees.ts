import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MessageQueue, Producer, Server } from '../../../ts/index.js'
import { Admin, PushConsumer } from '../../../ts/index.js'
import { DIFFERENT_SUBSCRIPTIONS, NOT_FOUND, RECREATED_TOPIC, UNACKNOWLEDGED, allow } from '../background-errors.js'
import { TemporaryDirectory } from '../owned.js'
import { until } from '../until.js'
import { TestConsumer, numbered, repetitive, startProducer } from '../clients/clients.js'
import { storedIn } from '../clients/stored.js'
import { LONG_MS, poll, startPullConsumer, topicWith, untilHeld } from '../clients/pulling.js'

/** What consumers promise about offsets and dead letters, on our broker and on Apache's. Each group has its topic's name. */
export function consumerGuarantees(server: () => Pick<Server, 'nameServerAddress'>): void {
  let producer: Producer
  let admin: Admin
  before(async () => {
    producer = await startProducer(server(), { sendMsgTimeout: LONG_MS, maxMessageSize: 8 << 20 })
    admin = new Admin({ namesrvAddr: server().nameServerAddress, mqClientApiTimeout: LONG_MS })
    await admin.start()
  })
  after(() => Promise.all([producer.shutdown(), admin.shutdown()]))

  const lagOf = async (name: string): Promise<number> => (await admin.groups.lag(name, { topic: name })).lag.toNumber()
  const untilEndsAt = (queue: MessageQueue, end: number) =>
    until('the messages are dispatched', async () => (await admin.offsets.max(queue)).eq(end))

  it('members with different topics each read all queues of their own', async () => {
    const [topics, bodies] = [['OwnOrders', 'OwnRefunds'], numbered('m', 8)]
    const got = new Set<string>()
    await using stack = new AsyncDisposableStack()
    for (const topic of topics) {
      await topicWith(producer, topic, 4, bodies)
      const consumer = new PushConsumer({
        namesrvAddr: server().nameServerAddress,
        consumerGroup: 'OwnTopics',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        onError: allow(DIFFERENT_SUBSCRIPTIONS)
      })
      stack.use(consumer).subscribe(topic, '*', ({ body }) => void got.add(`${topic} ${body}`))
      await consumer.start()
    }
    await until('the second has its backlog', () => got.size === 2 * bodies.length)
    for (const topic of topics) for (const body of numbered('later', 8)) await producer.send({ topic, body })
    await until('both have what is sent later', () => got.size === 4 * bodies.length)
  })

  it('a reset reaches a paused consumer that commits by hand, stays stored, and does not end the pause', async () => {
    const [queue] = await topicWith(producer, 'PausedReset', 1, ['a', 'b'])
    await using consumer = await startPullConsumer(server(), 'PausedReset', { autoCommit: false })
    await poll(consumer, 2)
    await consumer.commit()
    consumer.pause([queue!])
    // Ends the long poll, so that only a probe can bring the reset.
    await producer.send({ topic: 'PausedReset', body: 'c' })
    await untilHeld(consumer, 1)
    await admin.offsets.reset('PausedReset', 'PausedReset', 'begin')
    await until('the reset arrives', async () => (await consumer.committed(queue!)).isZero())
    assert.deepEqual(await consumer.poll(100), [])
    consumer.resume([queue!])
    assert.deepEqual(await poll(consumer, 3), ['a', 'b', 'c'])
    await consumer.shutdown()
    assert.equal(await lagOf('PausedReset'), 3)
  })

  for (const isLate of [false, true]) {
    it(`a new broadcaster gets what is sent right after ${isLate ? 'a later subscribe()' : 'start()'}`, async () => {
      const topic = isLate ? 'SubscribedLate' : 'JustStarted'
      await topicWith(producer, topic, 4, numbered('old', 4))
      using directory = new TemporaryDirectory()
      await using consumer = new PushConsumer({
        namesrvAddr: server().nameServerAddress,
        consumerGroup: topic,
        instanceName: topic,
        messageModel: 'BROADCASTING',
        localOffsetStoreDir: directory.path
      })
      const got = new Set<string>()
      consumer.eachMessage(message => void got.add(message.body.toString()))
      if (!isLate) consumer.subscribe(topic)
      await consumer.start()
      if (isLate) consumer.subscribe(topic)
      const sent = numbered('new', 8)
      await Promise.all(sent.map(body => producer.send({ topic, body })))
      await until('all of them arrive', () => sent.every(body => got.has(body)))
      if (!isLate) assert.equal(got.size, sent.length)
    })
  }

  it('a topic that is recreated during a pause is read from its first message', async () => {
    const [queue] = await topicWith(producer, 'Recreated', 1, ['old'])
    await using consumer = await startPullConsumer(server(), 'Recreated', {
      onError: allow(UNACKNOWLEDGED, NOT_FOUND, RECREATED_TOPIC)
    })
    await poll(consumer, 1)
    await consumer.commit()
    consumer.pause([queue!])
    await producer.send({ topic: 'Recreated', body: 'old' })
    await untilHeld(consumer, 1)
    await admin.topics.delete('Recreated')
    await topicWith(producer, 'Recreated', 1, numbered('new', 5))
    await untilEndsAt(queue!, 5)
    consumer.resume([queue!])
    const texts: string[] = []
    while (!texts.includes('new0004')) texts.push(...(await poll(consumer, 1)))
    assert.deepEqual(
      texts.filter(text => text !== 'old'),
      numbered('new', 5)
    )
  })

  it('a broadcasting member reads a topic from its first message that was recreated while it had none of its queues', async () => {
    const topic = 'RecreatedUnassigned'
    await topicWith(producer, topic, 1, ['old'])
    using directory = new TemporaryDirectory()
    await using member = await TestConsumer.start(server(), {
      topic,
      consumerGroup: topic,
      messageModel: 'BROADCASTING',
      localOffsetStoreDir: directory.path,
      onError: allow(NOT_FOUND, RECREATED_TOPIC)
    })
    await member.untilReceived(1)
    member.consumer.unsubscribe(topic)
    await member.untilAssigned(0)
    await admin.topics.delete(topic)
    const [queue] = await topicWith(producer, topic, 1, ['first', 'second'])
    await untilEndsAt(queue!, 2)
    member.consumer.subscribe(topic)
    await until('the second message arrives', () => member.bodies.includes('second'))
    assert.deepEqual(member.bodies, ['first', 'old', 'second'])
  })

  it('a stopped broadcasting member notices a recreated topic even if its filter had rejected every message', async () => {
    const topic = 'RecreatedFiltered'
    using directory = new TemporaryDirectory()
    const start = () =>
      TestConsumer.start(server(), {
        topic,
        expression: 'wanted',
        consumerGroup: topic,
        instanceName: topic,
        messageModel: 'BROADCASTING',
        localOffsetStoreDir: directory.path,
        persistConsumerOffsetInterval: 50,
        onError: allow(NOT_FOUND, RECREATED_TOPIC)
      })
    await topicWith(producer, topic, 1, ['old'])
    {
      await using first = await start()
      const files = () => readdirSync(directory.path, { recursive: true, encoding: 'utf8' })
      const hasIdentity = (file: string) =>
        file.endsWith('offsets.json') && readFileSync(join(directory.path, file), 'utf8').includes('storeTimestamp')
      await until('it has stored an identity', () => files().some(hasIdentity))
      assert.deepEqual(first.bodies, [])
    }
    await admin.topics.delete(topic)
    const [queue] = await topicWith(producer, topic, 1, [])
    for (const body of ['first', 'second']) await producer.send({ topic, body, tags: 'wanted' })
    await untilEndsAt(queue!, 2)
    await using member = await start()
    await until('the second arrives', () => member.bodies.includes('second'))
    assert.deepEqual(member.bodies, ['first', 'second'])
  })

  it('a broadcasting member reads a topic from its first message that was recreated while it was stopped', async () => {
    const topic = 'RecreatedStopped'
    using directory = new TemporaryDirectory()
    const errors: string[] = []
    const runUntil = async (body: string): Promise<string[]> => {
      await using member = await TestConsumer.start(server(), {
        topic,
        consumerGroup: topic,
        instanceName: topic,
        messageModel: 'BROADCASTING',
        localOffsetStoreDir: directory.path,
        onError: error => void errors.push(error.message)
      })
      await until(`${body} arrives`, () => member.bodies.includes(body))
      return member.bodies
    }
    await topicWith(producer, topic, 1, ['old'])
    await runUntil('old')
    await admin.topics.delete(topic)
    const [queue] = await topicWith(producer, topic, 1, ['first', 'second'])
    await untilEndsAt(queue!, 2)
    assert.deepEqual(await runUntil('second'), ['first', 'second'])
    await producer.send({ topic, body: 'third' })
    assert.deepEqual(await runUntil('third'), ['third'])
    assert.equal(errors.filter(text => text.includes('was recreated')).length, 1)
  })

  it('a new group begins at consumeTimestamp', async () => {
    const [queue] = await topicWith(producer, 'FromTime', 1, ['old', 'old'])
    await sleep(200)
    await producer.send({ topic: 'FromTime', body: 'new' })
    await untilEndsAt(queue!, 3)
    // Apache's 4.9 finds the nearest message, so a slow send must not move this one away from the time.
    const consumeTimestamp = (await storedIn(admin, 'FromTime'))[2]!.storeTimestamp - 1
    await using consumer = await startPullConsumer(server(), 'FromTime', {
      consumeFromWhere: 'CONSUME_FROM_TIMESTAMP',
      consumeTimestamp
    })
    assert.deepEqual(await poll(consumer, 1), ['new'])
  })

  it("retries follow the group's retryMaxTimes and the broker's delay levels", async () => {
    await topicWith(producer, 'GroupLimit', 1, ['a'])
    await admin.groups.create('GroupLimit', { retryMaxTimes: 1 })
    const reports: string[] = []
    await using consumer = await TestConsumer.start(server(), {
      topic: 'GroupLimit',
      consumerGroup: 'GroupLimit',
      retry: { backoff: 1 },
      listener: () => 'RECONSUME_LATER',
      onError: (_error, doing) => void reports.push(doing)
    })
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('GroupLimit')) === 1)
    assert.equal(consumer.received.length, 2)
    assert.doesNotMatch(reports.join(), /delay levels|new message/)
  })

  it('a body that fits the broker only when compressed becomes the dead letter of an orderly listener', async () => {
    await topicWith(producer, 'LargeBody', 1, [])
    const body = repetitive(5 << 20)
    await producer.send({ topic: 'LargeBody', body })
    await using consumer = new PushConsumer({
      namesrvAddr: server().nameServerAddress,
      consumerGroup: 'LargeBody',
      maxReconsumeTimes: 1,
      suspendCurrentQueueTimeMillis: 10
    })
    consumer.subscribe('LargeBody')
    consumer.eachMessage(() => 'SUSPEND_CURRENT_QUEUE_A_MOMENT', { orderly: true })
    await consumer.start()
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('LargeBody')) === 1)
    for await (const letter of admin.messages.deadLetters('LargeBody'))
      assert.deepEqual([letter.body.equals(body), letter.reconsumeTimes], [true, 2])
  })
}

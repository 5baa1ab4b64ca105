/**
 * The client's fallbacks on Apache's broker with authorization. From 5.5.1 on, that broker refuses every request for
 * which it has no rule, even of a super user.
 */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import {
  Admin,
  type MessageExt,
  NonRetryableError,
  NotSupportedError,
  Producer,
  PushConsumer,
  TransactionProducer
} from '../../ts/index.js'
import { allow } from '../support/background-errors.js'
import { startConsumer } from '../support/checks/lite-consumers.js'
import { bodies, take } from '../support/checks/lite-topics.js'
import { until } from '../support/until.js'
import { ApacheBroker, ApacheNameServer, withAuthorization } from './helpers/apache-server.js'

const ADMIN = { accessKey: 'rocketmq', secretKey: 'the-admin-secret' }

describe("our client on Apache's broker with authorization", () => {
  let nameServer: ApacheNameServer
  let broker: ApacheBroker
  let admin: Admin
  let producer: Producer
  const client = () => ({ namesrvAddr: nameServer.address, credentials: ADMIN })

  before(async () => {
    nameServer = await ApacheNameServer.start()
    const properties = { ...withAuthorization(ADMIN), enableLmq: true, enableMultiDispatch: true }
    broker = await ApacheBroker.start({ nameServerPort: nameServer.port, properties })
    admin = new Admin({ ...client(), mqClientApiTimeout: 30_000 })
    producer = new Producer({ ...client(), producerGroup: 'shop', sendMsgTimeout: 30_000 })
    await Promise.all([admin.start(), producer.start()])
  })

  after(async () => {
    for (const each of [producer, admin, broker, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  async function createTopic(topic: string, type = 'NORMAL'): Promise<string> {
    await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1, attributes: { 'message.type': type } })
    await until('it has a route', () => admin.topics.route(topic))
    return topic
  }

  it('lists dead letters, shows their status, and replays them', async () => {
    const topic = await createTopic('Invoices')
    const seen: MessageExt[] = []
    await using consumer = new PushConsumer({
      ...client(),
      consumerGroup: 'billing',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      onError: allow(/no such customer/)
    })
    consumer.subscribe(topic, '*', message => {
      if (seen.push(message) === 1) throw new NonRetryableError('no such customer')
    })
    await producer.send({ topic, keys: 'invoice-1', body: 'invoice 1' })
    await consumer.start()
    await until('there is a dead letter', () => admin.messages.countDeadLetters('billing'))
    assert.deepEqual(bodies(await Array.fromAsync(admin.messages.deadLetters('billing'))), ['invoice 1'])
    const [status] = await admin.messages.status(topic, { key: 'invoice-1' }, { group: 'billing' })
    assert.equal(status?.state, 'dead')
    assert.equal(await admin.messages.replay('billing'), 1)
    await until('it is redelivered', () => seen.length === 2, { timeoutMs: 60_000 })
    assert.deepEqual(bodies(seen), ['invoice 1', 'invoice 1'])
  })

  it('reads and follows a topic', async () => {
    const topic = await createTopic('Orders')
    await producer.send({ topic, body: 'stored' })
    await take(1, { ...client(), topic })
    assert.deepEqual(bodies(await Array.fromAsync(admin.messages.read(topic))), ['stored'])
    const followed = take(2, { ...client(), topic })
    await producer.send({ topic, body: 'new' })
    assert.deepEqual(bodies(await followed), ['stored', 'new'])
  })

  it('describes the cluster, and lists its timers', async () => {
    const topic = await createTopic('Reminders', 'DELAY')
    await producer.send({ topic, body: 'later', delayMs: 3_600_000 })
    await until('the timer is listed', async () => (await admin.messages.nextTimers('broker-apache')).timers.length)
    assert.ok(topic in (await admin.describe()).topics!)
  })

  it('consumes lite topics', async () => {
    const topic = await createTopic('Tasks', 'LITE')
    await admin.groups.create('agents', { liteParent: topic })
    await producer.send({ topic, liteTopic: 'task-1', body: 'stored' })
    const seen: MessageExt[] = []
    const options = { ...client(), consumerGroup: 'agents', topic }
    await using consumer = await startConsumer(options, message => seen.push(message))
    await consumer.subscribe('task-1', { from: 'first' })
    await until('the stored message', () => seen.length === 1, { timeoutMs: 60_000 })
    await producer.send({ topic, liteTopic: 'task-1', body: 'new' })
    await until('the new message', () => seen.length === 2, { timeoutMs: 60_000 })
    assert.deepEqual(bodies(seen), ['stored', 'new'])
  })

  it('refuses a transaction for a lite topic, which the broker would deliver after a rollback', async () => {
    const topic = await createTopic('Chats', 'LITE')
    await using transactions = new TransactionProducer({
      ...client(),
      producerGroup: 'chat',
      transactionListener: { checkLocalTransaction: () => 'ROLLBACK_MESSAGE' }
    })
    await transactions.start()
    const message = { topic, liteTopic: 'session-42', body: 'never meant' }
    const sent = transactions.sendMessageInTransaction(message, () => assert.fail('the half message was sent'))
    await assert.rejects(sent, error => error instanceof NotSupportedError && /before its commit/.test(error.message))
  })

  it('takes a producer for healthy only with the right key', async () => {
    const topics = [await createTopic('Probed')]
    const isHealthy = async (secretKey: string): Promise<boolean> => {
      const credentials = { ...ADMIN, secretKey }
      const options = { ...client(), credentials, producerGroup: 'probed', topics, onError: allow(/signature/) }
      await using probed = new Producer(options)
      await probed.start()
      return (await probed.health()).healthy
    }
    assert.deepEqual([await isHealthy(ADMIN.secretKey), await isHealthy('wrong')], [true, false])
  })
})

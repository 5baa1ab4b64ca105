/** What a push consumer does beside giving messages to its listener. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import Long from 'long'
import {
  Admin,
  type ConsumeMessageContext,
  type ConsumerHealth,
  MessageQueue,
  type Server,
  type StoredOffset,
  allocateMessageQueueByConfig,
  startServer
} from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TestConsumer, gateway, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

describe('a push consumer', () => {
  let server: Server
  before(async () => void (server = await startServer()))
  after(() => server.shutdown())

  it('gets nothing while it is suspended, keeps its queues, and gets it all when it is resumed', async () => {
    const topic = 'Suspended'
    await using producer = await startProducer(server)
    await producer.createTopic('TBW102', topic, 4)
    await using consumer = await TestConsumer.start(server, { topic, consumerGroup: topic })
    const { consumer: own } = consumer
    await sendTexts(producer, topic, ['before'])
    await consumer.untilReceived(1)
    own.suspend()
    assert.equal(own.suspended, true)
    await sendTexts(producer, topic, numbered('m', 12))
    assert.deepEqual([(await own.health()).lag, consumer.bodies], [12, ['before']])
    assert.equal(own.assignedMessageQueues.filter(mq => mq.topic === topic).length, 4)
    own.resume()
    await consumer.untilReceived(13)
  })

  it('leaves no lag of the messages that its filter has rejected after the last one that it got', async () => {
    const topic = 'FilteredEnd'
    await using producer = await startProducer(server)
    await producer.createTopic('TBW102', topic, 1)
    for (const tags of ['paid', 'new', 'new']) await producer.send({ topic, tags, body: tags })
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await until('all are in the queue', async () => (await admin.topics.stats(topic)).queues[0]!.maxOffset.eq(3))
    {
      await using consumer = await TestConsumer.start(server, { topic, consumerGroup: topic, expression: 'paid' })
      await consumer.untilReceived(1)
    }
    assert.equal((await admin.groups.lag(topic)).lag.toNumber(), 0)
  })

  it('misses no message of the tag that it changes to while the broker holds its pull', async () => {
    const topic = 'OtherTag'
    await using producer = await startProducer(server)
    await producer.createTopic('TBW102', topic, 1)
    const asked = new Set<unknown>()
    await using consumer = await TestConsumer.start(server, {
      topic,
      consumerGroup: topic,
      postSubscriptionWhenPull: true,
      rpcHook: {
        doBeforeRequest: (_, { extFields }) => void asked.add(extFields['subscription']),
        doAfterResponse: () => undefined
      }
    })
    for (const tag of ['old', 'new']) {
      consumer.consumer.subscribe(topic, tag)
      // A broker holds a pull for 15 s.
      await until(`it pulls the tag ${tag}`, () => asked.has(tag), { timeoutMs: 10_000, everyMs: 5 })
    }
    for (const tags of ['new', 'old', 'new']) await producer.send({ topic, body: tags, tags })
    await consumer.untilReceived(2)
    assert.deepEqual(consumer.bodies, ['new', 'new'])
  })

  it('hears of topics that it subscribes to, or not any more, while it runs', async () => {
    await using producer = await startProducer(server)
    for (const topic of ['First', 'Second']) await producer.createTopic('TBW102', topic, 1)
    await using consumer = await TestConsumer.start(server, { topic: 'First', consumerGroup: 'changing' })
    await sendTexts(producer, 'First', ['1'])
    await consumer.untilReceived(1)
    consumer.consumer.subscribe('Second', 'wanted')
    consumer.consumer.unsubscribe('First')
    await producer.send({ topic: 'Second', body: 'no', tags: 'other' })
    await producer.send({ topic: 'Second', body: '2', tags: 'wanted' })
    await consumer.untilReceived(2)
    await until('its queues are those of the second', () => {
      const topics = new Set(consumer.consumer.assignedMessageQueues.map(mq => mq.topic))
      return topics.has('Second') && !topics.has('First')
    })
    assert.deepEqual(consumer.bodies, ['1', '2'])
  })

  it('goes on from the offsets that the program keeps, and has it keep new ones', async () => {
    const topic = 'OwnOffsets'
    await using producer = await startProducer(server)
    await producer.createTopic('TBW102', topic, 2)
    const [first, second] = await producer.fetchPublishMessageQueues(topic)
    for (const mq of [first!, second!]) for (const body of ['0', '1', '2']) await producer.send({ topic, body }, mq)
    const kept = new Map<string, number>([[first!.key, 2]])
    const offsetStore = {
      readOffset: async (mq: MessageQueue) => kept.get(mq.key),
      persist: (offsets: readonly StoredOffset[]) => {
        for (const { messageQueue, offset } of offsets) kept.set(messageQueue.key, offset.toNumber())
      }
    }
    const consumer = await TestConsumer.start(server, { topic, consumerGroup: topic, offsetStore })
    await consumer.untilReceived(4)
    await consumer.consumer.shutdown()
    assert.deepEqual(consumer.bodies, ['0', '1', '2', '2'])
    assert.deepEqual([kept.get(first!.key), kept.get(second!.key)], [3, 3])
  })

  it('tells which queues it has when they change', async () => {
    const topic = 'Listened'
    await using producer = await startProducer(server)
    await producer.createTopic('TBW102', topic, 4)
    const told: [string, number, number][] = []
    const messageQueueListener = (name: string, all: readonly MessageQueue[], own: readonly MessageQueue[]): void => {
      if (name === topic) told.push([name, all.length, own.length])
    }
    const options = { topic, consumerGroup: topic, messageQueueListener }
    await using consumer = await TestConsumer.start(server, options)
    await consumer.untilAssigned(5)
    await using other = await TestConsumer.start(server, { topic, consumerGroup: topic })
    await until('half of them are left', () => told.at(-1)?.[2] === 2)
    assert.deepEqual(told.at(0), [topic, 4, 4])
    assert.ok(other.consumer.state === 'RUNNING')
  })

  it('reads the queues that its strategy names, by the names that the program knows', async () => {
    const topic = 'Configured'
    await using producer = await startProducer(server, { namespace: 'ns' })
    await producer.createTopic('TBW102', topic, 3)
    const [, chosen] = await producer.fetchPublishMessageQueues(topic)
    await using consumer = await TestConsumer.start(server, {
      topic,
      consumerGroup: topic,
      namespace: 'ns',
      allocateMessageQueueStrategy: allocateMessageQueueByConfig([chosen!, new MessageQueue(topic, 'gone', 0)])
    })
    // With that of messages that come again.
    await consumer.untilAssigned(2)
    assert.ok(consumer.consumer.assignedMessageQueues.some(mq => mq.key === chosen!.key))
    assert.equal(consumer.consumer.deadLetterTopic, `%DLQ%${topic}`)
  })

  it('has hooks pick among messages and watch its listener', async () => {
    const topic = 'Hooked'
    await using producer = await startProducer(server)
    await producer.createTopic('TBW102', topic, 1)
    const reports: string[] = []
    const calls: string[] = []
    await using consumer = await TestConsumer.start(server, {
      topic,
      consumerGroup: topic,
      consumeThreadMax: 1,
      onError: (error, doing) => void reports.push(`${doing}: ${error.message}`),
      listener: async ([message]) => {
        if (message!.body.toString() === 'bad') throw new Error('no')
      }
    })
    const { consumer: own } = consumer
    const noted = (what: string) => (context: ConsumeMessageContext) => {
      const { consumerGroup, msgList, mq, success, status, returnType } = context
      calls.push(`${what} ${msgList[0]!.body.toString()} ${status} ${returnType} ${success}`)
      assert.deepEqual([consumerGroup, mq.topic.endsWith(topic)], [topic, true])
      if (what === 'after') throw new Error('a hook fails')
    }
    own.registerConsumeMessageHook({
      hookName: 'watch',
      consumeMessageBefore: noted('before'),
      consumeMessageAfter: noted('after')
    })
    own.registerFilterMessageHook({
      hookName: 'pick',
      filterMessage: context => {
        context.msgList = context.msgList.filter(message => message.body.toString() !== 'unwanted')
      }
    })
    await sendTexts(producer, topic, ['good', 'unwanted', 'bad'])
    await until('the second call has ended', () => calls.length === 4)
    assert.deepEqual(calls, [
      'before good undefined undefined false',
      'after good CONSUME_SUCCESS SUCCESS true',
      'before bad undefined undefined false',
      'after bad RECONSUME_LATER EXCEPTION false'
    ])
    assert.ok(reports.includes('hook watch after a call of the listener: a hook fails'))
  })

  it('finds stored messages by their ids and keys, and the offsets of queues', async () => {
    const topic = 'Asked'
    await using producer = await startProducer(server, { namespace: 'ns' })
    await producer.createTopic('TBW102', topic, 1)
    const body = 'a'.repeat(10_000)
    const sent = await producer.send({ topic, body, keys: ['k1', 'k2'] })
    await producer.send({ topic, body: 'other', keys: 'k2' })
    await using consumer = await TestConsumer.start(server, { topic, consumerGroup: topic, namespace: 'ns' })
    const { consumer: own } = consumer
    for (const id of [sent.msgId, sent.offsetMsgId!]) {
      const found = (await own.viewMessage(topic, id))!
      assert.deepEqual([found.topic, found.body.toString(), found.msgId], [topic, body, sent.msgId])
    }
    const found = await until('both are indexed', async () => {
      const both = await own.queryMessage(topic, 'k2')
      return both.length === 2 && both
    })
    assert.deepEqual([found[0]!.msgId, found[1]!.body.toString()], [sent.msgId, 'other'])
    assert.deepEqual(await own.queryMessage(topic, 'k2', { end: new Date(1_000) }), [])
    assert.equal(await own.viewMessage(topic, '0'.repeat(32)), undefined)
    await assert.rejects(own.queryMessage('Nowhere', 'k2'), { code: 'RMQ_ROUTE' })
    const [mq] = await own.fetchSubscribeMessageQueues(topic)
    const offsets = [own.minOffset(mq!), own.maxOffset(mq!), own.searchOffset(mq!, new Date(0))]
    assert.deepEqual(await Promise.all(offsets), [Long.ZERO, Long.fromNumber(2), Long.ZERO])
  })

  it('tells whether its brokers answer, how far behind each queue is, and what holds one up', async () => {
    const topic = 'Health'
    const own = await startServer()
    await using producer = await startProducer(own)
    await producer.createTopic('TBW102', topic, 1)
    await sendTexts(producer, topic, ['1', '2', '3'])
    const stuck = gateway()
    const options = { topic, consumerGroup: topic, consumeThreadMax: 1 }
    await using consumer = await TestConsumer.start(own, { ...options, listener: () => stuck.passed })
    consumer.consumer.subscribe('NotThere')
    const queueOf = ({ queues }: ConsumerHealth) => queues.find(({ messageQueue }) => messageQueue.topic === topic)
    const held = await until('all are here', async () => {
      const health = await consumer.consumer.health()
      return queueOf(health)?.heldMessages === 3 && health
    })
    assert.deepEqual([held.healthy, held.lag, held.missingTopics], [true, 3, ['NotThere']])
    assert.deepEqual(queueOf(held), {
      messageQueue: (await producer.fetchPublishMessageQueues(topic))[0],
      consumedOffset: Long.ZERO,
      maxOffset: Long.fromNumber(3),
      lag: 3,
      heldMessages: 3,
      heldUpBy: undefined
    })
    stuck.open()
    await until('it has caught up', async () => (await consumer.consumer.health()).lag === 0)
    consumer.consumer.suspend()
    assert.equal(queueOf(await consumer.consumer.health())?.heldUpBy, 'suspended')
    await own.shutdown()
    const alone = await consumer.consumer.health()
    assert.deepEqual([alone.healthy, alone.state, alone.brokers[0]!.reached], [false, 'RUNNING', false])
    assert.equal(queueOf(alone)?.heldUpBy, 'broker')
  })
})

/** Listeners that get messages in their order. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { MessageExt, MessageListenerOrderly, OrderlyOptions, PushConsumerInit, Server } from '../../../ts/index.js'
import { PushConsumer, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { until } from '../../support/until.js'

const FAST = { everyMs: 5 }

async function startOrderly(
  server: Server,
  topic: string,
  listener: MessageListenerOrderly,
  options: Partial<PushConsumerInit & OrderlyOptions> = {}
): Promise<PushConsumer & AsyncDisposable> {
  const { orderly = true, ...rest } = options
  const consumer = new PushConsumer({
    namesrvAddr: server.nameServerAddress,
    consumerGroup: topic,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    ...rest
  })
  consumer.subscribe(topic)
  consumer.registerMessageListener(listener, { orderly })
  await consumer.start()
  return consumer
}

/** The bodies by ordering key, in the order of their arrival. */
function byKey(messages: readonly MessageExt[]): Record<string, string[]> {
  const keys: Record<string, string[]> = {}
  for (const message of messages) (keys[message.orderingKey!] ??= []).push(message.body.toString())
  return keys
}

describe('an orderly consumer', () => {
  it('gets what has a key in its order, while members come and go and the listener fails', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    const topic = 'Orders'
    await producer.createTopic('TBW102', topic, 4)
    const keys = numbered('key', 10)
    const received: MessageExt[] = []
    const running = new Set<string>()
    const overlaps: string[] = []
    const listener: MessageListenerOrderly = async ([message], { messageQueue }) => {
      const { key } = messageQueue
      if (running.has(key)) overlaps.push(key)
      running.add(key)
      await new Promise(resolve => setImmediate(resolve))
      running.delete(key)
      if (received.length % 50 === 49 && message!.reconsumeTimes === 0) return 'SUSPEND_CURRENT_QUEUE_A_MOMENT'
      received.push(message!)
      return 'SUCCESS'
    }
    const options = { suspendCurrentQueueTimeMillis: 10 }
    await using first = await startOrderly(server, topic, listener, options)
    const send = async (from: number): Promise<void> => {
      for (const body of numbered('', 50, from)) {
        await Promise.all(keys.map(orderingKey => producer.send({ topic, body, orderingKey })))
      }
    }
    await send(0)
    {
      await using second = await startOrderly(server, topic, listener, options)
      const owned = (each: PushConsumer): number => each.assignedMessageQueues.filter(mq => mq.topic === topic).length
      const sending = send(50)
      await until('both have queues', () => owned(first) === 2 && owned(second) === 2, FAST)
      await sending
    }
    await send(100)
    await until('all are received', () => received.length >= 1_500, FAST)
    assert.deepEqual(overlaps, [])
    const inOrder = numbered('', 150)
    assert.deepEqual(byKey(received), Object.fromEntries(keys.map(key => [key, inOrder])))
  })

  it('buries what fails after maxReconsumeTimes, and goes on behind it', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    const topic = 'Poison'
    await producer.createTopic('TBW102', topic, 1)
    await sendTexts(producer, topic, ['bad', 'good'])
    const seen: string[] = []
    const listener: MessageListenerOrderly = ([message]) => {
      const text = message!.body.toString()
      seen.push(text)
      if (text === 'bad') throw new Error('not today')
    }
    const options = { maxReconsumeTimes: 2, suspendCurrentQueueTimeMillis: 10, onError: allow(LISTENER_FAILURE) }
    await using consumer = await startOrderly(server, topic, listener, options)
    await until('the good one is consumed', () => seen.includes('good'), FAST)
    assert.deepEqual(seen, ['bad', 'bad', 'bad', 'good'])
    await consumer.shutdown()
    await using dead = await TestConsumer.start(server, { topic: `%DLQ%${topic}`, consumerGroup: 'undertakers' })
    const [message] = await dead.untilReceived(1)
    assert.deepEqual([message!.body.toString(), message!.reconsumeTimes], ['bad', 3])
  })

  it('goes on with other keys of a queue while one fails', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    const topic = 'Keys'
    await producer.createTopic('TBW102', topic, 1)
    const done: string[] = []
    let isGood = false
    const listener: MessageListenerOrderly = ([message]) => {
      const text = `${message!.orderingKey}${message!.body.toString()}`
      if (text === 'one0' && !isGood) return 'SUSPEND_CURRENT_QUEUE_A_MOMENT'
      done.push(text)
      return 'SUCCESS'
    }
    const options = { orderly: 'orderingKey', suspendCurrentQueueTimeMillis: 10 } as const
    await using consumer = await startOrderly(server, topic, listener, options)
    const [mq] = await producer.fetchPublishMessageQueues(topic)
    for (const body of ['0', '1']) {
      for (const orderingKey of ['one', 'two']) await producer.send({ topic, body, orderingKey }, mq!)
    }
    await until('the other key is done', () => done.length === 2, FAST)
    assert.deepEqual(done, ['two0', 'two1'])
    await consumer.shutdown()
    isGood = true
    await using next = await startOrderly(server, topic, listener, options)
    await until('the next member goes on at the message that failed', () => done.length >= 4, FAST)
    assert.deepEqual(
      done.filter(text => text.startsWith('one')),
      ['one0', 'one1']
    )
    await next.shutdown()
  })

  it('keeps its lock through a jump of a virtual clock', async () => {
    await using server = await startServer({ clock: 'virtual' })
    await using producer = await startProducer(server)
    const topic = 'Kept'
    await producer.createTopic('TBW102', topic, 1)
    await sendTexts(producer, topic, ['first'])
    let hasQueue = false
    await using consumer = await startOrderly(server, topic, () => void (hasQueue = true))
    await until('it has the queue', () => hasQueue, FAST)
    server.clock.advance('2h')
    const mqSet = consumer.assignedMessageQueues.filter(own => own.topic === topic)
    const lock = Buffer.from(JSON.stringify({ consumerGroup: topic, clientId: 'rival', mqSet }))
    const port = Number(server.brokerAddress.split(':').at(-1))
    const { body } = await rawCommand(port, RequestCode.LOCK_BATCH_MQ, {}, lock)
    assert.deepEqual([mqSet.length, JSON.parse(body.toString())], [1, { lockOKMQSet: [] }])
  })

  it('waits for a queue whose owner has died, until its lock expires after a minute', async () => {
    await using server = await startServer({ clock: 'virtual' })
    await using producer = await startProducer(server)
    const topic = 'Orphan'
    await producer.createTopic('TBW102', topic, 1)
    await sendTexts(producer, topic, ['left behind'])
    const [mq] = await producer.fetchPublishMessageQueues(topic)
    const lock = { consumerGroup: topic, clientId: 'gone', mqSet: [mq] }
    const port = Number(server.brokerAddress.split(':').at(-1))
    await rawCommand(port, RequestCode.LOCK_BATCH_MQ, {}, Buffer.from(JSON.stringify(lock)))
    const seen: string[] = []
    await using consumer = await startOrderly(server, topic, ([message]) => void seen.push(message!.body.toString()))
    const hasRetryTopic = (): boolean => consumer.assignedMessageQueues.some(own => own.topic !== topic)
    await until('it has what nobody has locked', hasRetryTopic, FAST)
    assert.deepEqual(seen, [])
    server.clock.advance('61s')
    await until('it has the queue', () => seen.length > 0, FAST)
  })
})

/** Our client and a static topic of Apache's: logical queues that are spread over two brokers. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { MessagePage } from '../../ts/console/types.js'
import { Admin, type MessageExt, type MessageQueue, Producer, PushConsumer, type SendResult } from '../../ts/index.js'
import { ask, startConsole } from '../support/checks/console.js'
import { until } from '../support/until.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'
import { javaOutput } from './helpers/java-program.js'

const TOPIC = 'Static'
const QUEUES = 8

describe('a static topic', () => {
  let nameServer: ApacheNameServer
  let brokers: ApacheBroker[] = []
  let producer: Producer
  const results: SendResult[] = []

  before(async () => {
    nameServer = await ApacheNameServer.start()
    brokers = await Promise.all(
      ['a', 'b'].map(brokerName => ApacheBroker.start({ nameServerPort: nameServer.port, properties: { brokerName } }))
    )
    producer = new Producer({ namesrvAddr: nameServer.address, producerGroup: 'static', sendMsgTimeout: 10_000 })
    await producer.start()
    await until('both brokers are known', async () => (await brokersOf('TBW102')).length === 2)
    await updateStaticTopic(nameServer.address)
    await until('the topic has a route', () => queues())
  })
  after(async () => {
    await producer?.shutdown()
    for (const each of [...brokers, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  const queues = (): Promise<MessageQueue[]> => producer.fetchPublishMessageQueues(TOPIC)
  const brokersOf = async (topic: string): Promise<string[]> => [
    ...new Set((await producer.fetchPublishMessageQueues(topic)).map(mq => mq.brokerName))
  ]

  /** Reads the topic as one of a group, until it has so many messages. */
  async function receive(group: string, count: number, fails = 0): Promise<MessageExt[]> {
    const received: MessageExt[] = []
    await using consumer = new PushConsumer({
      namesrvAddr: nameServer.address,
      consumerGroup: group,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
    })
    consumer.subscribe(TOPIC)
    consumer.registerMessageListener(messages => {
      if (fails-- > 0) return 'RECONSUME_LATER'
      received.push(...messages)
      return undefined
    })
    await consumer.start()
    await until(`${count} messages`, () => received.length >= count)
    return received
  }

  it('is made by our admin client too, and gets more queues', async () => {
    await using admin = new Admin({ namesrvAddr: nameServer.address })
    await admin.start()
    const shares = async (): Promise<string[]> => {
      const logical = (await admin.topics.route('OwnStatic')).logicalQueues ?? []
      return logical.map(({ brokerName, count }) => `${brokerName} ${count}`)
    }
    await admin.topics.putStatic('OwnStatic', 3)
    await until('it has 3 queues', async () => (await shares()).join() === '__syslo__global__ 3')
    await assert.rejects(
      admin.topics.putStatic('OwnStatic', 3),
      /has 3 queues, and the queue count of a static topic can only increase/
    )
    await assert.rejects(admin.topics.putStatic('TopicTest', 0), /1 to 65535 queues/)
    for (let i = 0; i < 6; i++) await producer.send({ topic: 'OwnStatic', body: String(i) })
    const bodies = await until('all are in their queues', async () => {
      const read: string[] = []
      for await (const message of admin.messages.read('OwnStatic')) read.push(message.body.toString())
      return read.length >= 6 && read
    })
    assert.deepEqual(bodies.sort(), ['0', '1', '2', '3', '4', '5'])
    const page = await startConsole(nameServer.address)
    const { text } = await ask(`${page.url}/api/messages?topic=OwnStatic`).finally(() => page.close())
    assert.deepEqual((JSON.parse(text) as MessagePage).rows.map(({ preview }) => preview).sort(), bodies)
    await admin.topics.putStatic('OwnStatic', 6)
    await until('it has 6 queues', async () => (await shares()).join() === '__syslo__global__ 6')
    const perBroker = (await admin.topics.stats('OwnStatic')).queues.map(({ queue }) => queue.brokerName)
    assert.deepEqual(perBroker, ['a', 'a', 'a', 'b', 'b', 'b'])
  })

  it('has the queues it was made with, whatever brokers they are on', async () => {
    assert.deepEqual(
      (await queues()).map(({ brokerName, queueId }) => `${brokerName} ${queueId}`),
      Array.from({ length: QUEUES }, (_, id) => `__syslo__global__ ${id}`)
    )
  })

  it('is sent to in turn, by choice, and in batches', async () => {
    for (let n = 0; n < 2 * QUEUES; n++) results.push(await producer.send({ topic: TOPIC, body: `${n}` }))
    const ids = new Set(results.map(result => result.messageQueue.queueId))
    assert.equal(ids.size, QUEUES)
    const chosen = results[3]!.messageQueue
    const again = await producer.send({ topic: TOPIC, body: 'chosen' }, chosen)
    assert.equal(again.messageQueue.key, chosen.key)
    await until('it is in its queue', async () => (await producer.maxOffset(chosen)).gt(again.queueOffset))
    assert.equal((await producer.maxOffset(chosen)).toNumber(), again.queueOffset.toNumber() + 1)
    results.push(again, await producer.send([{ topic: TOPIC, body: 'batch' }]))
  })

  it('is received whole, from the queues and offsets that the producer was told', async () => {
    const received = await receive('readers', results.length)
    assert.deepEqual(
      received.map(message => place(message, message.queueOffset)).toSorted(),
      results.map(({ messageQueue, queueOffset }) => place(messageQueue, queueOffset)).toSorted()
    )
  })

  it('is read on where the group has stopped', async () => {
    await producer.send({ topic: TOPIC, body: 'later' })
    const received = await receive('readers', 1)
    assert.deepEqual(
      received.map(message => message.body.toString()),
      ['later']
    )
  })

  it('gives back what a listener fails at', async () => {
    const received = await receive('failing', results.length + 1, 1)
    assert.equal(received.filter(message => message.reconsumeTimes === 1).length, 1)
  })
})

function place({ brokerName, queueId }: { brokerName: string; queueId: number }, queueOffset: object): string {
  return `${brokerName} ${queueId} ${String(queueOffset)}`
}

/** `mqadmin updateStaticTopic` */
async function updateStaticTopic(nameServer: string): Promise<void> {
  const main = 'org.apache.rocketmq.tools.command.MQAdminStartup'
  const command = ['updateStaticTopic', '-n', nameServer, '-t', TOPIC, '-qn', String(QUEUES), '-b', 'a,b']
  await javaOutput(main, ...command)
}

/** A producer with default options on Apache's broker: its sends share requests, and its keys keep their order. */
import assert from 'node:assert/strict'
import { pipeline } from 'node:stream/promises'
import { after, before, describe, it } from 'node:test'
import {
  Admin,
  type MessageExt,
  type MessageInit,
  Producer,
  type ProducerOptions,
  TransactionProducer
} from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { storedIn } from '../support/clients/stored.js'
import { updateTopic } from '../support/clients/topics.js'
import { until } from '../support/until.js'
import { ApacheBroker, ApacheNameServer } from './helpers/apache-server.js'

allowInFile(OUTAGE)

const BROKER_MAX_BYTES = 20_000
const KEYS = 7

/** What all messages of a test have alike. */
const common = ({ properties, sysFlag }: MessageExt) => ({
  ...Object.fromEntries(properties),
  sysFlag,
  UNIQ_KEY: '',
  KEYS: '',
  MIN_OFFSET: '',
  MAX_OFFSET: ''
})

describe("a producer with default options on Apache's broker", () => {
  let nameServer: ApacheNameServer
  let broker: ApacheBroker
  let admin: Admin
  let groups = 0

  before(async () => {
    nameServer = await ApacheNameServer.start()
    const properties = { maxMessageSize: BROKER_MAX_BYTES, regionId: 'eu', sendMessageThreadPoolNums: 8 }
    broker = await ApacheBroker.start({ nameServerPort: nameServer.port, properties })
    admin = new Admin({ namesrvAddr: nameServer.address })
    await admin.start()
  })

  after(async () => {
    for (const each of [admin, broker, nameServer]) await each?.[Symbol.asyncDispose]()
  })

  async function producerFor(topic: string, options: Partial<ProducerOptions> = {}): Promise<Producer> {
    await updateTopic(broker.port, { topic, perm: 6, queues: 2 })
    const own = { namesrvAddr: nameServer.address, producerGroup: `shared${++groups}`, sendMsgTimeout: 60_000 }
    const producer = new Producer({ ...own, ...options })
    await producer.start()
    await until(`${topic} has a route`, () => producer.fetchPublishMessageQueues(topic))
    return producer
  }

  function stored(topic: string, count: number): Promise<MessageExt[]> {
    return until(`${topic} has ${count} messages`, async () => {
      const messages = await storedIn(admin, topic)
      return messages.length >= count && messages
    })
  }

  it('stores the messages of a list as it does a single one, and each is found by its id and its key', async () => {
    const topic = 'Alike'
    await using producer = await producerFor(topic)
    const send = (n: number) =>
      producer.send({ topic, body: 'b', tags: 't', keys: `key${n}`, properties: { own: 'x' } })
    await send(0)
    const results = await Promise.all(Array.from({ length: 200 }, (_, n) => send(n + 1)))
    const messages = await stored(topic, 201)
    const single = common(messages.find(({ keys }) => keys === 'key0')!)
    assert.equal(Reflect.get(single, 'MSG_REGION'), 'eu')
    for (const message of messages) assert.deepEqual(common(message), single)

    const last = results.at(-1)!
    const found = messages.find(({ keys }) => keys === 'key200')!
    assert.deepEqual([found.msgId, found.offsetMsgId], [last.msgId, last.offsetMsgId])
    assert.equal((await admin.messages.find(topic, last.msgId))?.keys, 'key200')
    const [byKey] = await until('its key is indexed', async () => {
      const matches = await admin.messages.findByKey(topic, 'key200')
      return matches.length > 0 && matches
    })
    assert.equal(byKey!.msgId, last.msgId)
    // Single requests would alternate between the two queues in the log.
    const inLog = messages.toSorted((one, other) => one.commitLogOffset.compare(other.commitLogOffset))
    const runs = inLog.filter((message, at) => message.queueId !== inLog[at - 1]?.queueId)
    assert.ok(runs.length < 20, `the log has ${runs.length} runs of one queue`)
  })

  it('lets a topic with compaction refuse a message without keys, which it would drop from a list', async () => {
    const topic = 'Compacted'
    await admin.topics.create(topic, {
      readQueueNums: 2,
      writeQueueNums: 2,
      attributes: { 'cleanup.policy': 'COMPACTION' }
    })
    await using producer = await producerFor(topic)
    await producer.send({ topic, body: 'b', keys: 'first' })
    const allKeys = Array.from({ length: 40 }, (_, n) => (n % 10 === 9 ? undefined : `key${n}`))
    const outcomes = await Promise.allSettled(allKeys.map(keys => producer.send({ topic, body: 'b', keys })))
    assert.deepEqual(
      outcomes.map(({ status }) => status),
      allKeys.map(keys => (keys === undefined ? 'rejected' : 'fulfilled'))
    )
  })

  it('commits the concurrent transactions of a key in order', async () => {
    const topic = 'Transactions'
    await (await producerFor(topic)).shutdown()
    const transactionListener = { checkLocalTransaction: () => 'UNKNOW' as const }
    await using producer = new TransactionProducer({
      namesrvAddr: nameServer.address,
      producerGroup: 'committing',
      sendMsgTimeout: 60_000,
      transactionListener
    })
    await producer.start()
    const flags = [...Array(300).keys()]
    await Promise.all(
      flags.map(flag =>
        producer.sendMessageInTransaction({ topic, body: 'b', orderingKey: 'k', flag }, () => 'COMMIT_MESSAGE')
      )
    )
    assert.deepEqual(
      (await stored(topic, flags.length)).map(({ flag }) => flag),
      flags
    )
  })

  const ways: Record<string, (producer: Producer, messages: MessageInit[]) => Promise<unknown>> = {
    promises: (producer, messages) => Promise.all(messages.map(message => producer.send(message))),
    oneway: (producer, messages) => Promise.all(messages.map(message => producer.sendOneway(message))),
    lists: (producer, messages) => Promise.all(messages.map(message => producer.send([message]))),
    stream: (producer, messages) => pipeline(messages, producer.asWritable()),
    sendBatch: (producer, messages) => producer.sendBatch(messages)
  }
  for (const [way, sendAll] of Object.entries(ways)) {
    it(`keeps each key in order, and splits what exceeds the broker's limit: ${way}`, async () => {
      const topic = `Ordered-${way}`
      await using producer = await producerFor(topic)
      // Every hundredth is compressed.
      const messages = Array.from({ length: 1_000 }, (_, n) => ({
        topic,
        orderingKey: `key${n % KEYS}`,
        flag: n,
        body: 'x'.repeat(n % 100 === 50 ? 8_000 : 500)
      }))
      await sendAll(producer, messages)
      const all = await stored(topic, messages.length)
      for (let key = 0; key < KEYS; key++) {
        const flagsOf = (list: { flag: number }[]) => list.map(({ flag }) => flag).filter(flag => flag % KEYS === key)
        assert.deepEqual(flagsOf(all), flagsOf(messages))
      }
    })
  }
})

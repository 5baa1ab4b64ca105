/** A start that has failed or was aborted, and the next one. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { ConsumeMessageHook, MessageExt, PushConsumerOptions, Server } from '../../../ts/index.js'
import {
  Admin,
  LitePullConsumer,
  LiteTopicConsumer,
  MessageQueue,
  MessageSelector,
  Producer,
  PushConsumer,
  SimpleConsumer,
  TransactionProducer,
  startServer
} from '../../../ts/index.js'
import { OUTAGE, UNACKNOWLEDGED, allowInFile } from '../../support/background-errors.js'
import { setUp as setUpLite } from '../../support/checks/lite-topics.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { startBehindLink } from '../../support/servers/linked-server.js'
import { type Connection, TcpProxy } from '../../support/tcp-proxy.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, UNACKNOWLEDGED)

const directory = new TemporaryDirectory()
let server: Server
let producer: Producer
let brokerName: string
before(async () => {
  server = await startServer()
  producer = await startProducer(server)
  brokerName = (await producer.send({ topic: 'Any', body: 'x' })).messageQueue.brokerName
})
after(async () => {
  await producer.shutdown()
  await server.shutdown()
  directory[Symbol.dispose]()
})

/** The server's name server. It closes every connection until `open()`. */
async function closedNameServer() {
  const proxy = await new TcpProxy().listen()
  const open = (): void => void (proxy.target = Number(server.nameServerAddress.split(':')[1]))
  return Object.assign(proxy, { open })
}

const groupOf = (namesrvAddr: string, consumerGroup: string) =>
  ({ namesrvAddr, consumerGroup, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }) as const

/** A consumer of the topic that has the name of its group, and how it gets its first messages once it runs. */
type Maker = (
  namesrvAddr: string,
  topic: string
) => { consumer: PushConsumer | LitePullConsumer | SimpleConsumer; first(): Promise<readonly MessageExt[]> }

function push(options: Partial<PushConsumerOptions>, orderly = false): Maker {
  return (namesrvAddr, topic) => {
    const consumer = new PushConsumer({ ...groupOf(namesrvAddr, topic), ...options })
    const got: MessageExt[] = []
    consumer.subscribe(topic, 'wanted')
    if (orderly) consumer.eachMessage(message => void got.push(message), { orderly })
    else consumer.eachMessage(message => void got.push(message))
    return { consumer, first: () => until('a message', () => got.length > 0 && got) }
  }
}

function pull(choose: (consumer: LitePullConsumer, topic: string) => void): Maker {
  return (namesrvAddr, topic) => {
    const consumer = new LitePullConsumer(groupOf(namesrvAddr, topic))
    choose(consumer, topic)
    return { consumer, first: () => consumer.poll(60_000) }
  }
}

const CONSUMERS: Record<string, Maker> = {
  concurrent: push({}),
  orderly: push({}, true),
  broadcasting: push({ messageModel: 'BROADCASTING', localOffsetStoreDir: directory.path }),
  pop: push({ consumeMode: 'POP' }),
  pull: pull((consumer, topic) => consumer.subscribe(topic, 'wanted')),
  assigned: pull((consumer, topic) => {
    consumer.setSubExpressionForAssign(topic, 'wanted')
    consumer.assign([new MessageQueue(topic, brokerName, 0)])
  }),
  simple(namesrvAddr, topic) {
    const consumer = new SimpleConsumer(groupOf(namesrvAddr, topic))
    consumer.subscribe(topic, 'wanted')
    const first = () => until('a message', () => consumer.receive().then(got => got.length > 0 && got))
    return { consumer, first }
  }
}

async function storeUnwantedAndWanted(topic: string): Promise<void> {
  await producer.createTopic('TBW102', topic, 1)
  for (const tags of ['unwanted', 'wanted']) await producer.send({ topic, tags, body: tags })
}

const bodiesOf = (messages: readonly MessageExt[]): string[] => messages.map(({ body }) => body.toString())

describe('a consumer whose start has failed', () => {
  for (const [kind, make] of Object.entries(CONSUMERS)) {
    it(`starts again with its subscription, hook and status iterator: ${kind}`, async () => {
      await storeUnwantedAndWanted(kind)
      using nameServer = await closedNameServer()
      const made = make(nameServer.address, kind)
      await using consumer = made.consumer
      let hooked = 0
      const hook: ConsumeMessageHook = {
        hookName: 'count',
        consumeMessageBefore: () => void hooked++,
        consumeMessageAfter() {}
      }
      const hasHooks = 'registerConsumeMessageHook' in consumer
      if (hasHooks) consumer.registerConsumeMessageHook(hook)
      const events = consumer.status()
      await assert.rejects(consumer.start(), { code: 'RMQ_ROUTE', retryable: true })
      await assert.rejects(consumer.start({ signal: AbortSignal.abort() }), { code: 'RMQ_ABORTED' })
      assert.deepEqual([consumer.state, consumer.clientId], ['START_FAILED', undefined])
      nameServer.open()
      await consumer.start()
      assert.deepEqual([bodiesOf(await made.first()), hooked], [['wanted'], hasHooks ? 1 : 0])
      for await (const event of events) if (event.type === 'connect') return
      assert.fail('the iterator has ended')
    })
  }

  it('can get another filter and further handlers before the next start', async () => {
    await storeUnwantedAndWanted('Changed')
    await using consumer = new PushConsumer({
      ...groupOf(server.nameServerAddress, 'Changed'),
      consumeMessageBatchMaxSize: 4
    })
    consumer.subscribe('Changed', MessageSelector.bySql('a = = 1'))
    consumer.registerMessageListener(() => undefined)
    await assert.rejects(consumer.start(), { code: 'RMQ_BROKER' })
    const got: MessageExt[] = []
    consumer.subscribe('Changed', 'wanted', message => void got.push(message))
    await consumer.start()
    await until('the message', () => got.length > 0)
    assert.deepEqual(bodiesOf(got), ['wanted'])
  })

  it('starts again after an abort in the first rebalance of a pull consumer', async () => {
    await storeUnwantedAndWanted('Aborted')
    const aborting = new AbortController()
    const messageQueueListener = (): void => aborting.abort()
    const options = { ...groupOf(server.nameServerAddress, 'Aborted'), messageQueueListener }
    await using consumer = new LitePullConsumer(options)
    consumer.subscribe('Aborted', 'wanted')
    await assert.rejects(consumer.start({ signal: aborting.signal }), { code: 'RMQ_ABORTED' })
    await consumer.start()
    assert.deepEqual(bodiesOf(await consumer.poll(60_000)), ['wanted'])
  })

  it('has the lite topics from before and after the failure', async () => {
    await using lite = await setUpLite(server)
    using nameServer = await closedNameServer()
    const options = { ...lite.at, namesrvAddr: nameServer.address, consumerGroup: await lite.group() }
    await using consumer = new LiteTopicConsumer(options)
    const got: MessageExt[] = []
    consumer.eachMessage(message => void got.push(message))
    for (const name of ['removed', 'before', 'after']) await lite.send(name, name)
    await consumer.subscribe(['removed', 'before'], { from: 'first' })
    await assert.rejects(consumer.start(), { code: 'RMQ_ROUTE' })
    await consumer.unsubscribe('removed')
    await consumer.subscribe('after', { from: 'first' })
    nameServer.open()
    await consumer.start()
    await until('both messages', () => got.length >= 2)
    assert.deepEqual(bodiesOf(got).sort(), ['after', 'before'])
  })

  it('starts once a lite topic that the broker has refused is removed', async () => {
    await using lite = await setUpLite(server)
    const consumerGroup = await lite.group({ 'lite.sub.client.quota': '2' })
    await using consumer = new LiteTopicConsumer({ ...lite.at, consumerGroup })
    const got: MessageExt[] = []
    consumer.eachMessage(message => void got.push(message))
    await lite.send('kept', 'kept')
    await consumer.subscribe(['kept', 'second', 'third'], { from: 'first' })
    await assert.rejects(consumer.start(), { code: 'RMQ_BROKER' })
    await consumer.unsubscribe(['second', 'third'])
    await consumer.start()
    await until('the message', () => got.length > 0)
    assert.deepEqual([bodiesOf(got), consumer.liteTopics], [['kept'], ['kept']])
  })

  it('traces each call once', async () => {
    await storeUnwantedAndWanted('Traced')
    using nameServer = await closedNameServer()
    const { consumer, first } = push({ enableTrace: true, traceTopic: 'Calls' })(nameServer.address, 'Traced')
    await assert.rejects(consumer.start(), { code: 'RMQ_ROUTE' })
    nameServer.open()
    await consumer.start()
    await first()
    await consumer.shutdown()
    assert.deepEqual(await tracedTypes('Calls'), ['SubAfter', 'SubBefore'])
  })
})

/** The types of the records in a trace topic, sorted. */
async function tracedTypes(topic: string): Promise<string[]> {
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  let text = ''
  for await (const { body } of admin.messages.read(topic)) text += body.toString()
  const records = text.split('\u0002').slice(0, -1)
  return records.map(record => record.split('\u0001')[0]!).sort()
}

describe('other clients whose start has failed', () => {
  it('start again once the name servers are known', async () => {
    let address: string | undefined
    const namesrvAddr = async (): Promise<string> => address ?? assert.fail('not known yet')
    await using admin = new Admin({ namesrvAddr })
    await using sender = new Producer({ namesrvAddr, producerGroup: 'late' })
    for (const client of [admin, sender]) await assert.rejects(client.start(), { code: 'RMQ_ROUTE' })
    address = server.nameServerAddress
    for (const client of [admin, sender]) await client.start()
    await sender.send({ topic: 'Late', body: 'x' })
    assert.ok((await admin.topics.list()).includes('Late'))
  })

  it('include a transaction producer, which traces each transaction once', async () => {
    const aborting = new AbortController()
    let lookups = 0
    // The second lookup is that of its trace producer, in the middle of the start.
    const namesrvAddr = async (): Promise<string> => {
      if (++lookups === 2) aborting.abort()
      return server.nameServerAddress
    }
    await using sender = new TransactionProducer({
      namesrvAddr,
      producerGroup: 'transacting',
      enableTrace: true,
      traceTopic: 'Transactions',
      transactionListener: { checkLocalTransaction: () => 'COMMIT_MESSAGE' }
    })
    await assert.rejects(sender.start({ signal: aborting.signal }), { code: 'RMQ_ABORTED' })
    await sender.start()
    await sender.sendMessageInTransaction({ topic: 'Committed', body: 'x' }, () => 'COMMIT_MESSAGE')
    await sender.shutdown()
    assert.deepEqual(await tracedTypes('Transactions'), ['EndTransaction', 'Pub'])
    await using consumer = await TestConsumer.start(server, { topic: 'Committed' })
    await consumer.untilReceived(1)
  })
})

describe('a start', () => {
  it('gets past the reset of its first connection to the name server, and of that to the broker', async () => {
    await using linked = await startBehindLink({}, { config: { enablePropertyFilter: true } })
    await using sender = await startProducer(linked.direct)
    await sender.send({ topic: 'Reset', body: 'x', properties: { a: '1' } })
    const resets: string[] = []
    const resetFirst = (peer: string, connection: Connection): void => {
      if (resets.includes(peer)) return
      resets.push(peer)
      connection.up.onBytes = () => connection.reset()
    }
    linked.onBrokerConnection(connection => resetFirst('broker', connection))
    linked.onNameServerConnection(connection => resetFirst('name server', connection))
    await using consumer = new LitePullConsumer(groupOf(linked.nameServerAddress, 'reset'))
    consumer.subscribe('Reset', MessageSelector.bySql('a = 1'))
    await consumer.start()
    assert.deepEqual([resets, bodiesOf(await consumer.poll(60_000))], [['name server', 'broker'], ['x']])
  })
})

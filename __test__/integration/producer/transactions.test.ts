/** Transactions of our client on our broker. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  type LocalTransactionOutcome,
  type MessageExt,
  type Server,
  TransactionProducer,
  startServer
} from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startAdmin } from '../../support/clients/clients.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { TextConsumer } from '../../support/clients/text-consumer.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { NativeServer } from '../../support/servers/native-server.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, /the database is down/)

/** Half messages are looked at soon, and often. */
const CHECK_SOON = { transactionTimeOut: 100, transactionCheckInterval: 100 }

const unknown = (): void => undefined

async function startProducer(
  nameServer: string,
  check: (message: MessageExt) => LocalTransactionOutcome
): Promise<TransactionProducer> {
  const producer = new TransactionProducer({
    namesrvAddr: nameServer,
    producerGroup: 'transactions',
    transactionListener: { checkLocalTransaction: check }
  })
  await producer.start()
  return producer
}

describe('transactions on our broker', () => {
  it('deliver what is committed, and nothing else', async () => {
    await using server: Server = await startServer()
    await using producer = await startProducer(server.nameServerAddress, unknown)
    await producer.send({ topic: 'T', body: 'creates the topic' })
    await using consumer = await TextConsumer.start(server.nameServerAddress, 'T')
    await producer.sendMessageInTransaction({ topic: 'T', body: 'rolled back' }, () => 'ROLLBACK_MESSAGE')
    const seen: string[] = []
    const sent = await producer.sendMessageInTransaction({ topic: 'T', body: 'paid', tags: 'A', keys: 'k' }, () => {
      seen.push(...consumer.texts)
      return 'COMMIT_MESSAGE'
    })
    const message = await consumer.untilReceived('paid')
    assert.deepEqual([message.msgId, message.tags, message.keys], [sent.msgId, 'A', 'k'])
    assert.equal(seen.includes('paid'), false)
    assert.equal(consumer.texts.includes('rolled back'), false)
  })

  it('warn once of a local transaction that returns nothing, and not of one that does not know', async () => {
    await using server: Server = await startServer()
    const warnings: string[] = []
    await using producer = new TransactionProducer({
      namesrvAddr: server.nameServerAddress,
      producerGroup: 'transactions',
      transactionListener: { checkLocalTransaction: unknown },
      logger: { debug: unknown, info: unknown, error: unknown, warn: (_, text) => void warnings.push(text) }
    })
    await producer.start()
    await producer.sendMessageInTransaction({ topic: 'Meant', body: 'x' }, () => 'UNKNOWN')
    for (const body of ['a', 'b']) await producer.sendMessageInTransaction({ topic: 'Forgotten', body }, unknown)
    assert.equal(warnings.length, 1)
    assert.match(warnings[0]!, /topic Forgotten has returned nothing/)
  })

  it('are asked for until somebody knows how they ended', async () => {
    await using server: Server = await startServer({ config: CHECK_SOON })
    const answers: LocalTransactionOutcome[] = [undefined, 'UNKNOW', 'COMMIT_MESSAGE']
    const topics = new Set<string>()
    await using producer = await startProducer(server.nameServerAddress, message => {
      topics.add(message.topic)
      return answers.shift()
    })
    await producer.sendMessageInTransaction({ topic: 'T', body: 'after all' }, unknown)
    await using consumer = await TextConsumer.start(server.nameServerAddress, 'T')
    await consumer.untilReceived('after all')
    assert.deepEqual([answers, [...topics]], [[], ['T']])
  })

  it('outlast any number of answers "unknown", which stop taking room in the log', async () => {
    await using server = await startServer({ config: { transactionTimeOut: 10, transactionCheckInterval: 10 } })
    let checks = 0
    await using producer = await startProducer(server.nameServerAddress, () =>
      ++checks > 40 ? 'COMMIT_MESSAGE' : 'UNKNOWN'
    )
    await producer.sendMessageInTransaction({ topic: 'T', body: 'paid' }, () => 'UNKNOWN')
    await using consumer = await TextConsumer.start(server.nameServerAddress, 'T')
    await consumer.untilReceived('paid')
    await using admin = await startAdmin(server)
    const { queues } = await admin.topics.stats('RMQ_SYS_TRANS_HALF_TOPIC')
    assert.equal(queues[0]!.maxOffset.toNumber(), 16)
  })

  it('outlast checks that throw, even with a transactionCheckMax', async () => {
    await using server = await startServer({ config: { ...CHECK_SOON, transactionCheckMax: 1 } })
    let checks = 0
    await using producer = await startProducer(server.nameServerAddress, () => {
      if (++checks <= 3) throw new Error('the database is down')
      return 'COMMIT_MESSAGE'
    })
    await producer.sendMessageInTransaction({ topic: 'T', body: 'paid' }, () => 'UNKNOWN')
    await using consumer = await TextConsumer.start(server.nameServerAddress, 'T')
    await consumer.untilReceived('paid')
  })

  it('wait for months, are reported once, and reach a producer that has sent nothing', async () => {
    const events: string[] = []
    await using server = await startServer({ clock: 'virtual', onEvent: line => events.push(line) })
    const reports = (): number => events.filter(line => line.includes('have been open for an hour')).length
    {
      await using crashed = await startProducer(server.nameServerAddress, unknown)
      await crashed.sendMessageInTransaction({ topic: 'T', body: 'paid' }, () => 'UNKNOWN')
    }
    await server.clock.advance('60d')
    await until('it is reported', reports)
    await using _ = await startProducer(server.nameServerAddress, () => 'COMMIT_MESSAGE')
    await using admin = await startAdmin(server)
    await until('it is delivered', async () => {
      await server.clock.advance('30s')
      return (await bodiesIn(admin, 'T')).length === 1
    })
    assert.equal(reports(), 1)
  })

  it('deliver a commit once while an earlier transaction stays open', async () => {
    await using server = await startServer({ config: { transactionTimeOut: 10, transactionCheckInterval: 10 } })
    const asked: string[] = []
    await using producer = await startProducer(server.nameServerAddress, ({ body }) => {
      asked.push(String(body))
      return String(body) === 'open' ? 'UNKNOWN' : 'COMMIT_MESSAGE'
    })
    const rounds = (count: number) =>
      until('rounds have passed', () => asked.splice(0, asked.length >= count ? Infinity : 0).length)
    await producer.sendMessageInTransaction({ topic: 'T', body: 'open' }, () => 'UNKNOWN')
    await rounds(20)
    await producer.sendMessageInTransaction({ topic: 'T', body: 'paid' }, () => 'UNKNOWN')
    await using admin = await startAdmin(server)
    await until('it is delivered', async () => (await bodiesIn(admin, 'T')).length === 1)
    await rounds(10)
    await until('further rounds have passed', () => asked.length >= 20)
    assert.deepEqual([[...new Set(asked)], await bodiesIn(admin, 'T')], [['open'], ['paid']])
  })

  it('go on after kill -9: no commit is lost, nothing that was rolled back is delivered or asked for', async () => {
    using directory = new TemporaryDirectory()
    const options = { storeDirectory: directory.path, properties: CHECK_SOON }
    {
      await using server = await NativeServer.start({ storeDirectory: directory.path })
      await using producer = await startProducer(server.nameServer, unknown)
      await producer.sendMessageInTransaction({ topic: 'T', body: 'open' }, unknown)
      await producer.sendMessageInTransaction({ topic: 'T', body: 'rolled back' }, () => 'ROLLBACK_MESSAGE')
      await producer.sendMessageInTransaction({ topic: 'T', body: 'committed' }, () => 'COMMIT_MESSAGE')
      // Ends go one way: once the last has arrived, so have the others.
      await using consumer = await TextConsumer.start(server.nameServer, 'T')
      await consumer.untilReceived('committed')
      await server.process.kill()
    }
    await using server = await NativeServer.start(options)
    const asked: string[] = []
    const check = (message: MessageExt): 'COMMIT_MESSAGE' => {
      asked.push(message.body.toString())
      return 'COMMIT_MESSAGE'
    }
    await using producer = await startProducer(server.nameServer, check)
    await until('the open one is asked for', () => asked.includes('open'))
    const queues = await producer.fetchPublishMessageQueues('T')
    await until('it is there beside the committed one', async () => {
      const offsets = await Promise.all(queues.map(queue => producer.maxOffset(queue)))
      return offsets.reduce((sum, offset) => sum + offset.toNumber(), 0) === 2
    })
    // A check is repeated when its response takes longer than the interval.
    assert.deepEqual(new Set(asked), new Set(['open']))
  })
})

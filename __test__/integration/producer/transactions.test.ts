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
import { TextConsumer } from '../../support/clients/text-consumer.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { NativeServer } from '../../support/servers/native-server.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

/** Half messages are looked at soon, and often. The default of 15 checks would discard one after 1.5 s. */
const CHECK_SOON = { transactionTimeOut: 100, transactionCheckInterval: 100, transactionCheckMax: 10_000 }

const unknown = (): void => undefined

async function startProducer(
  nameServer: string,
  check: (message: MessageExt) => LocalTransactionOutcome,
  topics: readonly string[] = []
): Promise<TransactionProducer> {
  const producer = new TransactionProducer({
    namesrvAddr: nameServer,
    producerGroup: 'transactions',
    transactionListener: { checkLocalTransaction: check },
    topics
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
    await using producer = await startProducer(server.nameServer, check, ['T'])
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

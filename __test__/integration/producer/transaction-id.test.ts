/** The id that a broker answers with belongs to the transaction there; that of the message is ours. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { TransactionProducer } from '../../../ts/index.js'
import type { Message } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import '../../support/background-errors.js'
import { FakeCluster, stored } from '../../support/fakes/fake-server.js'
import { until } from '../../support/until.js'

const MESSAGE = { topic: 'T', body: 'body' }

async function setUp(answered: Record<string, string>) {
  const cluster = await FakeCluster.start('a')
  cluster.onSend = ({ request, socket }) => socket.write(stored(request, answered))
  const producer = new TransactionProducer({
    namesrvAddr: cluster.nameServerAddress,
    producerGroup: 'g',
    transactionListener: { checkLocalTransaction: () => 'UNKNOW' }
  })
  await producer.start()
  return {
    cluster,
    producer,
    async [Symbol.asyncDispose]() {
      await producer.shutdown()
      await cluster[Symbol.asyncDispose]()
    }
  }
}

describe('the transaction id of a broker', () => {
  it('is in the result of every send, and ends the transaction', async () => {
    await using setting = await setUp({ transactionId: 'theirs' })
    const { cluster, producer } = setting
    assert.equal((await producer.send(MESSAGE)).transactionId, 'theirs')
    const seen: unknown[] = []
    const result = await producer.sendMessageInTransaction(MESSAGE, (half: Message) => {
      seen.push(half.transactionId, half.getUserProperty('__transactionId__'))
      return 'COMMIT_MESSAGE'
    })
    assert.equal(result.transactionId, 'theirs')
    assert.deepEqual(seen, [result.msgId, 'theirs'])
    const ends = () => cluster.requests.filter(({ code }) => code === RequestCode.END_TRANSACTION)
    await until('the transaction is ended', () => ends().length > 0)
    const { transactionId, msgId } = ends()[0]!.extFields
    assert.deepEqual({ transactionId, msgId }, { transactionId: 'theirs', msgId: result.msgId })
  })

  it('is that of the message where the broker says none', async () => {
    await using setting = await setUp({})
    const { msgId, transactionId } = await setting.producer.send(MESSAGE)
    assert.equal(transactionId, msgId)
  })
})

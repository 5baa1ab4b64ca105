import assert from 'node:assert/strict'
import { pipeline } from 'node:stream/promises'
import { describe, it } from 'node:test'
import type { SendResult } from '../../../ts/client/send/model/result.js'
import { ConnectionError } from '../../../ts/errors.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import { Message } from '../../../ts/message/message.js'
import { decodeProperties } from '../../../ts/message/properties.js'
import { PartialBatchError } from '../../../ts/producer/batch/send-batch.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { Producer } from '../../../ts/producer/producer.js'
import { selectMessageQueueByHash } from '../../../ts/producer/queue-selector.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import type { FakeSend } from '../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'

const QUEUES = Array.from({ length: 4 }, (_, queueId) => new MessageQueue('T', 'a', queueId))
const KEYS = ['order-1', 'order-2', 'order-3', 'order-4', 'order-5', 'order-6']
const OFFSET_ID = '0A00000100002A9F00000000000000'

/** The queue that Java's `SelectMessageQueueByHash` chooses. */
function queueIdOf(key: string): number {
  return selectMessageQueueByHash(QUEUES, new Message({ topic: 'T', body: 'x' }), key).queueId
}

/** Answers as a broker does: an offset id for each message of a batch. */
function store({ template, fields, pending }: FakeSend): void {
  const count = template.batch ? Buffer.from(fields.body).toString('latin1').split('UNIQ_KEY').length - 1 : 1
  const ids = Array.from({ length: count }, (_, i) => `${OFFSET_ID}${template.queueId}${i.toString(16)}`).join(',')
  pending.onSent(0, template.queueId, 0, 0, ids, true, undefined)
}

async function setUp(options: Partial<ProducerOptions> = {}, answer = store) {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 4 } })
  remoting.onSend = answer
  const producer = new Producer(
    { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', ...options },
    registryOf(remoting)
  )
  await producer.start()
  return { remoting, producer }
}

function keyed(keys: readonly string[]) {
  return keys.map(orderingKey => ({ topic: 'T', body: orderingKey, orderingKey }))
}

function queueIds(results: readonly SendResult[]): number[] {
  return results.map(result => result.messageQueue.queueId)
}

describe('an ordering key', () => {
  it('sends messages to the queue that Java chooses for it, in every form of send', async () => {
    const { remoting, producer } = await setUp()
    remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: { sharedSends: 'true', checksOrder: 'true' } }))
    const expected = KEYS.map(queueIdOf)
    assert.ok(new Set(expected).size > 1)
    for (const message of keyed(KEYS)) await producer.send(message)
    await pipeline(keyed(KEYS), producer.asWritable())
    assert.deepEqual(
      remoting.sends.map(({ template }) => template.queueId),
      [...expected, ...expected]
    )
    assert.equal(decodeProperties(remoting.sends[0]!.fields.properties).get('__SHARDINGKEY'), 'order-1')
    for (const message of keyed(KEYS)) await producer.sendOneway(message)
    assert.deepEqual(
      remoting.onewaySends.map(({ template }) => template.queueId),
      expected
    )
    await producer.shutdown()
  })

  it('counts in automatic batches', async () => {
    const { producer } = await setUp({ autoBatch: true })
    const results = await Promise.all(keyed(KEYS).map(message => producer.send(message)))
    assert.deepEqual(queueIds(results), KEYS.map(queueIdOf))
    await producer.shutdown()
  })

  it('gives way to a queue or a selector of the call', async () => {
    const { producer } = await setUp()
    const other = QUEUES.find(mq => mq.queueId !== queueIdOf('order-1'))!
    const [message] = keyed(['order-1'])
    const results = [await producer.send(message!, other), await producer.send(message!, () => other, undefined)]
    assert.deepEqual(queueIds(results), [other.queueId, other.queueId])
    await producer.shutdown()
  })

  it('chooses the queue of a batch, and is refused where there would be several', async () => {
    const { producer } = await setUp()
    const key = 'order-2'
    const { messageQueue } = await producer.send(keyed([key, key]))
    assert.equal(messageQueue.queueId, queueIdOf(key))
    await assert.rejects(producer.send(keyed(KEYS)), /belong to different queues.*sendBatch\(\)/)
    await producer.shutdown()
  })

  it('has sendBatch send each message to its queue, in few requests, and give the results in the order of the list', async () => {
    const { remoting, producer } = await setUp()
    const list = keyed([...KEYS, ...KEYS])
    const results = await producer.sendBatch(list)
    assert.deepEqual(
      queueIds(results),
      list.map(message => queueIdOf(message.orderingKey))
    )
    assert.equal(remoting.sends.length, new Set(KEYS.map(queueIdOf)).size)
    await producer.shutdown()
  })

  it('has sendBatch say which messages are stored when some are not', async () => {
    const failing = queueIdOf('order-2')
    const { producer } = await setUp({ retryTimesWhenSendFailed: 0 }, send => {
      if (send.template.queueId === failing) send.pending.onFailed(new ConnectionError('reset', 'a:10911'))
      else store(send)
    })
    await assert.rejects(producer.sendBatch(keyed(['order-1', 'order-2', 'order-1'])), (error: PartialBatchError) => {
      assert.ok(error instanceof PartialBatchError)
      assert.deepEqual([error.stored, error.results.length], [[0, 2], 2])
      return true
    })
    await producer.shutdown()
  })
})

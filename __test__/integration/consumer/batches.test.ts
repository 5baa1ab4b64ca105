import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { z } from 'zod'
import type { BatchContext, MessageExt, Producer, PushConsumerInit, Server } from '../../../ts/index.js'
import { PushConsumer, defineTopic, jsonSerializer, startServer } from '../../../ts/index.js'
import { allow } from '../../support/background-errors.js'
import { batchHandlers } from '../../support/checks/batches.js'
import { gateway, numbered, startProducer } from '../../support/clients/clients.js'
import { LONG_MS, newPullConsumer, take, textsOf, topicWith } from '../../support/clients/pulling.js'
import { until } from '../../support/until.js'

let server: Server
let producer: Producer
before(async () => {
  server = await startServer()
  producer = await startProducer(server)
})
after(async () => {
  await producer.shutdown()
  await server.shutdown()
})

function newConsumer(consumerGroup: string, options: Partial<PushConsumerInit> = {}): PushConsumer {
  const from = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const
  return new PushConsumer({ namesrvAddr: server.nameServerAddress, consumerGroup, ...from, ...options })
}

const plainOffsets = ({ offsets }: BatchContext) =>
  Object.fromEntries(offsets().map(({ messageQueue, offset }) => [messageQueue.queueId, offset.toNumber()]))

describe('with a batch handler', { concurrency: true }, () => batchHandlers(() => server))

describe('a batch', { concurrency: true }, () => {
  for (const orderly of [undefined, true] as const) {
    it(`waits for live messages until it is full, with orderly ${orderly}`, async () => {
      const topic = `Live-${orderly}`
      await topicWith(producer, topic, 2, [])
      const sizes: number[] = []
      await using consumer = newConsumer(topic)
      const options = { maxMessages: 10, maxWaitMs: LONG_MS, ...(orderly && { orderly }) }
      consumer.subscribeBatches(topic, '*', messages => void sizes.push(messages.length), options)
      await consumer.start()
      for (const body of numbered('m', 30)) await producer.send({ topic, body })
      await until('all have come', () => sizes.length === 3)
      assert.deepEqual(sizes, [10, 10, 10])
    })
  }

  it('ends at maxBytes, and a larger message comes alone', async () => {
    await topicWith(producer, 'Bytes', 1, ['aaaa', 'bbbb', 'cccc', 'd'.repeat(20)])
    const batches: number[][] = []
    await using consumer = newConsumer('Bytes')
    const options = { maxBytes: 10, maxWaitMs: LONG_MS }
    consumer.subscribeBatches('Bytes', '*', messages => void batches.push(messages.map(m => m.bodyLength)), options)
    await consumer.start()
    await until('all have come', () => batches.length === 3)
    assert.deepEqual(batches, [[4, 4], [4], [20]])
  })

  it('does not wait for more than the consumer may buffer', async () => {
    await topicWith(producer, 'Buffered', 1, numbered('m', 6))
    const texts: string[] = []
    await using consumer = newConsumer('Buffered', { pullThresholdForQueue: 2, pullBatchSize: 3 })
    consumer.subscribeBatches('Buffered', '*', messages => void texts.push(...textsOf(messages)), {
      maxWaitMs: LONG_MS
    })
    await consumer.start()
    await until('all have come', () => texts.length === 6)
  })

  it('has the offsets that it completes, which stop at a failed message', async () => {
    await topicWith(producer, 'Offsets', 2, numbered('m', 6))
    const seen: unknown[] = []
    await using consumer = newConsumer('Offsets', { onError: allow(/has failed the message/) })
    const handler = (messages: MessageExt[], context: BatchContext): void => {
      seen.push(plainOffsets(context))
      context.fail(messages.find(({ body }) => String(body) === 'm0003')!)
      seen.push(plainOffsets(context))
    }
    consumer.subscribeBatches('Offsets', '*', handler, { maxMessages: 6, maxWaitMs: LONG_MS })
    await consumer.start()
    await until('it has run', () => seen.length === 2)
    assert.deepEqual(seen, [
      { 0: 3, 1: 3 },
      { 0: 3, 1: 1 }
    ])
  })

  it('has typed values without the unreadable message, which its offsets have passed', async () => {
    const Numbers = defineTopic('Numbers', z.number())
    await topicWith(producer, 'Numbers', 1, ['1', 'two', '3'])
    const seen: unknown[] = []
    await using consumer = newConsumer('Numbers', { onError: allow(/not JSON/) })
    consumer.subscribeBatches(
      Numbers,
      '*',
      (messages, context) =>
        void seen.push(
          messages.map(({ value }) => value.toFixed()),
          plainOffsets(context)
        ),
      { orderly: true }
    )
    await consumer.start()
    await until('it has run', () => seen.length > 0)
    assert.deepEqual(seen, [['1', '3'], { 0: 3 }])
  })

  it('stops blocking other queues once it has failed twice', async () => {
    await topicWith(producer, 'Blocking', 2, ['bad', 'good'])
    const batches: string[][] = []
    await using consumer = newConsumer('Blocking', { retry: { backoff: 10 }, onError: allow(/bad row/) })
    const write = (messages: MessageExt[]): void => {
      batches.push(textsOf(messages).toSorted())
      if (textsOf(messages).includes('bad')) throw new Error('bad row')
    }
    consumer.subscribeBatches('Blocking', '*', write, { orderly: true, maxMessages: 2, maxWaitMs: LONG_MS })
    await consumer.start()
    await until('the good one has come alone', () => batches.some(batch => batch.join() === 'good'))
    assert.deepEqual(
      batches.slice(0, 3).map(batch => batch.length),
      [2, 2, 1]
    )
  })

  it('may await the shutdown of its consumer', async () => {
    await topicWith(producer, 'Stopping', 2, ['a', 'b'])
    const stopped = gateway()
    const consumer = newConsumer('Stopping')
    const stop = async (): Promise<void> => {
      await consumer.shutdown()
      stopped.open()
    }
    consumer.subscribeBatches('Stopping', '*', stop, { maxMessages: 2, maxWaitMs: LONG_MS })
    await consumer.start()
    await stopped.passed
  })

  it('refuses to fail a copy, to fail late, and to give offsets in POP mode', async () => {
    await topicWith(producer, 'Refused', 1, ['a'])
    const calls: [MessageExt[], BatchContext][] = []
    await using consumer = newConsumer('Refused', { consumeMode: 'POP' })
    consumer.subscribeBatches('Refused', '*', (...given) => void calls.push(given))
    await consumer.start()
    const [[message], { fail, offsets }] = await until('it has run', () => calls[0] ?? false)
    assert.throws(() => fail(message!.clone()), /not a copy/)
    assert.throws(() => fail(message!), /had ended/)
    assert.throws(offsets, /no offsets in POP mode/)
  })

  it('tells the queue of a retry, whose offset is not one of its topic', async () => {
    await topicWith(producer, 'Retried', 1, ['a'])
    const topics: string[] = []
    await using consumer = newConsumer('Retried', { retry: { backoff: 10 }, onError: allow(/has failed the message/) })
    consumer.subscribeBatches('Retried', '*', ([message], { fail, queueOf }) => {
      if (topics.push(queueOf(message!).topic) === 1) fail(message!)
    })
    await consumer.start()
    await until('the retry has come', () => topics.length === 2)
    assert.deepEqual(topics, ['Retried', '%RETRY%Retried'])
  })

  it('gives a message a call of its own if it is the only one that a throw fails', async () => {
    await topicWith(producer, 'Remaining', 1, ['bad', 'good'])
    const batches: string[] = []
    await using consumer = newConsumer('Remaining', { retry: { attempts: 1 }, onError: allow(/bad row/) })
    const handler = (messages: MessageExt[], { fail }: BatchContext): void => {
      if (batches.push(textsOf(messages).join()) > 1) return
      fail(messages[0]!, new Error('bad row'))
      throw new Error('bad row')
    }
    consumer.subscribeBatches('Remaining', '*', handler, { maxMessages: 2, maxWaitMs: LONG_MS })
    await consumer.start()
    await until('it has come again', () => batches.length === 2)
    assert.deepEqual(batches, ['bad,good', 'good'])
  })

  it('fills in POP mode for two topics that share one worker', async () => {
    const sizes: number[] = []
    await using consumer = newConsumer('OneWorker', { consumeMode: 'POP', consumeThreadMax: 1 })
    for (const topic of ['OneWorkerA', 'OneWorkerB']) {
      await topicWith(producer, topic, 1, numbered('m', 100))
      consumer.subscribeBatches(topic, '*', ({ length }) => void sizes.push(length), {
        maxMessages: 50,
        maxWaitMs: LONG_MS
      })
    }
    await consumer.start()
    await until('all have come', () => sizes.length === 4)
  })

  it('that is open goes back to its POP group when its topic is unsubscribed', async () => {
    await topicWith(producer, 'Unsubscribed', 1, ['a', 'b', 'c'])
    const batches: string[] = []
    const record = (messages: MessageExt[]): void => void batches.push(textsOf(messages).join())
    await using first = newConsumer('Unsubscribed', { consumeMode: 'POP' })
    first.subscribeBatches('Unsubscribed', '*', record, { maxMessages: 2, maxWaitMs: LONG_MS })
    await first.start()
    await until('the full batch has come', () => batches.length === 1)
    first.unsubscribe('Unsubscribed')
    await using next = newConsumer('Unsubscribed', { consumeMode: 'POP' })
    next.subscribeBatches('Unsubscribed', '*', record, { maxMessages: 1 })
    await next.start()
    await until('the other member has the rest', () => batches.length === 2, { timeoutMs: LONG_MS / 2 })
  })

  it('needs a function and known options', () => {
    const consumer = newConsumer('Invalid')
    assert.throws(() => consumer.subscribeBatches('T', (() => undefined) as never, {} as never), /must be a function/)
    assert.throws(() => consumer.subscribeBatches('T', '*', () => 0, { maxWait: 1 } as never), /maxWaitMs/)
    assert.throws(() => consumer.subscribeBatches('T', '*', () => 0, { maxMessages: 0 }), /maxMessages/)
  })
})

it("a handler for one topic does not cut the listener's batches", async () => {
  await topicWith(producer, 'Listened', 1, ['a', 'b', 'c'])
  await topicWith(producer, 'Handled', 1, ['d', 'e'])
  const calls: string[] = []
  await using consumer = newConsumer('Mixed', { consumeMessageBatchMaxSize: 10 })
  consumer.subscribe('Listened')
  consumer.subscribe('Handled', '*', ({ body }) => void calls.push(String(body)))
  consumer.registerMessageListener(messages => void calls.push(textsOf(messages).join('')))
  await consumer.start()
  await until('all have come', () => calls.join('').length === 5)
  assert.deepEqual(calls.toSorted(), ['abc', 'd', 'e'])
})

it('poll() has the types of its only topic, and refuses to promise them beside another', async () => {
  const Polled = defineTopic('Polled', jsonSerializer<{ id: number }>())
  await topicWith(producer, 'Polled', 1, ['{"id":7}'])
  await using consumer = newPullConsumer(server, 'Polled')
  consumer.subscribe(Polled)
  await consumer.start()
  const [message] = await consumer.poll(LONG_MS, { topic: Polled })
  assert.equal(message!.value.id, 7)
  await assert.rejects(consumer.poll(0, { topic: defineTopic('Polled', z.string()) }), /passed to subscribe/)
  await topicWith(producer, 'Beside', 1, ['b'])
  const pending = consumer.poll(0, { topic: Polled })
  assert.throws(() => consumer.subscribe('Beside'), /cannot change while a poll/)
  await pending
  consumer.subscribe('Beside')
  assert.deepEqual(textsOf(await take(consumer.messages(), 1)), ['b'])
  await assert.rejects(consumer.poll(0, { topic: Polled }), /also reads topic Beside/)
})

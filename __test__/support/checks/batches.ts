import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { BatchContext, BatchOptions, MessageExt, Producer, PushConsumerInit, Server } from '../../../ts/index.js'
import { NonRetryableError, PushConsumer } from '../../../ts/index.js'
import { allow } from '../background-errors.js'
import { TestConsumer, numbered, startProducer } from '../clients/clients.js'
import { LONG_MS, textsOf, topicWith } from '../clients/pulling.js'
import { until } from '../until.js'

const MODES = {
  pull: {},
  orderly: { orderly: true },
  keyed: { orderly: 'orderingKey' },
  pop: { consumeMode: 'POP' }
} as const

function failBad(messages: MessageExt[], { fail }: BatchContext): void {
  const bad = messages.find(({ body, reconsumeTimes }) => String(body) === 'bad' && reconsumeTimes === 0)
  if (bad !== undefined) fail(bad, new Error('bad row'))
}

/** What batch handlers promise, on our broker and on Apache's. Each group has its topic's name. */
export function batchHandlers(server: () => Pick<Server, 'nameServerAddress'>): void {
  let producer: Producer
  before(async () => (producer = await startProducer(server(), { sendMsgTimeout: LONG_MS })))
  after(() => producer.shutdown())

  async function deadLettersOf({ deadLetterTopic: topic }: PushConsumer, count: number): Promise<string[]> {
    await until('there are dead letters', async () => (await producer.fetchPublishMessageQueues(topic)).length > 0)
    await using reader = await TestConsumer.start(server(), { topic, consumerGroup: topic.replaceAll('%', '') })
    return textsOf(await reader.untilReceived(count))
  }

  for (const [mode, settings] of Object.entries(MODES)) {
    async function start(
      topic: string,
      limits: BatchOptions,
      handler: (messages: MessageExt[], context: BatchContext) => unknown = () => undefined,
      options: Partial<PushConsumerInit> = {}
    ) {
      const batches: MessageExt[][] = []
      const consumer = new PushConsumer({
        namesrvAddr: server().nameServerAddress,
        consumerGroup: topic,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        onError: allow(/bad row/),
        ...('consumeMode' in settings && settings),
        ...options
      })
      const record = (messages: MessageExt[], context: BatchContext): unknown => {
        batches.push([...messages])
        return handler(messages, context)
      }
      consumer.subscribeBatches(topic, '*', record, { ...limits, ...('orderly' in settings && settings) })
      await consumer.start()
      return Object.assign(consumer, { batches })
    }

    describe(`in ${mode} mode`, { concurrency: true }, () => {
      it('a backlog fills batches from all queues without a wait, each queue in its order', async () => {
        const topic = `BatchBacklog-${mode}`
        await topicWith(producer, topic, 4, numbered('m', 120))
        await using consumer = await start(topic, { maxMessages: 40, maxWaitMs: LONG_MS })
        await until('all have come', () => consumer.batches.length === 3)
        assert.deepEqual(textsOf(consumer.batches.flat()).toSorted(), numbered('m', 120))
        for (const batch of consumer.batches) {
          const queues = [...Map.groupBy(batch, ({ queueId }) => queueId).values()].map(textsOf)
          assert.ok(queues.length > 1)
          for (const texts of queues) assert.deepEqual(texts, texts.toSorted())
        }
      })

      it('a failed message comes again, and the others do not', async () => {
        const topic = `BatchFail-${mode}`
        await topicWith(producer, topic, 2, ['a', 'bad', 'c', 'd'])
        await using consumer = await start(topic, { maxMessages: 4 }, failBad, { retry: { backoff: 10 } })
        await until('the retry has come', () => consumer.batches.flat().length === 5)
        assert.deepEqual(textsOf(consumer.batches.flat()).toSorted(), ['a', 'bad', 'bad', 'c', 'd'])
      })

      for (const [what, error, retry] of [
        ['its last attempt', new Error('bad row'), { attempts: 1 }],
        ['a NonRetryableError', new NonRetryableError('bad row'), {}]
      ] as const) {
        it(`a batch that throws at ${what} makes only its bad message a dead letter`, async () => {
          const topic = `BatchThrow-${mode}-${error.name}`
          await topicWith(producer, topic, 2, ['a', 'bad', 'c', 'd'])
          const written: string[] = []
          const write = (messages: MessageExt[]): void => {
            if (textsOf(messages).includes('bad')) throw error
            written.push(...textsOf(messages))
          }
          await using consumer = await start(topic, { maxMessages: 4, maxWaitMs: LONG_MS }, write, { retry })
          await until('the others are written', () => written.length === 3)
          assert.deepEqual([written.toSorted(), await deadLettersOf(consumer, 1)], [['a', 'c', 'd'], ['bad']])
        })
      }

      it('a shutdown leaves the messages that wait for a fuller batch to the next member', async () => {
        const topic = `BatchStop-${mode}`
        await topicWith(producer, topic, 1, ['a', 'b', 'c'])
        const first = await start(topic, { maxMessages: 2, maxWaitMs: LONG_MS })
        await until('the full batch has come', () => first.batches.length === 1)
        await first.shutdown()
        await using next = await start(topic, {})
        await until('the rest has come', () => next.batches.length === 1)
        assert.deepEqual([...first.batches, ...next.batches].map(textsOf), [['a', 'b'], ['c']])
      })
    })
  }
}

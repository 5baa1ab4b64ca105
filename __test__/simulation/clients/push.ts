import { type MessageExt, PushConsumer } from '../../../ts/index.js'
import { TOPICS } from '../model/model.js'
import { type ConsumerClient, EXPRESSIONS } from './consumer-client.js'
import type { Member } from './member.js'

/** Short, because the messages of a lost response stay away for so long in real time. */
const INVISIBLE_MS = 2000

export function pushClient({ subscriber, options, listener, registry }: Member): ConsumerClient {
  const { kind, attempts, filter } = subscriber.spec
  const consumer = new PushConsumer(
    {
      ...options,
      ...(subscriber.isBroadcast ? { messageModel: 'BROADCASTING' } : { maxReconsumeTimes: attempts - 1 }),
      ...(subscriber.isPop && { consumeMode: 'POP', invisibleTimeMs: INVISIBLE_MS }),
      // Less than a first pull reserves, so that queues wait for each other.
      ...((kind === 'batch' || kind === 'keyed') && { pullThresholdSizeForTopic: 1 }),
      consumeMessageBatchMaxSize: kind === 'batch' ? 3 : 1,
      suspendCurrentQueueTimeMillis: 20
    },
    registry
  )

  const each = async (message: MessageExt, { signal }: { signal: AbortSignal }): Promise<void> => {
    if ((await listener.process([message], signal)) === 0) throw new Error('planned failure')
  }
  if (subscriber.isOrderly) consumer.eachMessage(each, { orderly: kind === 'keyed' ? 'orderingKey' : true })
  else if (kind !== 'batch') consumer.eachMessage(each)
  else {
    consumer.registerMessageListener(async (messages, context) => {
      context.ackIndex = (await listener.process(messages, context.signal)) - 1
    })
  }
  if (!subscriber.isOrderly && kind !== 'batch' && filter !== 'sql') {
    // Its message must not count as done before the promise in its result has ended.
    const listing = (message: MessageExt, context: { signal: AbortSignal }): unknown => [each(message, context)]
    // These select the same messages as the expressions.
    consumer.subscribe(TOPICS[0], { wanted: listing, ...(filter === 'none' && { '*': each }) })
  } else consumer.subscribe(TOPICS[0], EXPRESSIONS[filter])
  if (kind === 'batch' || kind === 'pop') {
    consumer.subscribeBatches(
      TOPICS[1],
      EXPRESSIONS[filter],
      async (messages, { signal, fail }) => void (await listener.process(messages, signal, fail)),
      { maxMessages: 4, maxWaitMs: 10 }
    )
  } else consumer.subscribe(TOPICS[1], EXPRESSIONS[filter])

  return {
    consumer,
    start: () => consumer.start(),
    shutdown: () => consumer.shutdown(),
    pause: () => void consumer.suspend(),
    resume: () => consumer.resume()
  }
}

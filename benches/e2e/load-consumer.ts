import { setTimeout as pause } from 'node:timers/promises'
import { type MessageExt, Producer, PushConsumer } from '../../ts/index.js'
import type { Connection } from './connection.js'
import type { ArrivalOutcome, ArrivalRequest, DrainOutcome, DrainRequest, FollowRequest } from './load.js'

const DRAIN_TIMEOUT_MS = 120_000

/** Reads `count` messages as a new group, with the settings of LoadConsumer.java, and times from first to last. */
export async function drain(
  nameServer: string,
  { topic, group: consumerGroup, count, batch, orderly }: DrainRequest
): Promise<DrainOutcome> {
  const consumer = new PushConsumer({
    namesrvAddr: nameServer,
    consumerGroup,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    consumeMessageBatchMaxSize: batch,
    pullThresholdForQueue: 10_000,
    pullThresholdSizeForQueue: 1_000
  })
  consumer.subscribe(topic, '*')
  let received = 0
  let first = 0
  try {
    return await new Promise((resolve, reject) => {
      const late = () => reject(new Error(`received ${received} of ${count} messages`))
      const timer = setTimeout(late, DRAIN_TIMEOUT_MS)
      const listener = (messages: readonly MessageExt[]): void => {
        if (received === 0) first = performance.now()
        received += messages.length
        if (received < count) return
        clearTimeout(timer)
        resolve({ messages: received, seconds: (performance.now() - first) / 1_000 })
      }
      if (orderly) consumer.registerMessageListener(listener, { orderly: true })
      else consumer.registerMessageListener(listener)
      consumer.start().catch(reject)
    })
  } finally {
    await consumer.shutdown()
  }
}

/** Consumes a topic for as long as this process lives. */
export async function follow(
  connection: Connection,
  { topic, group, parses }: FollowRequest,
  received: (count: number) => void
): Promise<void> {
  const consumer = new PushConsumer({
    ...connection,
    consumerGroup: group,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    consumeMessageBatchMaxSize: 32
  })
  consumer.subscribe(topic)
  consumer.registerMessageListener(messages => {
    if (parses) for (const { body } of messages) JSON.parse(body.toString())
    received(messages.length)
  })
  await consumer.start()
}

/** Times a consumer from its start to the first message of a topic that has some, then `count` messages from send to listener. */
export async function arrivals(
  namesrvAddr: string,
  { topic, group: consumerGroup, count, everyMs }: ArrivalRequest
): Promise<ArrivalOutcome> {
  await using producer = new Producer({ namesrvAddr, producerGroup: 'arrivals' })
  await producer.start()
  await using consumer = new PushConsumer({ namesrvAddr, consumerGroup, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
  consumer.subscribe(topic)
  let first: (() => void) | undefined
  let arrived: ((atMs: number) => void) | undefined
  consumer.eachMessage(({ keys }) => {
    if (keys === 'timed') arrived?.(performance.now())
    else first?.()
  })
  const startedAt = performance.now()
  const firstCame = new Promise<void>(resolve => (first = resolve))
  await consumer.start()
  await firstCame
  const startMs = performance.now() - startedAt
  const times: number[] = []
  while (times.length < count) {
    await pause(everyMs)
    const arrival = new Promise<number>(resolve => (arrived = resolve))
    const sentAt = performance.now()
    await producer.send({ topic, keys: 'timed', body: 'x' })
    times.push((await arrival) - sentAt)
  }
  times.sort((a, b) => a - b)
  return { startMs, p50Ms: times[Math.floor(count / 2)]!, p99Ms: times[Math.floor(count * 0.99)]! }
}

/** Consumers: ours on our broker, and Apache's on Apache's. */
import { updateTopic } from '../../__test__/support/clients/topics.js'
import { until } from '../../__test__/support/until.js'
import { clientRegistry } from '../../ts/client/client-registry.js'
import { PushConsumer, allocateMessageQueueAveragely } from '../../ts/index.js'
import { Load } from '../e2e/load.js'
import type { Side } from '../e2e/servers.js'
import type { Run } from '../runner/run.js'
import { median } from '../runner/statistics.js'
import type { Figures } from './figures.js'
import { MeasuredBroker } from './servers.js'

const TOPIC = 'Consuming'
const BODY_BYTES = 128
const WARM_UP_MESSAGES = 200_000
const TIMED_MESSAGES = 1_000
const GROUPS = 100
const QUEUES_OF_GROUP = 64

/** A backlog read with a listener of 32, message by message, and in the order of its queues. */
export async function measureDrains(run: Run, side: Side, count: number): Promise<Figures> {
  await using broker = await MeasuredBroker.start(side, {})
  await using load = await Load.start(side, broker.nameServer, TOPIC, BODY_BYTES)
  await load.fill(TOPIC, Math.max(count, WARM_UP_MESSAGES))
  const ways = { '32 at once': { batch: 32 }, 'one by one': { batch: 1 }, orderly: { batch: 32, orderly: true } }
  const figures: Figures = {}
  let groups = 0
  for (const [name, way] of Object.entries(ways)) {
    const rate = async (messages: number) =>
      messages / (await load.drain({ topic: TOPIC, group: `drain_${++groups}`, count: messages, ...way })).seconds
    const window = () => rate(WARM_UP_MESSAGES)
    await (side === 'ours' ? window() : run.warmUp(`${side} (${name})`, window))
    figures[`${name} per s`] = await rate(count)
  }
  return figures
}

/** Messages one by one from the send to the listener, while nothing else happens; and the first one after a start. */
export async function measureArrivals(side: Side): Promise<Figures> {
  await using broker = await MeasuredBroker.start(side, {})
  await using load = await Load.start(side, broker.nameServer, TOPIC, BODY_BYTES)
  const figures: Figures = {}
  // The first round warms up.
  for (const round of ['cold', 'warm']) {
    const topic = `Arrivals_${round}`
    await load.fill(topic, 1)
    const { startMs, p50Ms, p99Ms } = await load.arrivals({ topic, group: round, count: TIMED_MESSAGES, everyMs: 2 })
    Object.assign(figures, { 'start to first ms': startMs, 'arrival median ms': p50Ms, 'arrival p99 ms': p99Ms })
  }
  return figures
}

/** What the main thread does when 100 groups of one process share out 64 queues each; our client on both brokers. */
export async function measureRebalance(side: Side): Promise<Figures> {
  await using broker = await MeasuredBroker.start(side, {})
  await updateTopic(broker.port, { topic: TOPIC, perm: 6, queues: QUEUES_OF_GROUP })
  let allocations = 0
  const strategy = {
    name: 'counted',
    allocate: (...given: Parameters<typeof allocateMessageQueueAveragely.allocate>) => {
      allocations++
      return allocateMessageQueueAveragely.allocate(...given)
    }
  }
  const consumers = Array.from({ length: GROUPS }, (_, i) => {
    const consumer = new PushConsumer({
      namesrvAddr: broker.nameServer,
      consumerGroup: `rebalanced_${i}`,
      instanceName: 'rebalanced',
      allocateMessageQueueStrategy: strategy
    })
    consumer.subscribe(TOPIC)
    consumer.registerMessageListener(() => undefined)
    return consumer
  })
  try {
    for (const consumer of consumers) await consumer.start()
    const settled = (): boolean => consumers.every(each => each.assignedMessageQueues.length >= QUEUES_OF_GROUP)
    await until('all groups have their queues', settled)
    const instance = clientRegistry.getOrCreate(consumers[0]!.options, true)
    const times: number[] = []
    for (let round = 0; round < 10; round++) {
      allocations = 0
      const before = performance.eventLoopUtilization()
      instance.rebalanceImmediately()
      await until('all groups are shared out anew', () => allocations >= GROUPS, { everyMs: 200 })
      times.push(performance.eventLoopUtilization(before).active)
    }
    return { 'main thread median ms': median(times) }
  } finally {
    await Promise.all(consumers.map(consumer => consumer.shutdown()))
  }
}

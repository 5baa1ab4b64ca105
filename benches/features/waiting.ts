/** Messages that wait for their time: how fast they come in, what they cost while they wait, and how fast they go out. */
import { setTimeout as pause } from 'node:timers/promises'
import { until } from '../../__test__/support/until.js'
import { type MessageQueue, Producer } from '../../ts/index.js'
import { memoryOf } from '../e2e/process-usage.js'
import type { Side } from '../e2e/servers.js'
import type { Figures } from './figures.js'
import { sendAll } from './send-all.js'
import { MeasuredBroker } from './servers.js'

const TOPIC = 'Waiting'
const BODY = Buffer.alloc(128, 'x')

/** How a message says when it wants to be delivered. */
export type Wait = 'level' | 'time'

/**
 * Sends `count` messages that are due after all of them are there, and starts the broker again meanwhile.
 * The broker stands still until the last one is due, so that the rate out is not the rate in.
 *
 * @param waitMs from the first message to its time; longer than the sends take
 */
export async function measureWaiting(side: Side, wait: Wait, count: number, waitMs: number): Promise<Figures> {
  await using broker = await MeasuredBroker.start(side, {
    messageDelayLevel: `${waitMs / 1_000}s`,
    timerWheelEnable: true
  })
  await using producer = new Producer({
    namesrvAddr: broker.nameServer,
    producerGroup: 'waiting',
    sendMsgTimeout: 10_000,
    onError: () => undefined // the broker is stopped on purpose
  })
  await producer.start()
  const queues = await createTopic(producer)
  const memoryBefore = memoryOf(broker.pid).anonymousMb
  const firstDueAt = Date.now() + waitMs
  const due = wait === 'time' ? { deliverTimeMs: firstDueAt } : { delayTimeLevel: 1 }
  const perSecond = await sendAll(count, ended => producer.send({ topic: TOPIC, body: BODY, ...due }, ended))
  if (Date.now() >= firstDueAt) throw new Error(`${side} took longer than ${waitMs} ms to take ${count} messages`)
  const waitingMb = memoryOf(broker.pid).anonymousMb - memoryBefore
  const lastDueAt = wait === 'time' ? firstDueAt : Date.now() + waitMs
  await broker.stop()
  const restartMs = await broker.start()
  await broker.stop()
  await pause(lastDueAt - Date.now())
  await broker.start()
  const startedAt = performance.now()
  await until('all are delivered', async () => (await messagesIn(producer, queues)) >= count, {
    everyMs: 20,
    timeoutMs: 900_000
  })
  return {
    'in per s': perSecond,
    'waiting mb': waitingMb,
    'restart ms': restartMs,
    'out per s': (count / (performance.now() - startedAt)) * 1_000
  }
}

/** Makes the topic with a message that does not wait. */
async function createTopic(producer: Producer): Promise<MessageQueue[]> {
  await producer.send({ topic: TOPIC, body: 'creates the topic' })
  return producer.fetchPublishMessageQueues(TOPIC)
}

/** Those that waited: one did not. */
async function messagesIn(producer: Producer, queues: readonly MessageQueue[]): Promise<number> {
  const ends = await Promise.all(queues.map(queue => producer.maxOffset(queue)))
  return ends.reduce((sum, end) => sum + end.toNumber(), -1)
}

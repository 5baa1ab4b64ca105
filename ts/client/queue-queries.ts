import type Long from 'long'
import { ClientErrorCode, InvalidArgumentError, RouteError, quoted } from '../errors.js'
import { MessageQueue, compareMessageQueues } from '../message/message-queue.js'
import { subscribeQueues } from '../route/topic-route-data.js'
import { type TimeLike, epochMs } from '../time.js'
import { timers } from '../timers.js'
import type { ClientInstance } from './client-instance.js'

/**
 * Broker queries about a queue, given by its wire name. All reject with RouteError when no broker has it, with
 * BrokerError, ConnectionError, TimeoutError and AbortedError.
 *
 * @packageDocumentation
 */

/** The offset of the first message stored at or after a time. @throws InvalidArgumentError if the time is not valid */
export async function searchOffset(
  instance: ClientInstance,
  queue: MessageQueue,
  time: TimeLike,
  signal: AbortSignal | undefined
): Promise<Long> {
  const timestampMs = epochMs('the time', time)
  const address = await instance.masterAddress(queue)
  return instance.brokerApi.searchOffset(address, queue, timestampMs, instance.waitOptions(signal))
}

/** The offset that the next message will get. */
export async function maxOffset(
  instance: ClientInstance,
  queue: MessageQueue,
  signal: AbortSignal | undefined
): Promise<Long> {
  return instance.brokerApi.maxOffset(await instance.masterAddress(queue), queue, instance.waitOptions(signal))
}

/**
 * The offset of the first message stored since a moment, or a slightly earlier one. Apache's broker does not tell its
 * time, so there this is only as exact as the two clocks agree.
 *
 * @param momentMs a time of `timers.now()`
 */
export async function offsetSince(
  instance: ClientInstance,
  queue: MessageQueue,
  momentMs: number,
  signal: AbortSignal | undefined
): Promise<Long> {
  const address = await instance.masterAddress(queue)
  const { offset: end, nowMs } = await instance.brokerApi.queueEnd(address, queue, instance.waitOptions(signal))
  if (end.isZero()) return end
  const timestampMs = brokerTimeAt(momentMs, nowMs)
  const found = await instance.brokerApi.searchOffset(address, queue, timestampMs, instance.waitOptions(signal))
  return found.lt(end) ? found : end
}

/**
 * A time of `timers.now()` by the clock of a broker that has just told `nowMs`. The response's time on the way makes it
 * too early, and never too late.
 */
export function brokerTimeAt(momentMs: number, nowMs = Date.now()): number {
  // Both clocks count whole milliseconds, so the time since the moment may be up to one more.
  return Math.floor(nowMs - (timers.now() - momentMs)) - 1
}

/** A broker's time, up to a second early, from the start time and the uptime in its runtime information. */
export function timeOfRuntime({
  bootTimestamp,
  runtime
}: Partial<Record<'bootTimestamp' | 'runtime', string | undefined>>): number | undefined {
  const [days, hours, minutes, seconds] = (runtime?.match(/\d+/g) ?? []).map(Number)
  if (bootTimestamp === undefined || seconds === undefined) return undefined
  return Number(bootTimestamp) + (((days! * 24 + hours!) * 60 + minutes!) * 60 + seconds) * 1_000
}

/** The offset of the oldest message that is stored. */
export async function minOffset(
  instance: ClientInstance,
  queue: MessageQueue,
  signal: AbortSignal | undefined
): Promise<Long> {
  return instance.brokerApi.minOffset(await instance.masterAddress(queue), queue, instance.waitOptions(signal))
}

/** The queues of a topic that may be read, sorted, as the name server has them; possibly none. */
export async function readableQueues(
  instance: ClientInstance,
  topic: string,
  signal?: AbortSignal
): Promise<MessageQueue[]> {
  const route = await instance.nameServerApi.getTopicRoute(topic, instance.waitOptions(signal))
  return route === undefined ? [] : subscribeQueues(topic, route).sort(compareMessageQueues)
}

/** Like {@link readableQueues}. @throws RouteError when there are none */
export async function fetchSubscribeQueues(
  instance: ClientInstance,
  topic: string,
  signal: AbortSignal | undefined
): Promise<MessageQueue[]> {
  const queues = await readableQueues(instance, topic, signal)
  if (queues.length > 0) return queues
  throw new RouteError(`topic ${topic} has no readable queues, or the name servers do not know it yet`, {
    clientErrorCode: ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION
  })
}

/** @throws InvalidArgumentError if the argument is not a queue */
export function checkQueue(given: MessageQueue): MessageQueue {
  if (given instanceof MessageQueue) return given
  throw new InvalidArgumentError(
    `expected a MessageQueue, not ${quoted(given)}; create one with new MessageQueue(topic, brokerName, queueId)`
  )
}

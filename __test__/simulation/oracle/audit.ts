import type { SentMessage } from '../model/message.js'
import type { Subscriber } from '../model/subscriber.js'
import { MINUTE, SECOND } from '../model/time.js'
import { type QueueLog, type Topic, keyOf } from '../model/topic.js'
import type { World } from '../world.js'
import { matchQueues, readTopic } from './read-topic.js'
import { checkConfirmedChanges } from './replicas.js'
import { catalogsAgree } from './several-groups.js'
import { Violation } from './violation.js'

/** Reads what the broker stores, and checks the rules that hold at every moment. */
export async function audit(world: World): Promise<void> {
  if (world.mode === 'groups') await catalogsAgree(world)
  await world.wait.retry('reading the broker', async () => {
    const { topics, subscribers } = world.model
    if (world.mode === 'replicated') await checkConfirmedChanges(world)
    const existing = await world.admin.topics.list({ all: true })
    for (const topic of topics.values()) {
      // Offsets first: whatever excuses them has happened by the time the topic is read.
      const offsets = await Promise.all(subscribers.map(each => readOffsets(world, each, topic)))
      await readTopic(world, topic, subscribers)
      checkNoneResurrected(topic)
      checkStoredOnce(world, topic)
      checkFirstCopiesInOrder(topic)
      for (const [at, subscriber] of subscribers.entries()) {
        for (const [queue, offset] of offsets[at]!) {
          excuseReportedExpiry(world, subscriber, topic, queue, offset)
          checkOffset(subscriber, queue, offset)
        }
        if (subscriber.isOrderly) for (const queue of topic.queues) checkOrder(subscriber, queue)
      }
    }
    for (const subscriber of subscribers) {
      const { retries, deadLetters, progress, storedOffsets } = subscriber
      if (existing.includes(deadLetters.name)) await readTopic(world, deadLetters, [])
      checkDeadLetters(subscriber)
      if (!existing.includes(retries.name) || ![...progress.values()].some(each => each.failures > 0)) continue
      const offsets = await readOffsets(world, subscriber, retries)
      await readTopic(world, retries, [subscriber])
      for (const [queue, offset] of offsets) storedOffsets.set(queue, offset)
    }
  })
}

async function readOffsets({ admin }: World, subscriber: Subscriber, topic: Topic): Promise<[QueueLog, number][]> {
  if (subscriber.isBroadcast) return []
  const { queues } = await admin.groups.lag(subscriber.group, { topic: topic.name })
  // As at Apache's broker, a connected group has no lag in a topic that it does not read at the moment.
  if (queues.length === 0 && subscriber.spec.kind === 'assign') return []
  return matchQueues(topic, queues, `the lag of ${subscriber}`).map(([log, row]) => [
    log,
    row.consumerOffset.toNumber()
  ])
}

function checkNoneResurrected(topic: Topic): void {
  const message = topic.messages.find(({ fate }) => fate === 'deleted')
  if (message !== undefined) throw new Violation('cancelled', `${message} is back after its topic was deleted`)
}

/** How far back a broker looks for the original of a retry. A send can outlast it only while the servers' clocks jump. */
const RETRY_WINDOW_MS = 15 * MINUTE
/** A retry states its age by the client's clock, and the broker looks back by so much more on its own. */
const RETRY_MARGIN_MS = 2 * SECOND

/**
 * A crash can make the broker deliver a waiting message again. Copies are counted on each broker, because a retry goes to another
 * one until the producer has learned that the first fails over.
 */
function checkStoredOnce({ model }: World, topic: Topic): void {
  const seen = new Set<string>()
  for (const { message, brokerName } of topic.entries) {
    const copy = `${message.id} ${brokerName}`
    const isExcused = (message.delay ?? message.transaction) !== undefined && message.id < model.masterChangedAt
    const mayBeRepeated = isRetriedTooLate(message) || message.mayBeRepeatedOn.includes(brokerName)
    if (seen.has(copy) && !isExcused && !mayBeRepeated) throw new Violation('once', `${message} is stored twice`)
    seen.add(copy)
  }
}

/** Whether the broker may have failed to recognize a retry of it. */
export function isRetriedTooLate({ acknowledgedAt, sentAt, serverLeadMs }: SentMessage): boolean {
  return acknowledgedAt.elapsed - sentAt.elapsed > RETRY_WINDOW_MS || serverLeadMs > RETRY_MARGIN_MS
}

function checkFirstCopiesInOrder({ entries }: Topic): void {
  for (const [at, { message }] of entries.entries()) {
    if (message.follows !== undefined && entries.findIndex(entry => entry.message === message.follows) > at)
      throw new Violation('order', `${message} overtook an earlier send`)
  }
}

/**
 * A consumer may report an expiry that the statistics do not show: while retention is at work, or because each replica
 * deletes its files itself.
 */
function excuseReportedExpiry(
  { model, hadFullDisk }: World,
  subscriber: Subscriber,
  { retention }: Topic,
  queue: QueueLog,
  stored: number
): void {
  if (!subscriber.expiryReports.has(`${queue}`)) return
  // An orderly member gets the message after the expired ones before it has stored an offset past them.
  const delivered = subscriber.isOrderly
    ? queue.entries.filter(entry => subscriber.firstDeliveredAt.has(keyOf(entry)))
    : []
  const passed = Math.max(stored, delivered.at(-1)?.offset ?? 0)
  for (const entry of subscriber.unfinished(queue).filter(({ offset }) => offset < passed)) {
    if (retention.mayHaveDropped(entry, model.time, hadFullDisk)) subscriber.expire(queue, entry)
  }
}

function checkOffset(subscriber: Subscriber, queue: QueueLog, stored: number): void {
  subscriber.storedOffsets.set(queue, stored)
  const reset = subscriber.resetOffsets.get(queue) ?? 0
  // The offset that is reported for POP is less by the messages in flight.
  if (stored < reset && !subscriber.hasPopped)
    throw new Violation('confirmed', `${subscriber} is at ${stored} in ${queue} after a reset to ${reset}`)
  const first = subscriber.unfinished(queue).find(({ message }) => !subscriber.mayHavePopped(message))
  if (first === undefined || first.offset >= stored) return
  throw new Violation('offset', `${subscriber} is at ${stored} in ${queue}, past ${first.message} at ${first.offset}`)
}

/** Redelivery may start over, but an entry is never delivered before those ahead of it have been handled. */
function checkOrder(subscriber: Subscriber, queue: QueueLog): void {
  const entries = queue.entries.filter(({ message }) => subscriber.wants(message))
  for (const [at, entry] of entries.entries()) {
    const deliveredAt = subscriber.firstDeliveredAt.get(keyOf(entry)) ?? Infinity
    const { key } = entry.message
    const overtaken = entries
      .slice(0, at)
      .filter(({ message }) => subscriber.spec.kind === 'orderly' || (key !== undefined && message.key === key))
      .find(({ message }) => (subscriber.of(message).firstHandledAt || Infinity) > deliveredAt)
    if (overtaken) throw new Violation('order', `${subscriber} got ${entry.message} before ${overtaken.message}`)
  }
}

function checkDeadLetters(subscriber: Subscriber): void {
  for (const message of subscriber.deadLetters.messages) {
    const { failures, deliveries } = subscriber.of(message)
    // With POP every delivery uses an attempt, also one that the network has lost.
    const used = subscriber.mayHavePopped(message) ? deliveries : failures
    if (used >= subscriber.spec.attempts) continue
    if (subscriber.mayHavePopped(message) && message.id < subscriber.popLostAt) continue
    throw new Violation('attempts', `${message} is a dead letter of ${subscriber} after ${used} attempts`)
  }
}

import type { MessageExt } from '../../../ts/index.js'
import type { Member } from '../clients/member.js'
import { priorityOf } from '../model/message.js'
import { MINUTE } from '../model/time.js'
import { type Entry, isSameQueue } from '../model/topic.js'
import { checkArrival } from './arrival.js'
import { Violation } from './violation.js'

const BROKER_LOCK_MS = MINUTE

export interface Delivery extends Entry {
  /** Its queue and offset are those in the retry topic. */
  readonly isRetry: boolean
}

/** Checks that a member may get this message now. */
export function checkDelivery(member: Member, received: MessageExt): Delivery {
  const delivery = { ...checkArrival(member.world.model, received), isRetry: received.properties.has('RETRY_TOPIC') }
  const { message } = delivery
  if (received.topic !== message.spec.topic || !member.subscriber.accepts(message)) {
    throw new Violation('intact', `${member.name} got ${message} from topic ${received.topic}`)
  }
  if (received.priority !== undefined && received.priority !== priorityOf(message)) {
    throw new Violation('intact', `${member.name} got ${message} with priority ${received.priority}`)
  }
  const origin = received.properties.get('ORIGIN_GROUP') ?? member.subscriber.group
  if (origin !== member.subscriber.group) {
    throw new Violation('intact', `${member.name} got a retry of ${message} that belongs to group ${origin}`)
  }
  if (isPaused(member, delivery)) throw new Violation('pause', `${member.name} got ${message}`)
  const holder = member.subscriber.isOrderly && member.peers.find(peer => holdsLock(peer, delivery))
  if (holder) throw new Violation('lock', `${member.name} got ${message} while ${holder.name} works on its queue`)
  return delivery
}

/** What was fetched before a pause may still arrive, and the pause of a queue ends when the queue changes hands. */
function isPaused({ paused, peers, world }: Member, { message, queueId }: Delivery): boolean {
  if (paused === undefined || message.id < paused.at) return false
  if (paused.queues === undefined) return true
  if (peers.length > 0 || world.model.rebalancedAt > paused.stableSince) return false
  return paused.queues.some(queue => queue.topic === message.spec.topic && queue.queueId === queueId)
}

/**
 * Members renew locks by real time, so a lock is certain only until it can have expired by the server's time. And a
 * call that began before a restart cannot be taken back.
 */
function holdsLock({ world: { model }, joinedAt, listener }: Member, wanted: Delivery): boolean {
  const lockedAt = Math.max(joinedAt.elapsed, model.brokerStart.time.elapsed)
  if (wanted.isRetry || model.time.now.elapsed - lockedAt >= BROKER_LOCK_MS) return false
  return [...listener.inFlight].some(
    held =>
      !held.isRetry &&
      held.message.id > model.brokerStart.at &&
      held.message.fate === 'required' &&
      held.message.spec.topic === wanted.message.spec.topic &&
      isSameQueue(held, wanted)
  )
}

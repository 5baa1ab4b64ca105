/**
 * All that a send may wait for, and when it gives up waiting. `retries.ts` has what follows a failed attempt.
 *
 * A new send that has no wait is written into a batch during its call. Any other becomes a `Send`, which asks again
 * whenever what it has waited for may be there.
 *
 * @packageDocumentation
 */
import type { RocketMQError } from '../../errors.js'
import type { BrokerBatcher } from './broker-batcher.js'
import { type SendContent, isLiteHalf } from './content.js'
import type { Destination } from './destination.js'
import { turnError, unknownTypeError, unsentError } from './failure.js'
import type { SendMode } from './retries.js'
import type { Sender } from './sender.js'
import type { SendPlan } from './types.js'

/**
 * When a wait ends, if what it is for does not come.
 *
 * - `timeout`: the send fails at its timeout. Time in which the event loop was blocked does not count.
 * - `mostOfTimeout`: after two thirds of its timeout the send leaves anyway, and the broker decides.
 * - `stall`: it has no deadline, and fails after five timeouts in which its queue has made no progress (`Stall`). A
 *   quota that only slows it is progress.
 * - `shutdown`: it has no deadline. Only a shutdown ends it, if it has a key and its broker is silent for a timeout.
 *
 * A send that waits behind a failure fails with that failure, and not with the error of its wait. A shutdown fails at
 * once the sends that wait for an unavailable broker.
 */
export type WaitLimit = 'timeout' | 'mostOfTimeout' | 'stall' | 'shutdown'

type WaitError = (sender: Sender, topic: string, place: Destination, timeoutMs: number) => RocketMQError

/** The limits are for a single send, for one of a stream or list, and for a one-way send. */
type Row = readonly [single: WaitLimit, bulk: WaitLimit, oneway: WaitLimit, error: WaitError]

const noRoom: WaitError = ({ backPressure }, _topic, _place, ms) =>
  backPressure.busy(`waited ${ms} ms under back-pressure`)
const unsent: WaitError = ({ instance }, topic, { mq }, ms) => unsentError(instance, topic, mq, ms)
const noType: WaitError = (sender, topic, place, ms) =>
  sender.table.get(topic) === undefined ? unsent(sender, topic, place, ms) : unknownTypeError(topic, ms)
const behindKey: WaitError = (_sender, topic, { brokerName }, ms) => turnError(topic, brokerName, ms)

/** The waits, in the order in which a send meets them. */
const WAITS = {
  /**
   * The producer's back-pressure. With `onBackPressure: 'fail'` the send fails at once. So does one that is tied to a
   * failed master, once half of a limit is used (`Sender.crowdsOutOthers`).
   */
  room: ['timeout', 'stall', 'timeout', noRoom],
  /** Whether its topic has priorities, if it or an earlier send has one. */
  type: ['timeout', 'timeout', 'timeout', noType],
  /** The route of its topic. */
  route: ['timeout', 'stall', 'timeout', unsent],
  /** The address of its broker's master. After a failure, also any broker of its topic that takes sends. */
  master: ['timeout', 'stall', 'timeout', unsent],
  /** The compression of its body, unless the addon does that for its whole batch. */
  compression: ['timeout', 'stall', 'shutdown', unsent],
  /** What its broker can do, if the send depends on that. */
  features: ['timeout', 'stall', 'shutdown', unsent],
  /** Whether its topic stores a list as one message, on a broker that needs another header for that. */
  queueType: ['timeout', 'stall', 'shutdown', unsent],
  /** The pause that a quota has asked for. A one-way send has none, because the broker slows it by not reading it. */
  quota: ['mostOfTimeout', 'stall', 'shutdown', unsent],
  /** The first response of a broker that may take lists, for at most 250 ms. A one-way send does not wait for it. */
  firstResponse: ['mostOfTimeout', 'stall', 'shutdown', unsent],
  /** For a bulk send after a quota's refusal: its share of the few that may be in flight. */
  allowance: ['mostOfTimeout', 'stall', 'shutdown', unsent],
  /**
   * Room in its connection's window, for a single send only after the broker was busy. The other kinds leave anyway
   * once the window has not moved for a timeout.
   */
  window: ['mostOfTimeout', 'stall', 'shutdown', unsent],
  /** The earlier sends to its queue, while one of them waits or is repeated. */
  earlier: ['timeout', 'stall', 'shutdown', unsent],
  /**
   * The request in flight with its key, on a broker that checks no order. A send that may be in a list waits in the
   * next list of its key, and needs no state of its own for that.
   */
  key: ['timeout', 'stall', 'shutdown', behindKey]
} as const satisfies Record<string, Row>

export type Wait = keyof typeof WAITS

export function limitOf(wait: Wait, mode: SendMode, { bulk }: SendPlan): WaitLimit {
  const [ofSingle, ofBulk, ofOneway] = WAITS[wait]
  if (bulk !== undefined) return ofBulk
  return mode === 'oneway' ? ofOneway : ofSingle
}

/** The error of a send whose wait has reached its limit. */
export function errorOf(wait: Wait, ...about: Parameters<WaitError>): RocketMQError {
  return WAITS[wait][3](...about)
}

/** The first wait of a new send before it gets a queue. */
export function waitForQueue(sender: Sender, { topic }: SendContent, plan: SendPlan, mode: SendMode): Wait | undefined {
  if (sender.backPressure.isFullFor(mode)) return 'room'
  if (plan.keepsPriority !== undefined) return 'type'
  return sender.routeOf(topic) === undefined ? 'route' : undefined
}

/** The first wait of a send that has its queue. */
export function waitOf(
  sender: Sender,
  content: SendContent,
  plan: SendPlan,
  mode: SendMode,
  place: Destination
): Wait | undefined {
  const { batcher, queue } = place
  const { address, features, window } = batcher.master
  const { topic } = content
  const isBulk = plan.bulk !== undefined
  if (address === undefined) return 'master'
  if (content.compress && sender.compressesFirst(content, plan, mode, batcher)) return 'compression'
  const isJavaBatch = content.batch || sender.isAutoBatched(content)
  if (features === undefined && (isBulk || isJavaBatch || dependsOnBroker(content))) return 'features'
  if (features?.isOwn === undefined && isLiteHalf(content)) return 'features'
  if (isJavaBatch && sender.queueTypes.isUnknown(batcher.master, topic)) return 'queueType'
  const pace = mode === 'oneway' ? undefined : paceOf(batcher, content, isBulk)
  if (pace !== undefined) return pace
  if ((isBulk || mode === 'oneway' || window.isBusy) && !window.gate.isOpen) return 'window'
  if (!queue.lets(address, mode !== 'oneway' && !place.mayMove)) return 'earlier'
  if (!batcher.takesTurn(queue, content)) return undefined
  return mode === 'oneway' || !batcher.isListed(content) ? 'key' : undefined
}

/** An old broker would deliver a timer at once, and ignore the request for a deduplication id. */
function dependsOnBroker({ timer, deduplicationIds }: SendContent): boolean {
  return timer || deduplicationIds !== undefined
}

function paceOf({ quotas, listSupport }: BrokerBatcher, content: SendContent, isBulk: boolean): Wait | undefined {
  if (quotas.waitMs(content.topic) > 0) return 'quota'
  if (listSupport.closedGate(content) !== undefined) return 'firstResponse'
  return isBulk && quotas.allowanceOf(content.topic)?.gate.isOpen === false ? 'allowance' : undefined
}

/**
 * All that a send may wait for, and when it gives up waiting. `retries.ts` has what follows a failed attempt.
 *
 * A new send that has no wait is written into a batch during its call. Any other becomes a `Send`, which asks again
 * whenever what it has waited for may be there.
 *
 * @packageDocumentation
 */
import { ConnectionError, type RocketMQError, TimeoutError } from '../../errors.js'
import { isShortBacklog } from '../../message/compressor.js'
import { needsLiteSettings } from '../broker-features.js'
import type { Gate } from './flow/window.js'
import type { Broker, Lane, LaneContext, SendView } from './lane.js'
import { type SendContent, turnKeysOf } from './model/content.js'
import { heldKeyError, turnError, unknownTypeError, unsentError } from './model/errors.js'
import type { Binding, SendPlan } from './model/plan.js'
import { sendKindOf } from './route/broker-faults.js'
import { MAX_SMALL_BODY_BYTES } from './transport/positions.js'
import { type Master, type SendContext, isAutoBatched } from './transport/transport.js'

/**
 * When a wait ends, if what it is for does not come.
 *
 * - `timeout`: the send fails at its timeout, or at `maxWaitMs` if its producer has that. Before its first attempt,
 *   time in which the event loop was blocked does not count.
 * - `mostOfTimeout`: after two thirds of its timeout the send leaves anyway, and the broker decides. If earlier sends
 *   to its queue still hold it, it fails at its timeout.
 * - `stall`: it has no deadline. It fails once its broker or name server has been unavailable for five timeouts, with
 *   nothing stored in its queue (`Stall`). A quota that only slows it never ends it.
 * - `shutdown`: it has no deadline. During a shutdown, one that waits for the turn of its key fails once its
 *   broker has been silent for a timeout.
 * - `none`: the wait has no limit, or this kind of send does not have it.
 *
 * While its send queue repeats a failed send, a send that reaches its limit fails with the error of that one. A
 * shutdown fails at once the sends that wait for an unavailable broker, and a bulk send fails with an earlier one of
 * its bulk. Once a send is in a list, `autoBatch` may hold that for `batchMaxDelayMs`, or for half of its timeout.
 */
export type WaitLimit = 'timeout' | 'mostOfTimeout' | 'stall' | 'shutdown' | 'none'

type WaitError = (context: SendContext, topic: string, lane: Lane | undefined, timeoutMs: number) => RocketMQError

/** The limits are for a single send, for a bulk send (of a stream or `sendBatch()`), and for a one-way send. */
type Row = readonly [single: WaitLimit, bulk: WaitLimit, oneway: WaitLimit, error: WaitError]

const noRoom: WaitError = ({ backPressure }, _topic, _lane, ms) =>
  backPressure.busy(`waited ${ms} ms under back-pressure`)
const unsent: WaitError = ({ instance }, topic, lane, ms) => unsentError(instance, topic, lane?.mq, ms)
const noType: WaitError = (context, topic, lane, ms) =>
  context.table.get(topic) === undefined ? unsent(context, topic, lane, ms) : unknownTypeError(topic, ms)
const behindCall: WaitError = (_context, topic, _lane, ms) => heldKeyError(topic, ms)
const behindKey: WaitError = (_context, topic, lane, ms) => turnError(topic, lane!.brokerName, ms)

/** The waits, in the order in which a send meets them. */
const WAITS = {
  /** An earlier call that holds its key (`HeldKeys`). */
  call: ['timeout', 'none', 'timeout', behindCall],
  /**
   * The producer's back-pressure. With `onBackPressure: 'fail'` the send fails at once. So does one that only
   * a failed master could take, once half of a limit is used (`Lanes.crowdsOutOthers`).
   */
  room: ['timeout', 'none', 'timeout', noRoom],
  /** Whether its topic has priorities, if it or an earlier send has a priority. */
  type: ['timeout', 'timeout', 'timeout', noType],
  /** The route of its topic. */
  route: ['timeout', 'stall', 'timeout', unsent],
  /** The address of its broker's master. After a failure, also any broker of its topic that takes sends. */
  master: ['timeout', 'stall', 'timeout', unsent],
  /**
   * Its master is silent or stuck (`SendHealth`). The first send of its queue fails unsent, as if there were no
   * connection, so that they all wait as in any outage. The caller of a one-way send does not wait.
   */
  health: ['timeout', 'stall', 'stall', unsent],
  /** The compression of its body, unless the addon does that for its whole batch. */
  compression: ['timeout', 'stall', 'shutdown', unsent],
  /** What its broker can do, if the send depends on that. */
  features: ['timeout', 'stall', 'shutdown', unsent],
  /** Whether its topic has queues of type BatchCQ, which decides a list's header on Apache's broker up to 5.3.3. */
  queueType: ['timeout', 'stall', 'shutdown', unsent],
  /** The pause that a quota has asked for. A one-way send has none, because the broker slows it by not reading it. */
  quota: ['mostOfTimeout', 'stall', 'none', unsent],
  /** The first response of a broker that may take lists, for at most 250 ms. A one-way send does not wait for it. */
  firstResponse: ['mostOfTimeout', 'stall', 'none', unsent],
  /** For a bulk send after a quota's refusal: its share of the few that may be in flight. */
  allowance: ['none', 'stall', 'none', unsent],
  /**
   * Room in its connection's window, for a single send only after the broker was busy. Any send leaves anyway
   * once the window has not moved for a timeout.
   */
  window: ['mostOfTimeout', 'stall', 'shutdown', unsent],
  /** The earlier sends to its queue, while one of them waits or is repeated. */
  earlier: ['timeout', 'stall', 'shutdown', unsent],
  /** The request in flight with its key, on a broker that checks no order. The transport carries this wait out. */
  key: ['timeout', 'stall', 'shutdown', behindKey]
} as const satisfies Record<string, Row>

export type Wait = keyof typeof WAITS

export function limitOf(wait: Wait, { mode, bulk }: SendPlan): WaitLimit {
  const [ofSingle, ofBulk, ofOneway] = WAITS[wait]
  if (bulk !== undefined) return ofBulk
  return mode === 'oneway' ? ofOneway : ofSingle
}

/** The error of a send whose wait has reached its limit. */
export function errorOf(wait: Wait, ...about: Parameters<WaitError>): RocketMQError {
  return WAITS[wait][3](...about)
}

/** The first wait of a new send before it needs its route. */
export function waitForRoute(
  { heldKeys, backPressure }: LaneContext,
  content: SendContent,
  plan: SendPlan
): Wait | undefined {
  if (!heldKeys.isEmpty && !plan.holdsKeys && heldKeys.has(content.topic, turnKeysOf(content))) return 'call'
  if (backPressure.isFullFor(plan.mode === 'oneway')) return 'room'
  return plan.keepsPriority === undefined ? undefined : 'type'
}

/** The first wait of a send on its lane. Without one, the lane is clear. @param master the lane's */
export function waitOnLane(
  lane: Lane,
  master: Master,
  binding: Binding,
  content: SendContent,
  plan: SendPlan
): Wait | undefined {
  const { address, window } = master
  const isOneway = plan.mode === 'oneway'
  if (address === undefined) return 'master'
  const isUsual = master.sharesFrames && !content.compress && !master.quotas.isInUse && master.health.holdsNone
  const wait = isUsual ? undefined : waitForBroker(lane.broker, master, content, plan)
  if (wait !== undefined) return wait
  if ((plan.bulk !== undefined || isOneway || window.isBusy) && !window.gate.isOpen) return 'window'
  return lane.queue.lets(address, !isOneway && binding !== 'none') ? undefined : 'earlier'
}

function waitForBroker(broker: Broker, master: Master, content: SendContent, plan: SendPlan): Wait | undefined {
  const { context } = broker.link
  const isBulk = plan.bulk !== undefined
  if (master.health.isHeld(master.address) && isHeld(context, master.address!, content, plan)) return 'health'
  if (content.compress && compressesFirst(context, content, plan, master)) return 'compression'
  const lacking = master.sharesFrames ? undefined : lackOf(context, master, content, plan)
  return lacking ?? (plan.mode === 'oneway' ? undefined : paceOf(broker, master, content, isBulk))
}

/** Whether a send waits for its compressed body. Otherwise the addon compresses that with the rest of its batch. */
export function compressesFirst(context: SendContext, content: SendContent, plan: SendPlan, master?: Master): boolean {
  const { instance, settings, backPressure } = context
  if (!content.compress) return false
  // It may have to go into a list with the later sends of its key, and the addon compresses no body in a list.
  if (content.mayCombine && turnKeysOf(content) !== undefined && master?.mayReorder === true) return true
  const isOwnRequest = plan.unusualFields !== undefined || content.reply || instance.remoting.hasHooks
  if (isOwnRequest || plan.observer?.hasHooks === true) return true
  if (plan.mode === 'oneway' || content.bodyBytes > MAX_SMALL_BODY_BYTES) return true
  // A batch holds up all later ones to its broker, and its wait counts as time of the request.
  const { compressType, compressLevel, sendMsgMaxTimeoutPerRequest } = settings
  return sendMsgMaxTimeoutPerRequest >= 0 || !isShortBacklog(compressType, compressLevel, backPressure.bytes)
}

function isHeld(context: SendContext, address: string, content: SendContent, plan: SendPlan): boolean {
  return context.instance.sendHealth.holds(address, sendKindOf(context, content, plan), context.isClosing)
}

/** What has to be found out about a broker that may be Apache's. */
function lackOf(context: SendContext, master: Master, content: SendContent, plan: SendPlan): Wait | undefined {
  const { features } = master
  const isBulk = plan.bulk !== undefined
  // Turns would let one key overtake another, and our broker promises the order of the whole queue.
  if (master.latest === undefined && plan.mode !== 'oneway' && turnKeysOf(content) !== undefined) return 'features'
  const isJavaBatch = content.batch || isAutoBatched(context, content)
  if (features === undefined && (isBulk || isJavaBatch || dependsOnBroker(content))) return 'features'
  if (content.liteTopic !== undefined && (features === undefined || needsLiteSettings(features))) return 'features'
  return isJavaBatch && context.queueTypes.isUnknown(master, content.topic) ? 'queueType' : undefined
}

/** An old broker would deliver a timer at once, and ignore the request for a deduplication id. */
function dependsOnBroker({ timer, deduplicationIds }: SendContent): boolean {
  return timer || deduplicationIds !== undefined
}

function paceOf({ link, lists }: Broker, master: Master, content: SendContent, isBulk: boolean): Wait | undefined {
  const { quotas } = link
  if (quotas.isInUse && quotas.waitMs(content.topic) > 0) return 'quota'
  if (!master.sharesFrames && lists.support.closedGate(content, master) !== undefined) return 'firstResponse'
  return isBulk && quotas.isInUse && quotas.allowanceOf(content.topic)?.gate.isOpen === false ? 'allowance' : undefined
}

/** The gate that opens when a wait ends, if one does. */
export function gateOf(wait: Wait | undefined, { broker, master }: Lane, content: SendContent): Gate | undefined {
  if (wait === 'firstResponse') return broker.lists.support.closedGate(content, master)
  if (wait === 'allowance') return broker.link.quotas.allowanceOf(content.topic)!.gate
  return wait === 'window' ? master.window.gate : undefined
}

/** Whether a send has reached the limit `shutdown`. */
export function delaysShutdown({ lane, content }: SendView, timeoutMs: number): boolean {
  const needsTurn = lane?.master.mayReorder === true && turnKeysOf(content) !== undefined
  return needsTurn && lane.broker.link.isSilentAtShutdown(timeoutMs)
}

/** The lookup that ends a wait, if one does. Concurrent lookups of one thing share their request. */
export function lookupFor(
  wait: Wait | undefined,
  { context, content: { topic }, lane }: SendView
): ((timeoutMs: number) => Promise<unknown>) | undefined {
  const { table, instance, settings, queueTypes } = context
  if (wait === 'route') return timeoutMs => table.find(topic, timeoutMs)
  if (wait === 'master') return () => table.useMaster(lane!.mq)
  if (wait !== 'features' && wait !== 'queueType') return undefined
  const address = lane!.master.address!
  if (wait === 'queueType') return timeoutMs => queueTypes.find(address, topic, timeoutMs).catch(throwAsOutage)
  return timeoutMs => instance.features.learnMore(address, settings.producerGroup, timeoutMs).catch(throwAsOutage)
}

/** The lost request had no message in it. So the send was not attempted, and may wait for another connection. */
function throwAsOutage(error: unknown): never {
  const details = { cause: error, outage: true }
  if (error instanceof ConnectionError) throw new ConnectionError(error.message, error.address, details)
  if (!(error instanceof TimeoutError)) throw error
  throw new TimeoutError(error.message, error.timeoutMs, { ...details, address: error.address })
}

/**
 * All that a send may wait for, and when it gives up waiting. `retries.ts` has what follows a failed attempt.
 *
 * A new send that has no wait is written into a batch during its call. Any other becomes a `Send`, which asks again
 * whenever what it has waited for may be there.
 *
 * @packageDocumentation
 */
import { type RocketMQError, ConnectionError, TimeoutError } from '../../errors.js'
import type { BrokerBatcher } from './broker-batcher.js'
import { kindOf } from './broker-faults.js'
import { needsLiteSettings } from '../broker-features.js'
import { type SendContent, isLiteHalf } from './content.js'
import type { Destination } from './destination.js'
import { turnError, unknownTypeError, unsentError } from './failure.js'
import type { SendMode } from './retries.js'
import type { Sender } from './sender.js'
import type { SendPlan } from './types.js'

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

type WaitError = (sender: Sender, topic: string, destination: Destination, timeoutMs: number) => RocketMQError

/** The limits are for a single send, for a bulk send (of a stream or `sendBatch()`), and for a one-way send. */
type Row = readonly [single: WaitLimit, bulk: WaitLimit, oneway: WaitLimit, error: WaitError]

const noRoom: WaitError = ({ backPressure }, _topic, _place, ms) =>
  backPressure.busy(`waited ${ms} ms under back-pressure`)
const unsent: WaitError = ({ instance }, topic, { mq }, ms) => unsentError(instance, topic, mq, ms)
const noType: WaitError = (sender, topic, destination, ms) =>
  sender.table.get(topic) === undefined ? unsent(sender, topic, destination, ms) : unknownTypeError(topic, ms)
const behindKey: WaitError = (_sender, topic, { brokerName }, ms) => turnError(topic, brokerName, ms)

/** The waits, in the order in which a send meets them. */
const WAITS = {
  /**
   * The producer's back-pressure. With `onBackPressure: 'fail'` the send fails at once. So does one that only
   * a failed master could take, once half of a limit is used (`Sender.crowdsOutOthers`).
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
  destination: Destination
): Wait | undefined {
  const { batcher, queue } = destination
  const { address, features, window } = batcher.master
  const { topic } = content
  const isBulk = plan.bulk !== undefined
  if (address === undefined) return 'master'
  if (batcher.isHeld && sender.instance.sendHealth.holds(address, kindOf(sender, content, plan), sender.isClosing))
    return 'health'
  if (content.compress && sender.compressesFirst(content, plan, mode, batcher)) return 'compression'
  const isJavaBatch = content.batch || sender.isAutoBatched(content)
  if (features === undefined && (isBulk || isJavaBatch || dependsOnBroker(content))) return 'features'
  if (content.liteTopic !== undefined && (features === undefined || needsLiteSettings(features))) return 'features'
  if (features?.isOwn === undefined && isLiteHalf(content)) return 'features'
  if (isJavaBatch && sender.queueTypes.isUnknown(batcher.master, topic)) return 'queueType'
  const pace = mode === 'oneway' ? undefined : paceOf(batcher, content, isBulk)
  if (pace !== undefined) return pace
  if ((isBulk || mode === 'oneway' || window.isBusy) && !window.gate.isOpen) return 'window'
  if (!queue.lets(address, mode !== 'oneway' && !destination.mayMove)) return 'earlier'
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

/** The lookup that ends a wait, if one does. Concurrent lookups of one thing share their request. */
export function lookupFor(
  wait: Wait | undefined,
  { table, instance, settings, queueTypes }: Sender,
  topic: string,
  destination: Destination
): ((timeoutMs: number) => Promise<unknown>) | undefined {
  if (wait === 'route') return timeoutMs => table.find(topic, timeoutMs)
  if (wait === 'master') return () => table.useMaster(destination.mq!)
  if (wait !== 'features' && wait !== 'queueType') return undefined
  const address = destination.batcher.master.address!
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

/**
 * What follows a failed attempt. docs/reference/producer-reference.md has the rule as a table, and `waits.ts` says how
 * long a send may wait for its next attempt.
 *
 * An attempt has all the time that is left, so a single send that gets no response has none for another. A send of a
 * stream or list also ends when an earlier one has failed.
 *
 * Four failures are not the send's own, so `Send` repeats it without asking this rule: its automatic list was refused
 * or taken back for another send, an earlier attempt to its queue was not stored, the broker asked once for a new
 * connection, or the send was recalled from behind a failed request of its key.
 *
 * @packageDocumentation
 */
import {
  BrokerError,
  BusyError,
  ConnectionError,
  NotSupportedError,
  ProtocolError,
  type RocketMQError,
  RouteError,
  TimeoutError,
  hasCause,
  isOverRate
} from '../../errors.js'
import type { SendSettings } from './types.js'

/** Finding out that a connection is dead takes a whole timeout, and a stream should outlast several in a row. */
export const STALL_TIMEOUTS = 5

/**
 * A broker up to 0.5.0 delays a send over its quota by up to 2 s. With less time left, an attempt could be stored and
 * time out.
 */
const QUOTA_ATTEMPT_MS = 2_250

/** By so much a refusal may take longer than the one before it, besides half of that one's time. */
const REFUSAL_JITTER_MS = 25

/** How the caller gets the result of a send. */
export type SendMode = 'promise' | 'callback' | 'oneway'

/**
 * - `unreachable`: there was no connection, or no master.
 * - `temporary`: a lost connection, a timeout, or a broker that is busy or cannot store at the moment.
 * - `overRate`: the rate of a quota has refused it.
 * - `noQueue`: the topic has fewer queues than the route said.
 * - `ofBroker`: this broker will probably fail again, but another one may not.
 * - `permanent`: no broker would store it, or a quota of the next broker has refused it already.
 */
export type FailureKind = 'unreachable' | 'temporary' | 'overRate' | 'noQueue' | 'ofBroker' | 'permanent'

/** All that the decision knows after a failed attempt. */
export interface Situation {
  readonly kind: FailureKind
  /** Whether the message may be stored, and the broker of the next attempt would not recognize that. */
  readonly mayDuplicate: boolean
  /** Whether the next attempt would be stored behind a later message with its key. */
  readonly mayReorder: boolean
  /** Whether the broker of the next attempt has failed this send already, and needs time. */
  readonly needsPause: boolean
  readonly leftMs: number
  /** The configured number of retries, and how many of them it has used. */
  readonly retries: number
  readonly retriesUsed: number
  /** Whether nobody waits for the result: it is one-way, or its stream was destroyed. */
  readonly isUnobserved: boolean
  /** Whether the caller or a key chose its queue. */
  readonly hasQueue: boolean
  /** Whether it belongs to a stream or list that this refusal only slows down. */
  readonly isPaced: boolean
  /** False while the producer shuts down, and for a send that has a result and only tries for a more durable one. */
  readonly mayWait: boolean
}

/**
 * - `repeat`: the next attempt follows at once.
 * - `wait`: it follows after a short pause.
 * - `retry`: it follows at once, and uses one of the configured retries.
 */
export type Decision = 'repeat' | 'wait' | 'retry' | 'fail'

/** What follows a failed attempt. The first line that applies decides. */
export function decide(send: Situation): Decision {
  const { kind } = send
  if (send.leftMs <= 0 || send.isUnobserved || send.mayReorder || kind === 'permanent') return 'fail'
  if (kind === 'overRate') return send.isPaced || mayOutlastRate(send) ? 'repeat' : 'fail'
  if (kind === 'noQueue' && send.hasQueue) return 'fail'
  if (send.mayDuplicate || kind === 'ofBroker') return send.retriesUsed < send.retries ? 'retry' : 'fail'
  // Waiting for a connection, or at the broker's pace, is not a retry that the application could turn off.
  if (send.retries === 0 && kind !== 'unreachable' && !send.isPaced) return 'fail'
  if (!send.needsPause) return 'repeat'
  return send.mayWait ? 'wait' : 'fail'
}

function mayOutlastRate({ hasQueue, retries, leftMs }: Situation): boolean {
  // A later send to the same queue may have been accepted, and must not come first.
  return !hasQueue && retries > 0 && leftMs > QUOTA_ATTEMPT_MS
}

/** Whether a send with this much time left can await another refusal like one that has taken `refusalMs`. */
export function leavesTimeToRepeat(leftMs: number, refusalMs: number): boolean {
  return leftMs > 1.5 * refusalMs + REFUSAL_JITTER_MS
}

/** @param isListed whether the response code, if there is one, allows another attempt */
export function kindOf(error: RocketMQError, isListed: boolean): FailureKind {
  if (error instanceof BrokerError) return kindOfRefusal(error, isListed)
  if (error.outage) return 'unreachable'
  if ([ConnectionError, TimeoutError, BusyError].some(type => error instanceof type)) return 'temporary'
  // During a rolling upgrade, another broker of the topic may support what this one does not.
  return [NotSupportedError, ProtocolError, RouteError].some(type => error instanceof type) ? 'ofBroker' : 'permanent'
}

function kindOfRefusal(error: BrokerError, isListed: boolean): FailureKind {
  if (isOverRate(error)) return 'overRate'
  if (hasCause(error, 'noQueue')) return 'noQueue'
  if (!isListed) return 'permanent'
  return error.retryable && error.quota === undefined ? 'temporary' : 'ofBroker'
}

export function configuredRetries(settings: SendSettings, mode: SendMode): number {
  if (mode === 'oneway') return 0
  return mode === 'callback' ? settings.retryTimesWhenSendAsyncFailed : settings.retryTimesWhenSendFailed
}

/**
 * The timeout of the next attempt. `sendMsgMaxTimeoutPerRequest` limits as many attempts as there are retries. Later
 * ones have all the time that is left, or a send on a slow link could never succeed.
 */
export function attemptTimeoutMs(
  settings: SendSettings,
  mode: SendMode,
  destination: { readonly needsWholeTimeout: boolean },
  limitedBefore: number,
  leftMs: number
): number {
  const { sendMsgMaxTimeoutPerRequest: maxMs } = settings
  const isLimited = maxMs >= 0 && limitedBefore < configuredRetries(settings, mode) && !destination.needsWholeTimeout
  return isLimited ? Math.min(leftMs, Math.max(1, maxMs)) : leftMs
}

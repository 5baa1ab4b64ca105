/**
 * What follows a failed attempt. docs/reference/producer-reference.md has the rule as a table, and `waits.ts` says how
 * long a send may wait for its next attempt.
 *
 * An attempt has all the time that is left, so a single send that gets no response has none for another. A send of a
 * stream or list also ends when an earlier one has failed.
 *
 * Four failures are not the send's own, so it is repeated without this rule: its automatic list was refused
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
  type SendAttempt,
  TimeoutError,
  hasCause,
  isOverRate
} from '../../../errors.js'
import { type Outcome, mayBeStored } from './errors.js'
import type { SendMode, SendSettings } from './plan.js'

/** A quota may ask for a pause of 2 s. With less time left, a send would have to ignore that. */
const QUOTA_ATTEMPT_MS = 2_250

/** By so much a refusal may take longer than the one before it, besides half of that one's time. */
const REFUSAL_JITTER_MS = 25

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
  /** Whether its timeout would probably end the next attempt in flight, and turn a refusal into an unknown outcome. */
  readonly wouldBeCutOff: boolean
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
  if (send.leftMs <= 0 || send.isUnobserved || send.wouldBeCutOff || kind === 'permanent') return 'fail'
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
 *
 * @param needsWholeTimeout whether an attempt that is cut short could only be repeated at a broker that would store it
 *   again
 */
export function attemptTimeoutMs(
  settings: SendSettings,
  mode: SendMode,
  needsWholeTimeout: boolean,
  limitedBefore: number,
  leftMs: number
): number {
  const { sendMsgMaxTimeoutPerRequest: maxMs } = settings
  const isLimited = maxMs >= 0 && limitedBefore < configuredRetries(settings, mode) && !needsWholeTimeout
  return isLimited ? Math.min(leftMs, Math.max(1, maxMs)) : leftMs
}

/** A failed attempt, with what the retry rule needs to know of it. */
export interface FailedAttempt extends SendAttempt {
  readonly outcome: Outcome
  readonly kind: FailureKind
  /** Whether its broker would find the message, and not store it again. */
  readonly recognizesRetry: boolean
}

/** The failed attempts of one send. */
export class FailedAttempts {
  retriesUsed = 0
  /** How many have had `sendMsgMaxTimeoutPerRequest` and count for it. */
  limited = 0
  /** Whether any of them may have stored the message. */
  mayBeStored = false
  #last: FailedAttempt
  /** Those before the last. A failure that repeats at one broker without using a retry is kept once. */
  readonly #earlier: FailedAttempt[] = []
  /** Those after which a retry was used. */
  readonly #retried = new Set<FailedAttempt>()
  /** The latest that may have stored the message, until a retry is used for the risk of a duplicate. */
  #inDoubt: FailedAttempt | undefined
  #hasFailedTwice = false

  constructor(first: FailedAttempt) {
    this.#last = first
    this.#noteOutcome(first)
  }

  get last(): FailedAttempt {
    return this.#last
  }

  /** As `SendError.attempts` has them. */
  get list(): SendAttempt[] {
    return this.#all.map(({ brokerName, queueId, durationMs, error }) => ({ brokerName, queueId, durationMs, error }))
  }

  /** Whether the last attempt has only lost its connection, to a broker that would recognize the next one. */
  get isWorthStaying(): boolean {
    const { outcome, error, recognizesRetry } = this.#last
    return outcome === 'unknown' && error.code === 'RMQ_CONNECTION' && recognizesRetry && !this.#hasFailedTwice
  }

  /** @param totalMs the duration of the send so far */
  add(attempt: FailedAttempt, totalMs: number): void {
    const earlier = this.#earlier
    earlier.push(this.#last)
    this.#last = attempt
    this.#hasFailedTwice = earlier.some(({ brokerName }) => brokerName === attempt.brokerName)
    this.#noteOutcome(attempt)
    const index = earlier.findIndex(other => isSameFailure(other, attempt) && !this.#retried.has(other))
    if (index < 0) return
    const [merged] = earlier.splice(index, 1)
    // The last attempt is cut short by the send's timeout, so its error says less about the cause.
    if (attempt.error instanceof TimeoutError) attempt.error = merged!.error
    attempt.durationMs = earlier.reduce((left, other) => left - other.durationMs, totalMs)
  }

  useRetry(): void {
    this.retriesUsed++
    if (!mayBeStored(this.#last.outcome)) this.limited++
    this.#retried.add(this.#last)
    this.#inDoubt = undefined
  }

  hasTried(brokerName: string): boolean {
    return this.#all.some(attempt => attempt.brokerName === brokerName)
  }

  /** A reachable broker gets its second attempt at once, because a reset or a refusal often does not recur. */
  needsPauseAt(brokerName: string): boolean {
    const last = this.#last
    if (brokerName !== last.brokerName) return this.hasTried(brokerName)
    return this.#hasFailedTwice || last.outcome === 'notSent'
  }

  mayDuplicateAt(brokerName: string): boolean {
    const inDoubt = this.#inDoubt
    return inDoubt !== undefined && !(inDoubt.recognizesRetry && inDoubt.brokerName === brokerName)
  }

  /** A quota that is not a rate would refuse again, or close the connection so that the error would not name it. */
  kindAt(brokerName: string): FailureKind {
    return this.isOverLimitAt(brokerName) ? 'permanent' : this.#last.kind
  }

  isOverLimitAt(brokerName: string): boolean {
    return this.#all.some(attempt => attempt.brokerName === brokerName && isOverLimit(attempt))
  }

  get #all(): FailedAttempt[] {
    return [...this.#earlier, this.#last]
  }

  #noteOutcome(attempt: FailedAttempt): void {
    if (!mayBeStored(attempt.outcome)) return
    this.mayBeStored = true
    this.limited++
    this.#inDoubt = attempt
  }
}

function isOverLimit({ error, kind }: FailedAttempt): boolean {
  return error instanceof BrokerError && error.quota !== undefined && kind !== 'overRate'
}

function isSameFailure(one: FailedAttempt, other: FailedAttempt): boolean {
  return one.brokerName === other.brokerName && one.kind === other.kind && one.outcome === other.outcome
}

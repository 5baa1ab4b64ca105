import { BrokerError, type SendAttempt, TimeoutError } from '../../errors.js'
import { type Outcome, mayBeStored } from './outcome.js'
import type { FailureKind } from './retries.js'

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

  /**
   * Whether the last attempt was stored before any later send that was acknowledged, so that a retry only finds its
   * message. Our broker serves a connection in order and refuses at once, so that holds if the response is late.
   */
  get precedesLaterSends(): boolean {
    const { outcome, error } = this.#last
    return outcome === 'stored' || (outcome === 'unknown' && error instanceof TimeoutError)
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

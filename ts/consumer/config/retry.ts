import type { ErrorReporter } from '../../diagnostics.js'
import { failedMessage } from '../../diagnostics.js'
import { ConfigError, quoted, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { isRecord } from '../../realm.js'
import { retriesUsed } from './attempts.js'
import { catchRejection, checkSynchronous } from './synchronous.js'

/** Brokers have 18 delay levels by default. A far larger number is meant as milliseconds. */
const MAX_DELAY_LEVEL = 99

/**
 * A `Temporal.Duration`. This type does not depend on the compiler's library for `Temporal`.
 *
 * @group Supporting types, not for direct use
 */
export interface Duration {
  total(options: { unit: 'milliseconds'; relativeTo: string }): number
}

/** How often and when a message is redelivered after the listener failed. */
export interface RetryOptions {
  /**
   * The total number of deliveries, including the first, before a message becomes a dead letter. @default
   * `maxReconsumeTimes` + 1
   */
  readonly attempts?: number | undefined
  /**
   * The delay before the next delivery, in milliseconds or as a `Temporal.Duration`, or a synchronous function that
   * returns it. `attempt` is 1 after the first failure.
   *
   * It is capped at the broker's `timerMaxDelaySec` in pull mode, at 12 hours with POP, at three days for lite topics,
   * and at 24 days with `'BROADCASTING'`. For an orderly listener it is clamped to between 10 ms and 30 s. In pull
   * mode, Apache's broker rounds it up to a delay level.
   *
   * If the function throws or returns anything else, `onError` gets the error, and the message becomes a dead letter.
   * Where that would break an order or drop the message, it is retried after the default delay.
   *
   * @default 10 s, 30 s, 1 min and so on; `suspendCurrentQueueTimeMillis` for an orderly listener
   */
  readonly backoff?: number | Duration | ((attempt: number, message: MessageExt) => number | Duration) | undefined
}

/** @throws ConfigError if the option is malformed */
export function parseRetry(key: string, given: RetryOptions): RetryOptions {
  if (!isRecord(given)) {
    throw new ConfigError(
      `option ${key} must be an object such as { attempts: 5, backoff: 10000 }, not ${quoted(given)}`
    )
  }
  const { attempts, backoff, ...rest } = given
  const [unknown] = Object.keys(rest)
  if (unknown !== undefined) throw new ConfigError(`option ${key} takes attempts and backoff, not ${unknown}`)
  if (attempts !== undefined && (!Number.isSafeInteger(attempts) || attempts < 1 || attempts > 1_000_001)) {
    throw new ConfigError(`option ${key}.attempts must be a whole number from 1 to 1000001, not ${quoted(attempts)}`)
  }
  checkSynchronous(`option ${key}.backoff`, backoff)
  if (typeof backoff !== 'function' && backoff !== undefined && millisecondsOf(backoff) === undefined) {
    throw new ConfigError(
      `option ${key}.backoff must be milliseconds, a Temporal.Duration or a function such as ` +
        `attempt => 1000 * 2 ** attempt, not ${quoted(backoff)}`
    )
  }
  return Object.freeze({ attempts, backoff })
}

/**
 * The delay before a message is retried, in milliseconds, which the caller has to cap.
 *
 * @returns undefined if `backoff` is not set, and null if its function has failed, which is reported
 */
export function backoffOf(
  { backoff }: RetryOptions,
  message: MessageExt,
  report: ErrorReporter
): number | undefined | null {
  if (typeof backoff !== 'function') return millisecondsOf(backoff)
  try {
    const result = backoff(retriesUsed(message) + 1, message)
    const ms = millisecondsOf(result)
    if (ms !== undefined) return ms
    catchRejection(result)
    throw new ConfigError(
      'the function of the option retry.backoff must return 0 or more milliseconds, or a Temporal.Duration, ' +
        `not ${quoted(result)}`
    )
  } catch (error) {
    report(toError(error), 'computing the back-off of a message', failedMessage([message]))
    return null
  }
}

/** Whether it is a delay level, 0 for the next level in turn, or negative for the dead letter queue. */
export function isDelayLevel(given: unknown): given is number {
  return typeof given === 'number' && (given | 0) === given && given <= MAX_DELAY_LEVEL
}

function millisecondsOf(wait: unknown): number | undefined {
  // Weeks and months have a length only from a given day.
  const ms = isDuration(wait)
    ? wait.total({ unit: 'milliseconds', relativeTo: new Date().toISOString().slice(0, 10) })
    : wait
  return typeof ms === 'number' && ms >= 0 ? ms : undefined
}

function isDuration(wait: unknown): wait is Duration {
  return Object.prototype.toString.call(wait) === '[object Temporal.Duration]'
}

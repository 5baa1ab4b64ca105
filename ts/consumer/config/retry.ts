import type { ErrorReporter } from '../../diagnostics.js'
import { ConfigError, quoted, toError } from '../../errors.js'
import { MAX_TIMER_MS } from '../../options.js'
import type { MessageExt } from '../../message/message-ext.js'
import { retriesUsed } from './attempts.js'

/** How often and when a message is redelivered after the listener failed. */
export interface RetryOptions {
  /**
   * The total number of deliveries, including the first, before a message becomes a dead letter. @default
   * `maxReconsumeTimes` + 1
   */
  readonly attempts?: number | undefined
  /**
   * The delay before the next delivery, in milliseconds, or a function that returns it. `attempt` is 1 after the first
   * failure.
   *
   * It is capped at the broker's `timerMaxDelaySec` in pull mode, at 12 hours with POP, and at three days for lite
   * topics. For an orderly listener it is clamped to between 10 ms and 30 s. In pull mode, Apache's broker rounds it up
   * to a delay level.
   *
   * @default 10 s, 30 s, 1 min and so on; `suspendCurrentQueueTimeMillis` for an orderly listener
   */
  readonly backoff?: number | ((attempt: number, message: MessageExt) => number) | undefined
}

/** @throws ConfigError if the option is malformed */
export function parseRetry(key: string, given: RetryOptions): RetryOptions {
  if (typeof given !== 'object' || given === null) {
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
  if (typeof backoff !== 'function' && backoff !== undefined && !isWait(backoff)) {
    throw new ConfigError(
      `option ${key}.backoff must be milliseconds or a function that returns them, not ${quoted(backoff)}`
    )
  }
  return Object.freeze({ attempts, backoff })
}

/** The delay before a message is retried, in milliseconds. Undefined if `backoff` is not set, or its function fails. */
export function backoffOf({ backoff }: RetryOptions, message: MessageExt, report: ErrorReporter): number | undefined {
  if (typeof backoff !== 'function') return backoff
  try {
    const ms = backoff(retriesUsed(message) + 1, message)
    if (isWait(ms)) return ms
    throw new ConfigError(`the function of the option retry.backoff must return milliseconds, not ${quoted(ms)}`)
  } catch (error) {
    report(toError(error), 'computing the back-off of a message')
    return undefined
  }
}

function isWait(ms: unknown): ms is number {
  return typeof ms === 'number' && ms >= 0 && ms <= MAX_TIMER_MS
}

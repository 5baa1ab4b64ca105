import { ConfigError, quoted } from '../../errors.js'
import { MAX_TIMER_MS } from '../../options.js'
import type { MessageExt } from '../../message/message-ext.js'

/** How often and when a message is redelivered after the listener failed. */
export interface RetryOptions {
  /**
   * How many deliveries a message gets in all, the first one included. After them it is a dead letter. @default as
   * `maxReconsumeTimes` says
   */
  readonly attempts?: number | undefined
  /**
   * The wait before the next delivery, in milliseconds, or a function that returns it. `attempt` is 1 after the first
   * failure.
   *
   * The message waits for the shortest of its broker's delay levels that is long enough. With an orderly
   * listener the wait is exact, from 10 ms to 30 s.
   *
   * @default 10 s, then 30 s, 1 min and so on; with an orderly listener `suspendCurrentQueueTimeMillis`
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
  if (unknown !== undefined) throw new ConfigError(`option ${key} has attempts and backoff, no ${unknown}`)
  if (attempts !== undefined && (!Number.isSafeInteger(attempts) || attempts < 1 || attempts > 1_000_001)) {
    throw new ConfigError(`option ${key}.attempts must be a whole number from 1 to 1000001, not ${quoted(attempts)}`)
  }
  if (typeof backoff !== 'function' && backoff !== undefined && !isWait(backoff)) {
    throw new ConfigError(
      `option ${key}.backoff must be milliseconds or a function that tells them, not ${quoted(backoff)}`
    )
  }
  return Object.freeze({ attempts, backoff })
}

/** The wait before a message is redelivered, in milliseconds. @throws ConfigError when the function gives none */
export function backoffOf(backoff: NonNullable<RetryOptions['backoff']>, message: MessageExt): number {
  if (typeof backoff === 'number') return backoff
  const ms = backoff(message.reconsumeTimes + 1, message)
  if (isWait(ms)) return ms
  throw new ConfigError(`the function of the option retry.backoff must return milliseconds, not ${quoted(ms)}`)
}

function isWait(ms: unknown): ms is number {
  return typeof ms === 'number' && ms >= 0 && ms <= MAX_TIMER_MS
}

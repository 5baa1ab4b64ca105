import { ConfigError } from '../../errors.js'
import { int, readOptions, timeMs } from '../../options.js'

/** Limits how fast one consumer passes messages to its listener. */
export interface RateLimitOptions {
  /** The maximum number of messages in any period of `intervalMs`, from 1 to 1000000. Retries count too. */
  readonly max: number
  /** The length of the period, in milliseconds. @default 1000 */
  readonly intervalMs?: number | undefined
}

/** A validated {@link RateLimitOptions}. */
export interface RateLimit {
  readonly max: number
  readonly intervalMs: number
}

/** @throws ConfigError if the option is malformed */
export function parseRateLimit(key: string, given: RateLimitOptions): RateLimit {
  const limit = readOptions(key, { max: int(0, 1, 1_000_000), intervalMs: timeMs(1_000, 1) }, given)
  if (limit.max === 0) throw new ConfigError(`option ${key} needs max, as in { max: 100, intervalMs: 1000 }`)
  return limit
}

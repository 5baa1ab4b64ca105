/** The ways to delay a message, and the values that each takes. */
import { InvalidArgumentError, quoted } from '../errors.js'
import { type TimeLike, epochMs } from '../time.js'
import { MessageConst } from './properties.js'

/** The properties that delay a message; brokers check them in this order (`store/hook/HookUtils.java`). */
export const DELAYS = [
  MessageConst.DELAY,
  MessageConst.TIMER_DELAY_SEC,
  MessageConst.TIMER_DELAY_MS,
  MessageConst.TIMER_DELIVER_MS
] as const

export type DelayName = (typeof DELAYS)[number]

/** The fields of an init object that delay it, with their properties. */
export const DELAY_FIELDS: ReadonlyMap<string, DelayName> = new Map([
  ['delayTimeLevel', MessageConst.DELAY],
  ['delayTimeSec', MessageConst.TIMER_DELAY_SEC],
  ['delayTimeMs', MessageConst.TIMER_DELAY_MS],
  ['delayMs', MessageConst.TIMER_DELAY_MS],
  ['deliverTimeMs', MessageConst.TIMER_DELIVER_MS],
  ['deliverAt', MessageConst.TIMER_DELIVER_MS]
])

/** Of two fields for one property, errors name the later. */
export const FIELD_OF_DELAY = new Map([...DELAY_FIELDS].map(([field, name]) => [name, field]))

/** As a time this is in 2001, and as a delay it is 31 years. It separates the two. */
const EARLIEST_TIME_MS = 1e12
/** Brokers have 18 levels by default, and take any higher one for their last. */
const MAX_LEVEL = 999

/**
 * The value of a delay's property; 0 for no delay.
 *
 * @param what the field, for the error
 * @throws InvalidArgumentError if it is invalid, or evidently belongs into another field
 */
export function checkDelay(name: DelayName, what: string, given: TimeLike): number {
  if (name === MessageConst.TIMER_DELIVER_MS) {
    const timeMs = epochMs(what, given)
    if (timeMs === 0 || timeMs >= EARLIEST_TIME_MS) return timeMs
    throw new InvalidArgumentError(
      `${what} is a time since 1970, and ${timeMs} ms is long past; for a delay, use delayMs`
    )
  }
  const value = checkNumber(what, given)
  if (name === MessageConst.DELAY && value > MAX_LEVEL)
    throw new InvalidArgumentError(
      `${what} is a level from 1 to ${MAX_LEVEL}, not ${value}; for a duration, use delayMs`
    )
  if (value * (name === MessageConst.TIMER_DELAY_SEC ? 1_000 : 1) >= EARLIEST_TIME_MS)
    throw new InvalidArgumentError(`${what} counts from now, and ${value} is decades; for a time, use deliverAt`)
  return value
}

/** @throws InvalidArgumentError unless it is an integer from 0 */
export function checkNumber(what: string, value: unknown): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
  throw new InvalidArgumentError(`${what} must be a non-negative integer, not ${quoted(value)}`)
}

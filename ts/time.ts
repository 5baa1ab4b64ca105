/** Reads every time that a program or a person gives. What could mean two times is refused. */
import Long from 'long'
import { InvalidArgumentError, quoted } from './errors.js'
import { isDate } from './realm.js'

/** A `Temporal.Instant` or a `Temporal.ZonedDateTime`. */
export interface ExactTime {
  readonly epochMilliseconds: number
}

/** A point in time: a `Date`, a `Temporal.Instant`, a `Temporal.ZonedDateTime`, or milliseconds since 1970. */
export type TimeLike = Date | ExactTime | number

/**
 * The numbers that stand for a time of this century in another unit. As milliseconds they are in 1970, or far ahead.
 */
const OTHER_UNITS = [
  { from: 2e7, to: 2.1e7, unit: 'yyyyMMdd', remedy: 'pass a Date' },
  { from: 1e9, to: 4.2e9, unit: 'seconds', remedy: 'multiply it by 1000' },
  { from: 2e11, to: 2.1e11, unit: 'yyyyMMddHHmm', remedy: 'pass a Date' },
  { from: 2e13, to: 2.1e13, unit: 'yyyyMMddHHmmss', remedy: 'pass a Date' },
  { from: 1e15, to: 4.2e15, unit: 'microseconds', remedy: 'divide it by 1000' },
  { from: 1e18, to: 4.2e18, unit: 'nanoseconds', remedy: 'divide it by a million' }
]

const DAY_MS = 86_400_000

/** Whether it is a time, for an argument in which a number is an offset. */
export function isTimeObject(given: unknown): given is Date | ExactTime {
  return typeof given === 'object' && given !== null && (isDate(given) || 'epochMilliseconds' in given)
}

/**
 * A time in whole milliseconds since 1970, from 0 to `Number.MAX_SAFE_INTEGER`.
 *
 * @param what the name of the field or argument, for the error
 * @throws InvalidArgumentError if it is no time, or is evidently in another unit
 */
export function epochMs(what: string, given: TimeLike): number {
  const ms = numberOf(given)
  if (Number.isNaN(ms)) {
    const forms = 'a Date, a Temporal.Instant, a Temporal.ZonedDateTime or milliseconds since 1970'
    throw new InvalidArgumentError(`${what} must be ${forms}, not ${quoted(given)}`)
  }
  const other = OTHER_UNITS.find(({ from, to }) => ms >= from && ms < to)
  if (other !== undefined) {
    throw new InvalidArgumentError(
      `${what} counts milliseconds since 1970, but ${ms} is a time in ${other.unit}: ${other.remedy}`
    )
  }
  return Math.min(Math.max(0, Math.ceil(ms)), Number.MAX_SAFE_INTEGER)
}

/** NaN for what is no time. A negative number is none, because its author means a time ago. */
function numberOf(given: unknown): number {
  if (isTimeObject(given)) return isDate(given) ? given.getTime() : Number(given.epochMilliseconds)
  if (typeof given === 'number') return given >= 0 || given === -Infinity ? given : NaN
  // A database gives its 64-bit columns as a bigint, a Long or digits.
  const isWhole = typeof given === 'bigint' || typeof given === 'string' || Long.isLong(given)
  return isWhole && /^\d+$/.test(String(given)) ? Number(given) : NaN
}

/** Other ways to write an ISO 8601 time, each with its replacement. */
const SPELLINGS: readonly (readonly [RegExp, string])[] = [
  // RocketMQ's yyyyMMddHHmmss, and mqadmin's yyyy-MM-dd#HH:mm:ss:SSS
  [/^(\d{8})(\d{6})$/, '$1T$2'],
  [/#(\d\d:\d\d:\d\d):(\d{3})$/, 'T$1.$2'],
  [/(?<=^\d{4}-[\d:T -]{0,16})(?<!\d)\d(?!\d)/g, '0$&'],
  [/ (?:UTC|GMT)$/, 'Z'],
  [/ (?=[+-]\d\d:?\d\d$)/, '']
]

/**
 * Parses an ISO 8601 time, or one in RocketMQ's forms, into milliseconds since 1970. A time without an offset or a zone
 * is local. The abbreviation of a zone is refused, because one such as CST stands for several.
 *
 * @returns undefined unless the text names exactly one time
 */
export function parseTime(text: string): number | undefined {
  const iso = SPELLINGS.reduce((each, [pattern, replacement]) => each.replace(pattern, replacement), text)
  // In 2027-01-31T10-05, ISO 8601 reads an offset, and a person the minutes.
  if (/[T ]\d\d-/i.test(iso)) return undefined
  if (iso.includes('['))
    return unlessInvalid(() => Temporal.ZonedDateTime.from(iso, { disambiguation: 'reject' }).epochMilliseconds)
  const exact = parseExactTime(iso)
  if (exact !== undefined) return exact
  const plain = unlessInvalid(() => Temporal.PlainDateTime.from(iso))
  if (plain === undefined) return undefined
  if (!/[T ]/i.test(iso)) return firstLocalTime(plain)
  const times = localTimes(plain)
  return times.length === 1 ? times[0] : undefined
}

/** As {@link parseTime}, but only for ISO 8601 with `Z` or an offset, which means the same on every machine. */
export function parseExactTime(text: string): number | undefined {
  return unlessInvalid(() => Temporal.Instant.from(text).epochMilliseconds)
}

/** The last time at which the local clock showed a time of day, such as `10:30`; undefined unless that is one time. */
export function parseTimeOfDay(text: string, nowMs: number): number | undefined {
  const clock = unlessInvalid(() => Temporal.PlainTime.from(text.replace(/^\d:/, '0$&')))
  if (clock === undefined || !/^\d\d?:\d\d(?::[0-5]\d)?$/.test(text)) return undefined
  const now = new Date(nowMs)
  const today = new Temporal.PlainDate(now.getFullYear(), now.getMonth() + 1, now.getDate()).toPlainDateTime(clock)
  const day = firstLocalTime(today) > nowMs ? today.subtract({ days: 1 }) : today
  const times = localTimes(day).filter(ms => ms <= nowMs)
  return times.length === 1 ? times[0] : undefined
}

/**
 * The first and the last millisecond of a local month, day or hour, such as `2027-01` or `2027-01-31T10`. The period of
 * a day or an hour that does not exist is empty.
 *
 * @returns undefined for a text of another form
 */
export function parsePeriod(text: string): { fromMs: number; toMs: number } | undefined {
  const [, year, month, day, hour] = /^(\d{4})-(\d\d?)(?:-(\d\d?)(?:[T ](\d\d?))?)?$/.exec(text) ?? []
  if (year === undefined) return undefined
  const start = unlessInvalid(
    () => new Temporal.PlainDateTime(Number(year), Number(month), Number(day ?? 1), Number(hour ?? 0))
  )
  if (start === undefined) return { fromMs: Infinity, toMs: -Infinity }
  const unit = hour !== undefined ? 'hours' : day !== undefined ? 'days' : 'months'
  return { fromMs: firstLocalTime(start), toMs: firstLocalTime(start.add({ [unit]: 1 })) - 1 }
}

/**
 * The times at which the local clock shows this: none or two while summer time begins or ends. The offsets come from
 * `Date`, because `Temporal` takes a `TZ` such as `CST-8` for UTC.
 */
function localTimes(plain: Temporal.PlainDateTime): number[] {
  const asUtc = plain.toZonedDateTime('UTC').epochMilliseconds
  const candidates = new Set([asUtc - DAY_MS, asUtc + DAY_MS].map(near => asUtc + behindUtcMs(near)))
  return [...candidates].filter(ms => ms - behindUtcMs(ms) === asUtc)
}

/** For a time that the clock skips, this is the time that it would have been without the change. */
function firstLocalTime(plain: Temporal.PlainDateTime): number {
  const asUtc = plain.toZonedDateTime('UTC').epochMilliseconds
  return localTimes(plain)[0] ?? asUtc + behindUtcMs(asUtc - DAY_MS)
}

function behindUtcMs(ms: number): number {
  return Math.round(new Date(ms).getTimezoneOffset() * 60_000)
}

function unlessInvalid<T>(parse: () => T): T | undefined {
  try {
    return parse()
  } catch (error) {
    if ((error as Error).name === 'RangeError') return undefined // Temporal throws only errors
    throw error
  }
}

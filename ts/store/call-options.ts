/** The options of a store's calls. `types.ts` describes them. */
import type Long from 'long'
import { checkedSignal } from '../abort-listeners.js'
import { type LongLike, toLong } from '../message/record.js'
import { bool, checkOptionNames, custom, readOptions } from '../options.js'
import { type ExactTime, epochMs, isTimeObject } from '../time.js'
import { checkObject, refuse, tagsOf } from './arguments.js'
import type { GetRequest, PutOptions, QueryRequest, Range } from './types.js'

/** For the calls that are too frequent for {@link readOptions}, and check their values themselves. */
type Names<Options> = Record<keyof Options, true>

const PUT: Names<PutOptions> = { expectedOffset: true }
const GET: Names<GetRequest> = { topic: true, queueId: true, offset: true, maxCount: true, maxBytes: true, tags: true }
const QUERY: Names<QueryRequest> = {
  topic: true,
  key: true,
  maxCount: true,
  begin: true,
  end: true,
  before: true,
  tags: true
}

/** An offset, or else a time in milliseconds since 1970. */
export type Place = Long | number

const RANGE = {
  from: custom<Place | undefined, LongLike | Date | ExactTime>(undefined, placeOf),
  to: custom<Place | undefined, LongLike | Date | ExactTime>(undefined, placeOf),
  tags: custom<readonly string[] | undefined, string | readonly string[]>(undefined, (_, given) => tagsOf(given)),
  follow: bool(false),
  signal: custom<AbortSignal | undefined>(undefined, (_, given) => checkedSignal(given))
} satisfies Record<keyof Range, unknown>

export interface CheckedRange {
  readonly from: Place | undefined
  readonly to: Place | undefined
  readonly tags: readonly string[] | undefined
  readonly follow: boolean
  readonly signal: AbortSignal | undefined
}

/** @param call its name, for the error */
export function readRange(call: string, range: Range): CheckedRange {
  checkObject('range', range)
  const checked = readOptions(call, RANGE, range)
  for (const name of ['from', 'to'] as const) {
    // Kafka takes such a number for one end of the queue, and `slice()` counts it from the end.
    const place = checked[name]
    if (typeof place === 'object' && place.isNegative()) {
      refuse(name, 'an offset from 0, such as one that maxOffset() gives', place.toNumber())
    }
  }
  if (checked.follow && typeof checked.to === 'number') {
    // A quiet store would never show that the time has passed.
    refuse('to', 'an offset in a loop that follows (a signal can end it at a time)', range.to)
  }
  return checked
}

export function placeOf(what: string, given: LongLike | Date | ExactTime): Place {
  return isTimeObject(given) ? epochMs(what, given) : toLong(what, given)
}

/** No queue has so many messages, and as milliseconds this is in 2001. */
const OFFSETS_LIKE_TIMES = { from: 1e12, to: 1e13 }

/** @throws InvalidArgumentError if a place in a queue is a number that seems to be a time */
export function checkPlaceInQueue(what: string, place: Place | undefined): void {
  if (
    typeof place !== 'object' ||
    place.high === 0 ||
    place.lt(OFFSETS_LIKE_TIMES.from) ||
    place.gte(OFFSETS_LIKE_TIMES.to)
  )
    return
  refuse(what, 'an offset, or a time as a Date', place.toNumber())
}

/** An offset of a queue, which is never negative. */
export function offsetOf(what: string, given: LongLike): number {
  const offset = toLong(what, given).toNumber()
  if (!Number.isSafeInteger(offset) || offset < 0) refuse(what, 'an offset, from 0', String(given))
  return offset
}

/** The `expectedOffset` of a put. */
export function expectedOffsetOf(options: PutOptions): number | undefined {
  checkObject('options', options)
  checkOptionNames('a put', PUT, options)
  const { expectedOffset } = options
  return expectedOffset === undefined ? undefined : offsetOf('expectedOffset', expectedOffset)
}

export function checkGetRequest(request: object): void {
  checkObject('request', request)
  checkOptionNames('get()', GET, request)
}

export function checkQueryRequest(request: object): void {
  checkObject('request', request)
  checkOptionNames('query()', QUERY, request)
}

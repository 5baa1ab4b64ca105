/** Lists and recalls the timer messages that wait on a broker. */
import Long from 'long'
import { InvalidArgumentError, hasCause, quoted } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { RETRY_PREFIX, TIMER_TOPIC } from '../../message/topics.js'
import { isError } from '../../realm.js'
import { RequestCode } from '../../remoting/request-code.js'
import { readMessage, readQueue } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'
import { queryOf, withId, withKey } from './by-key.js'

/**
 * Apache's broker has timer messages only in send order, delivered ones among them. This many of the newest are read.
 */
const SCANNED_MESSAGES = 500
/** The broker's limit for one list. */
const MAX_TIMERS = 1_000
const CURSOR = /^(\d{1,15})-(\d{1,15})$/

/** A timer message that is not due yet. */
export interface WaitingTimer {
  /** Its record in the broker's timer topic. */
  readonly message: MessageExt
  /** The topic that it was sent to. */
  readonly topic: string
  /** In milliseconds since the epoch. */
  readonly dueAt: number
}

/** The result of `messages.nextTimers()`. */
export interface NextTimers {
  /** By due time. Where two pages share a second, the first has those that were stored first. */
  readonly timers: readonly WaitingTimer[]
  /**
   * Whether messages may be missing from all pages. Without a `key`, Apache's broker shows only its last 500 timer
   * messages. Ours reads at most 20,000 that have the key, or that are due in more than two days.
   */
  readonly isPartial: boolean
  /** The `after` of the next page. Absent on the last one. */
  readonly next?: string
}

/** The options of `messages.nextTimers()`. */
export interface NextTimersOptions extends AdminCallOptions {
  /** The most messages to return, up to 1,000. @default 50 */
  readonly max?: number | undefined
  /** Only those for topics whose name contains this text, in any case. */
  readonly search?: string | undefined
  /** Only those with this key among their `keys`, or with this `msgId`. */
  readonly key?: string | undefined
  /** The `next` of the previous page. @default the first page */
  readonly after?: string | undefined
}

/** What timer messages are listed by: the start of a slot in milliseconds, and a position in the commit log. */
export type TimerPlace = readonly [time: number, position: number]

/** The timers that were found, in any order. */
type Found = Pick<NextTimers, 'timers' | 'isPartial'>

export async function nextTimers(
  requests: AdminRequests,
  brokerName: string,
  { max = 50, search = '', key, after, ...options }: NextTimersOptions
): Promise<NextTimers> {
  if (!Number.isInteger(max) || max < 1 || max > MAX_TIMERS) {
    throw new InvalidArgumentError(`max must be a whole number from 1 to ${MAX_TIMERS}, not ${quoted(max)}`)
  }
  const start = after === undefined ? undefined : parseCursor(after)
  const broker = await requests.broker(brokerName, options)
  const queue = new MessageQueue(TIMER_TOPIC, brokerName, 0)
  const pagedHere = ({ timers, isPartial }: Found): NextTimers => {
    const matches = timers
      .filter(({ topic }) => topic.toLowerCase().includes(search.toLowerCase()))
      .filter(({ message }) => start === undefined || comparePlaces(placeOf(message), start) > 0)
      .sort(byPlace)
    return pageOf(matches.slice(0, max), isPartial, matches.length > max)
  }
  const searched = async (): Promise<NextTimers> =>
    pagedHere(
      await (key === undefined ? scanNewest(requests, broker, queue, options) : lookUp(requests, broker, key, options))
    )
  const listed = async (): Promise<NextTimers> => {
    const fields = { count: max, search, key, afterTime: start?.[0], afterPosition: start?.[1] }
    const next = await requests.call(broker.address, RequestCode.LIST_TIMERS, { fields }, options)
    // Release 0.9.0 has only a first page, and ignores the key.
    const hasPages = 'hasMore' in (next as object)
    if (!hasPages && key !== undefined) return searched()
    const read = await Promise.all(
      next.timers.map(async ({ queueOffset, dueAt }) => {
        const message = await readMessage(requests, queue, Long.fromNumber(queueOffset), options)
        return message === undefined ? [] : [waiting(message, dueAt)]
      })
    )
    if (hasPages) return pageOf(read.flat(), next.isPartial, next.hasMore)
    return pagedHere({ timers: read.flat(), isPartial: next.isPartial || read.length === max })
  }
  return orIfUnsupported(listed(), searched)
}

export function placeOf(record: MessageExt): TimerPlace {
  return [slotOf(record), record.commitLogOffset.toNumber()]
}

/** The `after` for the timer messages that follow a place. */
export function cursorAfter(place: TimerPlace): string {
  return place.join('-')
}

function parseCursor(after: string): TimerPlace {
  const [, time, position] = CURSOR.exec(after) ?? []
  if (position !== undefined) return [Number(time), Number(position)]
  throw new InvalidArgumentError(`after must be the next of an earlier page, not ${quoted(after)}`)
}

/** The order in which pages take timer messages. */
export function byPlace(a: WaitingTimer, b: WaitingTimer): number {
  return comparePlaces(placeOf(a.message), placeOf(b.message))
}

function comparePlaces(a: TimerPlace, b: TimerPlace): number {
  return a[0] - b[0] || a[1] - b[1]
}

/** @param listed in the order of their places */
function pageOf(listed: readonly WaitingTimer[], isPartial: boolean, hasMore: boolean): NextTimers {
  const timers = listed.toSorted((a, b) => a.dueAt - b.dueAt)
  const last = listed.at(-1)
  if (!hasMore) return { timers, isPartial }
  // All of the page has expired since the broker listed it, so nothing tells where the next one begins.
  if (last === undefined) return { timers, isPartial: true }
  return { timers, isPartial, next: cursorAfter(placeOf(last.message)) }
}

async function scanNewest(
  requests: AdminRequests,
  { address }: BrokerAt,
  queue: MessageQueue,
  options: AdminCallOptions
): Promise<Found> {
  const { brokerApi } = requests.instance
  const limits = requests.limits(options)
  const [min, end] = await Promise.all([
    brokerApi.minOffset(address, queue, limits),
    brokerApi.maxOffset(address, queue, limits)
  ])
  const isPartial = end.sub(min).gt(SCANNED_MESSAGES)
  const records = readQueue(requests, queue, isPartial ? end.sub(SCANNED_MESSAGES) : min, end, options)
  return { timers: waitingAmong(await Array.fromAsync(records)), isPartial }
}

/** For a broker whose list has no search by key. */
async function lookUp(
  requests: AdminRequests,
  broker: BrokerAt,
  key: string,
  options: AdminCallOptions
): Promise<Found> {
  const ids = new Set([key])
  for await (const record of withKey(requests, broker, TIMER_TOPIC, queryOf(key, Infinity), options)) {
    if (slotOf(record) > Date.now()) ids.add(record.msgId)
  }
  const records: MessageExt[] = []
  // A recall has none of the keys of its message, only the id.
  for (const id of ids) records.push(...(await withId(requests, broker, TIMER_TOPIC, id, options)))
  return { timers: waitingAmong(records), isPartial: false }
}

/** A long timer is stored again periodically, and a recall is a message too. */
function waitingAmong(records: readonly MessageExt[]): WaitingTimer[] {
  const timers = new Map<string, WaitingTimer>()
  for (const message of records.toSorted((a, b) => a.commitLogOffset.compare(b.commitLogOffset))) {
    const recalled = message.getProperty('TIMER_DEL_UNIQKEY')
    const dueAt = slotOf(message)
    if (recalled !== undefined) timers.delete(recalled.slice(recalled.lastIndexOf('+') + 1))
    else if (dueAt > Date.now()) timers.set(message.msgId, waiting(message, dueAt))
  }
  return [...timers.values()]
}

/** Whether a record is a timer message that `recallTimer()` takes. A retry is not. */
export function isRecallable(record: MessageExt): boolean {
  const isMarker = record.getProperty('TIMER_DEL_UNIQKEY') !== undefined
  return record.storedTopic === TIMER_TOPIC && !isMarker && !targetOf(record).startsWith(RETRY_PREFIX)
}

export async function recallTimer(
  requests: AdminRequests,
  record: MessageExt,
  options: AdminCallOptions
): Promise<void> {
  if (!isRecallable(record)) {
    throw new InvalidArgumentError(
      `${record.toString()} is not a timer message of a producer, so it cannot be recalled`
    )
  }
  const { brokerName, msgId } = record
  const topic = targetOf(record)
  // As in `SendMessageProcessor.java#attachRecallHandle`: the start of a slot would be taken for the end of another.
  const recallHandle = Buffer.from(`v1 ${topic} ${brokerName} ${slotOf(record) + 1} ${msgId}`).toString('base64url')
  const fields = { topic, recallHandle, bname: brokerName }
  const { address } = await requests.broker(brokerName, options)
  try {
    await requests.invoke(address, RequestCode.RECALL_MESSAGE, { fields }, options)
  } catch (error) {
    if (isError(error) && hasCause(error, 'recallTooLate')) {
      const due = new Date(slotOf(record)).toISOString()
      error.message = `it is too late to cancel message ${msgId}: the second in which it is due began at ${due}, so broker ${brokerName} has delivered it to topic ${topic}, or is about to`
    }
    throw error
  }
}

function waiting(message: MessageExt, dueAt: number): WaitingTimer {
  return { message, topic: targetOf(message), dueAt }
}

function targetOf(record: MessageExt): string {
  return record.getProperty('REAL_TOPIC') ?? ''
}

function slotOf(record: MessageExt): number {
  return Number(record.getProperty('TIMER_OUT_MS'))
}

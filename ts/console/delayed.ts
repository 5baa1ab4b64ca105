import type { Admin } from '../admin/admin.js'
import { byPlace, cursorAfter, isRecallable, placeOf } from '../admin/messages/timers.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import type { QueueStats } from '../admin/topics/topics.js'
import { RouteError, toError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import type { Cursor } from './cursor.js'
import { cursorOf, cursorText } from './cursor.js'
import { messageAt, rowOf } from './messages.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'
import type { DelayedCount, DelayedPage } from './types.js'
import { SCHEDULE_TOPIC, TIMER_TOPIC } from '../message/topics.js'

/** The default delay levels (`store/config/MessageStoreConfig.java#messageDelayLevel`). */
const USUAL_LEVELS = '1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h'
const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }
/** A page that filters by topic reads at most this many messages of a delay level. The next one goes on from there. */
const MAX_SCANNED = 2_000

/** Which delayed messages to read. */
export interface DelayedSelection {
  /** Only those for this topic. */
  readonly topic?: string | undefined
  /** Only those for topics whose name contains this text, in any case. */
  readonly search?: string | undefined
  /** Only those with this key, and timer messages with this id. */
  readonly key?: string | undefined
}

/** A page of a selection. */
interface PageRequest extends DelayedSelection {
  /** The `next` of the page before. */
  readonly cursor: Cursor | undefined
  readonly max: number
}

/** A message that waits in a delay level or for a timer. */
export interface DelayedMessage {
  readonly message: MessageExt
  /** The topic that it goes to. */
  readonly target: string
  /** In milliseconds since the epoch. */
  readonly due: number
  /** Whether its broker recalls messages. Absent for a retry and for a delay level, which no broker recalls. */
  readonly canCancel?: boolean
}

/** The messages that are due next on all brokers. */
export interface DelayedMessages {
  /** By due time. */
  readonly messages: readonly DelayedMessage[]
  readonly counts: readonly DelayedCount[]
  /** Whether timer messages may be missing from all pages. */
  readonly isPartial: boolean
  /** Of the brokers that could not be read. */
  readonly errors: readonly Error[]
  /** Absent on the last page. */
  readonly next?: Cursor
}

/** The entries of a cursor that continue a source. */
type Place = readonly (readonly [name: string, value: number])[]

/** The next messages of a delay level, or of a broker's timers. A page takes some from its front. */
interface Source {
  readonly messages: DelayedMessage[]
  readonly placeAfter: (message: MessageExt) => Place
  /** The last message that was read, whether it is selected or not. */
  readonly last: MessageExt | undefined
  readonly hasMore: boolean
}

/** The result of one broker. */
interface Found {
  readonly sources: readonly Source[]
  readonly counts: readonly DelayedCount[]
  readonly isPartial?: boolean
}

/** A page of the delayed messages, the next first. */
export async function listDelayed(admin: Admin, query: Query, options: AdminCallOptions): Promise<DelayedPage> {
  const selection = { search: query.optional('search'), key: query.optional('key') }
  const request = { ...selection, cursor: cursorOf(query), max: PAGE_ROWS }
  const { messages, counts, isPartial, errors, next } = await readDelayed(admin, request, options)
  return {
    rows: messages.map(({ message, ...rest }) => ({ ...rowOf(message), ...rest })),
    counts,
    isPartial,
    errors: errors.map(({ message }) => message),
    ...(next !== undefined && { next: cursorText([...next]) })
  }
}

/** Merges the delay levels and the timers of all brokers into one page. */
export async function readDelayed(
  admin: Admin,
  request: PageRequest,
  options: AdminCallOptions
): Promise<DelayedMessages> {
  const [levels, timers] = await Promise.all([
    queuesOf(admin, SCHEDULE_TOPIC, options),
    queuesOf(admin, TIMER_TOPIC, options)
  ])
  const levelsByBroker = Map.groupBy(levels, ({ queue }) => queue.brokerName)
  const results = await Promise.allSettled([
    ...[...levelsByBroker].map(([brokerName, own]) => readLevels(admin, brokerName, own, request, options)),
    ...timers.map(({ queue }) => readTimers(admin, queue.brokerName, request, options))
  ])
  const found = results.flatMap(result => (result.status === 'fulfilled' ? [result.value] : []))
  const sources = found.flatMap(part => part.sources)
  return {
    ...takePage(sources, request),
    counts: found.flatMap(part => part.counts),
    isPartial: found.some(part => part.isPartial),
    errors: results.flatMap(result => (result.status === 'rejected' ? [toError(result.reason)] : []))
  }
}

/** Takes the earliest messages out of the sources. */
function takePage(
  sources: readonly Source[],
  { cursor, max }: PageRequest
): Pick<DelayedMessages, 'messages' | 'next'> {
  const messages: DelayedMessage[] = []
  const next = new Map(cursor)
  const moveOn = (source: Source, last: MessageExt): void =>
    source.placeAfter(last).forEach(([name, value]) => next.set(name, value))
  while (messages.length < max) {
    const open = sources.filter(source => source.messages.length > 0)
    const [earliest] = open.sort((a, b) => a.messages[0]!.due - b.messages[0]!.due)
    if (earliest === undefined) break
    const taken = earliest.messages.shift()!
    messages.push(taken)
    moveOn(earliest, taken.message)
  }
  for (const source of sources) if (source.messages.length === 0 && source.last) moveOn(source, source.last)
  const hasMore = sources.some(source => source.hasMore || source.messages.length > 0)
  return { messages: messages.sort((a, b) => a.due - b.due), ...(hasMore && { next }) }
}

function isSelected(target: string, { topic, search = '' }: DelayedSelection): boolean {
  return (topic === undefined || target === topic) && target.toLowerCase().includes(search.toLowerCase())
}

/** The queues of a system topic that have had messages. A broker without timers has no topic for them. */
async function queuesOf(admin: Admin, topic: string, options: AdminCallOptions): Promise<readonly QueueStats[]> {
  try {
    return (await admin.topics.stats(topic, options)).queues.filter(({ maxOffset }) => maxOffset.gt(0))
  } catch (error) {
    if (error instanceof RouteError && error.reason === 'notFound') return []
    throw error
  }
}

/** The levels of one broker that have messages, and the next messages of each. */
async function readLevels(
  admin: Admin,
  brokerName: string,
  queues: readonly QueueStats[],
  request: PageRequest,
  options: AdminCallOptions
): Promise<Found> {
  const [runtime, config] = await Promise.all([
    admin.brokers.runtime(brokerName, options),
    admin.brokers.config(brokerName, options)
  ])
  const delays = (config['messageDelayLevel'] ?? USUAL_LEVELS).split(' ')
  const levels = queues.map(({ queue, minOffset, maxOffset }) => {
    const level = queue.queueId + 1
    // A level that has delivered nothing has no entry.
    const delivered = parseInt(runtime[`scheduleMessageOffset_${level}`] ?? '0')
    const next = Math.max(minOffset.toNumber(), delivered)
    return { queue, level, delay: delays[queue.queueId] ?? '', next, end: maxOffset.toNumber() }
  })
  const waiting = levels.filter(({ next, end }) => next < end)
  const { key, cursor } = request
  const keyed: MessageExt[] = []
  if (key !== undefined && waiting.length > 0) {
    const isWaiting = ({ queueId, queueOffset }: MessageExt): boolean =>
      waiting.some(({ queue, next }) => queue.queueId === queueId && queueOffset.gte(next))
    for await (const message of admin.messages.readByKey(SCHEDULE_TOPIC, key, options)) {
      if (message.brokerName === brokerName && isWaiting(message)) keyed.push(message)
    }
  }
  const sources = waiting.map(({ queue, delay, next, end }) => {
    const name = `${brokerName}:${queue.queueId}`
    const from = Math.max(next, cursor?.get(name) ?? 0)
    const stored =
      key === undefined
        ? admin.messages.readRange(queue, from, end, options)
        : keyed.filter(({ queueId, queueOffset }) => queueId === queue.queueId && queueOffset.gte(from)).toReversed()
    const waitMs = parseInt(delay) * (UNIT_MS[delay.at(-1) ?? ''] ?? 0)
    return scanLevel(name, stored, waitMs, request)
  })
  return {
    sources: await Promise.all(sources),
    counts: waiting.map(({ level, delay, next, end }) => ({
      brokerName,
      what: delay || `level ${level}`,
      count: end - next
    }))
  }
}

/** @param name what a cursor calls the level */
async function scanLevel(
  name: string,
  stored: Iterable<MessageExt> | AsyncIterable<MessageExt>,
  waitMs: number,
  request: PageRequest
): Promise<Source> {
  const placeAfter = ({ queueOffset }: MessageExt): Place => [[name, queueOffset.toNumber() + 1]]
  const messages: DelayedMessage[] = []
  let last: MessageExt | undefined
  let scanned = 0
  for await (const message of stored) {
    if (messages.length === request.max || ++scanned > MAX_SCANNED) return { messages, placeAfter, last, hasMore: true }
    last = message
    const target = message.getProperty('REAL_TOPIC') ?? ''
    if (isSelected(target, request)) messages.push({ message, target, due: message.storeTimestamp + waitMs })
  }
  return { messages, placeAfter, last, hasMore: false }
}

/** The timers of one broker. */
async function readTimers(
  admin: Admin,
  brokerName: string,
  request: PageRequest,
  options: AdminCallOptions
): Promise<Found> {
  const { topic, search = topic, key, cursor, max } = request
  const names = [`${brokerName}:time`, `${brokerName}:position`] as const
  const [time, position] = names.map(name => cursor?.get(name))
  const after = time === undefined || position === undefined ? undefined : cursorAfter([time, position])
  const [{ timers, isPartial, next }, counts, config] = await Promise.all([
    admin.messages.nextTimers(brokerName, { ...options, max, search, key, after }),
    admin.brokers.timers(brokerName, options),
    admin.brokers.config(brokerName, options)
  ])
  const canCancel = config['recallMessageEnable'] === 'true'
  const listed = timers.toSorted(byPlace)
  const messages = listed
    .filter(timer => isSelected(timer.topic, request))
    .map(({ message, topic: target, dueAt }) => ({
      message,
      target,
      due: dueAt,
      ...(isRecallable(message) && { canCancel })
    }))
  const placeAfter = (message: MessageExt): Place => placeOf(message).map((value, at) => [names[at]!, value])
  return {
    sources: [{ messages, placeAfter, last: listed.at(-1)?.message, hasMore: next !== undefined }],
    counts: counts.filter(({ count }) => count > 0).map(({ topic: what, count }) => ({ brokerName, what, count })),
    isPartial
  }
}

/** Recalls the timer message at a position. */
export async function cancelDelayed(admin: Admin, query: Query, options: AdminCallOptions): Promise<object> {
  await admin.messages.recall(await messageAt(admin, query, options), options)
  return {}
}

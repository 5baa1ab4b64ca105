import { deflateRawSync, inflateRawSync } from 'node:zlib'
import type { Admin } from '../admin/admin.js'
import { type AdminCallOptions, unlessRefused } from '../admin/requests/requests.js'
import type { QueueStats } from '../admin/topics/topics.js'
import { InvalidArgumentError } from '../errors.js'
import type { MessageQueue } from '../message/message-queue.js'
import { subscribeQueues } from '../route/topic-route-data.js'
import type { Query } from './query.js'

/** An offset for each queue of a topic, by `broker:queueId`. The page holds it between requests, so the server keeps no state. */
export type Cursor = ReadonlyMap<string, number>

/** Of the JSON of a cursor. That is enough for several brokers with the most queues that a topic can have. */
const MAX_CURSOR_BYTES = 8 * 1024 * 1024
const MAX_CURSOR_QUEUES = 4 * 65_536
/** One entry of that JSON, after the bracket or comma that precedes it. */
const ENTRY = /(?:^\[|(?!^),)(\["(?:[^"\\]|\\.){0,1024}",-?\d{1,15}\])/gy

/** A position in a queue, within its stored range. */
export interface Position {
  readonly queue: MessageQueue
  readonly name: string
  readonly min: number
  readonly max: number
  readonly offset: number
  /** The store time of the message before `offset`, if that is known without reading it. */
  readonly previousAt: number | undefined
}

/** The position of a cursor or a time in each queue of a topic; by default the end. */
export async function positionsAt(
  admin: Admin,
  topic: string,
  at: Cursor | number | undefined,
  options: AdminCallOptions
): Promise<Position[]> {
  const [route, stats] = await Promise.all([
    admin.topics.wholeRoute(topic, options),
    unlessRefused(admin.topics.stats(topic, options))
  ])
  const reported = new Map(stats?.queues.map(each => [each.queue.key, each]))
  return Promise.all(
    subscribeQueues(topic, route).map(async queue => {
      const name = `${queue.brokerName}:${queue.queueId}`
      const range = reported.get(queue.key) ?? (await rangeOf(admin, queue, options))
      const [min, max] = [range.minOffset.toNumber(), range.maxOffset.toNumber()]
      const newestAt = range.lastUpdateTimestamp > 0 ? range.lastUpdateTimestamp : undefined
      const end = { queue, name, min, max, offset: max, previousAt: newestAt }
      const wanted = typeof at === 'number' ? await offsetAt(admin, end, at, options) : (at?.get(name) ?? max)
      const offset = Math.max(min, Math.min(wanted, max))
      return offset === max ? end : { ...end, offset, previousAt: undefined }
    })
  )
}

/** The offset of the first message that was stored at or after a time. @param end the position at the queue's end */
export async function offsetAt(admin: Admin, end: Position, time: number, options: AdminCallOptions): Promise<number> {
  const { queue, min, max, previousAt = Infinity } = end
  if (min === max || previousAt < time) return max
  return Math.min(max, (await admin.offsets.search(queue, time, options)).toNumber())
}

/** The stats of a topic need the permission Get, and lack the logical queues of a static topic. */
async function rangeOf(admin: Admin, queue: MessageQueue, options: AdminCallOptions): Promise<QueueStats> {
  const [minOffset, maxOffset] = await Promise.all([
    admin.offsets.min(queue, options),
    admin.offsets.max(queue, options)
  ])
  return { queue, minOffset, maxOffset, lastUpdateTimestamp: 0 }
}

/**
 * The text of a cursor. It is compressed because it travels in URLs, and a topic may have thousands of queues.
 *
 * @param earlier its other entries stay, so that a broker which is away for a while continues where it was
 */
export function cursorText(offsets: readonly (readonly [name: string, offset: number])[], earlier?: Cursor): string {
  return deflateRawSync(JSON.stringify([...new Map([...(earlier ?? []), ...offsets])])).toString('base64url')
}

/** The parameter `cursor`. @throws InvalidArgumentError if it is malformed */
export function cursorOf(query: Query): Cursor | undefined {
  const text = query.optional('cursor')
  if (text === undefined) return undefined
  try {
    return parseCursor(jsonOf(text))
  } catch {
    throw new InvalidArgumentError('cursor must be a value from an earlier response')
  }
}

/** Entry by entry, because a short URL can inflate to JSON that takes hundreds of megabytes once it is parsed. */
function parseCursor(json: string): Cursor {
  const cursor = new Map<string, number>()
  let count = 0
  let end = 0
  for (const [matched, entry] of json.matchAll(ENTRY)) {
    if (++count > MAX_CURSOR_QUEUES) break
    cursor.set(...(JSON.parse(entry!) as [string, number]))
    end += matched.length
  }
  if (json.slice(end) !== (count === 0 ? '[]' : ']')) throw new Error('it is no list of queues and offsets')
  return cursor
}

/** A link that was saved from an earlier release has the JSON itself. */
function jsonOf(cursor: string): string {
  if (cursor.startsWith('[')) return cursor
  return inflateRawSync(Buffer.from(cursor, 'base64url'), { maxOutputLength: MAX_CURSOR_BYTES }).toString()
}

/** Where reading backwards starts: at `cursor`, else at the time `before`. */
export function endOf(query: Query): Cursor | number | undefined {
  return cursorOf(query) ?? (query.optional('before') === undefined ? undefined : query.whole('before'))
}

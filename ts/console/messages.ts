import type { Admin } from '../admin/admin.js'
import { originOf } from '../message/origin.js'
import { ORIGINAL_MSG_ID } from '../admin/messages/message-content.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { topicOf } from '../admin/status/copies.js'
import type { MessageStatus } from '../admin/status/types.js'
import { RouteError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import { MessageQueue } from '../message/message-queue.js'
import { MessageConst } from '../message/properties.js'
import type { Cursor, Position } from './cursor.js'
import { cursorText, endOf, positionsAt } from './cursor.js'
import { searchByKey } from './key-search.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'
import { previewOf, readableBody } from './readable-body.js'
import type { MessageDetails, MessagePage, MessageRow } from './types.js'

/** Lists a topic's messages, newest first, optionally by key or before a time; or finds one by id. */
export async function listMessages(admin: Admin, query: Query, options: AdminCallOptions): Promise<MessagePage> {
  const topic = query.text('topic')
  const [id, key] = [query.optional('id'), query.optional('key')]
  if (id !== undefined) {
    const message = await admin.messages.find(topic, id, options)
    return { rows: message === undefined ? [] : [rowOf(message)] }
  }
  if (key !== undefined) {
    const page = await searchByKey(admin, query, options)
    return { ...page, rows: page.rows.map(message => rowOf(message)) }
  }
  return readBack(admin, topic, endOf(query), options)
}

/** A queue's part of a page. It is read backwards, only as far as the page needs. */
interface Part extends Position {
  /** A page reaches no further back than this offset. */
  readonly floor: number
  /** It has been read from here to `offset`. */
  from: number
  /** The messages that were read, the newest first. */
  readonly rows: MessageRow[]
}

/**
 * A page of the newest messages across all queues.
 *
 * @param end a time, or the cursor of the previous page. @default now
 */
export async function readBack(
  admin: Admin,
  topic: string,
  end: Cursor | number | undefined,
  options: AdminCallOptions
): Promise<MessagePage> {
  const parts = (await positionsAt(admin, topic, end, options)).map((position): Part => {
    const { min, offset } = position
    return { ...position, floor: Math.max(min, offset - PAGE_ROWS), from: offset, rows: [] }
  })
  // Each read at least doubles what was read of the queue, because one queue may have all of the newest.
  const readMore = async (part: Part, count: number): Promise<void> => {
    const to = part.from
    part.from = Math.max(part.floor, to - Math.max(count, part.offset - to))
    const rows: MessageRow[] = []
    for await (const message of admin.messages.readRange(part.queue, part.from, to, options)) rows.push(rowOf(message))
    part.rows.push(...rows.toReversed())
  }
  const candidates = await candidatesAmong(parts, readMore)
  const share = Math.ceil(PAGE_ROWS / candidates.length) + 1
  for (;;) {
    const { rows, taken } = mergeNewest(candidates)
    // The next message of such a queue may belong on the page.
    const drained = candidates.filter(part => hasUnread(part) && (taken.get(part) ?? 0) === part.rows.length)
    if (drained.length === 0) return { rows, ...olderThan(parts, taken) }
    await Promise.all(drained.map(part => readMore(part, share)))
  }
}

function hasUnread({ from, floor }: Part): boolean {
  return from > floor
}

/** The parts that can have a row on the page, in their order. Any other is behind a whole page of newest messages. */
async function candidatesAmong(
  parts: readonly Part[],
  readMore: (part: Part, count: number) => Promise<void>
): Promise<Part[]> {
  const filled = parts.filter(hasUnread)
  if (filled.length <= PAGE_ROWS) return filled
  const newestAt = (part: Part): number | undefined => part.previousAt ?? part.rows[0]?.storeTimestamp
  await Promise.all(
    filled.map(async part => {
      while (newestAt(part) === undefined && hasUnread(part)) await readMore(part, 1)
    })
  )
  const newest = new Set(filled.toSorted((a, b) => (newestAt(b) ?? -1) - (newestAt(a) ?? -1)).slice(0, PAGE_ROWS))
  return filled.filter(part => newest.has(part))
}

/** Merges a page from the rows that were read. Each queue keeps its order even if its broker's clock went back. */
function mergeNewest(parts: readonly Part[]): { rows: MessageRow[]; taken: ReadonlyMap<Part, number> } {
  const rows: MessageRow[] = []
  const taken = new Map<Part, number>()
  const next = (part: Part): MessageRow | undefined => part.rows[taken.get(part) ?? 0]
  const time = (part: Part): number => next(part)?.storeTimestamp ?? -1
  while (rows.length < PAGE_ROWS) {
    const newest = parts.reduce<Part | undefined>((a, b) => (a === undefined || time(b) > time(a) ? b : a), undefined)
    const row = newest && next(newest)
    if (row === undefined) break
    taken.set(newest!, (taken.get(newest!) ?? 0) + 1)
    rows.push(row)
  }
  return { rows, taken }
}

/** The cursor of the next page, if there is one. @param taken how many rows of each part this page has */
function olderThan(parts: readonly Part[], taken: ReadonlyMap<Part, number>): { next?: string } {
  const older = parts.map(part => {
    const count = taken.get(part) ?? 0
    return [
      part.name,
      count === part.rows.length ? part.from : (part.rows[count - 1]?.queueOffset ?? part.offset)
    ] as const
  })
  return parts.every(({ min }, at) => older[at]![1] <= min) ? {} : { next: cursorText(older) }
}

/** The details of one message. */
export async function showMessage(admin: Admin, query: Query, options: AdminCallOptions): Promise<MessageDetails> {
  const message = await messageAt(admin, query, options)
  const { body, bodyLength, bornTimestamp, bornHost, storeHost, reconsumeTimes, properties } = message
  return {
    ...rowOf(message),
    body: readableBody(body),
    bodyLength,
    bornTimestamp,
    bornHost,
    storeHost,
    reconsumeTimes,
    originalMsgId: message.getProperty(ORIGINAL_MSG_ID),
    properties: [...properties].filter(([name]) => name !== MessageConst.FAILURE || message.failure === undefined)
  }
}

/** The state of a message in each group of the topic that it was sent to. */
export async function messageStatus(admin: Admin, query: Query, options: AdminCallOptions): Promise<MessageStatus[]> {
  const message = await messageAt(admin, query, options)
  return admin.messages.status(topicOf(message), { message }, options)
}

/** The message at a position. @throws RouteError if it is no longer stored */
export async function messageAt(admin: Admin, query: Query, options: AdminCallOptions): Promise<MessageExt> {
  const queue = new MessageQueue(query.text('topic'), query.text('brokerName'), query.whole('queueId'))
  const offset = query.whole('queueOffset')
  for await (const message of admin.messages.readRange(queue, offset, offset + 1, options)) return message
  throw new RouteError(`${queue.toString()} has no message at offset ${offset}; it may have expired`)
}

/** A message as lists show it. */
export function rowOf(message: MessageExt): MessageRow {
  const { failure, liteTopic } = message
  const origin = originOf(message)
  return {
    topic: message.storedTopic,
    brokerName: message.brokerName,
    queueId: message.queueId,
    queueOffset: message.queueOffsetNumber,
    msgId: message.msgId,
    storeTimestamp: message.storeTimestamp,
    tags: message.tags ?? '',
    keys: message.keys ?? '',
    ...(liteTopic !== undefined && { liteTopic }),
    ...(origin !== undefined && { origin }),
    attempts: message.reconsumeTimes,
    ...(failure && { failure }),
    preview: previewOf(message.body)
  }
}

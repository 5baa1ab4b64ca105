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
import type { Cursor } from './cursor.js'
import { endOf, positionsAt } from './cursor.js'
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
  const before = query.optional('before') === undefined ? undefined : query.whole('before')
  if (key !== undefined) {
    const end = before ?? Number.MAX_SAFE_INTEGER
    const found = await admin.messages.findByKey(topic, key, { ...options, end, max: PAGE_ROWS })
    // The key index has a resolution of one second.
    const earlier = found.filter(({ storeTimestamp }) => storeTimestamp < end)
    return { rows: earlier.map(message => rowOf(message)).sort((a, b) => b.storeTimestamp - a.storeTimestamp) }
  }
  return readBack(admin, topic, endOf(query), options)
}

/** What was read of a queue. */
interface Part {
  readonly name: string
  readonly min: number
  readonly from: number
  /** Messages before this offset are not shown yet. */
  to: number
  /** Those from `from` to `to`, the newest last. */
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
  const parts = await Promise.all(
    (await positionsAt(admin, topic, end, options)).map(async ({ queue, name, min, offset: to }): Promise<Part> => {
      // One queue may have all of the newest.
      const from = Math.max(min, to - PAGE_ROWS)
      const rows: MessageRow[] = []
      if (from < to) {
        for await (const message of admin.messages.readRange(queue, from, to, options)) rows.push(rowOf(message))
      }
      return { name, min, from, to, rows }
    })
  )
  const rows = takeNewest(parts)
  const older = parts.map(part => [part.name, part.rows.length === 0 ? part.from : part.to] as const)
  const isEnd = parts.every(({ min }, at) => older[at]![1] <= min)
  return { rows, ...(!isEnd && { older: JSON.stringify(older) }) }
}

/** Merges a page of rows from the parts. Each queue keeps its order even if its broker's clock went back. */
function takeNewest(parts: readonly Part[]): MessageRow[] {
  const rows: MessageRow[] = []
  const time = (part: Part): number => part.rows.at(-1)?.storeTimestamp ?? -1
  while (rows.length < PAGE_ROWS) {
    const newest = parts.reduce<Part | undefined>((a, b) => (a === undefined || time(b) > time(a) ? b : a), undefined)
    const row = newest?.rows.pop()
    if (row === undefined) break
    newest!.to = row.queueOffset
    rows.push(row)
  }
  return rows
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

import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { cursorOf, cursorText } from './cursor.js'
import { rowOf } from './messages.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'
import type { LiteTopicRow, MessageRow, Page, TailStep } from './types.js'

/** A page of a parent's lite topics. */
export async function listLiteTopics(
  admin: Admin,
  query: Query,
  options: AdminCallOptions
): Promise<Page<LiteTopicRow>> {
  const selection = { prefix: query.optional('search'), byLag: query.flag('byLag'), after: query.optional('cursor') }
  const request = { ...options, ...selection, max: PAGE_ROWS }
  const { total, liteTopics, next } = await admin.liteTopics.list(query.text('topic'), request)
  return { total, rows: liteTopics, ...(next !== undefined && { next }) }
}

/** A page of a lite topic's messages, the newest first. Its `cursor` has, by broker, the offset at which it ends. */
export async function listLiteMessages(
  admin: Admin,
  query: Query,
  options: AdminCallOptions
): Promise<Page<MessageRow>> {
  const [topic, cursor] = [query.text('topic'), cursorOf(query)]
  const { brokers } = await admin.liteTopics.get(topic, query.text('liteTopic'), options)
  const rows: MessageRow[] = []
  const ends: [string, number][] = []
  let [room, hasMore] = [PAGE_ROWS, false]
  // A name moves to another broker only when the parent's queues change, so each broker has one stretch of it.
  for (const stats of brokers.toReversed()) {
    const end = Math.max(stats.minOffset, Math.min(cursor?.get(stats.brokerName) ?? Infinity, stats.maxOffset))
    const range = { ...stats, minOffset: Math.max(stats.minOffset, end - room), maxOffset: end }
    const messages = await Array.fromAsync(admin.liteTopics.readRange(topic, range, options))
    rows.push(...messages.toReversed().map(message => rowOf(message)))
    ends.push([stats.brokerName, range.minOffset])
    room -= end - range.minOffset
    hasMore ||= range.minOffset > stats.minOffset
  }
  const total = brokers.reduce((sum, { minOffset, maxOffset }) => sum + maxOffset - minOffset, 0)
  return { total, rows, ...(hasMore && { next: cursorText(ends) }) }
}

/** The messages of a lite topic since `cursor`, newest first, and at most a page. Without a cursor, its last page. */
export async function tailLiteTopic(admin: Admin, query: Query, options: AdminCallOptions): Promise<TailStep> {
  const [topic, cursor] = [query.text('topic'), cursorOf(query)]
  const { brokers } = await admin.liteTopics.get(topic, query.text('liteTopic'), options)
  const rows: MessageRow[] = []
  let skipped = 0
  for (const stats of brokers) {
    const seen = cursor?.get(stats.brokerName) ?? 0
    // A name that has expired begins again at 0.
    const from = Math.max(stats.minOffset, seen > stats.maxOffset ? 0 : seen)
    const minOffset = Math.max(from, stats.maxOffset - PAGE_ROWS)
    skipped += minOffset - from
    for await (const message of admin.liteTopics.readRange(topic, { ...stats, minOffset }, options))
      rows.unshift(rowOf(message))
  }
  return { rows, skipped, cursor: cursorText(brokers.map(({ brokerName, maxOffset }) => [brokerName, maxOffset])) }
}

import type { Admin } from '../admin/admin.js'
import { MAX_LISTED } from '../admin/topics/lite-topics.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { cursorOf, cursorText } from './cursor.js'
import { rowOf } from './messages.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'
import type { LiteTopicRow, MessageRow, Page, TailStep } from './types.js'

/** A page of a parent's lite topics. Its `cursor` is a name, or with `byLag` a rank. */
export async function listLiteTopics(
  admin: Admin,
  query: Query,
  options: AdminCallOptions
): Promise<Page<LiteTopicRow>> {
  const [topic, prefix] = [query.text('topic'), query.optional('search')]
  if (!query.flag('byLag')) {
    const request = { ...options, prefix, after: query.optional('cursor'), max: PAGE_ROWS }
    const { total, liteTopics, next } = await admin.liteTopics.list(topic, request)
    return { total, rows: liteTopics, ...(next !== undefined && { next }) }
  }
  const from = query.whole('cursor', 0)
  const max = Math.min(from + PAGE_ROWS, MAX_LISTED)
  const { total, liteTopics } = await admin.liteTopics.list(topic, { ...options, prefix, byLag: true, max })
  return { total, rows: liteTopics.slice(from), ...(max < Math.min(total, MAX_LISTED) && { next: String(max) }) }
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
    if (cursor !== undefined) skipped += minOffset - from
    for await (const message of admin.liteTopics.readRange(topic, { ...stats, minOffset }, options))
      rows.unshift(rowOf(message))
  }
  return { rows, skipped, cursor: cursorText(brokers.map(({ brokerName, maxOffset }) => [brokerName, maxOffset])) }
}

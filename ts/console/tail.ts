import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { cursorOf, cursorText, positionsAt } from './cursor.js'
import { rowOf } from './messages.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'
import type { MessageRow, TailStep } from './types.js'

/** The messages that arrived since `cursor`, newest first. A busy topic is sampled: about one page is read, the rest counted. */
export async function tail(admin: Admin, query: Query, options: AdminCallOptions): Promise<TailStep> {
  const positions = await positionsAt(admin, query.text('topic'), cursorOf(query), options)
  const arrived = positions.reduce((sum, { offset, max }) => sum + max - offset, 0)
  const share = Math.min(1, PAGE_ROWS / arrived)
  const rows: MessageRow[] = []
  await Promise.all(
    positions.map(async ({ queue, offset, max }) => {
      if (offset === max) return
      const from = max - Math.ceil((max - offset) * share)
      for await (const message of admin.messages.readRange(queue, from, max, options)) rows.push(rowOf(message))
    })
  )
  return {
    rows: rows.sort((a, b) => b.storeTimestamp - a.storeTimestamp || b.queueOffset - a.queueOffset),
    skipped: arrived - rows.length,
    cursor: cursorText(positions.map(({ name, max }) => [name, max]))
  }
}

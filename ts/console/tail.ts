import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { RouteError } from '../errors.js'
import type { Cursor, Position } from './cursor.js'
import { cursorOf, cursorText, offsetAt, positionsAt } from './cursor.js'
import { rowOf } from './messages.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'
import type { MessageRow, TailStep } from './types.js'

/** The entry of a tail's cursor with the time from which a queue is read that the cursor lacks. */
const SINCE = 'since'
/** A broker searches by its own clock, which may be behind the console's. */
const CLOCK_MARGIN_MS = 60_000

/**
 * The messages that arrived since `cursor`, newest first. A busy topic is sampled: about one page is read, the rest
 * counted. Without a cursor it only finds the end.
 */
export async function tail(admin: Admin, query: Query, options: AdminCallOptions): Promise<TailStep> {
  const cursor = cursorOf(query)
  const ends = await endsOf(admin, query.text('topic'), options)
  // All messages that the topic will have are new.
  if (ends === undefined) return { rows: [], skipped: 0, cursor: cursorText([[SINCE, 0]]), isMissing: true }
  const ranges = await Promise.all(
    ends.map(async end => ({ ...end, offset: cursor ? await firstUnseen(admin, end, cursor, options) : end.max }))
  )
  const arrived = ranges.reduce((sum, { offset, max }) => sum + max - offset, 0)
  const share = Math.min(1, PAGE_ROWS / arrived)
  const rows: MessageRow[] = []
  await Promise.all(
    ranges.map(async ({ queue, offset, min, max }) => {
      const from = Math.max(min, max - Math.ceil((max - offset) * share))
      if (from === max) return
      for await (const message of admin.messages.readRange(queue, from, max, options)) rows.push(rowOf(message))
    })
  )
  return {
    rows: rows.sort((a, b) => b.storeTimestamp - a.storeTimestamp || b.queueOffset - a.queueOffset),
    skipped: arrived - rows.length,
    cursor: cursorText(
      ends.map(({ name, max }) => [name, max]),
      cursor ?? new Map([[SINCE, Date.now() - CLOCK_MARGIN_MS]])
    )
  }
}

/** Undefined if the topic does not exist. */
async function endsOf(admin: Admin, topic: string, options: AdminCallOptions): Promise<Position[] | undefined> {
  try {
    return await positionsAt(admin, topic, undefined, options)
  } catch (error) {
    if (error instanceof RouteError && error.reason === 'notFound') return undefined
    throw error
  }
}

/** It may be below the queue's oldest message, so that those which were deleted meanwhile count as skipped. */
async function firstUnseen(admin: Admin, end: Position, cursor: Cursor, options: AdminCallOptions): Promise<number> {
  const seen = cursor.get(end.name)
  if (seen !== undefined && seen <= end.max) return seen
  // The queue was added or created again, or its broker was absent when the tail began.
  return offsetAt(admin, end, cursor.get(SINCE) ?? 0, options)
}

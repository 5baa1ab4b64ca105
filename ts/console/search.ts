import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { InvalidArgumentError } from '../errors.js'
import { cursorOf, cursorText, endOf, positionsAt } from './cursor.js'
import { rowOf } from './messages.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'
import type { MessageRow, SearchStep } from './types.js'

/** The limits of one step. The page requests further steps, which is how it shows progress and stops. */
const STEP_MESSAGES = 5_000
const STEP_BYTES = 32 * 1024 * 1024
const STEP_MS = 1_000
/** Messages that are read from one queue before the next queue is chosen. */
const SLICE = 32
/** V8 searches in linear time only for about this many characters. */
const MAX_TEXT_LENGTH = 250
const CONTEXT_BEFORE = 40
const EXCERPT_LENGTH = 160

/** One step of a search in message bodies, from the newest message backwards. It ignores case and white space. */
export async function search(admin: Admin, query: Query, options: AdminCallOptions): Promise<SearchStep> {
  const wanted = searchText(query)
  const positions = await positionsAt(admin, query.text('topic'), endOf(query), options)
  // `reached` is the store time of the oldest message that was read from the queue.
  const queues = positions.map(position => ({ ...position, reached: Infinity }))
  const deadlineMs = performance.now() + STEP_MS
  const rows: MessageRow[] = []
  let [scanned, bytes] = [0, 0]
  do {
    const [next] = queues.filter(({ offset, min }) => offset > min).sort((a, b) => b.reached - a.reached || 0)
    if (next === undefined) break
    const from = Math.max(next.min, next.offset - SLICE)
    for await (const message of admin.messages.readRange(next.queue, from, next.offset, options)) {
      next.reached = Math.min(next.reached, message.storeTimestamp)
      bytes += message.bodyLength
      const text = message.body.toString()
      const at = comparable(text).indexOf(wanted)
      if (at >= 0) rows.push({ ...rowOf(message), preview: excerpt(text, placeIn(text, at)) })
    }
    scanned += next.offset - from
    next.offset = from
  } while (rows.length < PAGE_ROWS && scanned < STEP_MESSAGES && bytes < STEP_BYTES && performance.now() < deadlineMs)
  const remaining = queues.reduce((sum, { offset, min }) => sum + offset - min, 0)
  const offsets = queues.map(({ name, offset }) => [name, offset] as const)
  return { rows, scanned, remaining, cursor: cursorText(offsets, cursorOf(query)) }
}

/** @throws InvalidArgumentError if it is missing or too long */
function searchText(query: Query): string {
  const text = comparable(query.text('text'))
  if (text.length <= MAX_TEXT_LENGTH) return text
  throw new InvalidArgumentError(
    `the search text has ${text.length} characters; the limit is ${MAX_TEXT_LENGTH}: search for a part of it`
  )
}

/** Without white space, because the page indents JSON, and a search field drops the line breaks of pasted text. */
function comparable(text: string): string {
  return foldCase(text).replaceAll(/\s+/g, '')
}

/** The place in a text of the character that is at `at` in its {@link comparable} form. */
function placeIn(text: string, at: number): number {
  let place = at
  for (const { index, 0: space } of text.matchAll(/\s+/g)) {
    if (index > place) break
    place += space.length
  }
  return place
}

/** Lower case with the same length, so that positions stay valid: only İ would grow. The form of Σ depends on its place in a word. */
function foldCase(text: string): string {
  return text.replaceAll('İ', 'i').toLowerCase().replaceAll('ς', 'σ')
}

/** The text around a match, on one line. */
function excerpt(text: string, at: number): string {
  const from = Math.max(0, at - CONTEXT_BEFORE)
  return `${from > 0 ? '…' : ''}${text.slice(from, from + EXCERPT_LENGTH).replaceAll(/[\s\p{Cc}]+/gu, ' ')}`
}

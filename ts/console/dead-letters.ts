import type { Admin } from '../admin/admin.js'
import { countReasons, reasonOf } from '../admin/dead-letters/failure-reasons.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import type { MessageExt } from '../message/message-ext.js'
import { DEAD_LETTER_PREFIX } from '../message/topics.js'
import { messageAt, rowOf } from './messages.js'
import { PAGE_ROWS } from './page-rows.js'
import { matching, orFailed, pageOf } from './pages.js'
import type { Query } from './query.js'
import type { DeadLetterDetails, DeadLetterRow, MessageRow, Page, ReplayProgress } from './types.js'

const REPORT_EVERY_MS = 200
/** How many of the newest letters per broker are read: for the page of a group, and for its row in the list. */
const DETAILS_SAMPLE = 10_000
const ROW_SAMPLE = 100

/** The groups that have dead letters. */
export async function listDeadLetters(
  admin: Admin,
  query: Query,
  options: AdminCallOptions
): Promise<Page<DeadLetterRow>> {
  const topics = await admin.topics.list({ ...options, all: true })
  const groups = topics
    .filter(topic => topic.startsWith(DEAD_LETTER_PREFIX))
    .map(topic => topic.slice(DEAD_LETTER_PREFIX.length))
  return pageOf(matching(groups, query), query, async group => {
    const [count, reasons] = await Promise.all([
      orFailed(countOf(admin, group, options)),
      orFailed(admin.messages.deadLetterReasons(group, { ...options, last: ROW_SAMPLE }))
    ])
    return { group, count, topReason: 'error' in reasons ? undefined : reasons[0]?.reason }
  })
}

async function countOf(
  admin: Admin,
  group: string,
  options: AdminCallOptions
): Promise<{ waiting: number; all: number }> {
  const [waiting, all] = await Promise.all([
    admin.messages.countDeadLetters(group, options),
    admin.messages.countDeadLetters(group, { ...options, all: true })
  ])
  return { waiting, all }
}

/** The pending dead letters of a group by reason, and the newest of them, optionally of one `reason`. */
export async function showDeadLetters(
  admin: Admin,
  query: Query,
  options: AdminCallOptions
): Promise<DeadLetterDetails> {
  const [group, reason] = [query.text('group'), query.optional('reason')]
  const rows: MessageRow[] = []
  async function* collectingRows(): AsyncGenerator<MessageExt, void, void> {
    for await (const letter of admin.messages.deadLetters(group, { ...options, last: DETAILS_SAMPLE })) {
      if (reason === undefined || reasonOf(letter.failure) === reason) rows.push(rowOf(letter))
      yield letter
    }
  }
  const [count, reasons] = await Promise.all([countOf(admin, group, options), countReasons(collectingRows())])
  return {
    count,
    sampled: reasons.reduce((sum, each) => sum + each.count, 0),
    reasons: { total: reasons.length, rows: reasons.slice(0, PAGE_ROWS) },
    letters: await pageOf(
      rows.toReversed().sort((a, b) => b.storeTimestamp - a.storeTimestamp),
      query,
      row => row
    )
  }
}

/**
 * Replays the pending dead letters: all, of a `reason`, or at a position. With `again`, that one need not be pending.
 */
export async function replay(
  admin: Admin,
  query: Query,
  { signal }: AdminCallOptions,
  report: (progress: ReplayProgress) => void
): Promise<ReplayProgress> {
  const [group, reason] = [query.text('group'), query.optional('reason')]
  const options = { onlyGroup: query.optional('onlyGroup') === undefined ? undefined : query.flag('onlyGroup'), signal }
  if (query.optional('queueOffset') !== undefined) {
    const letters = [await messageAt(admin, query, { signal })]
    const sent = await admin.messages.replay(group, { ...options, letters, all: query.flag('again') })
    return { sent, total: 1, ...(sent === 0 && { wasReplayed: true }) }
  }
  const filter = (letter: MessageExt): boolean => reasonOf(letter.failure) === reason
  let total = 0
  if (reason === undefined) total = await admin.messages.countDeadLetters(group, { signal })
  else for await (const letter of admin.messages.deadLetters(group, { signal })) if (filter(letter)) total++
  let reportedAt = 0
  const onProgress = (sent: number): void => {
    if (performance.now() - reportedAt < REPORT_EVERY_MS) return
    reportedAt = performance.now()
    report({ sent, total })
  }
  const sent = await admin.messages.replay(group, { ...options, onProgress, ...(reason !== undefined && { filter }) })
  return { sent, total: Math.max(sent, total) }
}

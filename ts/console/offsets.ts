import type { Admin } from '../admin/admin.js'
import type { OffsetMove } from '../admin/groups/offsets.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { resetEffect } from '../admin/groups/reset-effect.js'
import type { Query } from './query.js'
import type { ResetPlan } from './types.js'

const LITE_PLAN: ResetPlan = { isLite: true, queues: [], skipped: 0, redelivered: 0 }

/** What a reset would do. */
export async function previewReset(admin: Admin, query: Query, options: AdminCallOptions): Promise<ResetPlan> {
  if (await isLiteGroup(admin, query, options)) return LITE_PLAN
  return planOf(await admin.offsets.previewReset(query.text('group'), query.text('topic'), targetOf(query), options))
}

/** Resets a group's offsets in a topic, and returns what that did. */
export async function reset(admin: Admin, query: Query, options: AdminCallOptions): Promise<ResetPlan> {
  const [group, topic, to] = [query.text('group'), query.text('topic'), targetOf(query)]
  if (await isLiteGroup(admin, query, options)) return admin.offsets.reset(group, topic, to).then(() => LITE_PLAN)
  const before = await admin.offsets.previewReset(group, topic, to, options)
  const from = new Map(before.map(move => [move.queue.key, move.from]))
  // Without the signal: closing the page must not leave only some brokers reset.
  const positions = await admin.offsets.reset(group, topic, to)
  return planOf(positions.map(({ queue, offset }) => ({ queue, offset, from: from.get(queue.key) ?? offset })))
}

async function isLiteGroup(admin: Admin, query: Query, options: AdminCallOptions): Promise<boolean> {
  const { queues } = await admin.groups.lag(query.text('group'), { ...options, topic: query.text('topic') })
  return queues.some(({ lite }) => lite)
}

function targetOf(query: Query): 'begin' | 'end' | number {
  const to = query.text('to')
  return to === 'begin' || to === 'end' ? to : query.whole('to')
}

function planOf(moves: readonly OffsetMove[]): ResetPlan {
  const queues = moves.map(({ queue: { brokerName, queueId }, from, offset }) => ({
    brokerName,
    queueId,
    from: from.toNumber(),
    to: offset.toNumber()
  }))
  return { queues, ...resetEffect(moves) }
}

import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import type { Query } from './query.js'
import type { ResetPlan } from './types.js'

/** What a reset would do. */
export async function previewReset(admin: Admin, query: Query, options: AdminCallOptions): Promise<ResetPlan> {
  const effect = await admin.offsets.resetEffect(query.text('group'), query.text('topic'), targetOf(query), options)
  const queues = effect.queues.map(({ queue: { brokerName, queueId }, from, offset, skipped, redelivered }) => ({
    brokerName,
    queueId,
    from: from.toNumber(),
    to: offset.toNumber(),
    skipped,
    redelivered
  }))
  return { ...effect, queues }
}

/** Resets a group's offsets in a topic, and returns the effect as it was just before. */
export async function reset(admin: Admin, query: Query, options: AdminCallOptions): Promise<ResetPlan> {
  const plan = await previewReset(admin, query, options)
  // Without the signal: closing the page must not leave only some brokers reset.
  const positions = await admin.offsets.reset(query.text('group'), query.text('topic'), targetOf(query))
  const offsets = new Map(positions.map(({ queue, offset }) => [`${queue.brokerName}:${queue.queueId}`, offset]))
  const queues = plan.queues.map(row => ({
    ...row,
    to: offsets.get(`${row.brokerName}:${row.queueId}`)?.toNumber() ?? row.to
  }))
  return { ...plan, queues }
}

function targetOf(query: Query): 'begin' | 'end' | number {
  const to = query.text('to')
  return to === 'begin' || to === 'end' ? to : query.whole('to')
}

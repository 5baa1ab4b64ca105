import type { Admin } from '../admin/admin.js'
import { isRecallable } from '../admin/messages/timers.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import type { QueueStats } from '../admin/topics/topics.js'
import { RouteError, toError } from '../errors.js'
import type { MessageExt } from '../message/message-ext.js'
import { messageAt, rowOf } from './messages.js'
import { PAGE_ROWS } from './page-rows.js'
import type { Query } from './query.js'
import type { DelayedPage, DelayedRow } from './types.js'
import { SCHEDULE_TOPIC, TIMER_TOPIC } from '../message/topics.js'

/** The default delay levels (`store/config/MessageStoreConfig.java#messageDelayLevel`). */
const USUAL_LEVELS = '1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h'
const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** The result of one broker. */
type Found = Pick<DelayedPage, 'rows' | 'counts'> & { readonly isPartial?: boolean }

/** The delayed messages that are due next. */
export async function listDelayed(admin: Admin, query: Query, options: AdminCallOptions): Promise<DelayedPage> {
  const [levels, timers] = await Promise.all([
    queuesOf(admin, SCHEDULE_TOPIC, options),
    queuesOf(admin, TIMER_TOPIC, options)
  ])
  const brokers = new Set(levels.map(({ queue }) => queue.brokerName))
  const search = query.optional('search')?.toLowerCase() ?? ''
  const errors: string[] = []
  const found = await Promise.all(
    [
      ...[...brokers].map(brokerName => {
        const own = levels.filter(({ queue }) => queue.brokerName === brokerName)
        return readLevels(admin, brokerName, own, options)
      }),
      ...timers.map(({ queue }) => readTimers(admin, queue.brokerName, search, options))
    ].map(request =>
      request.catch((error: unknown): Found => {
        errors.push(toError(error).message)
        return { rows: [], counts: [] }
      })
    )
  )
  const rows = found.flatMap(part => part.rows).filter(({ target }) => target.toLowerCase().includes(search))
  return {
    rows: rows.sort((a, b) => a.due - b.due).slice(0, PAGE_ROWS),
    counts: found.flatMap(part => part.counts),
    isPartial: found.some(part => part.isPartial),
    errors
  }
}

/** The queues of a system topic that have had messages. A broker without timers has no topic for them. */
async function queuesOf(admin: Admin, topic: string, options: AdminCallOptions): Promise<readonly QueueStats[]> {
  try {
    return (await admin.topics.stats(topic, options)).queues.filter(({ maxOffset }) => maxOffset.gt(0))
  } catch (error) {
    if (error instanceof RouteError) return []
    throw error
  }
}

/** The levels of one broker that have messages, and the next messages of each. */
async function readLevels(
  admin: Admin,
  brokerName: string,
  queues: readonly QueueStats[],
  options: AdminCallOptions
): Promise<Found> {
  const [runtime, config] = await Promise.all([
    admin.brokers.runtime(brokerName, options),
    admin.brokers.config(brokerName, options)
  ])
  const delays = (config['messageDelayLevel'] ?? USUAL_LEVELS).split(' ')
  const levels = queues.map(({ queue, minOffset, maxOffset }) => {
    const level = queue.queueId + 1
    // A level that has delivered nothing has no entry.
    const delivered = parseInt(runtime[`scheduleMessageOffset_${level}`] ?? '0')
    const next = Math.max(minOffset.toNumber(), delivered)
    return { queue, level, delay: delays[queue.queueId] ?? '', next, waiting: maxOffset.toNumber() - next }
  })
  const waiting = levels.filter(level => level.waiting > 0)
  const rows = await Promise.all(
    waiting.map(async ({ queue, delay, next, waiting: count }) => {
      const waitMs = parseInt(delay) * (UNIT_MS[delay.at(-1) ?? ''] ?? 0)
      const list: DelayedRow[] = []
      const messages = admin.messages.readRange(queue, next, next + Math.min(count, PAGE_ROWS), options)
      for await (const message of messages) list.push(delayed(message, message.storeTimestamp + waitMs))
      return list
    })
  )
  return {
    rows: rows.flat(),
    counts: waiting.map(({ level, delay, waiting: count }) => ({ brokerName, what: delay || `level ${level}`, count }))
  }
}

/** The timers of one broker. */
async function readTimers(admin: Admin, brokerName: string, search: string, options: AdminCallOptions): Promise<Found> {
  const [{ timers, isPartial }, counts, config] = await Promise.all([
    admin.messages.nextTimers(brokerName, { ...options, max: PAGE_ROWS, search }),
    admin.brokers.timers(brokerName, options),
    admin.brokers.config(brokerName, options)
  ])
  const recalls = config['recallMessageEnable'] === 'true'
  return {
    rows: timers.map(({ message, dueAt }) => ({
      ...delayed(message, dueAt),
      ...(isRecallable(message) && { canCancel: recalls })
    })),
    counts: counts.filter(({ count }) => count > 0).map(({ topic, count }) => ({ brokerName, what: topic, count })),
    isPartial
  }
}

/** Recalls the timer message at a position. */
export async function cancelDelayed(admin: Admin, query: Query, options: AdminCallOptions): Promise<object> {
  await admin.messages.recall(await messageAt(admin, query, options), options)
  return {}
}

function delayed(message: MessageExt, due: number): DelayedRow {
  return { ...rowOf(message), due, target: message.getProperty('REAL_TOPIC') ?? '' }
}

import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests.js'
import type { LagWatch } from './lag-watch.js'
import { stateOf } from './lag-watch.js'
import { PAGE_ROWS } from './page-rows.js'
import { matching, orFailed, pageOf } from './pages.js'
import type { Query } from './query.js'
import type { GroupDetails, GroupPage, GroupRow } from './types.js'

const GROWTH_MS = 5 * 60_000

/** Groups by name, the furthest behind first. Their lag is that of the last look, so this asks brokers for names alone. */
export async function listGroups(
  admin: Admin,
  watch: LagWatch,
  query: Query,
  options: AdminCallOptions
): Promise<GroupPage> {
  const { groups, error, history } = watch
  const lag = (group: string): number => groups.get(group)?.lag ?? 0
  const listed = await orFailed(admin.groups.list(options))
  // Where a broker does not answer, those of the last look are better than none.
  const known = 'error' in listed ? watch.names : listed
  const names = matching(known, query).toSorted((a, b) => lag(b) - lag(a))
  const page = await pageOf(names, query, (group): GroupRow => {
    const [state, growth] = [groups.get(group), history.growth(group, GROWTH_MS)]
    return { group, ...(state && { state }), ...(growth !== undefined && { growth }) }
  })
  const failure = 'error' in listed ? listed.error : error
  return { ...page, ...(failure !== undefined && { error: failure }) }
}

/** One group, asked now. */
export async function showGroup(
  admin: Admin,
  watch: LagWatch,
  query: Query,
  options: AdminCallOptions
): Promise<GroupDetails> {
  const group = query.text('group')
  const [lag, members, deadLetters] = await Promise.all([
    admin.groups.lag(group, options),
    admin.groups.members(group, options),
    admin.messages.countDeadLetters(group, options)
  ])
  const queues = lag.broadcasting ? [] : lag.queues.toSorted((a, b) => b.lag.compare(a.lag))
  const connections = members?.connections ?? []
  return {
    state: stateOf(lag),
    curve: watch.history.curve(group),
    queues: {
      total: queues.length,
      rows: queues.slice(0, PAGE_ROWS).map(({ queue, consumerOffset, brokerOffset, lag: behind, lastTimestamp }) => ({
        topic: queue.topic,
        brokerName: queue.brokerName,
        queueId: queue.queueId,
        consumerOffset: consumerOffset.toNumber(),
        brokerOffset: brokerOffset.toNumber(),
        lag: behind.toNumber(),
        lastTimestamp
      }))
    },
    members: {
      total: connections.length,
      rows: connections.slice(0, PAGE_ROWS).map(({ clientId, clientAddr, language }) => ({
        clientId,
        address: clientAddr,
        language
      }))
    },
    deadLetters
  }
}

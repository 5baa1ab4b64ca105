import type { Admin } from '../admin/admin.js'
import type { BlockingMessage } from '../admin/groups/blocking.js'
import { blockedText } from '../admin/groups/blocking.js'
import type { GroupLag } from '../admin/groups/lag.js'
import { oldestWaitingOffset } from '../admin/groups/lag-figures.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import type { GiveUpOutcome } from '../client/blocking.js'
import { deliveriesOf, readGroup } from '../doctor/group.js'
import { ClientErrorCode, RouteError } from '../errors.js'
import { RETRY_PREFIX, deadLetterTopicOf, retryTopicOf } from '../message/topics.js'
import { isError } from '../realm.js'
import { messageAt, readBack, rowOf } from './messages.js'
import type { Monitor } from './monitor.js'
import { stateOf } from './monitor.js'
import { PAGE_ROWS } from './page-rows.js'
import { matching, orFailed, pageOf } from './pages.js'
import type { Query } from './query.js'
import { finishedRate } from './rates.js'
import type { BlockingRow, GroupDetails, GroupMember, GroupPage, GroupRow, MessageRow } from './types.js'

const GROWTH_MS = 5 * 60_000
const RECENT_FAILURES = 10
const SEVERITY = { ok: 0, warning: 1, fault: 2 }

/** Groups with problems first, then by lag. The figures are the monitor's, so only the names are requested. */
export async function listGroups(
  admin: Admin,
  monitor: Monitor,
  query: Query,
  options: AdminCallOptions
): Promise<GroupPage> {
  const { groups, error, history } = monitor
  const lag = (group: string): number => groups.get(group)?.state.lag ?? 0
  const severity = (group: string): number => SEVERITY[groups.get(group)?.health.level ?? 'ok']
  const listed = await orFailed(admin.groups.list(options))
  // While a broker does not respond, the last known names are better than none.
  const known = 'error' in listed ? monitor.names : listed
  const names = matching(known, query).toSorted((a, b) => severity(b) - severity(a) || lag(b) - lag(a))
  const page = await pageOf(names, query, (group): GroupRow => {
    const [sample, growth] = [groups.get(group), history.growth(group, GROWTH_MS)]
    return {
      group,
      ...(sample && { state: sample.state, health: sample.health }),
      ...(growth !== undefined && { growth })
    }
  })
  const failure = 'error' in listed ? listed.error : error
  return { ...page, ...(failure !== undefined && { error: failure }) }
}

/** The current state of one group, with the monitor's findings for it. */
export async function showGroup(
  admin: Admin,
  monitor: Monitor,
  query: Query,
  options: AdminCallOptions
): Promise<GroupDetails> {
  const group = query.text('group')
  const snapshot = await readGroup(admin, group, undefined, options)
  const { progress, members, infos, blocking } = snapshot
  const { reported, deadLetters } = progress
  const queues = reported.broadcasting ? [] : reported.queues.toSorted((a, b) => b.lag.compare(a.lag))
  const [delayed, oldest, failures] = await Promise.all([
    orFailed(admin.groups.delayedRetries(group, options)),
    orFailed(oldestWaiting(admin, { ...reported, queues }, options)),
    orFailed(recentFailures(admin, group, reported, options))
  ])
  const rows = infos.slice(0, PAGE_ROWS).map((member, at): GroupMember => {
    const { clientAddr: address, language } = members!.connections[at]!
    const { clientId, info } = member
    if (isError(info)) return { clientId, address, language }
    return { clientId, address, language, activity: { queues: info.queues.length, ...deliveriesOf(group, [member]) } }
  })
  const topics = [...queues.map(({ queue }) => queue), ...(members?.subscriptions ?? [])].map(({ topic }) => topic)
  const { times, values: lags } = monitor.history.curve(group)
  return {
    state: stateOf(reported, finishedRate(group, snapshot, monitor.groups.get(group)?.trend[0]), monitor.countsSkipped),
    ...(reported.limits && { limits: reported.limits }),
    problems: monitor.groups.get(group)?.problems ?? [],
    curve: { times, lags },
    topics: [...new Set(topics)].filter(topic => !topic.startsWith(RETRY_PREFIX)).sort(),
    queues: {
      total: queues.length,
      rows: queues
        .slice(0, PAGE_ROWS)
        .map(({ queue, consumerOffset, brokerOffset, lag, lastTimestamp, oldestAgeMs, lite }) => ({
          ...(lite && { lite }),
          topic: queue.topic,
          brokerName: queue.brokerName,
          queueId: queue.queueId,
          consumerOffset: consumerOffset.toNumber(),
          brokerOffset: brokerOffset.toNumber(),
          lag: lag.toNumber(),
          lastTimestamp,
          behindMs: lag.isZero() ? 0 : (oldestAgeMs ?? null)
        }))
    },
    members: { total: infos.length, rows },
    failedTps: deliveriesOf(group, infos).failedTps,
    deadLetters: isError(deadLetters) ? null : deadLetters,
    delayedRetries: delayed,
    blocking: { total: blocking.total, rows: blocking.messages.slice(0, PAGE_ROWS).map(blockingRow) },
    oldest,
    failures
  }
}

/** Makes a dead letter of a message that blocks a group. */
export async function giveUp(
  admin: Admin,
  query: Query,
  options: AdminCallOptions
): Promise<{ outcome: GiveUpOutcome }> {
  const message = await messageAt(admin, query, options)
  // Without the signal: closing the page must not leave a dead letter whose offset has not moved.
  return { outcome: await admin.messages.giveUp(message, query.text('group')) }
}

function blockingRow(message: BlockingMessage): BlockingRow {
  const { queue, offset, msgId, keys = '', attempts, failure } = message
  const { topic, brokerName, queueId } = queue
  const position = { topic, brokerName, queueId, queueOffset: offset.toNumber() }
  return { ...position, msgId, keys, blocks: blockedText(message), attempts, ...(failure && { failure }) }
}

/** The oldest message that the group has not consumed, as a list of one or none. */
async function oldestWaiting(admin: Admin, lag: GroupLag, options: AdminCallOptions): Promise<MessageRow[]> {
  const waiting = lag.queues.filter(queue => oldestWaitingOffset(queue, lag) !== undefined)
  const [oldest] = waiting.sort((a, b) => (b.oldestAgeMs ?? 0) - (a.oldestAgeMs ?? 0))
  if (oldest === undefined) return []
  const offset = oldestWaitingOffset(oldest, lag)!
  for await (const message of admin.messages.readRange(oldest.queue, offset, offset.add(1), options))
    return [rowOf(message)]
  return []
}

/** The last failed attempt of the messages that failed most recently, from the retry topic and the dead letters. */
async function recentFailures(
  admin: Admin,
  group: string,
  { queues }: GroupLag,
  options: AdminCallOptions
): Promise<MessageRow[]> {
  // POP has a retry topic for each topic.
  const retryTopics = queues.map(({ queue }) => queue.topic).filter(topic => topic.startsWith(RETRY_PREFIX))
  const pages = await Promise.all(
    [...new Set([deadLetterTopicOf(group), retryTopicOf(group), ...retryTopics])].map(topic =>
      readBack(admin, topic, undefined, options).catch((error: unknown) => {
        if (error instanceof RouteError && error.clientErrorCode === ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION)
          return { rows: [] }
        throw error
      })
    )
  )
  // A replayed copy passes through the retry topic without having failed.
  const failed = pages.flatMap(({ rows }) => rows).filter(row => row.attempts > 0 || row.topic !== retryTopicOf(group))
  const oldestFirst = failed.sort((a, b) => a.storeTimestamp - b.storeTimestamp)
  const latest = [...new Map(oldestFirst.map(row => [row.msgId, row])).values()]
  return latest.sort((a, b) => b.storeTimestamp - a.storeTimestamp).slice(0, RECENT_FAILURES)
}

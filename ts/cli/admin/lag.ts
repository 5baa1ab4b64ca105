import type { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { GroupLag, QueueLag } from '../../admin/groups/lag.js'
import { blockingLimit, expiredOf, isUnknownGroup, oldestAgeOf } from '../../admin/groups/lag-figures.js'
import { asArgument, counted, grouped, span } from '../../format.js'
import { toError } from '../../errors.js'
import { compareText } from '../../message/message-queue.js'
import { table, tableOr } from '../table.js'
import type { AdminCommandOptions, ReportGap } from './command.js'
import { adminCommand, forEachBroker, show, watchOption, withAdmin } from './command.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { RETRY_PREFIX, retryTopicOf } from '../../message/topics.js'
import type { Terminal } from '../terminal.js'

interface Options extends AdminCommandOptions {
  readonly group?: string
  readonly topic?: string
}

const GROUPS_AT_ONCE = 32
const BROADCASTS = 'it broadcasts, so each member keeps its own offsets'
const UNCOUNTED = 'dead letters could not be counted; rocketmq-native dlq shows why'

const NOTES = `
LAG is the number of unconsumed messages, FETCHED the part of it that members
have fetched, and BEHIND the age of the oldest one. Retries that are due count
under the topic %RETRY%<group>, and -g also counts those in their back-off. "?"
means that the broker does not report it.`

/** `rocketmq-native lag` */
export function lagCommand(terminal: Terminal): Command {
  return adminCommand('lag', 'print the lag of consumer groups')
    .option('-g, --group <group>', 'show each queue of this group')
    .option('-t, --topic <topic>', 'only this topic')
    .addOption(watchOption())
    .addHelpText('after', NOTES)
    .action((options: Options) => run(terminal, options))
}

async function run(terminal: Terminal, options: Options): Promise<void> {
  const { group, topic } = options
  await withAdmin(terminal, options, async admin => {
    if (group !== undefined) return show(terminal, options, () => readGroup(admin, group, topic), lagLines)
    const none = topic === undefined ? 'no group has consumed anything' : `no group has consumed from topic ${topic}`
    await show(
      terminal,
      options,
      report => readOverview(admin, topic, report),
      (lags, width) => overviewLines(lags, none, width)
    )
  })
}

/** The lag of a group, and its failed messages. */
export interface GroupReport extends GroupLag {
  /** Not replayed yet; null when they cannot be counted. */
  readonly deadLetters: number | null
  /** Retries that are due, when `queues` are those of one topic. */
  readonly retries?: number
  /** Retries in their back-off, which no lag includes. Absent if the brokers count none. */
  readonly delayedRetries?: number
}

/** @throws RouteError when no broker knows the group */
export async function readGroup(admin: Admin, group: string, topic?: string): Promise<GroupReport> {
  const [all, deadLetters, delayed] = await Promise.all([
    admin.groups.lag(group),
    countDeadLetters(admin, group),
    admin.groups.delayedRetries(group, { topic })
  ])
  const failed = { deadLetters, ...(delayed.count > 0 && { delayedRetries: delayed.count }) }
  if (topic === undefined) return { ...all, ...failed }
  const retries = total(
    all.queues.filter(({ queue }) => queue.topic === retryTopicOf(group)),
    'lag'
  )
  return { ...(await admin.groups.lag(group, { topic })), ...failed, retries }
}

function countDeadLetters(admin: Admin, group: string): Promise<number | null> {
  return admin.messages.countDeadLetters(group).catch(() => null)
}

/** A row of the overview. */
interface TopicLag {
  readonly group: string
  readonly topic: string
  readonly lag: number
  readonly inflight: number
  readonly inflightUnknown: boolean
  /** When the last consumed message was stored, in the queue that is furthest behind; 0 when unknown. */
  readonly lastTimestamp: number
  /** Null when unknown. */
  readonly oldestAgeMs: number | null
  readonly expired: number
  /** Of the whole group; null when unknown. */
  readonly deadLetters: number | null
  /** The limit of the group that keeps its messages waiting. */
  readonly atLimit?: string
}

/** One row for each group and topic, the largest lag first. @throws Error when no lag can be read, with the cause */
async function readOverview(admin: Admin, topic: string | undefined, report: ReportGap): Promise<TopicLag[]> {
  const found = new Map<string, QueueLag[]>()
  const broadcasting = new Set<string>()
  const limited = new Map<string, string>()
  const failures = new Map<string, number>()
  const add = (groups: string[], where: { topic: string } | { brokers: string[] }): Promise<void> =>
    forEachGroup(groups, async group => {
      try {
        const lag = await admin.groups.lag(group, where)
        const limit = blockingLimit(lag)
        if (limit !== undefined) limited.set(group, limit)
        if (lag.broadcasting) broadcasting.add(group)
        else found.set(group, [...(found.get(group) ?? []), ...lag.queues])
      } catch (error) {
        // A group may be deleted meanwhile.
        if (isUnknownGroup(error)) return
        const { message } = toError(error)
        failures.set(message, (failures.get(message) ?? 0) + 1)
      }
    })
  // Broker by broker, so that one that hangs hides no group. By name, so that no slave stands in for its master.
  const addBroker = async ({ brokerName }: BrokerData, address: string): Promise<void> =>
    add(await admin.groups.list({ brokers: [brokerName] }), { brokers: [address] })
  const missing: string[] = []
  if (topic === undefined) await forEachBroker(admin, undefined, addBroker, line => missing.push(line))
  else await add(await admin.topics.groups(topic), { topic })

  const [first] = failures.keys()
  if (first !== undefined && found.size === 0) throw new Error(first)
  for (const [message, count] of failures) report(`omitted ${counted(count, 'group')}: ${message}`)
  for (const group of broadcasting) report(`omitted group ${group}: ${BROADCASTS}`)
  missing.forEach(report)
  const rows: TopicLag[] = []
  await forEachGroup([...found.keys()], async group => {
    const deadLetters = missing.length > 0 ? null : await countDeadLetters(admin, group)
    const atLimit = limited.get(group)
    for (const row of byTopic(group, found.get(group)!, deadLetters)) rows.push({ ...row, ...(atLimit && { atLimit }) })
  })
  return rows.sort((a, b) => b.lag - a.lag || compareText(a.group, b.group))
}

/** Visits a few at a time. */
export async function forEachGroup<Group>(
  groups: readonly Group[],
  visit: (group: Group) => Promise<void>
): Promise<void> {
  for (let at = 0; at < groups.length; at += GROUPS_AT_ONCE) {
    await Promise.all(groups.slice(at, at + GROUPS_AT_ONCE).map(visit))
  }
}

function byTopic(group: string, all: readonly QueueLag[], deadLetters: number | null): TopicLag[] {
  return [...new Set(all.map(({ queue }) => queue.topic))].map(topic => {
    const queues = all.filter(({ queue }) => queue.topic === topic)
    const times = queues.filter(each => each.lag.gt(0) && each.lastTimestamp > 0).map(each => each.lastTimestamp)
    return {
      group,
      topic,
      lag: total(queues, 'lag'),
      inflight: total(queues, 'inflight'),
      inflightUnknown: queues.some(each => each.inflightUnknown),
      lastTimestamp: times.length === 0 ? 0 : Math.min(...times),
      oldestAgeMs: oldestAgeOf(queues) ?? null,
      expired: expiredOf(queues),
      deadLetters
    }
  })
}

function total(queues: readonly QueueLag[], field: 'lag' | 'inflight'): number {
  return queues.reduce((sum, queue) => sum + queue[field].toNumber(), 0)
}

function overviewLines(lags: readonly TopicLag[], none: string, width: number): string[] {
  const rows = lags
    .filter(each => each.lag > 0 || !each.topic.startsWith(RETRY_PREFIX))
    .map(each => [
      each.group,
      each.topic,
      grouped(each.lag),
      each.inflightUnknown ? '?' : grouped(each.inflight),
      behind(each.lag, each.oldestAgeMs ?? undefined)
    ])
  const notes = new Set(
    lags.flatMap(({ group, topic, expired, deadLetters, atLimit }) => [
      ...(atLimit === undefined ? [] : [`group ${group}: ${limitNote(atLimit)}`]),
      ...(expired > 0 ? [`group ${group}, topic ${topic}: ${expiredNote(expired)}`] : []),
      ...(deadLetters === 0
        ? []
        : [deadLetters === null ? UNCOUNTED : `group ${group}: ${counted(deadLetters, 'dead letter')}`])
    ])
  )
  return [
    ...tableOr(none, ['GROUP', 'TOPIC', 'LAG', 'FETCHED', 'BEHIND'], rows, width),
    ...(notes.size > 0 ? ['', ...notes] : [])
  ]
}

/** A table of the queues of a group, and the totals. */
export function lagLines(report: GroupReport, width: number): string[] {
  const { queues, lag, consumeTps, deadLetters, retries = 0, delayedRetries = 0 } = report
  if (report.broadcasting) return [`the lag of the group is unknown: ${BROADCASTS}`, ...skipNotes(report)]
  if (queues.length === 0) return ['the group has consumed nothing yet']
  const rows = queues.map(each => [
    each.queue.topic,
    each.queue.brokerName,
    ...(each.lite
      ? ['-', '-', '-']
      : [String(each.queue.queueId), grouped(each.consumerOffset.toNumber()), grouped(each.brokerOffset.toNumber())]),
    grouped(each.lag.toNumber()),
    fetched([each]),
    behind(each.lag.toNumber(), each.oldestAgeMs)
  ])
  const expired = expiredOf(queues)
  const limit = blockingLimit(report)
  const parent = queues.find(({ lite }) => lite)?.queue.topic
  return [
    ...table(['TOPIC', 'BROKER', 'ID', 'OFFSET', 'END', 'LAG', 'FETCHED', 'BEHIND'], rows, width, {
      minor: ['FETCHED', 'END']
    }),
    '',
    `lag ${grouped(lag.toNumber())}, fetched ${fetched(queues)}, fetching ${consumeTps.toFixed(1)} messages/s`,
    ...(parent === undefined ? [] : [`summed over its lite topics, which "lite ls -t ${asArgument(parent)}" lists`]),
    ...(limit === undefined ? [] : [limitNote(limit)]),
    ...(retries > 0 ? [`${counted(retries, 'message')} in the retry topic of the group`] : []),
    ...(delayedRetries > 0 ? [`${counted(delayedRetries, 'failed message')} in back-off, not part of the lag`] : []),
    ...(expired > 0 ? [expiredNote(expired)] : []),
    ...skipNotes(report),
    ...(deadLetters === 0 ? [] : [deadLetters === null ? UNCOUNTED : counted(deadLetters, 'dead letter')])
  ]
}

function skipNotes({ skipped }: GroupLag): string[] {
  return skipped ? [`its filter has skipped ${counted(skipped.toNumber(), 'message')} since the broker's start`] : []
}

function limitNote(limit: string): string {
  return `messages wait at the group's limit of ${limit}`
}

function expiredNote(count: number): string {
  return `${counted(count, 'message')} expired unconsumed`
}

function fetched(queues: readonly QueueLag[]): string {
  return queues.some(each => each.inflightUnknown) ? '?' : grouped(total(queues, 'inflight'))
}

function behind(lag: number, oldestAgeMs: number | undefined): string {
  if (lag === 0) return '-'
  return oldestAgeMs === undefined ? '?' : span(oldestAgeMs)
}

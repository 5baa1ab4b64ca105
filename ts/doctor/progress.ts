import type { Admin } from '../admin/admin.js'
import type { ConsumerInfo } from '../admin/clients.js'
import { expiredOf } from '../admin/lag-figures.js'
import type { QueueLag } from '../admin/lag.js'
import { counted, grouped, span } from '../format.js'
import { toError } from '../errors.js'
import { retryTopicOf } from '../message/topics.js'
import type { Finding } from './finding.js'
import { fault, warning } from './finding.js'

/** Consumers commit every five seconds, the first time after ten. */
const STUCK_MS = 60_000
/** Lag counts as steady when it grows by less than this share of the new messages. */
const STEADY_SHARE = 0.1

/** Where a group stands at one moment. */
export interface Progress {
  /** Those of the retry topic included. */
  readonly queues: readonly QueueLag[]
  readonly lag: number
  /** Not replayed yet. */
  readonly deadLetters: number | Error
}

/** The progress of a group in one topic, or in all. */
export async function readProgress(admin: Admin, group: string, topic: string | undefined): Promise<Progress> {
  const [all, deadLetters] = await Promise.all([
    admin.groups.lag(group),
    admin.messages.countDeadLetters(group).catch(toError)
  ])
  const retries = all.queues.filter(({ queue }) => queue.topic === retryTopicOf(group) && queue.topic !== topic)
  const queues = topic === undefined ? all.queues : [...(await admin.groups.lag(group, { topic })).queues, ...retries]
  return { queues, lag: queues.reduce((sum, { lag }) => sum + lag.toNumber(), 0), deadLetters }
}

/** Listener failures, as the members count them. Offsets pass failed messages, so the lag does not show them. */
export function failureFindings(group: string, members: readonly ConsumerInfo[], only: string | undefined): Finding[] {
  const counts = members
    .flatMap(({ status }) => Object.entries(status))
    .filter(([topic]) => only === undefined || topic === only || topic === retryTopicOf(group))
  const sum = (name: 'consumeOKTPS' | 'consumeFailedTPS' | 'consumeFailedMsgs'): number =>
    counts.reduce((all, [, status]) => all + status[name], 0)
  const [failing, succeeding, lastHour] = [sum('consumeFailedTPS'), sum('consumeOKTPS'), sum('consumeFailedMsgs')]
  const advice = 'the log of the consumers has the errors; failed messages are retried, then become dead letters'
  if (failing > 0 && succeeding === 0)
    return [fault(`every delivery to group ${group} failed in the last minute`, advice)]
  if (failing > 0) {
    const percent = Math.ceil((100 * failing) / (failing + succeeding))
    return [warning(`${percent} % of the deliveries to group ${group} failed in the last minute`, advice)]
  }
  return lastHour > 0
    ? [warning(`the listener of group ${group} failed ${counted(lastHour, 'time')} in the last hour`, advice)]
    : []
}

/** Messages that the group will not get by itself: dead letters, expired and skipped messages. */
export function lossFindings(group: string, before: Progress, { queues, deadLetters }: Progress): Finding[] {
  const findings: Finding[] = []
  if (deadLetters instanceof Error) {
    findings.push(
      warning(
        `the dead letters of group ${group} cannot be counted: ${deadLetters.message}`,
        'fix that, and run doctor again'
      )
    )
  } else if (deadLetters > 0) {
    const added = before.deadLetters instanceof Error ? 0 : deadLetters - before.deadLetters
    findings.push(
      warning(
        `group ${group} has ${counted(deadLetters, 'dead letter')}${added > 0 ? `, ${grouped(added)} of them new` : ''}`,
        `rocketmq-native dlq -g ${group} lists them; once the cause is fixed, dlq replay -g ${group} --only-group redelivers them`
      )
    )
  }
  const expired = expiredOf(queues)
  if (expired > 0) {
    findings.push(
      warning(
        `${counted(expired, 'message')} expired before group ${group} consumed them`,
        'keep its consumers running, or keep messages longer (fileReservedTime)'
      )
    )
  }
  const pastEnd = queues.filter(({ consumerOffset, brokerOffset }) => consumerOffset.gt(brokerOffset))
  if (pastEnd.length > 0) {
    findings.push(
      warning(
        `the offset of group ${group} is beyond the end of ${namesOf(pastEnd)}, so it may skip messages`,
        'rocketmq-native offsets reset moves it back'
      )
    )
  }
  return findings
}

/** Queues that stand at an old message, or lag that grows. */
export function backlogFindings(group: string, before: Progress, after: Progress, watchMs: number): Finding[] {
  const waiting = `${grouped(after.lag)} messages wait for group ${group}`
  const offsets = new Map(before.queues.map(({ queue, consumerOffset }) => [queue.key, consumerOffset]))
  const standing = after.queues.filter(
    ({ queue, lag, consumerOffset }) => lag.gt(0) && offsets.get(queue.key)?.eq(consumerOffset) === true
  )
  const stuck = standing.filter(({ oldestAgeMs = Infinity }) => oldestAgeMs > STUCK_MS)
  if (stuck.length > 0) {
    const age = stuck.some(each => each.oldestAgeMs === undefined) ? 'of unknown age' : `older than ${span(STUCK_MS)}`
    return [
      warning(
        `${waiting}, and it stands at a message ${age} in ${namesOf(stuck)}`,
        'see whether the listener hangs or keeps failing: an offset stays at the oldest unfinished message'
      )
    ]
  }
  const grown = after.lag - before.lag
  // Offsets are committed periodically, so the lag goes up and down a little.
  if (grown <= (storedIn(after) - storedIn(before)) * STEADY_SHARE) return []
  return [
    warning(
      `${waiting}, ${grouped(grown)} more than ${span(watchMs)} ago`,
      'add members while there are more queues than members, raise the concurrency, or make the listener faster'
    )
  ]
}

function namesOf(queues: readonly QueueLag[]): string {
  return queues.map(({ queue }) => `${queue.topic} ${queue.brokerName}:${queue.queueId}`).join(', ')
}

function storedIn({ queues }: Progress): number {
  return queues.reduce((all, { brokerOffset }) => all + brokerOffset.toNumber(), 0)
}

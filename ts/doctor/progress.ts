import type Long from 'long'
import type { Admin } from '../admin/admin.js'
import { failureText } from '../admin/dead-letters/failure-reasons.js'
import { blockingLimit, expiredOf, oldestWaitingOffset } from '../admin/groups/lag-figures.js'
import type { GroupLag, QueueLag } from '../admin/groups/lag.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { asArgument, counted, grouped, span } from '../format.js'
import { toError } from '../errors.js'
import type { MessageFailure } from '../message/failure.js'
import type { MessageQueue } from '../message/message-queue.js'
import { RETRY_PREFIX } from '../message/topics.js'
import { isError } from '../realm.js'
import type { Finding } from './finding.js'
import { fault, warning } from './finding.js'

/** Consumers commit every five seconds, the first time after ten. */
const STUCK_MS = 60_000
/** Lag counts as steady when it grows by less than this share of the new messages. */
const STEADY_SHARE = 0.1
/** Members count failures for this long. */
const RECENT_MS = 3_600_000
const MAX_ERROR_LENGTH = 200

/** The progress of a group at one moment. */
export interface Progress {
  /** When it was read, by `performance.now()`. */
  readonly atMs: number
  /** Of all topics, as the brokers report it. */
  readonly reported: GroupLag
  /** The queues of the examined topics, and of the retry topic. */
  readonly queues: readonly QueueLag[]
  readonly lag: number
  /** Not replayed yet. */
  readonly deadLetters: number | Error
  /** The newest reason that a pending dead letter or a recent retry carries. */
  readonly lastFailure: MessageFailure | undefined
  /** That of the newest pending dead letter. */
  readonly letterFailure?: MessageFailure | undefined
}

/** Delivery counters of the members: rates per second over the last minute, and failures in the last hour. */
export interface Deliveries {
  readonly okTps: number
  readonly failedTps: number
  readonly failedLastHour: number
}

/** The progress of a group in one topic, or in all. */
export async function readProgress(
  admin: Admin,
  group: string,
  topic: string | undefined,
  options: AdminCallOptions = {}
): Promise<Progress> {
  const [reported, deadLetters] = await Promise.all([
    admin.groups.lag(group, options),
    admin.messages.countDeadLetters(group, options).catch(toError)
  ])
  const retries = reported.queues.filter(({ queue }) => queue.topic.startsWith(RETRY_PREFIX))
  const queues =
    topic === undefined
      ? reported.queues
      : [
          ...(await admin.groups.lag(group, { ...options, topic })).queues,
          ...retries.filter(({ queue }) => queue.topic !== topic)
        ]
  // The reason only adds to a finding, and needs permission to read the messages.
  const reasons =
    deadLetters === 0 ? [] : await admin.messages.deadLetterReasons(group, { ...options, last: 1 }).catch(() => [])
  const letterFailure = reasons[0]?.latest
  const lastFailure = await readLastFailure(admin, letterFailure, retries, options).catch(() => letterFailure)
  const lag = queues.reduce((sum, each) => sum + each.lag.toNumber(), 0)
  return { atMs: performance.now(), reported, queues, lag, deadLetters, lastFailure, letterFailure }
}

async function readLastFailure(
  admin: Admin,
  letterFailure: MessageFailure | undefined,
  retries: readonly QueueLag[],
  options: AdminCallOptions
): Promise<MessageFailure | undefined> {
  const failures = letterFailure === undefined ? [] : [letterFailure]
  for (const { queue, brokerOffset } of retries.filter(each => each.brokerOffset.gt(0))) {
    for await (const { failure } of admin.messages.readRange(queue, brokerOffset.sub(1), brokerOffset, options)) {
      if (failure !== undefined && Date.now() - failure.timestamp < RECENT_MS) failures.push(failure)
    }
  }
  return failures.sort((a, b) => a.timestamp - b.timestamp).at(-1)
}

/** The end of a finding's text. */
export function lastError(lastFailure: MessageFailure | undefined): string {
  if (lastFailure === undefined) return ''
  const text = failureText(lastFailure)
  return `; last error: ${text.length > MAX_ERROR_LENGTH ? `${text.slice(0, MAX_ERROR_LENGTH)}…` : text}`
}

/** The flags with which a command names a message. */
export function positionFlags({ topic, brokerName, queueId }: MessageQueue, offset: Long): string {
  return `-t ${asArgument(topic)} --queue ${brokerName}:${queueId} --offset ${offset}`
}

/**
 * Listener failures, as the members count them. Offsets pass failed messages, so the lag does not show them.
 *
 * @param fate what becomes of a failed message
 */
export function failureFindings(
  group: string,
  { okTps, failedTps, failedLastHour }: Deliveries,
  progress: Progress,
  fate: string
): Finding[] {
  const advice = `see the consumers' logs for the errors; ${fate}`
  const cause = lastError(progress.lastFailure)
  if (failedTps > 0 && okTps === 0)
    return [fault(`every delivery to group ${group} failed in the last minute${cause}`, advice)]
  if (failedTps > 0) {
    const percent = Math.ceil((100 * failedTps) / (failedTps + okTps))
    return [warning(`${percent} % of the deliveries to group ${group} failed in the last minute${cause}`, advice)]
  }
  return failedLastHour > 0
    ? [
        warning(
          `the listener of group ${group} failed ${counted(failedLastHour, 'time')} in the last hour${cause}`,
          advice
        )
      ]
    : []
}

/** Messages that the group will not get by itself: dead letters, expired and skipped messages. */
export function lossFindings(group: string, before: Progress | undefined, after: Progress): Finding[] {
  const { queues, deadLetters } = after
  const findings: Finding[] = []
  if (isError(deadLetters)) {
    findings.push(
      warning(`the dead letters of group ${group} cannot be counted: ${deadLetters.message}`, 'fix this error first')
    )
  } else if (deadLetters > 0) {
    const added = typeof before?.deadLetters === 'number' ? deadLetters - before.deadLetters : 0
    findings.push(
      warning(
        `group ${group} has ${counted(deadLetters, 'dead letter')}${added > 0 ? `, ${grouped(added)} of them new` : ''}${lastError(after.letterFailure)}`,
        `rocketmq-native dlq -g ${asArgument(group)} lists them by reason; after the fix, dlq replay -g ${asArgument(group)} ${isLite(after) ? 'sends them to their lite topics again' : 'redelivers them'}`
      )
    )
  }
  const expired = expiredOf(queues)
  if (expired > 0) {
    findings.push(
      warning(
        `${counted(expired, 'message')} expired before group ${group} consumed them`,
        "keep its consumers running, or raise the limit that has removed them, such as the topic's retention"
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

/** Queues that are stuck at an old message, or growing lag. */
export function backlogFindings(group: string, before: Progress | undefined, after: Progress): Finding[] {
  if (before === undefined) return []
  const waiting = `group ${group} has ${counted(after.lag, 'message')} waiting`
  // More members would not help then.
  const limit = blockingLimit(after.reported)
  const cause = limit === undefined ? '' : `; it is at its limit of ${limit}`
  const raise = `rocketmq-native groups update ${asArgument(group)} --${after.reported.limits?.reached === 'rateLimit' ? 'rate-limit' : 'max-in-flight'} raises the limit`
  const old = after.queues.find(({ lite, oldestAgeMs = 0 }) => lite && oldestAgeMs > STUCK_MS)
  if (old !== undefined) {
    const list = `rocketmq-native lite ls -t ${asArgument(old.queue.topic)} -g ${asArgument(group)} --by-lag lists the lite topics that are behind`
    const ofConsumers = old.inflight.gt(0)
      ? 'its consumers are at work, but may be slow, or have just resumed a lite topic after a long wait'
      : 'check that its consumers run'
    const remedy = limit === undefined ? ofConsumers : raise
    return [warning(`${waiting}, the oldest for more than ${span(STUCK_MS)}${cause}`, `${remedy}; ${list}`)]
  }
  const offsets = new Map(before.queues.map(each => [each.queue.key, oldestWaitingOffset(each, after.reported)]))
  const standing = after.queues.filter(each =>
    oldestWaitingOffset(each, after.reported)?.eq(offsets.get(each.queue.key) ?? -1)
  )
  const stuck = standing.filter(isOverdue)
  if (stuck.length > 0) {
    const age = stuck.some(each => each.oldestAgeMs === undefined) ? 'of unknown age' : `older than ${span(STUCK_MS)}`
    const first = positionFlags(stuck[0]!.queue, oldestWaitingOffset(stuck[0]!, after.reported)!)
    return [
      warning(
        `${waiting}, and is stuck at a message ${age} in ${namesOf(stuck)}${cause}`,
        limit !== undefined
          ? `check whether the listener hangs; if not, ${raise}`
          : `check whether the listener hangs or keeps failing: ${after.reported.pop ? 'the members are not receiving from these queues' : `an offset stays at the oldest unfinished message, which rocketmq-native messages show ${first} prints`}`
      )
    ]
  }
  const grown = after.lag - before.lag
  // Offsets are committed periodically, so the lag goes up and down a little.
  if (grown <= (storedIn(after) - storedIn(before)) * STEADY_SHARE) return []
  return [
    warning(
      `${waiting}, and the lag grew by ${grouped(grown)} in ${span(after.atMs - before.atMs)}${cause}`,
      limit !== undefined
        ? raise
        : `add members${isLite(after) ? '' : ' while there are more queues than members'}, raise the concurrency, or make the listener faster`
    )
  ]
}

/** Whether a later sample could show {@link backlogFindings} a stuck queue. */
export function mayBeStuck({ queues, reported }: Progress): boolean {
  if (reported.broadcasting) return false
  return queues.some(
    each => (each.lite ? each.lag.gt(0) : oldestWaitingOffset(each, reported) !== undefined) && isOverdue(each)
  )
}

function isOverdue({ oldestAgeMs = Infinity }: QueueLag): boolean {
  return oldestAgeMs > STUCK_MS
}

/** Whether the group consumes lite topics. */
export function isLite({ reported }: Progress): boolean {
  return reported.queues.some(({ lite }) => lite)
}

function namesOf(queues: readonly QueueLag[]): string {
  return queues.map(({ queue }) => `${queue.topic} ${queue.brokerName}:${queue.queueId}`).join(', ')
}

function storedIn({ queues }: Progress): number {
  return queues.reduce((all, { brokerOffset }) => all + brokerOffset.toNumber(), 0)
}

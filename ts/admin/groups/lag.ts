import Long from 'long'
import type { GroupLimitState } from '../../client/group-limits.js'
import { mapPaced } from '../../client/paced.js'
import { pinQueueOf } from '../../client/pin-queue.js'
import { ClientErrorCode, RouteError } from '../../errors.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import type { LimitReport } from '../../remoting/bodies.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues } from '../../message/message-queue.js'
import { RequestCode } from '../../remoting/request-code.js'
import { isLogical } from '../../route/logical-queues.js'
import { ResponseBody } from '../requests/response-body.js'
import { readMembers } from './group-members.js'
import { oldestWaitingOffset } from './lag-figures.js'
import { readLiteLag } from './lite-groups.js'
import { readMessage } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, BrokerChoice } from '../requests/requests.js'
import { isChosen, orIfUnsupported, unlessRefused } from '../requests/requests.js'

/** A group's lag in one queue (`remoting/protocol/admin/OffsetWrapper.java`). */
export interface QueueLag {
  readonly queue: MessageQueue
  /** The end of the queue: the offset of the next message to be stored. */
  readonly brokerOffset: Long
  /** The committed offset, or the group's stored start until its first commit. No message before it is waiting. */
  readonly consumerOffset: Long
  /** The offset of the next message to be delivered. */
  readonly pullOffset: Long
  /** Messages that are stored and not consumed. */
  readonly lag: Long
  /** The part of `lag` that members have fetched. */
  readonly inflight: Long
  /** The store time of the last consumed message, in milliseconds since the epoch; 0 if unknown. */
  readonly lastTimestamp: number
  /**
   * Age of the oldest waiting message, in milliseconds. Absent when nothing waits, or the broker does not report it.
   * Lite topics whose suspension or back-off the broker holds do not count, so it is 0 if they have the whole lag.
   */
  readonly oldestAgeMs?: number
  /**
   * Messages that retention deleted before the group consumed them. They are not part of `lag`, and are counted until the
   * group's offset moves past them. Absent when there are none.
   */
  readonly expired?: Long
  /**
   * Messages that the group's filter has passed over since the broker's start. Absent when there are none, and on
   * Apache's broker.
   */
  readonly skipped?: Long
  /** Set when the broker does not report `pullOffset` and `inflight` (4.x). */
  readonly inflightUnknown?: true
  /** Set for a lite group. The row then has the sums over its lite topics on one broker, and its offsets are no positions in the queue. */
  readonly lite?: true
}

/** A group's lag (`remoting/protocol/admin/ConsumeStats.java`). */
export interface GroupLag {
  /** Sorted, including the queues of its retry topic. */
  readonly queues: readonly QueueLag[]
  /** Messages that are not consumed, in all queues. */
  readonly lag: Long
  /** The part of `lag` that members have fetched. */
  readonly inflight: Long
  /** Messages that members have fetched per second, over the last minute. They may finish fewer. */
  readonly consumeTps: number
  /** Messages that its filter has passed over, in all queues. Absent when there are none. */
  readonly skipped?: Long
  /** Set when the connected members broadcast. Each keeps its own offsets, so these figures do not show their progress. */
  readonly broadcasting?: true
  /**
   * Set when the connected members consume by POP. They acknowledge in any order, so `oldestAgeMs` is then the age of the oldest
   * message that was not delivered yet, and 0 if the whole lag is in flight.
   */
  readonly pop?: true
  /** The group's limits, if it has any. With several brokers, those of one that has reached a limit. */
  readonly limits?: GroupLimitState
}

/** The store times of a queue's messages (`remoting/protocol/body/QueueTimeSpan.java`), in milliseconds since the epoch. */
export interface QueueTimeSpan {
  readonly queue: MessageQueue
  readonly minTimeStamp: number
  readonly maxTimeStamp: number
  /** When the last consumed message was stored. */
  readonly consumeTimeStamp: number
  /** How long the next message has waited, in milliseconds. */
  readonly delayTime: number
}

/** The lag of a group at these masters, in one topic or in all. Unless they were chosen, at its topics' others too. */
export async function readLag(
  requests: AdminRequests,
  brokers: readonly BrokerAt[],
  group: string,
  options: BrokerChoice & { readonly topic?: string }
): Promise<GroupLag> {
  const parts = await Promise.all(brokers.map(broker => readLagAt(requests, broker, group, options)))
  const reported = sumOf(parts)
  if (options.topic !== undefined || reported.broadcasting) return reported
  // A master lists only topics in which the group has offsets there, but the group will read its other queues too.
  const topics = new Set(reported.queues.flatMap(({ queue, lite }) => (lite ? [] : queue.topic)))
  const unlisted = await mapPaced(
    [...topics].filter(topic => !topic.startsWith(RETRY_PREFIX)),
    async topic => {
      const listing = brokers.filter((_, i) => parts[i]!.queues.some(({ queue }) => queue.topic === topic))
      const masters = isChosen(options) ? brokers : await mastersIfAny(requests, topic, options)
      const others = masters.filter(master => !listing.some(({ brokerName }) => brokerName === master.brokerName))
      return Promise.all(others.map(master => unlessRefused(readLagAt(requests, master, group, { ...options, topic }))))
    }
  )
  return sumOf([reported, ...unlisted.flat().filter(each => each !== undefined)])
}

/** Offsets may outlive their topic. */
function mastersIfAny(requests: AdminRequests, topic: string, options: AdminCallOptions): Promise<BrokerAt[]> {
  return requests.mastersOf(topic, options).catch((error: unknown) => {
    if (error instanceof RouteError && error.clientErrorCode === ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION) return []
    throw error
  })
}

async function readLagAt(
  requests: AdminRequests,
  broker: BrokerAt,
  group: string,
  options: AdminCallOptions & { readonly topic?: string }
): Promise<GroupLag> {
  const { address } = broker
  const [stats, members] = await Promise.all([
    readStats(requests, address, group, options.topic, options),
    unlessRefused(readMembers(requests, [broker], group, options))
  ])
  // Brokers list only topics with a committed offset, which hides a group that is stuck at its first message.
  const uncommitted = (options.topic === undefined ? (members?.subscriptions ?? []) : []).filter(
    ({ topic }) => !stats.queues.some(({ queue }) => queue.topic === topic)
  )
  const more = await Promise.all(
    uncommitted.map(({ topic }) => unlessRefused(readStats(requests, address, group, topic, options)))
  )
  const all = sumOf([stats, ...more.filter(each => each !== undefined)])
  // The broker has none of its offsets, so those further queues tell only what was skipped.
  if (members?.messageModel === 'BROADCASTING')
    return { ...stats, ...(all.skipped && { skipped: all.skipped }), broadcasting: true as const }
  const reported: GroupLag = {
    ...all,
    ...(members?.consumeType === 'CONSUME_POP' && { pop: true })
  }
  return inspectBacklog(requests, address, group, reported, options)
}

/** The topics for which one broker has offsets of a group. */
export function readConsumedTopics(
  requests: AdminRequests,
  address: string,
  group: string,
  options: AdminCallOptions
): Promise<string[]> {
  const request = requests.invoke(address, RequestCode.QUERY_TOPICS_BY_CONSUMER, { fields: { group } }, options)
  return orIfUnsupported(
    request.then(({ body }) => ResponseBody.parse('the topic list', body).texts('topicList')),
    async () => (await readStats(requests, address, group, undefined, options)).queues.map(({ queue }) => queue.topic)
  )
}

/** The time spans of a topic's queues at one broker. */
export async function readTimeSpans(
  requests: AdminRequests,
  address: string,
  group: string,
  topic: string,
  options: AdminCallOptions
): Promise<QueueTimeSpan[]> {
  const { body } = await requests.invoke(
    address,
    RequestCode.QUERY_CONSUME_TIME_SPAN,
    { fields: { group, topic } },
    options
  )
  return ResponseBody.parse('the time spans', body)
    .objects('consumeTimeSpanSet')
    .map(span => {
      const times = span.numbers(['minTimeStamp', 'maxTimeStamp', 'consumeTimeStamp', 'delayTime'])
      const { minTimeStamp, delayTime } = times
      // If the group's offset points at no message, Apache's brokers count from 1970. The oldest message is the next one then.
      const waited = delayTime > minTimeStamp ? delayTime - minTimeStamp : delayTime
      return { queue: span.queue('messageQueue'), ...times, delayTime: minTimeStamp > 0 ? Math.max(0, waited) : 0 }
    })
}

/** Reads `ConsumeStats.java`. */
export function parseLag(responses: readonly ResponseBody[]): GroupLag {
  return sumOf(
    responses.map(response => {
      // Only this package's broker adds the member, from the struct of that name.
      const limits = response.members['limits'] as LimitReport | undefined
      return {
        queues: response.queues('offsetTable').map(([queue, value]) => parseQueueLag(queue, value)),
        consumeTps: response.number('consumeTps'),
        ...(limits && { limits })
      }
    })
  )
}

/** Adds what the consume stats of a broker lack: where the backlog begins, how old it is, and how much has expired. */
export async function inspectBacklog(
  requests: AdminRequests,
  address: string,
  group: string,
  stats: GroupLag,
  options: AdminCallOptions
): Promise<GroupLag> {
  const lite = await readLiteLag(requests, address, group, stats.queues, options)
  if (lite !== undefined) return sumOf([{ ...stats, queues: [lite] }])
  const topics = new Set(stats.queues.filter(({ lag }) => lag.gt(0) && !stats.pop).map(({ queue }) => queue.topic))
  const spans = await Promise.all(
    [...topics].map(topic => unlessRefused(readTimeSpans(requests, address, group, topic, options)))
  )
  const ages = new Map(
    spans
      .flatMap(each => each ?? [])
      .filter(span => span.minTimeStamp > 0)
      .map(span => [span.queue.key, span.delayTime])
  )
  const queues = await Promise.all(
    stats.queues.map(async reported => {
      const pinned = stats.pop ? undefined : await unlessRefused(fromPin(requests, address, group, reported, options))
      const started = pinned ?? reported
      const queue = (await unlessRefused(withoutExpired(requests, address, group, started, options))) ?? started
      if (queue.lag.isZero()) return queue
      // Apache's time spans know no pins, and leave out queues that are being drained.
      const spanAgeMs = pinned === undefined ? ages.get(queue.queue.key) : undefined
      const oldestAgeMs = spanAgeMs ?? (await unlessRefused(readAge(requests, queue, stats, options)))
      return oldestAgeMs === undefined ? queue : { ...queue, oldestAgeMs }
    })
  )
  return sumOf([{ ...stats, queues }])
}

/**
 * The lag from the group's pin, in a queue where it has not committed yet; undefined without one. Apache's broker and
 * our earlier ones count such a queue from 0.
 */
async function fromPin(
  requests: AdminRequests,
  address: string,
  group: string,
  reported: QueueLag,
  options: AdminCallOptions
): Promise<QueueLag | undefined> {
  const { queue, lag, consumerOffset, brokerOffset, pullOffset } = reported
  const canHavePin = !queue.topic.startsWith(RETRY_PREFIX) && !isLogical(queue.brokerName)
  if (!canHavePin || lag.isZero() || consumerOffset.gt(0)) return undefined
  const stored = (mq: MessageQueue): Promise<Long | undefined> =>
    requests.instance.brokerApi.queryConsumerOffset(address, group, mq, requests.limits(options), false)
  const start = (await stored(pinQueueOf(queue)))?.sub(1)
  if (start === undefined || start.lte(0) || (await stored(queue)) !== undefined) return undefined
  const inflight = distance(start, pullOffset)
  const offsets = { consumerOffset: start, pullOffset: start.add(inflight) }
  return { ...reported, ...offsets, lag: distance(start, brokerOffset), inflight }
}

async function withoutExpired(
  requests: AdminRequests,
  address: string,
  group: string,
  reported: QueueLag,
  options: AdminCallOptions
): Promise<QueueLag> {
  const { queue, lag, lastTimestamp, consumerOffset, brokerOffset, pullOffset } = reported
  // While the last consumed message is stored, so are all later ones.
  if (lag.isZero() || lastTimestamp > 0) return reported
  const { brokerApi } = requests.instance
  const limits = requests.limits(options)
  const min = await brokerApi.minOffset(address, queue, limits)
  if (min.lte(consumerOffset)) return reported
  // A group without an offset has missed nothing.
  const hasOffset =
    consumerOffset.gt(0) || (await brokerApi.queryConsumerOffset(address, group, queue, limits)) !== undefined
  return {
    ...reported,
    lag: distance(min, brokerOffset),
    inflight: distance(min, pullOffset),
    ...(hasOffset && { expired: min.sub(consumerOffset) })
  }
}

async function readAge(
  requests: AdminRequests,
  queueLag: QueueLag,
  stats: GroupLag,
  options: AdminCallOptions
): Promise<number | undefined> {
  const offset = oldestWaitingOffset(queueLag, stats)
  if (offset === undefined) return 0
  const oldest = await readMessage(requests, queueLag.queue, offset, options)
  return oldest && Math.max(0, Date.now() - oldest.storeTimestamp)
}

async function readStats(
  requests: AdminRequests,
  address: string,
  consumerGroup: string,
  topic: string | undefined,
  options: AdminCallOptions
): Promise<GroupLag> {
  const { body } = await requests.invoke(
    address,
    RequestCode.GET_CONSUME_STATS,
    { fields: { consumerGroup, topic } },
    options
  )
  return parseLag([ResponseBody.parse('the consume stats', body)])
}

function sumOf(parts: readonly Omit<GroupLag, 'lag' | 'inflight'>[]): GroupLag {
  const queues = parts.flatMap(part => part.queues).sort((a, b) => compareMessageQueues(a.queue, b.queue))
  const limited = parts.flatMap(part => part.limits ?? [])
  const limits = limited.find(({ reached }) => reached !== undefined) ?? limited[0]
  const skipped = parts.reduce((sum, part) => sum.add(part.skipped ?? skippedIn(part.queues)), Long.ZERO)
  return {
    queues,
    ...(skipped.gt(0) && { skipped }),
    lag: queues.reduce((sum, { lag }) => sum.add(lag), Long.ZERO),
    inflight: queues.reduce((sum, { inflight }) => sum.add(inflight), Long.ZERO),
    consumeTps: parts.reduce((sum, { consumeTps }) => sum + consumeTps, 0),
    ...(parts.some(({ broadcasting }) => broadcasting) && { broadcasting: true }),
    ...(parts.some(({ pop }) => pop) && { pop: true }),
    ...(limits && { limits })
  }
}

function skippedIn(queues: readonly QueueLag[]): Long {
  return queues.reduce((sum, { skipped }) => sum.add(skipped ?? 0), Long.ZERO)
}

function parseQueueLag(queue: MessageQueue, value: unknown): QueueLag {
  const stats = new ResponseBody('the consume stats', value)
  const brokerOffset = stats.long('brokerOffset')
  // Apache's brokers report -1 for a queue of a static topic that the group has not read.
  const consumerOffset = Long.fromNumber(Math.max(0, stats.number('consumerOffset')))
  const inflight = distance(consumerOffset, stats.long('pullOffset'))
  return {
    queue,
    brokerOffset,
    consumerOffset,
    pullOffset: consumerOffset.add(inflight),
    lag: distance(consumerOffset, brokerOffset),
    inflight,
    lastTimestamp: stats.number('lastTimestamp'),
    ...(stats.members['skipped'] !== undefined && { skipped: stats.long('skipped') }),
    ...(stats.members['pullOffset'] === undefined && { inflightUnknown: true })
  }
}

/** Never negative: an offset beyond the end of one queue must not cancel the lag of another. */
function distance(from: Long, to: Long): Long {
  return to.gt(from) ? to.sub(from) : Long.ZERO
}

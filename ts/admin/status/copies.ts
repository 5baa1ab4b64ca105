/** Finds the records that a message leaves in other topics: while it is delayed, and as retries and dead letters. */
import { LOG_END } from '../../client/key-matches.js'
import { messagesIn } from '../../client/stored-messages.js'
import { NotSupportedError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import {
  SCHEDULE_TOPIC,
  TIMER_TOPIC,
  deadLetterTopicOf,
  popRetryTopics,
  retryTopicOf,
  topicOfPopRetries
} from '../../message/topics.js'
import { RequestCode } from '../../remoting/request-code.js'
import { originOf } from '../../message/origin.js'
import { queryOf, withId, withKey } from '../messages/by-key.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'

/** The most that a broker returns of each topic by default (`maxMsgsNumBatch`). */
const USUAL_PAGE = 64
const DELAY_TOPICS = [SCHEDULE_TOPIC, TIMER_TOPIC]

/** A record, with the master that has it. */
export interface StoredCopy {
  readonly message: MessageExt
  readonly address: string
  /** Set while it is delayed. Apache's broker does not say when that has ended, or when a delay level is due. */
  readonly pending?: { readonly dueAt?: number }
}

/** What one broker has of a message. `crates/broker-core/src/ops/query/copies.rs#Gaps` documents the times, which Apache's does not report. */
export interface Copies {
  readonly stored: readonly StoredCopy[]
  readonly droppedLetterAt?: number
  readonly droppedOtherAt?: number
  readonly tracelessBefore?: number
  readonly lostBefore?: number
}

const GAPS = ['droppedLetterAt', 'droppedOtherAt', 'tracelessBefore', 'lostBefore'] as const

/** Which records to find. */
export interface CopyQuery {
  readonly topic: string
  /** With a group its retries and dead letters; without one, delayed messages. */
  readonly group?: string
  /** A lookup by key may stop once it has records of `max` messages. */
  readonly by: { readonly msgId: string } | { readonly key: string; readonly max: number }
}

/** Whether a record is in a topic in which messages wait for their time. */
export function isDelayed({ topic }: MessageExt): boolean {
  return DELAY_TOPICS.includes(topic)
}

/** The topic that a message was sent to, whichever of its records this is. */
export function topicOf(record: MessageExt): string {
  const place = (isDelayed(record) ? record.getProperty('REAL_TOPIC') : undefined) ?? record.topic
  const group = record.getProperty('ORIGIN_GROUP')
  const revivedFrom = group === undefined ? undefined : topicOfPopRetries(place, group)
  return revivedFrom ?? originOf(record) ?? place
}

/** The record that was written last. Brokers' clocks may differ, so across brokers the attempts decide. */
export function newestOf(copies: readonly StoredCopy[]): StoredCopy | undefined {
  const isLater = ({ message: a }: StoredCopy, { message: b }: StoredCopy): boolean =>
    a.brokerName === b.brokerName
      ? a.commitLogOffset.gt(b.commitLogOffset)
      : (a.reconsumeTimes - b.reconsumeTimes || a.storeTimestamp - b.storeTimestamp) > 0
  return copies.length === 0 ? undefined : copies.reduce((newest, each) => (isLater(each, newest) ? each : newest))
}

/** The records of all brokers. */
export function storedIn(found: readonly Copies[]): StoredCopy[] {
  return found.flatMap(({ stored }) => stored)
}

/** Every broker has to respond. */
export function findCopies(
  requests: AdminRequests,
  brokers: readonly BrokerAt[],
  query: CopyQuery,
  options: AdminCallOptions
): Promise<Copies[]> {
  return Promise.all(
    brokers.map(broker =>
      orIfUnsupported(queryCopies(requests, broker, query, options), async () => ({
        stored: await queryEachTopic(requests, broker, query, options)
      }))
    )
  )
}

async function queryCopies(
  requests: AdminRequests,
  { brokerName, address }: BrokerAt,
  { topic, group, by }: CopyQuery,
  options: AdminCallOptions
): Promise<Copies> {
  // Pages may overlap.
  const stored = new Map<string, StoredCopy>()
  for (let before = LOG_END; ;) {
    const fields = { topic, consumerGroup: group, ...('key' in by ? { key: by.key, before } : by) }
    const { body, extFields } = await requests.invoke(address, RequestCode.QUERY_MESSAGE_COPIES, { fields }, options)
    const dueTimes = extFields['dueTimes']?.split(',') ?? []
    for (const [at, message] of messagesIn(body, brokerName).entries()) {
      const pending = dueTimes[at] ? { pending: { dueAt: Number(dueTimes[at]) } } : {}
      stored.set(message.offsetMsgId, { message, address, ...pending })
    }
    const next = extFields['nextBefore']
    if ('key' in by && next === undefined && stored.size >= USUAL_PAGE) {
      // The caller then asks each topic, as it does Apache's broker.
      throw new NotSupportedError(`broker ${brokerName} is of an earlier release, and cannot page copies`)
    }
    if ('msgId' in by || next === undefined || next === '0' || idsFrom(stored.values(), next) >= by.max) {
      const gaps = GAPS.map(name => [name, extFields[name] && Number(extFields[name])])
      return { stored: [...stored.values()], ...Object.fromEntries(gaps) }
    }
    before = next
  }
}

/** How many messages have a record at or after a position, from which on none is missing. */
function idsFrom(copies: Iterable<StoredCopy>, position: string): number {
  const messages = [...copies].map(copy => copy.message).filter(({ commitLogOffset }) => commitLogOffset.gte(position))
  return new Set(messages.map(({ msgId }) => msgId)).size
}

/** For Apache's broker. */
async function queryEachTopic(
  requests: AdminRequests,
  broker: BrokerAt,
  { topic, group, by }: CopyQuery,
  options: AdminCallOptions
): Promise<StoredCopy[]> {
  const places =
    group === undefined ? [] : [retryTopicOf(group), deadLetterTopicOf(group), ...popRetryTopics(group, topic)]
  const found = await Promise.all(
    [...DELAY_TOPICS, ...places].map(place => queryIndex(requests, broker, place, by, options))
  )
  const destination = group === undefined ? topic : retryTopicOf(group)
  return found
    .flat()
    .filter(message => !isDelayed(message) || message.getProperty('REAL_TOPIC') === destination)
    .filter(message => 'msgId' in by || (originOf(message) ?? topic) === topic)
    .map(message => {
      const dueAt = Number(message.getProperty('TIMER_DELIVER_MS') ?? message.getProperty('TIMER_OUT_MS'))
      const pending = message.topic === TIMER_TOPIC && Number.isFinite(dueAt) ? { dueAt } : {}
      return { message, address: broker.address, ...(isDelayed(message) && { pending }) }
    })
}

/** The messages of a topic on one broker that have this id or key. */
export async function queryIndex(
  requests: AdminRequests,
  broker: BrokerAt,
  topic: string,
  by: CopyQuery['by'],
  options: AdminCallOptions
): Promise<MessageExt[]> {
  if ('msgId' in by) return withId(requests, broker, topic, by.msgId, options)
  const found: MessageExt[] = []
  const ids = new Set<string>()
  for await (const message of withKey(requests, broker, topic, queryOf(by.key, by.max), options)) {
    found.push(message)
    if (ids.add(message.msgId).size >= by.max) break
  }
  return found
}

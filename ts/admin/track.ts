import { messagesIn } from '../client/stored-messages.js'
import type { MessageFailure } from '../message/failure.js'
import type { MessageExt } from '../message/message-ext.js'
import { SCHEDULE_TOPIC, deadLetterTopicOf, retryTopicOf } from '../message/topics.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import { DeadLetterQueue } from './dead-letter-queue.js'
import type { GroupMembers } from './group-members.js'
import type { GroupAdmin } from './groups.js'
import { isLiteGroupOf, readLiteGroupInfo, readParentInfo } from './lite-groups.js'
import { matchesSql, queueOf } from './read-queue.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from './requests.js'
import { hasResponseCode, unlessRefused } from './requests.js'

/** The delivery state of a message in a group (`tools/admin/api/TrackType.java`). */
export type TrackType =
  /** Consumed, or older than the group's starting offset. */
  | 'CONSUMED'
  /** Skipped by the group's tag or SQL92 filter. */
  | 'CONSUMED_BUT_FILTERED'
  /** Not consumed yet. */
  | 'NOT_CONSUME_YET'
  /** It failed, and a retry is pending. */
  | 'RETRYING'
  /** It failed, and became a dead letter. */
  | 'DEAD_LETTER'
  /** No member of the group is connected. */
  | 'NOT_ONLINE'
  /** The group broadcasts, so only its members know. */
  | 'CONSUME_BROADCASTING'
  /** The members are pull consumers, whose progress brokers may not know. */
  | 'PULL'
  | 'UNKNOWN'

/** The delivery state of a message in one group (`tools/admin/api/MessageTrack.java`). */
export interface MessageTrack {
  readonly group: string
  readonly trackType: TrackType
  /** The error that made the state unknown. */
  readonly exceptionDesc?: string
  /** A human-readable detail, such as the attempt number or that it was replayed. */
  readonly detail?: string
  /** Why the last attempt failed, if the consumer recorded it. */
  readonly failure?: MessageFailure
}

type State = Omit<MessageTrack, 'group'>

/** The most that brokers return for one key by default (`maxMsgsNumBatch`). */
const MAX_COPIES = 64

/**
 * The delivery state of a message in one group. The group's offset also passes a message that failed, so its retries and dead
 * letters are looked up too: they keep its unique id.
 */
export async function trackMessage(
  requests: AdminRequests,
  groups: GroupAdmin,
  group: string,
  message: MessageExt,
  options: AdminCallOptions
): Promise<State> {
  const brokers = await requests.mastersOfGroup(group, options)
  const copiesIn = (topic: string): Promise<MessageExt[]> =>
    findCopies(requests, brokers, topic, message.msgId, options)
  const isCommitted = async (stored: MessageExt): Promise<boolean> => {
    const queue = queueOf(stored)
    const address = await requests.masterAddress(queue, options)
    const offset = await requests.instance.brokerApi.queryConsumerOffset(
      address,
      group,
      queue,
      requests.limits(options)
    )
    return offset?.gt(stored.queueOffset) === true
  }
  const [members, [letter], [retry], scheduled] = await Promise.all([
    groups.members(group, options),
    copiesIn(deadLetterTopicOf(group)),
    copiesIn(retryTopicOf(group)),
    copiesIn(SCHEDULE_TOPIC)
  ])
  if (letter !== undefined) {
    const isPending = (await DeadLetterQueue.load(requests, queueOf(letter), options)).isPending(
      letter.queueOffsetNumber
    )
    const { failure } = letter
    return { trackType: 'DEAD_LETTER', ...(!isPending && { detail: 'replayed since' }), ...(failure && { failure }) }
  }
  const lite = await trackInLiteTopic(requests, group, message, options)
  if (lite !== undefined) return lite
  const delayed = scheduled.find(copy => copy.getProperty('REAL_TOPIC') === retryTopicOf(group))
  if (delayed !== undefined && delayed.reconsumeTimes > (retry?.reconsumeTimes ?? 0))
    return afterFailures('RETRYING', delayed)
  if (retry !== undefined) return afterFailures((await isCommitted(retry)) ? 'CONSUMED' : 'RETRYING', retry)

  if (members === undefined) return { trackType: 'NOT_ONLINE' }
  if (members.consumeType === 'CONSUME_ACTIVELY') return { trackType: 'PULL' }
  const isPop = members.consumeType === 'CONSUME_POP'
  if (!isPop && members.consumeType !== 'CONSUME_PASSIVELY') return { trackType: 'UNKNOWN' }
  if (!isPop && members.messageModel === 'BROADCASTING') return { trackType: 'CONSUME_BROADCASTING' }
  if (!(await isCommitted(message))) return { trackType: 'NOT_CONSUME_YET' }
  const matches = await matchesFilter(requests, members, message, options)
  if (matches === undefined)
    return { trackType: 'UNKNOWN', detail: 'the message has expired, so the SQL92 filter cannot be applied' }
  if (!matches) return { trackType: 'CONSUMED_BUT_FILTERED' }
  if (isPop) return { trackType: 'UNKNOWN', detail: 'delivered by POP; brokers do not report acknowledgements' }
  if ((await copiesIn(message.topic)).length > 0) return { trackType: 'CONSUMED' }
  return { trackType: 'CONSUMED', detail: 'or failed: the broker has no index to find its retries' }
}

/** The lite groups that may get a message. Apache's broker does not count them among the groups of the parent. */
export async function liteGroupsOf(
  requests: AdminRequests,
  message: MessageExt,
  options: AdminCallOptions
): Promise<string[]> {
  if (message.liteOffset === undefined) return []
  const address = await requests.masterAddress(queueOf(message), options)
  return (await unlessRefused(readParentInfo(requests, address, message.topic, options)))?.texts('groups') ?? []
}

/** Undefined unless the group is a lite group. */
async function trackInLiteTopic(
  requests: AdminRequests,
  group: string,
  message: MessageExt,
  options: AdminCallOptions
): Promise<State | undefined> {
  const { liteTopic, liteOffset: offset } = message
  if (liteTopic === undefined || offset === undefined) return undefined
  const address = await requests.masterAddress(queueOf(message), options)
  if (!(await isLiteGroupOf(requests, [{ address }], group, message.topic, options))) return undefined
  const info = await readLiteGroupInfo(requests, address, { group, liteTopic }, options)
  const expired: State = { trackType: 'UNKNOWN', detail: `lite topic ${liteTopic} has expired` }
  if (info.number('totalLagCount') < 0) return expired
  if (info.members['liteTopicOffsetWrapper'] === undefined)
    return { trackType: 'UNKNOWN', detail: `the group does not read lite topic ${liteTopic} now` }
  const { consumerOffset, brokerOffset } = info
    .object('liteTopicOffsetWrapper')
    .numbers(['consumerOffset', 'brokerOffset'])
  if (offset < consumerOffset) return { trackType: 'CONSUMED' }
  // A name that has expired begins again at offset 0.
  const isOlder = offset >= brokerOffset || info.number('earliestUnconsumedTimestamp') > message.storeTimestamp
  return isOlder ? expired : { trackType: 'NOT_CONSUME_YET' }
}

function afterFailures(trackType: TrackType, { reconsumeTimes, failure }: MessageExt): State {
  return { trackType, detail: `attempt ${reconsumeTimes + 1}`, ...(failure && { failure }) }
}

/** Whether the group's current filter selects the message. The broker evaluates SQL92, because its rules are the ones that applied. */
async function matchesFilter(
  requests: AdminRequests,
  { subscriptions }: GroupMembers,
  message: MessageExt,
  options: AdminCallOptions
): Promise<boolean | undefined> {
  const subscription = subscriptions.find(each => each.topic === message.topic)
  if (subscription?.expressionType === 'SQL92') return matchesSql(requests, message, subscription.subString, options)
  const tags = subscription?.tagsSet ?? []
  return tags.length === 0 || tags.includes('*') || tags.includes(message.tags ?? '')
}

/** The messages of a topic with this unique id, the latest attempt first. Every broker has to respond. */
async function findCopies(
  requests: AdminRequests,
  brokers: readonly BrokerAt[],
  topic: string,
  msgId: string,
  options: AdminCallOptions
): Promise<MessageExt[]> {
  const fields = {
    topic,
    key: msgId,
    maxNum: MAX_COPIES,
    beginTimestamp: 0,
    endTimestamp: Number.MAX_SAFE_INTEGER,
    _UNIQUE_KEY_QUERY: true,
    indexType: 'U'
  }
  const found = await Promise.all(
    brokers.map(async ({ brokerName, address }) => {
      try {
        return messagesIn(
          (await requests.invoke(address, RequestCode.QUERY_MESSAGE, { fields }, options)).body,
          brokerName
        )
      } catch (error) {
        if (hasResponseCode(error, ResponseCode.QUERY_NOT_FOUND)) return []
        throw error
      }
    })
  )
  return found
    .flat()
    .filter(copy => copy.msgId === msgId && copy.topic === topic)
    .sort((a, b) => b.reconsumeTimes - a.reconsumeTimes)
}

/** Lite groups have an offset in each lite topic and none in the parent's queues, so tools have to recognize them. */
import Long from 'long'
import { MessageQueue } from '../../message/message-queue.js'
import { RequestCode } from '../../remoting/request-code.js'
import type { QueueLag } from './lag.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { unlessRefused } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'

/** Apache's broker reports a lite topic as the topic `%LMQ%$parent$name`. */
const LIGHT_QUEUE = /^%LMQ%\$([^$]+)\$/

/** `GetParentTopicInfoResponseBody.java`. @throws BrokerError (29) if the topic is not a parent */
export async function readParentInfo(
  requests: AdminRequests,
  address: string,
  topic: string,
  options: AdminCallOptions
): Promise<ResponseBody> {
  const { body } = await requests.invoke(address, RequestCode.GET_PARENT_TOPIC_INFO, { fields: { topic } }, options)
  return ResponseBody.parse('the parent topic', body)
}

/** `GetLiteGroupInfoResponseBody.java`, for one lite topic or the `topK` that lag most. Apache's broker creates a group that it lacks. */
export async function readLiteGroupInfo(
  requests: AdminRequests,
  address: string,
  request: { readonly group: string; readonly liteTopic?: string; readonly topK?: number },
  options: AdminCallOptions
): Promise<ResponseBody> {
  const fields = { topK: 1, ...request }
  const { body } = await requests.invoke(address, RequestCode.GET_LITE_GROUP_INFO, { fields }, options)
  return ResponseBody.parse('the lite group', body)
}

/** Whether a group consumes the lite topics of this topic on one of the brokers. */
export async function isLiteGroupOf(
  requests: AdminRequests,
  brokers: readonly Pick<BrokerAt, 'address'>[],
  group: string,
  topic: string,
  options: AdminCallOptions
): Promise<boolean> {
  const infos = await Promise.all(
    brokers.map(({ address }) => unlessRefused(readParentInfo(requests, address, topic, options)))
  )
  return infos.some(info => info?.texts('groups').includes(group) === true)
}

/** The one row of a lite group, given the rows that a broker reported; undefined for any other group. */
export async function readLiteLag(
  requests: AdminRequests,
  address: string,
  group: string,
  reported: readonly QueueLag[],
  options: AdminCallOptions
): Promise<QueueLag | undefined> {
  const topics = new Set(reported.map(({ queue: { topic } }) => LIGHT_QUEUE.exec(topic)?.[1] ?? topic))
  const [parent, ...others] = [...topics].filter(topic => !topic.startsWith('%'))
  if (parent === undefined || others.length > 0) return undefined
  const rows = reported.filter(({ queue }) => queue.topic === parent)
  // This saves a request for most groups: a lite group has consumed no message of the parent's queues.
  if (rows.some(({ lastTimestamp }) => lastTimestamp > 0)) return undefined
  if (!(await isLiteGroupOf(requests, [{ address }], group, parent, options))) return undefined

  const info = await readLiteGroupInfo(requests, address, { group }, options)
  const lag = info.long('totalLagCount')
  const [first] = rows
  // Our broker reports the sums as one row. Apache's reports the parent's queues as unread.
  const isSum = rows.length === 1 && (first!.consumerOffset.gt(0) || first!.lag.eq(lag))
  const row: QueueLag = isSum
    ? first!
    : {
        queue: new MessageQueue(parent, reported[0]!.queue.brokerName, 0),
        brokerOffset: lag,
        consumerOffset: Long.ZERO,
        pullOffset: Long.ZERO,
        lag,
        inflight: Long.ZERO,
        inflightUnknown: true,
        lastTimestamp: 0
      }
  const oldestAgeMs = row.lag.gt(0) ? oldestDueAgeMs(info) : undefined
  const expired = info.members['expiredCount'] === undefined ? undefined : info.long('expiredCount')
  return { ...row, lite: true, ...(oldestAgeMs !== undefined && { oldestAgeMs }), ...(expired && { expired }) }
}

/** Our broker adds `earliestDueTimestamp` while lite topics wait there. It leaves those out, and is -1 if all wait. */
function oldestDueAgeMs(info: ResponseBody): number | undefined {
  const hasWaits = info.members['earliestDueTimestamp'] !== undefined
  const storedAt = info.number(hasWaits ? 'earliestDueTimestamp' : 'earliestUnconsumedTimestamp')
  if (storedAt > 0) return Math.max(0, Date.now() - storedAt)
  return hasWaits ? 0 : undefined
}

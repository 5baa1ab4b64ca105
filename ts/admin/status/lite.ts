/** The state of a message in the groups that consume lite topics. */
import { localTime } from '../../format.js'
import { decodeFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { isLiteGroupOf, readLiteGroupInfo, readParentInfo } from '../groups/lite-groups.js'
import { queueOf } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { unlessRefused } from '../requests/requests.js'
import type { ResponseBody } from '../requests/response-body.js'
import type { StoredCopy } from './copies.js'
import type { Progress } from './types.js'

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
export async function liteProgress(
  requests: AdminRequests,
  group: string,
  { message, address }: StoredCopy,
  options: AdminCallOptions
): Promise<Progress | undefined> {
  const { liteTopic, liteOffset: offset } = message
  if (liteTopic === undefined || offset === undefined) return undefined
  if (!(await isLiteGroupOf(requests, [{ address }], group, message.topic, options))) return undefined
  const info = await readLiteGroupInfo(requests, address, { group, liteTopic }, options)
  const expired: Progress = { state: 'unknown', attempts: 0, detail: `lite topic ${liteTopic} has expired` }
  if (info.number('totalLagCount') < 0) return expired
  if (info.members['liteTopicOffsetWrapper'] === undefined)
    return { ...expired, detail: `the group does not read lite topic ${liteTopic} now` }
  const { consumerOffset, brokerOffset } = info
    .object('liteTopicOffsetWrapper')
    .numbers(['consumerOffset', 'brokerOffset'])
  if (offset < consumerOffset) return { state: 'done', attempts: 1 }
  // A lite topic that has expired starts again at offset 0.
  const isOlder = offset >= brokerOffset || info.number('earliestUnconsumedTimestamp') > message.storeTimestamp
  return isOlder ? expired : unfinishedProgress(info.object('batch'), liteTopic, offset)
}

/** Apache's broker and earlier releases report no batch, so every unfinished message counts as waiting there. */
function unfinishedProgress(batch: ResponseBody, liteTopic: string, offset: number): Progress {
  const delivered = batch.objects('messages').find(each => each.number('offset') === offset)
  const attempts = delivered?.number('attempts') ?? 0
  const failure = decodeFailure(delivered?.text('failure') || undefined)
  const history = { attempts, ...(failure && { failure }) }
  if (delivered?.flag('isLeased') === true) return { state: 'running', ...history }
  const waitsUntil = batch.number('waitsUntil')
  if (attempts > 0) return { state: 'retrying', ...history, ...(waitsUntil > 0 && { nextAttemptAt: waitsUntil }) }
  if (waitsUntil === 0) return { state: 'waiting', attempts }
  return { state: 'waiting', attempts, detail: `lite topic ${liteTopic} waits until ${localTime(waitsUntil)}` }
}

import Long from 'long'
import { pullOnce } from '../../client/pull-once.js'
import { mayHaveArrived } from '../../client/retry-rule.js'
import { BrokerError, RouteError, asRocketMQError, isOverRate } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { MessageExt } from '../../message/message-ext.js'
import { viewRecords } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { PULL_RESULTS, RequestCode } from '../../remoting/request-code.js'
import type { AdminCallOptions, AdminRequests } from './requests.js'

/** The group that Apache's tools read as; every broker has it (`common/MixAll.java#TOOLS_CONSUMER_GROUP`). */
export const TOOLS_GROUP = 'TOOLS_CONSUMER'
/** The pull carries its subscription, because no heartbeat registered one (`common/sysflag/PullSysFlag.java`). */
const SUBSCRIPTION_FLAG = 0x4
/** Lets our broker exceed its usual count of messages. Apache's ignores it. */
const CATCH_UP_FLAG = 0x100
const PULL_MESSAGES = 32
/** See `PullRequest.roomBytes`. An export reads all queues of a topic side by side. */
const ROOM_BYTES = 1024 * 1024

/** A long read must outlive a connection that is reset or goes silent. A second failure in a row is the caller's. */
export async function repeatIfLost<T>(request: () => Promise<T>): Promise<T> {
  try {
    return await request()
  } catch (error) {
    const failure = error instanceof RouteError ? (error.cause ?? error) : error
    if (!mayHaveArrived(asRocketMQError(failure))) throw error
    return request()
  }
}

/** Reads one queue from `from` up to, but not including, `to`. It changes no group's offsets. With a `liteTopic`, the offsets are its own. */
export async function* readQueue(
  requests: AdminRequests,
  queue: MessageQueue,
  from: Long,
  to: Long,
  options: AdminCallOptions & { readonly messagesPerPull?: number },
  only: { readonly subscription?: string; readonly expressionType?: string; readonly liteTopic?: string } = {}
): AsyncGenerator<MessageExt, void, void> {
  const { topic, brokerName, queueId } = queue
  const address = await repeatIfLost(() => requests.masterAddress(queue, options))
  const offsetOf = (message: MessageExt): Long =>
    only.liteTopic === undefined ? message.queueOffset : Long.fromNumber(message.liteOffset!)
  const { messagesPerPull = PULL_MESSAGES } = options
  let count = messagesPerPull
  for (let next = from; next.lt(to);) {
    const fields = {
      consumerGroup: TOOLS_GROUP,
      topic,
      queueId,
      queueOffset: next,
      maxMsgNums: count,
      sysFlag: SUBSCRIPTION_FLAG | (count > PULL_MESSAGES ? CATCH_UP_FLAG : 0),
      commitOffset: 0,
      suspendTimeoutMillis: 0,
      subVersion: 0,
      subscription: '*',
      expressionType: 'TAG',
      ...only,
      bname: brokerName
    }
    const batch = await repeatIfLost(() =>
      pullOnce(requests.instance.remoting, address, fields, requests.limits(options), ROOM_BYTES)
    )
    if (!PULL_RESULTS.has(batch.code)) {
      const error = new BrokerError(batch.code, batch.remark, address, RequestCode.PULL_MESSAGE)
      if (isOverRate(error)) continue
      throw error
    }
    const { minOffset, maxOffset, offsetDelta } = batch
    const received = {
      brokerName,
      // The messages of a lite topic keep their queues in the parent.
      ...(only.liteTopic === undefined && { queueId }),
      offsetDelta: offsetDelta.toNumber(),
      minOffset,
      maxOffset,
      retryTopic: undefined
    }
    const messages = viewRecords(batch.messages, received)
    for (const message of messages) {
      if (to.lte(offsetOf(message))) return
      if (mustYield()) await ownTurn()
      yield message
    }
    // Messages that did not fit are fetched again, so the next pull asks for fewer.
    const isCut = batch.messages.length >= ROOM_BYTES
    count = isCut ? messages.length : Math.min(2 * count, messagesPerPull)
    const nextBeginOffset = isCut ? offsetOf(messages.at(-1)!).add(1) : batch.nextBeginOffset
    // The offset does not advance at the end of the queue.
    if (nextBeginOffset.lte(next)) return
    next = nextBeginOffset
  }
}

/** The message at an offset; undefined if it is not stored. */
export async function readMessage(
  requests: AdminRequests,
  queue: MessageQueue,
  offset: Long,
  options: AdminCallOptions
): Promise<MessageExt | undefined> {
  for await (const message of readQueue(requests, queue, offset, offset.add(1), options)) return message
  return undefined
}

/**
 * The offset of the first message stored at or after a time, or `max`. A broker before 5.0 only gets `near` it: it returns the
 * nearest message, which may be an earlier one, or any of those from the same millisecond
 * (`store/ConsumeQueue.java#getOffsetInQueueByTime`).
 */
export async function firstStoredSince(
  requests: AdminRequests,
  queue: MessageQueue,
  timestampMs: number,
  { min, near, max }: { readonly min: Long; readonly near: Long; readonly max: Long },
  options: AdminCallOptions
): Promise<Long> {
  let from = near
  while (from.gt(min)) {
    const message = await readMessage(requests, queue, from, options)
    if (message !== undefined && message.storeTimestamp < timestampMs) break
    from = from.sub(PULL_MESSAGES)
  }
  for await (const message of readQueue(requests, queue, from.lt(min) ? min : from, max, options)) {
    if (message.storeTimestamp >= timestampMs) return message.queueOffset
  }
  return max
}

/** Whether the broker delivers a message under an SQL92 expression; undefined if the message is no longer stored. */
export async function matchesSql(
  requests: AdminRequests,
  message: MessageExt,
  subscription: string,
  options: AdminCallOptions
): Promise<boolean | undefined> {
  const { queueOffset } = message
  const queue = queueOf(message)
  const filter = { subscription, expressionType: 'SQL92' }
  for await (const _ of readQueue(requests, queue, queueOffset, queueOffset.add(1), options, filter)) return true
  return (await readMessage(requests, queue, queueOffset, options)) === undefined ? undefined : false
}

/** The queue in which a message is stored. */
export function queueOf({ topic, brokerName, queueId }: MessageExt): MessageQueue {
  return new MessageQueue(topic, brokerName, queueId)
}

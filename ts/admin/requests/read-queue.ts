import Long from 'long'
import { MessagesDamagedError } from '../../client/damaged-error.js'
import type { ReadRequest, ReadResult } from '../../client/reads.js'
import { USUAL_COUNT } from '../../client/reads.js'
import { READ_RETRY_MS, waitOut } from '../../client/wait-out.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { MessageExt } from '../../message/message-ext.js'
import { viewRecords } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import type { AdminCallOptions, AdminRequests } from './requests.js'

/**
 * Reads one queue from `from` up to, but not including, `to`. It changes no group's offsets, and reports the damaged
 * messages that it skips. With a `liteTopic`, the offsets are its own.
 */
export async function* readQueue(
  requests: AdminRequests,
  queue: MessageQueue,
  from: Long,
  to: Long,
  options: AdminCallOptions & { readonly messagesPerPull?: number },
  { filter, liteTopic }: { readonly filter?: ReadRequest['filter']; readonly liteTopic?: string } = {}
): AsyncGenerator<MessageExt, void, void> {
  const { topic, brokerName, queueId } = queue
  const { messagesPerPull = USUAL_COUNT } = options
  let address = await waitOut(READ_RETRY_MS, () => requests.masterAddress(queue, options))
  const read = (offset: number, count: number): Promise<ReadResult> =>
    waitOut(READ_RETRY_MS, async isRepeat => {
      if (isRepeat) address = await requests.masterAddress(queue, options)
      const request = { offset, count, filter, limits: requests.limits(options) }
      return requests.instance.reads.read({ address, brokerName, mq: queue, liteTopic }, request)
    })
  const offsetOf = (message: MessageExt): number =>
    liteTopic === undefined ? message.queueOffsetNumber : message.liteOffset!
  const end = Math.min(to.toNumber(), Number.MAX_SAFE_INTEGER)
  for (let offset = from.toNumber(), count = messagesPerPull; offset < end;) {
    const result = await read(offset, Math.min(count, end - offset))
    if (result.isDamaged)
      requests.report(new MessagesDamagedError(queue, offset, Math.min(result.next, end)), `reading topic ${topic}`)
    const messages = viewRecords(result.records, {
      brokerName,
      // The messages of a lite topic keep their queues in the parent.
      ...(liteTopic === undefined && { queueId }),
      offsetDelta: result.offsetDelta,
      minOffset: Long.fromNumber(result.min),
      maxOffset: Long.fromNumber(result.max),
      retryTopic: undefined
    })
    for (const message of messages) {
      if (offsetOf(message) >= end) return
      if (mustYield()) await ownTurn()
      yield message
    }
    // Messages that did not fit are fetched again, so the next read asks for fewer.
    count = result.isCut ? messages.length : Math.min(2 * count, messagesPerPull)
    const next = result.isCut ? offsetOf(messages.at(-1)!) + 1 : result.next
    // The offset does not advance at the end of the queue.
    if (next <= offset) return
    offset = next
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
    from = from.sub(USUAL_COUNT)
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
  const filter = { subString: subscription, expressionType: 'SQL92' } as const
  for await (const _ of readQueue(requests, queue, queueOffset, queueOffset.add(1), options, { filter })) return true
  return (await readMessage(requests, queue, queueOffset, options)) === undefined ? undefined : false
}

/** The queue in which a message is stored. */
export function queueOf({ topic, brokerName, queueId }: MessageExt): MessageQueue {
  return new MessageQueue(topic, brokerName, queueId)
}

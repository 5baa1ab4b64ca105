import { RocketMQError, SendError, isOverRate } from '../../errors.js'
import type { Message } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { batchedBytesOf } from '../../message/batch.js'
import type { Pace } from '../pace.js'
import { partOf } from '../../client/send/response.js'
import type { SendOptions } from '../types.js'
import type { SendResult } from '../../client/send/result.js'

/** Options of `sendBatch()`. `timeoutMs` applies to each request. */
export interface SendBatchOptions extends SendOptions {
  /** The queue for all messages. @default by `orderingKey`, else round-robin per request */
  readonly messageQueue?: MessageQueue | undefined
  /** Maximum size of a request body, in bytes. @default the producer's `maxMessageSize` */
  readonly maxBytes?: number | undefined
}

/** `sendBatch()` failed after some of the messages were stored. `cause` is the error of the failed request. */
export class PartialBatchError extends SendError {
  /** The results of the stored messages, in input order. */
  readonly results: readonly SendResult[]
  /** The indexes of the stored messages in the input, ascending. */
  readonly stored: readonly number[]

  /** @param stored by default the first ones */
  constructor(
    topic: string,
    results: readonly SendResult[],
    count: number,
    cause: RocketMQError,
    stored: readonly number[] = [...results.keys()]
  ) {
    const attempts = cause instanceof SendError ? cause.attempts : []
    super(
      `${results.length} of ${count} messages were stored before a request failed: ${cause.message}`,
      topic,
      attempts,
      cause
    )
    this.results = results
    this.stored = stored
  }
}

/**
 * Sends messages in sequential requests of at most `maxBytes`; a larger message is sent alone (as by the `ListSplitter`
 * of Apache's batch example). A request is smaller if the link could not carry it in time, and the next one then goes
 * to the same queue.
 *
 * @param send sends one message, or several as one batch
 * @returns the results, in input order
 * @throws PartialBatchError if a request fails after another succeeded; otherwise the first request's error
 */
export async function sendInParts(
  messages: readonly Message[],
  maxBytes: number,
  pace: Pace,
  send: (part: Message | readonly Message[], firstQueue: MessageQueue | undefined) => Promise<SendResult>
): Promise<SendResult[]> {
  const sizes = messages.map(batchedBytesOf)
  const results: SendResult[] = []
  /** The bytes that have gone to the queue of the last request. */
  let queueBytes = 0
  while (results.length < messages.length) {
    const start = results.length
    if (queueBytes + sizes[start]! > maxBytes) queueBytes = 0
    const limit = Math.min(maxBytes - queueBytes, pace.bytes)
    let end = start + 1
    let bytes = sizes[start]!
    while (end < messages.length && bytes + sizes[end]! <= limit) bytes += sizes[end++]!
    try {
      // A single message is sent without the batch envelope, which lets it be larger.
      const part = end - start === 1 ? messages[start]! : messages.slice(start, end)
      const result = await send(part, queueBytes === 0 ? undefined : results.at(-1)!.messageQueue)
      for (const each of splitSendResult(result, end - start)) results.push(each)
    } catch (error) {
      // As one request the quota would have taken it all. The broker paces its refusals.
      if (queueBytes > 0 && isOverRate(error)) continue
      if (results.length === 0 || !(error instanceof RocketMQError)) throw error
      throw new PartialBatchError(messages[0]!.topic, results, messages.length, error)
    }
    queueBytes += bytes
    pace.acknowledged(bytes)
  }
  return results
}

/**
 * Splits a batch's result (`client/producer/ProduceAccumulator.java#splitSendResults`) into ids and queue offsets per
 * message. In inner-batch queues the messages share one position, and all get the same result.
 */
export function splitSendResult(result: SendResult, count: number): SendResult[] {
  const msgIds = result.msgId.split(',')
  const offsetMsgIds = result.offsetMsgId.split(',')
  if (msgIds.length !== count || offsetMsgIds.length !== count) return Array.from({ length: count }, () => result)
  return msgIds.map((msgId, index) => partOf(result, index, msgId, offsetMsgIds[index]!))
}

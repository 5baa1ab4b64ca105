import type { SendResult } from '../../client/send/model/result.js'
import { type RocketMQError, SendError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { SendOptions } from '../types.js'
import type { OnRefused } from './rows.js'

/**
 * Options of `sendBatch()`. `timeoutMs` is a deadline for the whole list. Without it, the list takes as long as it
 * makes progress.
 */
export interface SendBatchOptions extends SendOptions {
  /** The queue for all messages. @default by `orderingKey`, else round-robin per request */
  readonly messageQueue?: MessageQueue | undefined
  /** Maximum size of a request body, in bytes. @default the producer's `maxMessageSize` */
  readonly maxBytes?: number | undefined
  /**
   * Takes each message that is invalid, or that the broker refuses as illegal or too large, with its index in the
   * input. The others are sent, and only they have results. `sendBatch()` awaits a promise that it returns, and fails
   * with what it throws.
   * @default such a message fails the list
   */
  readonly onRefused?: OnRefused | undefined
}

/** `sendBatch()` failed after some of the messages were stored. `cause` is the error of the failed request. */
export class PartialBatchError extends SendError {
  /** Always true. That of `cause` tells whether messages that are not in `stored` may be stored too. */
  override readonly mayBeStored?: boolean = true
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

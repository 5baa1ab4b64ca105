import { StoreError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'

/** The broker deleted messages before the group consumed them. `onError`, `logger` and `status()` receive this error. */
export class MessagesExpiredError extends StoreError {
  readonly messageQueue: MessageQueue
  /** How many messages were skipped, including those that the subscription would have filtered out. */
  readonly count: number

  constructor(messageQueue: MessageQueue, from: number, to: number) {
    super(
      `${to - from} messages of ${messageQueue.toString()} expired before they were consumed (offsets ${from} to ${to - 1}); ` +
        "consume sooner, or raise the topic's retention or the broker's fileReservedTime, and check the broker's free disk space"
    )
    this.messageQueue = messageQueue
    this.count = to - from
  }
}

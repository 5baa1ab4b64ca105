import { StoreError } from '../errors.js'
import type { MessageQueue } from '../message/message-queue.js'

/** The remark of a response to a pull that has passed damaged messages. */
export const MESSAGE_DAMAGED = 'MESSAGE_DAMAGED'

/** Messages are damaged on the broker's disk, and no replica has a good copy. The reader continues after them. */
export class MessagesDamagedError extends StoreError {
  readonly messageQueue: MessageQueue
  /** The queue offset of the first message that was skipped. */
  readonly offset: number
  /** How many messages were skipped, including those that the subscription would have filtered out. */
  readonly count: number

  constructor(messageQueue: MessageQueue, from: number, to: number) {
    super(
      `${to - from} messages of ${messageQueue.toString()} are damaged on the broker's disk and were skipped ` +
        `(offsets ${from} to ${to - 1}); check that disk, and send them again or restore the file that the broker's log names`
    )
    this.messageQueue = messageQueue
    this.offset = from
    this.count = to - from
  }
}

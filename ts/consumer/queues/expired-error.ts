import { StoreError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'

/** The broker deleted messages before the group consumed them. `onError`, `logger` and `status()` receive this error. */
export class MessagesExpiredError extends StoreError {
  readonly messageQueue: MessageQueue
  /** How many messages were skipped, including those that the subscription would have filtered out. `NaN` if unknown. */
  readonly count: number

  /** @param to `NaN` if the offsets have begun again, so that the former end is unknown. Queue −1 sums up several gaps. */
  constructor(messageQueue: MessageQueue, from: number, to: number, liteTopic?: string) {
    const { topic, brokerName } = messageQueue
    const what =
      liteTopic === undefined ? messageQueue.toString() : `lite topic ${liteTopic} of ${topic} on ${brokerName}`
    const offsets = messageQueue.queueId < 0 ? 'several gaps' : `offsets ${from} to ${to - 1}`
    super(
      (Number.isNaN(to)
        ? `${what} has expired or was replaced, and any messages that it had from offset ${from} on are lost; `
        : `${to - from} messages of ${what} expired before they were consumed (${offsets}); `) +
        `consume sooner, or raise the topic's ${liteTopic === undefined ? '' : 'lite.topic.expiration, its '}retention ` +
        "or the broker's fileReservedTime, and check the broker's free disk space and the topic's quota"
    )
    this.messageQueue = messageQueue
    this.count = to - from
  }
}

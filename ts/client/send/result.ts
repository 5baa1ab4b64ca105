import type Long from 'long'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'

/** Whether a stored message met the broker's durability settings (`client/producer/SendStatus.java`). */
export const SendStatus = {
  /** Stored, and flushed and replicated as the broker's settings require. */
  SEND_OK: 'SEND_OK',
  /** Stored, but not flushed to disk in time. */
  FLUSH_DISK_TIMEOUT: 'FLUSH_DISK_TIMEOUT',
  /** Stored, but not replicated in time. */
  FLUSH_SLAVE_TIMEOUT: 'FLUSH_SLAVE_TIMEOUT',
  /** Stored, but no slave was available. */
  SLAVE_NOT_AVAILABLE: 'SLAVE_NOT_AVAILABLE'
} as const
/** One of {@link SendStatus}. */
export type SendStatus = (typeof SendStatus)[keyof typeof SendStatus]

/** Maps the response codes that mean the message was stored (`impl/MQClientAPIImpl.java#processSendResponse`). */
export function sendStatusOf(code: number): SendStatus | undefined {
  switch (code) {
    case ResponseCode.SUCCESS:
      return SendStatus.SEND_OK
    case ResponseCode.FLUSH_DISK_TIMEOUT:
      return SendStatus.FLUSH_DISK_TIMEOUT
    case ResponseCode.FLUSH_SLAVE_TIMEOUT:
      return SendStatus.FLUSH_SLAVE_TIMEOUT
    case ResponseCode.SLAVE_NOT_AVAILABLE:
      return SendStatus.SLAVE_NOT_AVAILABLE
    default:
      return undefined
  }
}

/** The result of a send (`client/producer/SendResult.java`). */
export interface SendResult {
  /** `SEND_OK`, or the durability requirement that was not met. */
  readonly sendStatus: SendStatus
  /** The unique id that this client assigned. For a batch, the ids of all messages, separated by commas. */
  readonly msgId: string
  /** Encodes the broker's address and the commit log offset. For a batch, one per message, separated by commas. */
  readonly offsetMsgId: string
  /** The queue that stored the message. */
  readonly messageQueue: MessageQueue
  /** The offset in the queue. For a batch, the offset of the first message. */
  readonly queueOffset: Long
  /** The transaction id from the broker's response. Apache's broker returns the `msgId`. */
  readonly transactionId: string
  /** For a timer message: the handle to pass to `recallMessage()`. */
  readonly recallHandle: string | undefined
  /** The region of the broker. */
  readonly regionId: string
  /** Whether the broker has message trace enabled. */
  readonly traceOn: boolean
  /**
   * For a message with a `deduplicationId`: whether an earlier send has stored it. The ids and the position are then
   * those of that first copy. For a batch, whether that holds for all its messages.
   */
  readonly duplicate?: boolean
}

import type { SendResult } from '../client/send/model/result.js'
import type { RocketMQError } from '../errors.js'
import type { Message } from '../message/message.js'
import type { MessageQueue } from '../message/message-queue.js'

/** Called when a send completes, with an error or a result. */
export type SendCallback = (error: RocketMQError | undefined, result: SendResult | undefined) => void

/** Options for one send. */
export interface SendOptions {
  /** Timeout for the send, including retries, in milliseconds. @default the producer's `sendMsgTimeout` */
  timeoutMs?: number | undefined
  /** Aborts the send with an `AbortedError`. The message may still be stored. */
  signal?: AbortSignal | undefined
}

/** Selects the queue for a message (`client/producer/MessageQueueSelector.java`). */
export type MessageQueueSelector<A> = (queues: readonly MessageQueue[], message: Message, arg: A) => MessageQueue

/**
 * A selector: a function, or an object with the method `select`, as in Java.
 *
 * @group Supporting types, not for direct use
 */
export type QueueSelector<A> = MessageQueueSelector<A> | { readonly select: MessageQueueSelector<A> }

import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'

/** The second argument of a `LiteTopicConsumer`'s listener. The consumer always sets both signals. */
export interface LiteTopicContext {
  /** The message's lite topic. */
  readonly liteTopic: string
  /** The message's queue in the parent. */
  readonly messageQueue: MessageQueue
  /** Fires when the shutdown starts. Pass it to operations that should be cancelled then. */
  readonly signal?: AbortSignal
  /** Fires with a `ConsumeTimeoutError` when this call exceeds `consumeTimeout`. Its lite topic waits until the call ends. */
  readonly timeoutSignal?: AbortSignal
  /**
   * Pauses this lite topic when the listener returns, and then delivers the same message again. That uses no attempt. Other lite
   * topics continue. The broker does a wait of more than a second, by its clock, so that wait outlasts this member.
   *
   * On Apache's broker and earlier releases the member waits itself, and fetches no more while 10,000 messages or 64
   * MiB wait in it.
   *
   * @param ms the wait in milliseconds. Like a back-off, it is cut to three days
   * @throws InvalidArgumentError if `ms` is negative or not a number
   */
  suspend(ms: number): void
}

/** Processes one message. It fails by throwing, or by returning `'RECONSUME_LATER'`. */
export type LiteTopicListener<Message = MessageExt> = (message: Message, context: LiteTopicContext) => unknown

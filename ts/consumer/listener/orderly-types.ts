import type { MessageExt } from '../../message/message-ext.js'
import { ListenerContext, timeoutOf } from './call-signals.js'
import { CONCURRENT_FIELDS, invalid, refuseFields } from './types.js'

/** The result of an orderly listener (`client/consumer/listener/ConsumeOrderlyStatus.java`). */
export const ConsumeOrderlyStatus = {
  /** The messages were processed. */
  SUCCESS: 'SUCCESS',
  /** The messages are retried after a delay, and later ones wait. */
  SUSPEND_CURRENT_QUEUE_A_MOMENT: 'SUSPEND_CURRENT_QUEUE_A_MOMENT',
  /** Without `autoCommit`: commits these messages and all earlier ones. */
  COMMIT: 'COMMIT',
  /** Redelivers all uncommitted messages after a delay. With `autoCommit`, these are the messages of the call. */
  ROLLBACK: 'ROLLBACK'
} as const
/** One of {@link ConsumeOrderlyStatus}. */
export type ConsumeOrderlyStatus = (typeof ConsumeOrderlyStatus)[keyof typeof ConsumeOrderlyStatus]

/** The context of one call of an orderly listener (`listener/ConsumeOrderlyContext.java`). */
export class ConsumeOrderlyContext extends ListenerContext {
  /**
   * Whether returning commits the messages. With false, a later COMMIT commits them and a ROLLBACK redelivers them.
   *
   * @default true
   */
  autoCommit = true
  #suspendCurrentQueueTimeMillis = -1

  static {
    refuseFields(this.prototype, CONCURRENT_FIELDS, 'an orderly listener: throw to retry all messages of the call')
  }

  /** Fires with a `ConsumeTimeoutError` when this call exceeds `consumeTimeout`. Later messages wait until the call ends. */
  get timeoutSignal(): AbortSignal {
    return timeoutOf(this).signal
  }

  /**
   * The delay before failed messages are retried, in milliseconds, clamped to between 10 and 30000. With −1 the
   * consumer's options apply.
   *
   * @default -1
   * @throws InvalidArgumentError if the value is not an integer from −1
   */
  get suspendCurrentQueueTimeMillis(): number {
    return this.#suspendCurrentQueueTimeMillis
  }

  set suspendCurrentQueueTimeMillis(ms: number) {
    if (!Number.isSafeInteger(ms) || ms < -1) throw invalid('suspendCurrentQueueTimeMillis', 'milliseconds or −1', ms)
    this.#suspendCurrentQueueTimeMillis = ms
  }
}

/** What an orderly listener may return. */
export type OrderlyListenerResult = ConsumeOrderlyStatus | undefined | void

/**
 * Processes messages in order (`listener/MessageListenerOrderly.java`). The next call for a queue or key starts after
 * this one has finished. Returning or resolving acknowledges the messages; throwing or rejecting retries them after a
 * delay. Other results count as for a `MessageListenerConcurrently`.
 */
export type MessageListenerOrderly<Message extends MessageExt = MessageExt> = (
  messages: readonly Message[],
  context: ConsumeOrderlyContext
) => OrderlyListenerResult | Promise<OrderlyListenerResult>

import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { NEVER, invalid } from './types.js'
import { looksLikeStatus } from './results.js'

/** The result of an orderly listener (`client/consumer/listener/ConsumeOrderlyStatus.java`). */
export const ConsumeOrderlyStatus = {
  /** The messages are done. */
  SUCCESS: 'SUCCESS',
  /** The messages are redelivered after a pause, and those behind them wait. */
  SUSPEND_CURRENT_QUEUE_A_MOMENT: 'SUSPEND_CURRENT_QUEUE_A_MOMENT',
  /** Without `autoCommit`: these messages are done, and so are all before them. */
  COMMIT: 'COMMIT',
  /**
   * Without `autoCommit`: these messages are redelivered after a pause, and so do all before them that are not committed.
   */
  ROLLBACK: 'ROLLBACK'
} as const
/** One of {@link ConsumeOrderlyStatus}. */
export type ConsumeOrderlyStatus = (typeof ConsumeOrderlyStatus)[keyof typeof ConsumeOrderlyStatus]

/**
 * Tells an orderly listener which queue its messages are from, and takes its decisions about them
 * (`listener/ConsumeOrderlyContext.java`).
 */
export class ConsumeOrderlyContext {
  /** The queue the messages are from. */
  readonly messageQueue: MessageQueue
  /** Fires when the consumer begins to shut down. Give it to waits that should end then. */
  readonly signal: AbortSignal
  /**
   * Whether messages are done when the listener returns. With false they are done when a later call returns COMMIT, and
   * are redelivered when one returns ROLLBACK.
   *
   * @default true
   */
  autoCommit = true
  #suspendCurrentQueueTimeMillis = -1

  constructor(messageQueue: MessageQueue, signal = NEVER) {
    this.messageQueue = messageQueue
    this.signal = signal
  }

  /**
   * How long to wait before failed messages are redelivered, in milliseconds, from 10 to 30000. With −1 the option of the
   * same name decides.
   *
   * @default -1
   * @throws InvalidArgumentError if the value is not a whole number from −1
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
 * Consumes messages in their order (`listener/MessageListenerOrderly.java`). The next call for a queue comes when this
 * one has ended. If it returns nothing, or a promise of nothing, the messages are done. If it throws or rejects, they
 * are redelivered after a pause. Other return values are ignored, except that a misspelt status fails and is reported.
 */
export type MessageListenerOrderly<Message extends MessageExt = MessageExt> = (
  messages: readonly Message[],
  context: ConsumeOrderlyContext
) => OrderlyListenerResult | Promise<OrderlyListenerResult>

/** @throws InvalidArgumentError if the listener returned a misspelt status */
export function orderlyStatusOf(result: unknown): ConsumeOrderlyStatus {
  if (result === undefined) return ConsumeOrderlyStatus.SUCCESS
  const status = STATUSES.find(each => each === result)
  if (status !== undefined) return status
  if (!looksLikeStatus(result)) return ConsumeOrderlyStatus.SUCCESS
  throw invalid('what an orderly listener returns', `nothing or one of ${STATUSES.join(', ')}`, result)
}

const STATUSES = Object.values(ConsumeOrderlyStatus)

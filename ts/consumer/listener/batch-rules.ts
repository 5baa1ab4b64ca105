import type { MessageExt } from '../../message/message-ext.js'
import type { OptionsInput } from '../../options.js'
import { int } from '../../options.js'

/** The limits of a batch handler's calls. */
export const BATCH_OPTIONS = {
  /** The maximum number of messages in a batch, from 1 to 10000. @default 500 */
  maxMessages: int(500, 1, 10_000),
  /** The maximum size of a batch's decompressed bodies, in bytes. A larger message comes alone. @default 4194304 */
  maxBytes: int(4 * 1024 * 1024, 1),
  /** How long a message may wait for a fuller batch, in milliseconds, from 0 to 60000. @default 100 */
  maxWaitMs: int(100, 0, 60_000)
}

/** The limits of a batch handler's calls. @interface */
export type BatchLimits = OptionsInput<typeof BATCH_OPTIONS>

/** How the batches of one handler or listener are made. Messages share a batch only if they have the same object. */
export interface BatchRules {
  readonly maxMessages: number
  readonly maxBytes: number
  readonly maxWaitMs: number
  /** False for the listener, whose context names the one queue that its messages are from. */
  readonly isHandler: boolean
}

/** Which of a consumer's messages go in batches. It may change while the consumer runs. */
export interface Batching {
  readonly hasBatches: boolean
  /** Undefined if the message gets a call of its own. */
  rulesOf(message: MessageExt): BatchRules | undefined
}

/** @param maxMessages the option `consumeMessageBatchMaxSize` */
export function listenerRules(maxMessages: number): BatchRules | undefined {
  return maxMessages === 1 ? undefined : { maxMessages, maxBytes: Infinity, maxWaitMs: 0, isHandler: false }
}

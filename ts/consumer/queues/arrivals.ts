import type { ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { ProcessQueue } from './process-queue.js'
import type { Frame } from './call-stack.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { ConsumeStats } from './consume-stats.js'

/** Unfinished messages of one queue: a {@link ProcessQueue}, which documents the members, or the result of a POP request. */
export interface HeldMessages {
  readonly messageQueue: MessageQueue
  readonly userQueue: MessageQueue
  readonly stats: ConsumeStats
  readonly heldSinceMs: number
  readonly dropped: boolean
  readonly offsetReleased: boolean
  remove(messages: readonly MessageExt[]): number
  contains(message: MessageExt): boolean
  began(): void
  ended(): void
}

/** Where the messages of a member's queues go when they are here: to a listener, or to whoever asks for them. */
export interface Arrivals {
  /** How many calls, of a listener or of others, it serves at once; consoles show it. */
  readonly concurrency: number
  /** A queue is not read on while the offsets of its oldest and newest message that are not done are further apart. */
  readonly maxSpan: number
  /** Whether more of a queue may be read; without it, always. */
  wants?(queue: ProcessQueue): boolean
  /** Takes messages of one queue, in the order of their offsets, which the queue holds until they are done ({@link ProcessQueue.remove}). */
  take(messages: readonly MessageExt[], queue: ProcessQueue): void
  /**
   * Takes and hands on no more, and waits for what is in flight.
   *
   * @returns whether all ended within `deadlineMs`
   * @throws AbortedError when the signal fires first; nothing waits any more then
   */
  stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean>
  /**
   * If these frames belong to a listener call or loop of this consumer, waits until only such callers are left.
   *
   * @returns undefined for any other caller
   */
  drainOthers(callers: readonly Frame[]): Promise<void> | undefined
  /** Whether the program has paused a queue. */
  isPaused?(queue: ProcessQueue): boolean
  /** Consumes a message that an administrator sends it (request 309), and tells how that went. */
  consumeDirectly(message: MessageExt): Promise<ConsumeMessageDirectlyResult>
}

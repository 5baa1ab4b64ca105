import type Long from 'long'
import type { MessageQueue } from '../../message/message-queue.js'
import type { LongLike } from '../../message/record.js'

/** A group's progress in a queue: all messages below `offset` are consumed. */
export interface StoredOffset {
  readonly messageQueue: MessageQueue
  readonly offset: Long
}

/**
 * Stores a group's offsets in your own storage, such as the database that the listener writes to. All members must use
 * the same store. Its errors are reported. While an offset cannot be read, the queue waits, and the read is retried
 * every second.
 */
export interface OffsetStorage {
  /**
   * Returns the offset at which to resume a newly assigned queue. For undefined or null, `consumeFromWhere` applies.
   */
  readOffset(messageQueue: MessageQueue): LongLike | undefined | null | Promise<LongLike | undefined | null>
  /**
   * Stores changed offsets. It is called every `persistConsumerOffsetInterval`, before a queue is reassigned, and at
   * shutdown, but never concurrently.
   */
  persist(offsets: readonly StoredOffset[]): void | Promise<void>
}

import type Long from 'long'
import type { MessageQueue } from '../../message/message-queue.js'
import type { LongLike } from '../../message/record.js'

/** How far a group has consumed a queue: everything below `offset`. */
export interface StoredOffset {
  readonly messageQueue: MessageQueue
  readonly offset: Long
}

/**
 * Keeps the offsets of a group in a place of your own, such as the database that the listener writes to. All members of
 * the group need the same store. The consumer reports what fails. If it cannot read an offset, the queue waits, and the
 * consumer asks again every second.
 */
export interface OffsetStorage {
  /**
   * Returns the offset at which to go on in a queue that this member has got. If it returns undefined or null,
   * `consumeFromWhere` decides.
   */
  readOffset(messageQueue: MessageQueue): LongLike | undefined | null | Promise<LongLike | undefined | null>
  /**
   * Stores offsets that have changed. The consumer calls it every `persistConsumerOffsetInterval`, before a queue goes
   * to another member, and at the shutdown, and never twice at the same time.
   */
  persist(offsets: readonly StoredOffset[]): void | Promise<void>
}

import type { MessageQueue } from '../../message/message-queue.js'
import type { Continuity } from './continuity.js'
import type { ProcessQueue } from './process-queue.js'
import type { QueueLock } from './queue-locks.js'

/** Reads one queue and passes its messages on. */
export interface QueueReader {
  readonly messageQueue: MessageQueue
  /** The messages that were read and are unfinished. */
  readonly processQueue: ProcessQueue
  readonly continuity: Continuity
  /** Everything below this offset is finished or filtered out. */
  readonly consumedOffset: number
  /** The end of the queue in the master's last response. */
  readonly maxOffset: number | undefined
  /** Why the last request failed; undefined while reading works. */
  readonly error: Error | undefined
  /** Starts or restarts the read loop. A request in flight is abandoned. */
  read(): void
  /**
   * Checks, after a lost connection or a gap between pulls, that the offsets still belong to the messages that were read.
   *
   * @param address of the master
   * @returns false if the queue has other messages now, or the broker had a reset, which the reader then follows
   * @throws the errors of a request
   */
  verify(address: string): Promise<boolean>
  /** Goes on with the messages that it has, and reads further, after its lost lock was replaced by this one. */
  resume(lock: QueueLock): void
  /** Stops reading for good. */
  drop(): void
}

/** Where a reader starts. */
export interface ReaderStart {
  readonly offset: number
  /** The group has no stored offset, so messages that have already expired are no loss to it. */
  readonly isNewGroup?: boolean
  /** The later offsets whose messages the queue's former reader has finished, in no order. */
  readonly finished?: readonly number[] | undefined
  /** That of the previous reader, if this one continues its work. */
  readonly continuity?: Continuity | undefined
}

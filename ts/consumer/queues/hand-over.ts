import type { MessageQueue } from '../../message/message-queue.js'
import type { OffsetStore } from '../offsets/store.js'
import type { QueueLock, QueueLocks } from './queue-locks.js'
import type { StartOffset } from '../offsets/start-offset.js'
import { timers } from '../../timers.js'

/** A member that loses a queue has so long to hear of it and to store how far it came; then the next one reads that and pulls. */
const HAND_OVER_MS = 500
/** A queue that another member has locked is asked for again after the first of these, then after twice as long, up to the second. */
const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 500

/** How a queue comes from one member of a group to the next. */
export interface HandOver {
  /** How long calls of the listener may go on with a queue that is revoked; what they do later is redelivered. */
  readonly drainTimeoutMs: number
  /**
   * Waits until nobody else has the queue, or it is not wanted any more.
   *
   * @param others whether there are members that may have it still
   * @returns the offset to begin with
   */
  take(mq: MessageQueue, others: boolean, isWanted: () => boolean): Promise<number>
  /** The lock on a queue; absent where queues are consumed without locks. */
  lockOf?(mq: MessageQueue): QueueLock | undefined
  /** Lets others have the queue; its offset must have been stored before. */
  release(mq: MessageQueue): Promise<void>
}

/**
 * By time. Java's members read the offset of a queue at once, and then wait for the former owner, which stores its offset before its
 * listener has ended (`impl/consumer/RebalanceImpl.java#updateProcessQueueTableInRebalance`): what is consumed meanwhile is duplicated.
 * Here both come first.
 */
export class TimedHandOver implements HandOver {
  readonly drainTimeoutMs = HAND_OVER_MS / 2
  readonly #startOffset: StartOffset
  readonly #offsets: OffsetStore

  constructor(startOffset: StartOffset, offsets: OffsetStore) {
    this.#startOffset = startOffset
    this.#offsets = offsets
  }

  async take(mq: MessageQueue, others: boolean, isWanted: () => boolean): Promise<number> {
    // Also when others store an offset later: the end of a queue is where it is now, and not after the wait.
    const offset = await this.#startOffset.find(mq)
    if (!others) return offset
    await pause(HAND_OVER_MS)
    const stored = isWanted() ? await this.#offsets.readFromStore(mq) : -1
    return stored >= 0 ? stored : offset
  }

  async release(): Promise<void> {
    // The others know how long to wait.
  }
}

/** By the lock of the broker, for orderly members: a call that is in flight ends first, however long it takes (`RebalancePushImpl.java`). */
export class LockedHandOver implements HandOver {
  readonly drainTimeoutMs: number
  readonly #startOffset: StartOffset
  readonly #locks: QueueLocks

  /** @param drainTimeoutMs so long a call may keep a queue from its next owner */
  constructor(startOffset: StartOffset, locks: QueueLocks, drainTimeoutMs: number) {
    this.#startOffset = startOffset
    this.#locks = locks
    this.drainTimeoutMs = drainTimeoutMs
  }

  async take(mq: MessageQueue, _others: boolean, isWanted: () => boolean): Promise<number> {
    for (let pauseMs = FIRST_PAUSE_MS; isWanted(); pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      if (await this.#locks.lock(mq)) return this.#startOffset.find(mq)
      await pause(pauseMs)
    }
    return -1
  }

  lockOf(mq: MessageQueue): QueueLock | undefined {
    return this.#locks.of(mq)
  }

  release(mq: MessageQueue): Promise<void> {
    return this.#locks.unlock(mq)
  }
}

/** Does not keep the process alive. */
export function pause(ms: number): Promise<void> {
  return new Promise(resolve => void timers.setTimeout(resolve, ms).unref())
}

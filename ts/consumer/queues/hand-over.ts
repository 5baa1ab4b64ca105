import { Backoff } from '../../client/backoff.js'
import { TimeoutError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { OffsetStore } from '../offsets/store.js'
import type { QueueLock, QueueLocks } from './queue-locks.js'
import type { StartOffset } from '../offsets/start-offset.js'
import { pauseInBackground, timers } from '../../timers.js'

/** The time a member has to learn of a revoked queue and commit its offset, before the next owner reads the offset and pulls. */
const HAND_OVER_MS = 500
/** The bounds of the exponential back-off for a queue that another member has locked. */
const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 500
/** A longer wait for a lock is reported. Our broker frees that of a member that has died in half this time. */
const USUAL_LOCK_WAIT_MS = 10_000
const LOCK_IS_HELD =
  'another client of the group still has the lock of this queue, and this member keeps waiting: its listener call has to ' +
  'end, or if that client has died, the broker frees the lock within a minute'

/** How a member comes to a queue. */
export interface Claim {
  /** Whether other members may still own it. */
  readonly others: boolean
  /** Whether it becomes the only reader, so that the broker refuses the commits of the others. */
  readonly isExclusive: boolean
  /** Called once if the wait has become unusually long. The wait goes on. */
  readonly onStalled: (error: Error) => void
}

/** Transfers a queue from one member of a group to the next. */
export interface HandOver {
  /** How long listener calls may continue on a revoked queue; messages finished later are redelivered. */
  readonly drainTimeoutMs: number
  /**
   * Waits until no other member owns the queue, or it is no longer wanted.
   *
   * @returns the start offset
   */
  take(mq: MessageQueue, claim: Claim, isWanted: () => boolean): Promise<number>
  /** The lock on a queue; absent where queues are consumed without locks. */
  lockOf?(mq: MessageQueue): QueueLock | undefined
  /** Releases the queue; its offset must already be stored. */
  release(mq: MessageQueue): Promise<void>
}

/**
 * A time-based hand-over. Java reads a queue's offset immediately and then waits for the previous owner, which commits
 * before its listener has finished (`impl/consumer/RebalanceImpl.java#updateProcessQueueTableInRebalance`), so messages
 * consumed meanwhile are duplicated. Here the drain precedes the commit, and the wait precedes the read.
 */
export class TimedHandOver implements HandOver {
  readonly drainTimeoutMs = HAND_OVER_MS / 2
  readonly #startOffset: StartOffset
  readonly #offsets: OffsetStore

  constructor(startOffset: StartOffset, offsets: OffsetStore) {
    this.#startOffset = startOffset
    this.#offsets = offsets
  }

  async take(mq: MessageQueue, { others, isExclusive }: Claim, isWanted: () => boolean): Promise<number> {
    // Looked up before the wait, even if another member commits later: the end of the queue means its end now.
    const offset = await this.#startOffset.find(mq, isExclusive && !others)
    if (!others) return offset
    await pauseInBackground(HAND_OVER_MS)
    const stored = isWanted() ? await this.#offsets.readFromStore(mq, isExclusive) : -1
    return stored >= 0 ? stored : offset
  }

  async release(): Promise<void> {
    // The next owner waits for a fixed time.
  }
}

/**
 * A hand-over through the broker's lock, for orderly members: a call in flight finishes first, up to `drainTimeoutMs`
 * (`RebalancePushImpl.java`).
 */
export class LockedHandOver implements HandOver {
  readonly drainTimeoutMs: number
  readonly #startOffset: StartOffset
  readonly #locks: QueueLocks

  /** @param drainTimeoutMs how long a call may keep a queue from its next owner */
  constructor(startOffset: StartOffset, locks: QueueLocks, drainTimeoutMs: number) {
    this.#startOffset = startOffset
    this.#locks = locks
    this.drainTimeoutMs = drainTimeoutMs
  }

  async take(mq: MessageQueue, { isExclusive, onStalled }: Claim, isWanted: () => boolean): Promise<number> {
    let stallsAtMs = timers.now() + USUAL_LOCK_WAIT_MS
    for (const backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS); isWanted(); backoff.grow()) {
      if (await this.#locks.lock(mq)) return this.#startOffset.find(mq, isExclusive)
      if (timers.now() >= stallsAtMs && this.#locks.isRefused(mq) && isWanted()) {
        stallsAtMs = Infinity
        onStalled(new TimeoutError(LOCK_IS_HELD, USUAL_LOCK_WAIT_MS))
      }
      await pauseInBackground(backoff.ms)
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

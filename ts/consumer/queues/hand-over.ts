import { Backoff } from '../../client/backoff.js'
import { FAILOVER_MS } from '../../client/master-watch.js'
import { TimeoutError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { MAX_TIMER_MS } from '../../options.js'
import { pauseInBackground, timers } from '../../timers.js'
import type { StartOffset } from '../offsets/start-offset.js'
import type { QueueClaims } from './queue-claims.js'
import type { QueueLock, QueueLocks } from './queue-locks.js'

/** How long calls may go on where no next owner waits for the queue, and the least that they get anywhere. */
export const SHORT_DRAIN_MS = 250
/** The time that a former owner without a claim has to learn of the change, and to commit or to claim its queue. */
const HEAD_START_MS = 500
/** A next owner waits this much longer than the former owner's calls may take, for its commit. */
const COMMIT_MARGIN_MS = 5_000
/** The bounds of the exponential back-off for a queue that another member still has. */
const FIRST_PAUSE_MS = 25
const LONGEST_PAUSE_MS = 250
/** A longer wait for a lock is reported. Our broker frees that of a member that has died in half this time. */
const USUAL_LOCK_WAIT_MS = 10_000
const LOCK_IS_HELD =
  'another client of the group still has the lock of this queue, and this member keeps waiting: its listener call has to ' +
  'end, or if that client has died, the broker frees the lock within a minute'

/**
 * The other members of a group. They are `claiming` if our broker knows that each keeps a claim or a lock on its
 * queues. Java's unordered members and those of our earlier releases have neither.
 */
export type Others = 'none' | 'claiming' | 'unknown'

/** How a member comes to a queue. */
export interface Taking {
  readonly others: Others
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
  take(mq: MessageQueue, taking: Taking, isWanted: () => boolean): Promise<number>
  /** Whether {@link take} waits for the broker's lock. */
  awaitsLock?(mq: MessageQueue): boolean
  /** The lock on a queue; absent where queues are consumed without locks. */
  lockOf?(mq: MessageQueue): QueueLock | undefined
  /** Whether the next owner waits for {@link release}, even if this member has left the group. */
  holds?(mq: MessageQueue): boolean
  /** This member has begun to read a queue as its only reader. */
  reading?(mq: MessageQueue): void
  /** It has stopped that. @param isBusy whether calls are still running */
  finishing?(mq: MessageQueue, isBusy: boolean): void
  /** Releases the queue; its offset must already be stored. */
  release?(mq: MessageQueue): Promise<void>
  /** Takes the group's members as a broker lists them. */
  membersAre?(members: readonly string[]): void
}

/** A broadcasting member shares its queues with nobody, but gets them back when their master has restarted. */
export function noHandOver(startOffset: StartOffset, drainTimeoutMs: number): HandOver {
  return { drainTimeoutMs: withinBounds(drainTimeoutMs), take: mq => startOffset.find(mq) }
}

function withinBounds(drainTimeoutMs: number): number {
  return Math.min(Math.max(drainTimeoutMs, SHORT_DRAIN_MS), MAX_TIMER_MS)
}

/**
 * A hand-over between unordered members: the next owner waits while the former one has a claim. Java commits before its
 * listener has finished (`impl/consumer/RebalanceImpl.java#updateProcessQueueTableInRebalance`), so it repeats the
 * messages that were being consumed.
 */
export class ClaimedHandOver implements HandOver {
  readonly drainTimeoutMs: number
  readonly #startOffset: StartOffset
  readonly #claims: QueueClaims

  /** @param drainTimeoutMs how long a call may keep a queue from its next owner */
  constructor(startOffset: StartOffset, claims: QueueClaims, drainTimeoutMs: number) {
    this.#startOffset = startOffset
    this.#claims = claims
    this.drainTimeoutMs = withinBounds(drainTimeoutMs)
  }

  async take(mq: MessageQueue, { others, isExclusive }: Taking, isWanted: () => boolean): Promise<number> {
    if (isExclusive) await this.#awaitRelease(mq, others, isWanted)
    return isWanted() ? this.#startOffset.find(mq, isExclusive) : -1
  }

  async #awaitRelease(mq: MessageQueue, others: Others, isWanted: () => boolean): Promise<void> {
    const claims = this.#claims
    const lasts = (): boolean => claims.lasts(mq) === true
    // On our broker a former owner may have left the group already, and still finish its calls.
    if (others === 'none' && !lasts() && !claims.awaitsMaster(mq)) return
    if (others === 'unknown' || (others === 'claiming' && !lasts())) await pauseInBackground(HEAD_START_MS)
    const giveUpAtMs = timers.now() + this.drainTimeoutMs + COMMIT_MARGIN_MS
    let failoverEndsMs: number | undefined
    for (const backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS); isWanted(); backoff.grow()) {
      const isRefused = !(await claims.claim(mq))
      // Only our broker knows whether the holder is still alive.
      if (isRefused && !lasts() && timers.now() >= giveUpAtMs) break
      if (!isRefused && !claims.awaitsMaster(mq)) break
      // The request has missed a master that is changing, and the next one knows the holder.
      failoverEndsMs = isRefused ? undefined : (failoverEndsMs ?? timers.now() + FAILOVER_MS)
      if (timers.now() >= (failoverEndsMs ?? Infinity)) break
      await pauseInBackground(backoff.ms)
    }
    if (!lasts() && isWanted()) void claims.release(mq)
  }

  awaitsLock(mq: MessageQueue): boolean {
    return this.#claims.isRefused(mq)
  }

  holds(mq: MessageQueue): boolean {
    return this.#claims.holds(mq)
  }

  reading(mq: MessageQueue): void {
    this.#claims.reading(mq)
  }

  finishing(mq: MessageQueue, isBusy: boolean): void {
    this.#claims.finishing(mq, isBusy)
  }

  release(mq: MessageQueue): Promise<void> {
    return this.#claims.release(mq)
  }

  membersAre(members: readonly string[]): void {
    this.#claims.membersAre(members)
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

  async take(mq: MessageQueue, { isExclusive, onStalled }: Taking, isWanted: () => boolean): Promise<number> {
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

  awaitsLock(mq: MessageQueue): boolean {
    return !this.holds(mq)
  }

  lockOf(mq: MessageQueue): QueueLock | undefined {
    return this.#locks.of(mq)
  }

  holds(mq: MessageQueue): boolean {
    return this.#locks.of(mq)?.holds === true
  }

  release(mq: MessageQueue): Promise<void> {
    return this.#locks.unlock(mq)
  }
}

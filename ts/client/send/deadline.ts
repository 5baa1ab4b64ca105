import { timers } from '../../timers.js'
import type { RetryTimer } from './retry-timer.js'

/** Longer timeouts are rounded up to {@link STEP_MS}, so that sends which have waited can still share a batch. */
const EXACT_BELOW_MS = 1_000
const STEP_MS = 10

/**
 * The time that a send has. It gets back, once, the time in which only a blocked event loop has kept it from leaving.
 */
export class Deadline {
  readonly #retryTimer: RetryTimer
  #startMs: number
  /** By how much {@link renew} has moved the start. */
  #renewedMs = 0
  /** {@link RetryTimer.blockedMs} at its start, until it has got that time back. */
  #blockedMs: number | undefined
  #isUntouched: boolean
  #timer: NodeJS.Timeout | undefined

  /** @param spentMs the time that has passed already */
  constructor(
    retryTimer: RetryTimer,
    readonly timeoutMs: number,
    spentMs: number
  ) {
    this.#retryTimer = retryTimer
    this.#startMs = timers.now() - spentMs
    this.#blockedMs = retryTimer.blockedMs
    this.#isUntouched = spentMs === 0
  }

  get spentMs(): number {
    return Math.max(0, timers.now() - this.#startMs)
  }

  /** Also what it had spent before its time was renewed. */
  get totalMs(): number {
    return this.#renewedMs + this.spentMs
  }

  get leftMs(): number {
    return this.timeoutMs - this.spentMs
  }

  /** Whether an attempt would have no time. */
  get isOver(): boolean {
    const givenBackMs = this.#blockedMs === undefined ? 0 : this.#retryTimer.blockedMs - this.#blockedMs
    return !this.#isUntouched && this.leftMs + givenBackMs <= 0
  }

  /** Whether the send has neither waited nor been attempted. */
  get isUntouched(): boolean {
    return this.#isUntouched
  }

  /** An attempt begins, and all time counts from now on. Returns the time that it has. */
  beginAttempt(): number {
    this.#giveBackBlockedTime()
    const leftMs = this.#isUntouched ? this.timeoutMs : this.leftMs
    const isExact = this.#isUntouched || leftMs < EXACT_BELOW_MS
    this.#isUntouched = false
    return isExact ? leftMs : Math.min(this.timeoutMs, Math.ceil(leftMs / STEP_MS) * STEP_MS)
  }

  /** Calls `onOver` once the send has spent `limitMs`, or all its time. A request in flight needs no such timer. */
  watch(onOver: () => void, couldHaveLeft: () => boolean, limitMs = Infinity): void {
    if (this.#timer !== undefined) return
    const endMs = Math.min(limitMs, this.timeoutMs)
    const check = (): void => {
      if (couldHaveLeft()) this.#giveBackBlockedTime()
      const waitMs = endMs - this.spentMs
      if (waitMs > 0) {
        this.#timer = timers.setTimeout(check, waitMs)
        return
      }
      this.unwatch()
      onOver()
    }
    this.#isUntouched = false
    this.#retryTimer.join()
    this.#timer = timers.setTimeout(check, Math.max(0, endMs - this.spentMs))
  }

  /** Its time begins again. */
  renew(): void {
    const laterMs = Math.max(0, timers.now() - this.#startMs)
    this.#startMs += laterMs
    this.#renewedMs += laterMs
    this.countAllTime()
  }

  unwatch(): void {
    if (this.#timer === undefined) return
    timers.clearTimeout(this.#timer)
    this.#timer = undefined
    this.#retryTimer.leave()
  }

  /** The time is no longer given back, because the send waits for something else. */
  countAllTime(): void {
    this.#blockedMs = undefined
  }

  #giveBackBlockedTime(): void {
    if (this.#blockedMs !== undefined) this.#startMs += this.#retryTimer.blockedMs - this.#blockedMs
    this.countAllTime()
  }
}

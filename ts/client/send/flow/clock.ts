import { timers } from '../../../timers.js'
import { RETRY_INTERVAL_MS } from '../../retry-rule.js'

/** A longer gap between two firings means that the event loop was blocked. */
const BLOCKED_FROM_MS = 2 * RETRY_INTERVAL_MS
/** Longer timeouts are rounded up to {@link STEP_MS}, so that sends which have waited can still share a batch. */
const EXACT_BELOW_MS = 1_000
const STEP_MS = 10

/**
 * The one interval of a producer, which runs while any of its sends waits. Send queues that wait for a broker try again
 * when it fires, so they share one request, and an outage costs the same for any number of sends.
 */
export class RetryTimer {
  #due = new Set<() => void>()
  #waitingSends = 0
  #timer: NodeJS.Timeout | undefined
  #lastFiredMs = 0
  #blockedMs = 0

  /** How long the event loop has been blocked while sends waited. Only differences have a meaning. */
  get blockedMs(): number {
    if (this.#timer === undefined) return this.#blockedMs
    const gapMs = timers.elapsed() - this.#lastFiredMs
    return gapMs < BLOCKED_FROM_MS ? this.#blockedMs : this.#blockedMs + Math.floor(gapMs)
  }

  /** A send begins to wait. */
  join(): void {
    this.#waitingSends++
    this.#start()
  }

  /** It waits no longer. */
  leave(): void {
    this.#waitingSends--
  }

  whenFired(task: () => void): void {
    this.#due.add(task)
    this.#start()
  }

  #start(): void {
    if (this.#timer !== undefined) return
    this.#lastFiredMs = timers.elapsed()
    // The deadline of each waiting send keeps the process alive.
    this.#timer = timers.setInterval(() => this.#fire(), RETRY_INTERVAL_MS).unref()
  }

  #fire(): void {
    this.#blockedMs = this.blockedMs
    this.#lastFiredMs = timers.elapsed()
    const due = this.#due
    this.#due = new Set()
    for (const task of due) task()
    if (this.#waitingSends > 0 || this.#due.size > 0) return
    timers.clearInterval(this.#timer)
    this.#timer = undefined
  }
}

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

/** The time of attempts that a transport has. While it holds them back, a blocked event loop does not count. */
export class HoldClock {
  readonly #retryTimer: RetryTimer
  /** {@link RetryTimer.blockedMs} at the start of the hold. */
  #blockedBeforeMs: number | undefined = undefined
  /** For how long it has stood still in a hold that is over. */
  #stoodMs = 0
  #timer: NodeJS.Timeout | undefined = undefined
  #alarmAtMs = Infinity

  constructor(retryTimer: RetryTimer) {
    this.#retryTimer = retryTimer
  }

  get nowMs(): number {
    const standsMs = this.#blockedBeforeMs === undefined ? 0 : this.#retryTimer.blockedMs - this.#blockedBeforeMs
    return timers.now() - this.#stoodMs - standsMs
  }

  hold(): void {
    if (this.#blockedBeforeMs !== undefined) return
    this.#retryTimer.join()
    this.#blockedBeforeMs = this.#retryTimer.blockedMs
  }

  /** Ends any hold, and removes the alarm. */
  stop(): void {
    this.#clearAlarm()
    if (this.#blockedBeforeMs === undefined) return
    this.#stoodMs += this.#retryTimer.blockedMs - this.#blockedBeforeMs
    this.#blockedBeforeMs = undefined
    this.#retryTimer.leave()
  }

  /** Calls the listener once at this time, unless the alarm is already set for an earlier one. */
  alarm(atMs: number, listener: { onAlarm(): void }): void {
    if (atMs >= this.#alarmAtMs) return
    this.#clearAlarm()
    this.#alarmAtMs = atMs
    const ring = (): void => {
      this.#clearAlarm()
      // If the event loop was blocked, responses that have come in time are read first.
      timers.setImmediate(() => listener.onAlarm())
    }
    this.#timer = timers.setTimeout(ring, Math.max(0, atMs - this.nowMs))
  }

  #clearAlarm(): void {
    if (this.#timer !== undefined) timers.clearTimeout(this.#timer)
    this.#timer = undefined
    this.#alarmAtMs = Infinity
  }
}

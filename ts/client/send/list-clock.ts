import { timers } from '../../timers.js'
import type { RetryTimer } from './retry-timer.js'

/** The time of a list's sends. While the list is held, it stands still for as long as the event loop is blocked. */
export class ListClock {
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

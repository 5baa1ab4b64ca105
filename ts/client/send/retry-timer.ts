import { timers } from '../../timers.js'
import { RETRY_INTERVAL_MS } from '../retry-rule.js'

/** A longer gap between two firings means that the event loop was blocked. */
const BLOCKED_FROM_MS = 2 * RETRY_INTERVAL_MS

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

import { timers } from '../../timers.js'
import type { RateLimit } from '../config/rate-limit.js'

/** A sliding window. Unlike a token bucket, it never admits more than `max` messages in any interval. */
export class RateLimiter {
  readonly #intervalMs: number
  readonly #onAvailable: () => void
  /** A ring with the times at which the permits in use are returned, oldest first. */
  readonly #expiries: Float64Array
  #first = 0
  #used = 0
  #timer: NodeJS.Timeout | undefined

  /** @param onAvailable called when permits return after {@link available} found none */
  constructor({ max, intervalMs }: RateLimit, onAvailable: () => void) {
    this.#intervalMs = intervalMs
    this.#onAvailable = onAvailable
    this.#expiries = new Float64Array(max)
  }

  /** How many messages may start now. */
  available(): number {
    const max = this.#expiries.length
    const nowMs = timers.now()
    // The clock has whole milliseconds, so a permit returns only after its last one has passed.
    while (this.#used > 0 && this.#expiries[this.#first]! < nowMs) {
      this.#first = (this.#first + 1) % max
      this.#used--
    }
    if (this.#used === max) {
      this.#timer ??= timers.setTimeout(() => this.#elapsed(), this.#expiries[this.#first]! - nowMs).unref()
    }
    return max - this.#used
  }

  /** Whether a message may start before this time. */
  admitsBefore(endMs: number): boolean {
    return this.available() > 0 || this.#expiries[this.#first]! < endMs
  }

  /** A busy limiter returns a few permits in every millisecond, which are taken a moment later. */
  isNearlyUsed(): boolean {
    return this.available() <= this.#expiries.length / 10
  }

  /** @param count at most what {@link available} returned */
  take(count: number): void {
    const expiry = timers.now() + this.#intervalMs
    for (let i = 0; i < count; i++) this.#expiries[(this.#first + this.#used++) % this.#expiries.length] = expiry
  }

  stop(): void {
    timers.clearTimeout(this.#timer)
  }

  #elapsed(): void {
    this.#timer = undefined
    this.#onAvailable()
  }
}

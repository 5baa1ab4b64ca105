/** Wrong passwords that one address may try in a window. */
const MAX_FAILURES = 10
const WINDOW_MS = 60_000
/** Bounds the memory. While it is reached, further addresses share one allowance. */
const MAX_ADDRESSES = 10_000

/** Limits the guessing of passwords. */
export class Throttle {
  readonly #failures = new Map<string, number>()
  #windowEndMs = 0

  /** Whether an address has used up its guesses for this minute. */
  isBlocked(address: string, nowMs = performance.now()): boolean {
    if (nowMs >= this.#windowEndMs) {
      this.#failures.clear()
      this.#windowEndMs = nowMs + WINDOW_MS
    }
    return (this.#failures.get(this.#keyOf(address)) ?? 0) >= MAX_FAILURES
  }

  noteFailure(address: string): void {
    const key = this.#keyOf(address)
    this.#failures.set(key, (this.#failures.get(key) ?? 0) + 1)
  }

  #keyOf(address: string): string {
    return this.#failures.size < MAX_ADDRESSES || this.#failures.has(address) ? address : ''
  }
}

/** An exponential back-off: a delay that doubles from a minimum to a maximum, in milliseconds. */
export class Backoff {
  readonly #minMs: number
  readonly #maxMs: number
  #ms: number

  constructor(minMs: number, maxMs: number) {
    this.#minMs = minMs
    this.#maxMs = maxMs
    this.#ms = minMs
  }

  /** The current delay. */
  get ms(): number {
    return this.#ms
  }

  /** Doubles the delay, up to the maximum. */
  grow(): void {
    this.#ms = Math.min(2 * this.#ms, this.#maxMs)
  }

  /** Returns to the minimum. */
  reset(): void {
    this.#ms = this.#minMs
  }

  /** Jumps to the maximum. */
  saturate(): void {
    this.#ms = this.#maxMs
  }
}

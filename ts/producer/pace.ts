import { timers } from '../timers.js'

/** What may be in flight before anything is known about the link. It takes a second at 1 Mbit/s. */
const FIRST_BYTES = 128 * 1024

/**
 * How many bytes a link can carry in time: about as many as it has delivered in the last third of a timeout. A send
 * behind them then waits for about that third, whatever the link's speed.
 */
export class Pace {
  readonly #spanMs: number
  /** The acknowledged bytes, each of which counts less as it gets older. */
  #recentBytes = 0
  #updatedMs = timers.now()

  constructor(timeoutMs: number) {
    this.#spanMs = timeoutMs / 3
  }

  /** The most bytes to have in flight now. */
  get bytes(): number {
    this.#age()
    return FIRST_BYTES + this.#recentBytes
  }

  acknowledged(bytes: number): void {
    this.#age()
    this.#recentBytes += bytes
  }

  #age(): void {
    const nowMs = timers.now()
    if (nowMs === this.#updatedMs) return
    this.#recentBytes *= Math.exp((this.#updatedMs - nowMs) / this.#spanMs)
    this.#updatedMs = nowMs
  }
}

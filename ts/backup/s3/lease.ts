/** The time for which the holder of a lock may write. */

/**
 * A reading of both clocks. The monotonic one may stand still while a machine sleeps, and the other can be set back.
 */
export interface Moment {
  readonly monotonicMs: number
  readonly wallMs: number
}

export function now(): Moment {
  return { monotonicMs: performance.now(), wallMs: Date.now() }
}

export function msSince({ monotonicMs, wallMs }: Moment): number {
  return Math.max(performance.now() - monotonicMs, Date.now() - wallMs)
}

/** Once it has ended it stays so, because another process may have written in the meantime. */
export class Lease {
  readonly #controller = new AbortController()
  readonly #durationMs: number
  readonly #expired: Error
  #start: Moment
  #timer: NodeJS.Timeout | undefined

  /** @param expired what {@link check} throws after the time has run out */
  constructor(start: Moment, durationMs: number, expired: Error) {
    this.#start = start
    this.#durationMs = durationMs
    this.#expired = expired
    this.extend(start)
  }

  /** Aborts when the lease ends, for the requests in flight. */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** @throws Error if it has ended. The timer alone would be late after a pause of the process. */
  check(): void {
    if (msSince(this.#start) >= this.#durationMs) this.end(this.#expired)
    this.signal.throwIfAborted()
  }

  /** @param start when the renewal was sent @throws Error if it has ended */
  extend(start: Moment): void {
    this.check()
    this.#start = start
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.end(this.#expired), this.#durationMs - msSince(start)).unref()
  }

  end(reason: Error): void {
    clearTimeout(this.#timer)
    this.#controller.abort(reason)
  }
}

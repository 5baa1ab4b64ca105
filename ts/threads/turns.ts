/** Admits as many calls as there are threads. The pool has a queue too, but does not report when a task starts. */
export class Turns {
  #free: number
  readonly #waiting: { resolve(): void; reject(reason: unknown): void }[] = []

  /** @param shutdown rejects the calls that wait, so that their messages return to the broker */
  constructor(threads: number, shutdown: AbortSignal) {
    this.#free = threads
    shutdown.addEventListener('abort', () => this.#waiting.splice(0).forEach(each => each.reject(shutdown.reason)))
  }

  /** Takes a turn. Returns a promise if the caller has to wait for it. */
  take(): Promise<void> | undefined {
    if (this.#free === 0) return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }))
    this.#free--
    return undefined
  }

  release(): void {
    const next = this.#waiting.shift()
    if (next === undefined) this.#free++
    else next.resolve()
  }
}

import { timers } from '../../timers.js'

interface Watched {
  readonly waitsSinceMs: number
  timedOut: boolean
}

/** Finds listener calls that exceed `consumeTimeout`, with one timer for all workers. */
export class CallTimeouts<Worker extends Watched> {
  readonly #workers: readonly Worker[]
  readonly #timeoutMs: number
  readonly #onTimeout: (worker: Worker, heldMs: number) => void
  #timer: NodeJS.Timeout | undefined

  /** @param onTimeout called once per call; it may replace the worker in `workers` */
  constructor(workers: readonly Worker[], timeoutMs: number, onTimeout: (worker: Worker, heldMs: number) => void) {
    this.#workers = workers
    this.#timeoutMs = timeoutMs
    this.#onTimeout = onTimeout
  }

  /** A call is about to start. */
  watch(): void {
    this.#timer ??= this.#checkAfter(this.#timeoutMs)
  }

  stop(): void {
    timers.clearTimeout(this.#timer)
  }

  #checkAfter(delayMs: number): NodeJS.Timeout {
    return timers.setTimeout(() => this.#check(), delayMs).unref()
  }

  #check(): void {
    const nowMs = timers.now()
    for (const worker of this.#running()) {
      if (nowMs - worker.waitsSinceMs < this.#timeoutMs) continue
      worker.timedOut = true
      this.#onTimeout(worker, nowMs - worker.waitsSinceMs)
    }
    const oldestMs = Math.min(...this.#running().map(worker => worker.waitsSinceMs))
    this.#timer = oldestMs < Infinity ? this.#checkAfter(oldestMs + this.#timeoutMs - nowMs) : undefined
  }

  #running(): Worker[] {
    return this.#workers.filter(({ waitsSinceMs, timedOut }) => waitsSinceMs > 0 && !timedOut)
  }
}

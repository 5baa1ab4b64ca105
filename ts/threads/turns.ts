import type { CallGate } from '../consumer/listener/call-gate.js'

interface Waiter {
  readonly brokerName: string
  resolve(): void
  reject(reason: unknown): void
}

/** Admits as many calls as there are threads. The pool has a queue too, but does not report when a task starts. */
export class Turns {
  #free: number
  readonly #gate: CallGate | undefined
  readonly #waiting: Waiter[] = []

  /**
   * @param shutdown rejects the calls that wait, so that their messages return to the broker
   * @param gate that of the consumer. The job of a call that waits has not started, so a pause holds it back
   */
  constructor(threads: number, shutdown: AbortSignal, gate: CallGate | undefined) {
    this.#free = threads
    this.#gate = gate
    shutdown.addEventListener('abort', () => this.#waiting.splice(0).forEach(each => each.reject(shutdown.reason)))
    gate?.watch(() => this.#admit(), shutdown)
  }

  /** Takes a turn for a message of this broker. Returns a promise if the caller has to wait for it. */
  take(brokerName: string): Promise<void> | undefined {
    if (this.#free === 0) return new Promise((resolve, reject) => this.#waiting.push({ brokerName, resolve, reject }))
    this.#free--
    return undefined
  }

  release(): void {
    this.#free++
    this.#admit()
  }

  #admit(): void {
    while (this.#free > 0) {
      const at = this.#waiting.findIndex(({ brokerName }) => this.#gate?.admits(brokerName) !== false)
      if (at < 0) return
      this.#free--
      this.#waiting.splice(at, 1)[0]!.resolve()
    }
  }
}

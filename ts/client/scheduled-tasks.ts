import { timers } from '../timers.js'

/** Periodic background tasks. They do not keep the process alive by themselves. */
export class ScheduledTasks {
  readonly #timers = new Set<NodeJS.Timeout>()

  /** Runs a task after `firstMs` and then every `intervalMs`. It must not throw. */
  every(firstMs: number, intervalMs: number, task: () => void): void {
    const first = timers
      .setTimeout(() => {
        this.#timers.delete(first)
        this.#timers.add(timers.setInterval(task, intervalMs).unref())
        task()
      }, firstMs)
      .unref()
    this.#timers.add(first)
  }

  /** Cancels all tasks. */
  stop(): void {
    for (const timer of this.#timers) timers.clearInterval(timer)
    this.#timers.clear()
  }
}

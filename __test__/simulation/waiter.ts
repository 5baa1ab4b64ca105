import { setTimeout as sleep } from 'node:timers/promises'
import { type Rule, Violation } from './oracle/violation.js'
import type { Cluster } from './system/cluster.js'

const POLL_MS = 40

/** Waits for the system while the server's clock ticks, because the server may itself be waiting for a timer. */
export class Waiter {
  #failure: unknown

  /** @param patienceMs counts only the sleeps between polls, so a slow machine gets longer */
  constructor(
    private readonly clock: Pick<Cluster, 'advance' | 'idleTickMs'>,
    private readonly patienceMs: number
  ) {}

  /** Fails the run from outside a step, such as from a listener. */
  fail(error: unknown): void {
    this.#failure ??= error
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Polls until `problem` returns an empty text. An error counts as a problem, but a violation is final. */
  async until(rule: Rule, tickMs: number, problem: () => string | Promise<string>): Promise<void> {
    const deadline = performance.now() + 4 * this.patienceMs
    for (let sleptMs = 0; ; sleptMs += POLL_MS) {
      let text
      try {
        text = await problem()
      } catch (error) {
        if (error instanceof Violation) throw error
        text = String(error)
      }
      this.throwIfFailed()
      if (text === '') return
      if (sleptMs >= this.patienceMs || performance.now() > deadline) throw new Violation(rule, text)
      await this.clock.advance(tickMs)
      await sleep(POLL_MS)
    }
  }

  /** Awaits a call. No time passes if it is quick. */
  async during<T>(what: string, call: Promise<T>): Promise<T> {
    const settled = Promise.allSettled([call]).then(() => '')
    await this.until('available', this.clock.idleTickMs, () =>
      Promise.race([settled, sleep(3 * POLL_MS, `${what} hangs`)])
    )
    return call
  }

  /**
   * Awaits a long call while the server's time does not outrun the client's, which would excuse duplicates.
   *
   * @returns the longest time between two polls, each of which needs this process and the servers to run
   */
  async inRealTime(what: string, call: Promise<unknown>): Promise<number> {
    let problem = `${what} hangs`
    void Promise.allSettled([call]).then(() => (problem = ''))
    let polledAt = performance.now()
    let longestMs = 0
    await this.until('available', Math.min(this.clock.idleTickMs, POLL_MS), () => {
      longestMs = Math.max(longestMs, performance.now() - polledAt)
      polledAt = performance.now()
      return problem
    })
    await call
    return longestMs
  }

  /** Repeats an idempotent call until it succeeds. */
  async retry<T>(what: string, call: () => Promise<T>): Promise<T> {
    let result: T
    await this.until('available', this.clock.idleTickMs, async () => {
      try {
        result = await this.during(what, call())
        return ''
      } catch (error) {
        if (error instanceof Violation) throw error
        return `${what}: ${String(error)}`
      }
    })
    return result!
  }
}

import { timers } from '../timers.js'

/** How often queues are shared out when nothing happens. */
const LONGEST_WAIT_MS = 20_000
/**
 * When they are shared out again after a round that did not settle, or that something had called for; then the waits double.
 * Brokers may be set not to tell of changes, and one that was asked may have heard of a member later than the one that told.
 */
const SHORTEST_WAIT_MS = 1_000
/**
 * Two rounds are at least so far apart: twice as far while they follow each other so closely. The longest must be well below the
 * time that a member has to let its queues go (`consumer/queues/hand-over.ts`).
 */
const SHORTEST_REST_MS = 5
const LONGEST_REST_MS = 160

/**
 * Repeats a rebalance round: every 20 s, and at once after `wakeup()` (`impl/consumer/RebalanceService.java#run`). Java lets a
 * second pass between two rounds, so that a member hears too late of one that joins soon after it.
 */
export class RebalanceService {
  readonly #round: () => Promise<boolean>
  #timer: NodeJS.Timeout | undefined
  #running: Promise<void> | undefined
  #wokenWhileRunning = false
  #stopped = true
  #lastMs = 0
  #restMs = SHORTEST_REST_MS
  #waitMs = LONGEST_WAIT_MS

  /** @param round does one round, returns whether everything settled, and never rejects */
  constructor(round: () => Promise<boolean>) {
    this.#round = round
  }

  /** Begins to wait; from now on the process stays alive. */
  start(): void {
    if (!this.#stopped) return
    this.#stopped = false
    this.#lastMs = -Infinity
    this.#wait(LONGEST_WAIT_MS)
  }

  /** A round is wanted now; it comes at once, or a moment after the last. */
  wakeup(): void {
    if (this.#stopped) return
    this.#waitMs = SHORTEST_WAIT_MS
    if (this.#running !== undefined) {
      this.#wokenWhileRunning = true
      return
    }
    this.#waitForRest()
  }

  /** No more rounds; settles when the one that is going on has ended. */
  async stop(): Promise<void> {
    this.#stopped = true
    timers.clearTimeout(this.#timer)
    await this.#running
  }

  #waitForRest(): void {
    this.#wait(Math.max(0, this.#lastMs + this.#restMs - timers.now()))
  }

  #wait(ms: number): void {
    timers.clearTimeout(this.#timer)
    this.#timer = timers.setTimeout(() => {
      this.#running = this.#run()
    }, ms)
  }

  async #run(): Promise<void> {
    this.#wokenWhileRunning = false
    const isQuiet = timers.now() - this.#lastMs > 2 * this.#restMs
    this.#restMs = isQuiet ? SHORTEST_REST_MS : Math.min(2 * this.#restMs, LONGEST_REST_MS)
    const balanced = await this.#round()
    this.#lastMs = timers.now()
    this.#running = undefined
    if (this.#stopped) return
    if (this.#wokenWhileRunning) {
      this.#waitForRest()
      return
    }
    this.#wait(balanced ? this.#waitMs : SHORTEST_WAIT_MS)
    this.#waitMs = Math.min(2 * this.#waitMs, LONGEST_WAIT_MS)
  }
}

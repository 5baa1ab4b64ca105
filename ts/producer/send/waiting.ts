import { RETRY_INTERVAL_MS } from '../../client/retry-rule.js'
import type { RocketMQError } from '../../errors.js'
import { timers } from '../../timers.js'
import { waitsForBroker } from './failover.js'

/** A send that may have to wait. */
export interface WaitingSend {
  /** Increases with each send that enters a queue's line. Sends fail in any order, and resume in this one. */
  readonly serial: number
  /** Why its last attempt failed. */
  readonly lastError: RocketMQError | undefined
}

/** The continuations of a waiting send. */
interface Waiter {
  readonly send: WaitingSend
  readonly tryAgain: () => void
  readonly giveUp: () => void
  /** Its retry is in flight, and it keeps its position in case that fails. */
  looking: boolean
}

/**
 * A producer's sends that wait for a broker or a topic's route to come back. Of those that wait for the same one, one
 * retries every 100 ms, and all resume when it gets through. The cost of an outage is therefore independent of the
 * number of sends.
 */
export class WaitingSends {
  readonly #waiters = new Map<string, Map<WaitingSend, Waiter>>()
  /** The groups of waiters from which a send has failed. */
  readonly #withGap = new WeakSet<object>()
  #timer: NodeJS.Timeout | undefined
  #over = false

  /** Whether there are any. */
  get any(): boolean {
    return this.#waiters.size > 0
  }

  /** Whether waiting is disabled. */
  get isOver(): boolean {
    return this.#over
  }

  /**
   * Makes a send wait for `what`. The send enforces its own timeout.
   *
   * @param giveUp called when waiting is disabled, possibly immediately
   */
  add(what: string, send: WaitingSend, tryAgain: () => void, giveUp: () => void): void {
    if (this.#over) {
      giveUp()
      return
    }
    let waiters = this.#waiters.get(what)
    if (waiters === undefined) this.#waiters.set(what, (waiters = new Map()))
    waiters.set(send, { send, tryAgain, giveUp, looking: false })
    this.#timer ??= timers.setInterval(() => this.#retry(), RETRY_INTERVAL_MS)
  }

  /**
   * The failure that makes sends wait for `what`, if a new send should wait behind them. It should not once one of them
   * has failed: the oldest ones then may never have enough time left to find out that the broker is back.
   */
  outageOf(what: string): RocketMQError | undefined {
    const waiters = this.#waiters.get(what)
    if (waiters === undefined || this.#withGap.has(waiters)) return undefined
    for (const { lastError } of waiters.keys())
      if (lastError !== undefined && waitsForBroker(lastError)) return lastError
    return undefined
  }

  /** `what` is available again: resumes all its waiters. */
  back(what: string): void {
    const waiters = this.#waiters.get(what)
    if (waiters === undefined) return
    this.#waiters.delete(what)
    this.#stopWhenEmpty()
    for (const waiter of resting(waiters)) waiter.tryAgain()
  }

  /** Removes a completed send. */
  ended(send: WaitingSend): void {
    for (const [what, waiters] of this.#waiters) {
      if (!waiters.delete(send)) continue
      if (waiters.size === 0) this.#waiters.delete(what)
      else this.#withGap.add(waiters)
    }
    this.#stopWhenEmpty()
  }

  /** Disables waiting, for current and future sends. */
  end(): void {
    this.#over = true
    const all = [...this.#waiters.values()].flatMap(waiters => [...waiters.values()])
    this.#waiters.clear()
    this.#stopWhenEmpty()
    for (const waiter of all) if (!waiter.looking) waiter.giveUp()
  }

  #retry(): void {
    for (const waiters of this.#waiters.values()) {
      const [first] = resting(waiters)
      if (first === undefined) continue
      first.looking = true
      first.tryAgain()
    }
  }

  #stopWhenEmpty(): void {
    if (this.#waiters.size > 0) return
    timers.clearInterval(this.#timer)
    this.#timer = undefined
  }
}

/** The waiters without a retry in flight, in call order. */
function resting(waiters: ReadonlyMap<WaitingSend, Waiter>): Waiter[] {
  return [...waiters.values()].filter(({ looking }) => !looking).sort((a, b) => a.send.serial - b.send.serial)
}

import { LOOK_AGAIN_MS } from '../../client/retry-rule.js'
import type { RocketMQError } from '../../errors.js'
import { timers } from '../../timers.js'
import { waitsForBroker } from './failover.js'

/** A send that may have to wait. */
export interface WaitingSend {
  /** Grows with each call. Sends fail in any order, and go on in this one. */
  readonly serial: number
  /** Why its last attempt failed. */
  readonly lastError: RocketMQError | undefined
}

/** What a send that waits does next. */
interface Waiter {
  readonly send: WaitingSend
  readonly tryAgain: () => void
  readonly giveUp: () => void
  /** It is on its way, and has kept its place for the case that it comes back. */
  looking: boolean
}

/**
 * The sends of a producer that found nobody to take them: they wait for a broker, or the route of a topic, to come back. Of those
 * that wait for the same one looks again every 100 ms, and when it gets through all go: an outage costs the same whatever
 * the number of sends.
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

  /**
   * Lets a send wait for `what`; it looks after its own time.
   *
   * @param giveUp called when nobody waits any more, maybe at once
   */
  add(what: string, send: WaitingSend, tryAgain: () => void, giveUp: () => void): void {
    if (this.#over) {
      giveUp()
      return
    }
    let waiters = this.#waiters.get(what)
    if (waiters === undefined) this.#waiters.set(what, (waiters = new Map()))
    waiters.set(send, { send, tryAgain, giveUp, looking: false })
    this.#timer ??= timers.setInterval(() => this.#look(), LOOK_AGAIN_MS)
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

  /** What they waited for is there: all go. */
  back(what: string): void {
    const waiters = this.#waiters.get(what)
    if (waiters === undefined) return
    this.#waiters.delete(what)
    this.#stopWhenEmpty()
    for (const waiter of resting(waiters)) waiter.tryAgain()
  }

  /** A send has ended, and waits for nothing more. */
  ended(send: WaitingSend): void {
    for (const [what, waiters] of this.#waiters) {
      if (!waiters.delete(send)) continue
      if (waiters.size === 0) this.#waiters.delete(what)
      else this.#withGap.add(waiters)
    }
    this.#stopWhenEmpty()
  }

  /** Nobody waits any more, from now on. */
  end(): void {
    this.#over = true
    const all = [...this.#waiters.values()].flatMap(waiters => [...waiters.values()])
    this.#waiters.clear()
    this.#stopWhenEmpty()
    for (const waiter of all) if (!waiter.looking) waiter.giveUp()
  }

  #look(): void {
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

/** The waiters that are not on their way, in the order of the calls. */
function resting(waiters: ReadonlyMap<WaitingSend, Waiter>): Waiter[] {
  return [...waiters.values()].filter(({ looking }) => !looking).sort((a, b) => a.send.serial - b.send.serial)
}

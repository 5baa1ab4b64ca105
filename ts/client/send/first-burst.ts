import { timers } from '../../timers.js'
import { Gate } from './gate.js'

/** So many sends leave without waiting. A whole burst of single requests could overrun Apache's broker. */
const FIRST_SENDS = 8
/** If the first responses take longer, the waiting sends leave without lists. */
const MAX_WAIT_MS = 250

/** Holds the first burst of a topic to a broker, until it is known whether its sends can leave in lists. */
export class FirstBurst {
  /** How many have left by themselves. */
  sends = 0
  hasStored = false
  readonly #gate = new Gate(() => this.#isOver || this.sends < FIRST_SENDS)
  #timer: NodeJS.Timeout | undefined
  #isOver = false

  /** @param address of the broker's master */
  constructor(readonly address: string) {}

  get isWaiting(): boolean {
    return this.#timer !== undefined
  }

  /** The gate at which a further send has to wait, if it has to. */
  closedGate(): Gate | undefined {
    if (this.#isOver || this.#gate.isOpen) return undefined
    this.#timer ??= timers.setTimeout(() => this.end(), MAX_WAIT_MS).unref()
    return this.#gate
  }

  end(): void {
    timers.clearTimeout(this.#timer)
    this.#timer = undefined
    this.#isOver = true
    this.#gate.check()
  }
}

import { MAX_POP_MESSAGES } from '../pop/requests.js'

/** For how long a lite topic should keep a worker before the next one gets it. */
const TURN_MS = 20

/** A turn of the right size often takes a little longer than planned, which is not worth a request to the broker. */
export const OVERRUN_MS = 2 * TURN_MS

/** How much the earlier turns still count after each new one. */
const DECAY = 0.75

/**
 * How many messages of one lite topic to ask for: as many as the member has lately finished in {@link TURN_MS}. So slow
 * jobs alternate singly, and quick streams keep their batches. It goes by the average of all lite topics, because
 * the member does not know which one a pop will bring. A slow one among quick ones thus overruns its turn.
 */
export class TurnSize {
  // The first turn has one message, because nothing is known of the listener yet.
  #finished = 1
  #spentMs = TURN_MS

  /** From 1 to 32. */
  get count(): number {
    if (this.#finished === 0) return 1
    const count = Math.floor((TURN_MS * this.#finished) / this.#spentMs)
    return Math.min(Math.max(count, 1), MAX_POP_MESSAGES)
  }

  record(finished: number, spentMs: number): void {
    this.#finished = this.#finished * DECAY + finished
    this.#spentMs = this.#spentMs * DECAY + spentMs
  }

  /**
   * A turn that ends in a wait counts as a whole one. Otherwise waiting lite topics would be fetched in full batches.
   */
  recordWait(finished: number, spentMs: number): void {
    this.record(finished, Math.max(spentMs, TURN_MS))
  }
}

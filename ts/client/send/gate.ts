import { SOON } from '../../timers.js'

/** Lets those who wait for room go on in the order of their arrival. */
export class Gate {
  /** Set while it calls those who wait. */
  isWaking = false
  readonly #hasRoom: () => boolean
  readonly #waiting = new Set<() => void>()
  #isScheduled = false

  constructor(hasRoom: () => boolean) {
    this.#hasRoom = hasRoom
  }

  /** Whether there is room, and nobody else has waited for it. */
  get isOpen(): boolean {
    return (this.#waiting.size === 0 || this.isWaking) && this.#hasRoom()
  }

  wait(wake: () => void): void {
    this.#waiting.add(wake)
  }

  forget(wake: () => void): void {
    this.#waiting.delete(wake)
  }

  /**
   * There may be room now. Nobody is called at once, because the caller may be in the middle of a send queue or a
   * batch.
   */
  check(): void {
    if (this.#waiting.size === 0 || this.#isScheduled) return
    this.#isScheduled = true
    void SOON.then(() => this.#wake())
  }

  #wake(): void {
    this.#isScheduled = false
    this.isWaking = true
    for (const wake of this.#waiting) {
      if (!this.#hasRoom()) break
      this.#waiting.delete(wake)
      wake()
    }
    this.isWaking = false
  }
}

import { setMaxListeners } from 'node:events'
import { abortable } from '../../client/abortable.js'
import type { ProcessQueue } from './process-queue.js'
import { timers } from '../../timers.js'

/** Counts what is in flight with messages, calls of a listener and messages on their way back, so that one can wait for its end. */
export class InFlight {
  #count = 0
  #onDrained: (() => void) | undefined
  readonly #ending = new AbortController()
  /** Fires when its end is waited for. */
  readonly signal: AbortSignal = this.#ending.signal

  constructor() {
    // All calls of the listener share the signal, and Node.js warns of a leak when more than ten wait on it.
    setMaxListeners(0, this.signal)
  }

  began(queue: ProcessQueue): void {
    this.#count++
    queue.began()
  }

  ended(queue: ProcessQueue): void {
    queue.ended()
    this.#count--
    if (this.#count === 0) this.#onDrained?.()
  }

  /**
   * Waits for the end of everything.
   *
   * @returns whether that came within `deadlineMs`
   * @throws AbortedError when the signal fires first
   */
  async drain(deadlineMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    this.#ending.abort()
    if (this.#count === 0) return true
    let timer: NodeJS.Timeout | undefined
    const ended = new Promise<boolean>(resolve => {
      timer = timers.setTimeout(() => resolve(false), deadlineMs)
      this.#onDrained = () => resolve(true)
    })
    try {
      return await abortable('waiting for the listener', ended, signal)
    } finally {
      timers.clearTimeout(timer)
    }
  }
}

import { setMaxListeners } from 'node:events'
import { abortable } from '../../abort-listeners.js'
import type { HeldMessages } from './arrivals.js'
import { timers } from '../../timers.js'
import type { Frame } from './call-stack.js'

let instances = 0

/** Counts listener calls and send-backs in flight, so that they can be drained. */
export class InFlight {
  #count = 0
  /** Listener calls that await the shutdown. */
  #awaitingShutdown: (() => void)[] = []
  #onDrained: (() => void) | undefined
  readonly #ending = new AbortController()
  readonly #drained = new AbortController()
  /** Fires when the drain starts. */
  readonly signal: AbortSignal = this.#ending.signal
  /** Fires when the drain has stopped waiting. */
  readonly drainedSignal: AbortSignal = this.#drained.signal

  /** The function name that marks the listener calls of this consumer in async stack traces. */
  readonly frameName = `rocketmqListener${++instances}`

  constructor() {
    // All calls of the listener share the signal, and Node.js warns of a leak when more than ten wait on it.
    setMaxListeners(0, this.signal)
  }

  began(queue: HeldMessages): void {
    this.#count++
    queue.began()
  }

  ended(queue: HeldMessages): void {
    queue.ended()
    this.#count--
    if (this.#count === 0) this.#onDrained?.()
    if (this.#awaitingShutdown.length > 0) this.#releaseCallers()
  }

  /** See `Arrivals.drainOthers`. */
  drainOthers(callers: readonly Frame[]): Promise<void> | undefined {
    if (!callers.some(({ name }) => name === this.frameName)) return undefined
    return new Promise(resolve => {
      this.#awaitingShutdown.push(resolve)
      this.#releaseCallers()
    })
  }

  #releaseCallers(): void {
    if (this.#count <= this.#awaitingShutdown.length) for (const release of this.#awaitingShutdown.splice(0)) release()
  }

  /**
   * Waits for all work in flight.
   *
   * @param starting ends when no further work will begin
   * @returns whether it finished within `deadlineMs`
   * @throws AbortedError when the signal fires first
   */
  async drain(deadlineMs: number, signal: AbortSignal | undefined, starting?: Promise<unknown>): Promise<boolean> {
    this.#ending.abort()
    try {
      const drained = starting?.then(() => this.#whenIdle()) ?? this.#whenIdle()
      return drained === undefined || (await endsWithin(deadlineMs, drained, signal))
    } finally {
      this.#drained.abort()
    }
  }

  /** Undefined if nothing is in flight. */
  #whenIdle(): Promise<void> | undefined {
    return this.#count === 0 ? undefined : new Promise(resolve => (this.#onDrained = resolve))
  }
}

/** Whether the work of the application ends in time. @throws AbortedError when the signal fires first */
export function endsWithin(deadlineMs: number, work: Promise<unknown>, signal?: AbortSignal): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined
  const timeout = new Promise<boolean>(resolve => (timer = timers.setTimeout(resolve, deadlineMs, false)))
  const ended = Promise.race([work.then(() => true), timeout])
  return abortable('waiting for the listener', ended, signal).finally(() => timers.clearTimeout(timer))
}

/** The loops of a store that wait for new messages. */
import { listenToAbort, stopListening } from '../abort-listeners.js'

/** What a loop over the commit log waits for. */
export const ANY_QUEUE = ''

/** What a loop over one queue waits for. */
export function keyOfQueue(topic: string, queueId: number): string {
  return `${topic}/${queueId}`
}

export class Followers {
  /** By key, so that a put wakes only the loops that it concerns. */
  readonly #waiting = new Map<string, Set<() => void>>()

  get isEmpty(): boolean {
    return this.#waiting.size === 0
  }

  /** Resolves when the key is woken, or the signal fires. */
  async wait(key: string, signal: AbortSignal | undefined): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const listener = { handleAbort: resolve }
    const ofKey = this.#waiting.get(key) ?? new Set()
    this.#waiting.set(key, ofKey.add(resolve))
    if (signal !== undefined) listenToAbort(signal, listener)
    await promise
    if (signal !== undefined) stopListening(signal, listener)
    ofKey.delete(resolve)
    if (ofKey.size === 0 && this.#waiting.get(key) === ofKey) this.#waiting.delete(key)
  }

  /** Wakes the loops of a queue and of the log. They go on only after the current tick. */
  wakeFor(topic: string, queueId: number): void {
    this.#wake(keyOfQueue(topic, queueId))
    this.#wake(ANY_QUEUE)
  }

  wakeAll(): void {
    for (const key of this.#waiting.keys()) this.#wake(key)
  }

  #wake(key: string): void {
    const ofKey = this.#waiting.get(key)
    if (ofKey === undefined) return
    this.#waiting.delete(key)
    for (const resolve of ofKey) resolve()
  }
}

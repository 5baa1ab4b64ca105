/** A reader that can be told to try again. */
interface Waiter {
  read(): void
}

/**
 * The limit on the bytes of all queues of a member: the responses that have unfinished messages, and those that are expected. Each
 * queue has its share of the limit too, but a share can be smaller than one message.
 */
export class MemoryLimit {
  readonly #limitBytes: number
  #usedBytes = 0
  /** Oldest first, so that a busy queue cannot keep the room that it frees. */
  readonly #waiting = new Set<Waiter>()

  constructor(limitBytes = Infinity) {
    this.#limitBytes = limitBytes
  }

  get isSet(): boolean {
    return this.#limitBytes < Infinity
  }

  /** A pull may begin until then, whatever its size. So a message that is larger than the limit arrives too. */
  get isReached(): boolean {
    return this.#usedBytes >= this.#limitBytes
  }

  add(bytes: number): void {
    this.#usedBytes += bytes
  }

  release(bytes: number): void {
    this.#usedBytes -= bytes
    for (const waiter of this.#waiting) {
      if (this.isReached) return
      this.#waiting.delete(waiter)
      waiter.read()
    }
  }

  /** Calls the waiter's `read()` once there is room. It keeps its place if it waits already. */
  wait(waiter: Waiter): void {
    this.#waiting.add(waiter)
  }

  stopWaiting(waiter: Waiter): void {
    this.#waiting.delete(waiter)
  }
}

import type { MessageQueue } from '../../message/message-queue.js'
import { IdleMap } from '../../client/idle-map.js'

/** The part of the limit by which topics that hold nothing may pass it. */
const HEADROOM = 0.25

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
  readonly #bytesByTopic = new IdleMap<number>({ keeps: bytes => bytes > 0 })
  /** By broker: the number of pulls whose responses are counted in advance. */
  readonly #reservations = new Map<string, number>()
  /** Oldest first, so that a busy queue cannot keep the room that it frees. */
  readonly #waiting = new Set<Waiter>()

  constructor(limitBytes = Infinity) {
    this.#limitBytes = limitBytes
  }

  get isSet(): boolean {
    return this.#limitBytes < Infinity
  }

  get isReached(): boolean {
    return this.#usedBytes >= this.#limitBytes
  }

  /**
   * Whether a queue may begin a pull, whatever its size. So a message that is larger than the limit arrives too.
   *
   * The memory may be taken by messages that fail again and again, or be reserved for a broker that hangs. That must not stop the
   * other queues, so one that holds nothing may always fetch work for a worker that has none. Nor must one
   * topic's backlog keep another topic from its turns, so there is some headroom for a topic that holds nothing.
   */
  admits({ topic, brokerName }: MessageQueue, holdsNothing: boolean, idleWorkers: number): boolean {
    if (!this.isReached) return true
    if (holdsNothing && idleWorkers > (this.#reservations.get(brokerName) ?? 0)) return true
    return (this.#bytesByTopic.get(topic) ?? 0) === 0 && this.#usedBytes < this.#limitBytes * (1 + HEADROOM)
  }

  /** Counts a response in advance. Returns the function that ends that. */
  reserve({ topic, brokerName }: MessageQueue, bytes: number): () => void {
    this.#reservations.set(brokerName, (this.#reservations.get(brokerName) ?? 0) + 1)
    this.add(topic, bytes)
    return () => {
      this.#reservations.set(brokerName, this.#reservations.get(brokerName)! - 1)
      this.release(topic, bytes)
    }
  }

  add(topic: string, bytes: number): void {
    this.#usedBytes += bytes
    if (this.isSet) this.#bytesByTopic.set(topic, (this.#bytesByTopic.get(topic) ?? 0) + bytes)
  }

  release(topic: string, bytes: number): void {
    this.add(topic, -bytes)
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

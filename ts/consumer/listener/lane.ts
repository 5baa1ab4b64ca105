import type { MessageExt } from '../../message/message-ext.js'
import type { HeldMessages } from '../queues/arrivals.js'

/** The list is compacted after this many committed messages. */
const COMPACT_AFTER = 256

/** Messages of a queue that are consumed in order, one listener call at a time. */
export class OrderlyLane {
  readonly processQueue: HeldMessages
  /** Unique among lanes; undefined for unordered messages. */
  readonly id: string | undefined
  /** Whether a call is in flight or scheduled, possibly after a delay. No other call may start meanwhile. */
  busy = false
  /** Set while it waits for a retry. */
  pause: NodeJS.Timeout | undefined
  /** Replaces this lane, once it is free, after its queue's reader has restarted. */
  successor: OrderlyLane | undefined
  #messages: MessageExt[] = []
  /** Messages from here up to `#next` were delivered and are not committed. */
  #first = 0
  #next = 0

  constructor(processQueue: HeldMessages, id: string | undefined) {
    this.processQueue = processQueue
    this.id = id
  }

  /** Whether there are messages for the listener. */
  get waits(): boolean {
    return this.#next < this.#messages.length
  }

  /** Whether all messages are committed. */
  get empty(): boolean {
    return this.#first === this.#messages.length
  }

  add(message: MessageExt): void {
    this.#messages.push(message)
  }

  /** Takes the next messages for the listener. */
  take(count: number): MessageExt[] {
    const taken = this.#messages.slice(this.#next, this.#next + count)
    this.#next += taken.length
    return taken
  }

  /** Commits and returns all messages that were taken. */
  commit(): MessageExt[] {
    const done = this.#messages.slice(this.#first, this.#next)
    this.#first = this.#next
    if (this.#first === this.#messages.length || this.#first >= COMPACT_AFTER) {
      this.#messages = this.#messages.slice(this.#first)
      this.#first = 0
      this.#next = 0
    }
    return done
  }

  /** Requeues these messages of the last batch, and discards the rest of that batch. */
  again(messages: readonly MessageExt[], taken: number): void {
    this.#next -= taken
    this.#messages.splice(this.#next, taken, ...messages)
  }

  /** Requeues all uncommitted messages. */
  rollback(): void {
    this.#next = this.#first
  }
}

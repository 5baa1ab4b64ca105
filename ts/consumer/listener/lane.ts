import type { MessageExt } from '../../message/message-ext.js'
import type { ProcessQueue } from '../queues/process-queue.js'

/** So many committed messages may stand before the others until the list is copied without them. */
const COMPACT_AFTER = 256

/** Messages of a queue that are consumed in their order, one call of the listener after another. */
export class Lane {
  readonly processQueue: ProcessQueue
  /** Its name among all lanes; undefined for messages that have no order with others. */
  readonly id: string | undefined
  /** Whether a call is in flight or will be, now or after a pause: nobody else is to begin one. */
  busy = false
  /** Takes the place of this one, whose queue is read anew, when it would go on. */
  successor: Lane | undefined
  #messages: MessageExt[] = []
  /** Those from here up to `#next` were given to the listener and are not committed. */
  #first = 0
  #next = 0

  constructor(processQueue: ProcessQueue, id: string | undefined) {
    this.processQueue = processQueue
    this.id = id
  }

  /** Whether there are messages for the listener. */
  get waits(): boolean {
    return this.#next < this.#messages.length
  }

  /** Whether nothing is left that may still be given to the listener. */
  get empty(): boolean {
    return this.#first === this.#messages.length
  }

  add(message: MessageExt): void {
    this.#messages.push(message)
  }

  /** The next ones for the listener. */
  take(count: number): MessageExt[] {
    const taken = this.#messages.slice(this.#next, this.#next + count)
    this.#next += taken.length
    return taken
  }

  /** Everything that was taken is done; this is all of it. */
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

  /** These, of those taken last, are redelivered; others that were taken with them are gone. */
  again(messages: readonly MessageExt[], taken: number): void {
    this.#next -= taken
    this.#messages.splice(this.#next, taken, ...messages)
  }

  /** Everything that was taken and not committed is redelivered. */
  rollback(): void {
    this.#next = this.#first
  }
}

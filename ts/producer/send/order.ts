import type { MessageQueue } from '../../message/message-queue.js'

/** A send that has chosen its queue, and waits for earlier sends to it. */
export interface HeldSend {
  /** Whether it can start once it is first in line. */
  readonly ready: boolean
  /** Starts it; never throws. */
  go(): void
}

/**
 * Keeps a producer's sends to each queue in call order while bodies are compressed off the main thread: later sends to
 * the same queue wait for a large message. Empty while no send is held.
 */
export class SendOrder {
  readonly #held = new Map<string, HeldSend[]>()

  /** Whether nothing is held. */
  get empty(): boolean {
    return this.#held.size === 0
  }

  /** Whether a send to this queue has to wait. */
  holds(mq: MessageQueue): boolean {
    return this.#held.has(mq.key)
  }

  /** Queues a send behind those already held for its queue. */
  hold(mq: MessageQueue, send: HeldSend): void {
    const held = this.#held.get(mq.key)
    if (held === undefined) this.#held.set(mq.key, [send])
    else held.push(send)
  }

  /** Starts the ready sends at the head of the line. */
  release(mq: MessageQueue): void {
    const held = this.#held.get(mq.key)
    if (held === undefined) return
    const stop = held.findIndex(send => !send.ready)
    const ready = stop < 0 ? held : held.splice(0, stop)
    if (stop < 0) this.#held.delete(mq.key)
    for (const send of ready) send.go()
  }
}

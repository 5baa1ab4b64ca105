import type { MessageQueue } from '../../message/message-queue.js'

/** A send that has chosen its queue, and waits for earlier sends to it. */
export interface HeldSend {
  /** Increases with each send that enters a line. */
  readonly serial: number
  /** Whether it can start once it is first in line. */
  readonly ready: boolean
  /** Starts it; never throws. */
  go(): void
}

/** An automatic batch that still takes messages. */
export interface OpenBatch {
  /** Makes it a send, which enters the line; never throws. */
  launch(): void
}

/**
 * The line of sends for each queue, which keeps them in call order. Every form of send enters it once its queue is known, and waits
 * there while it or an earlier one is compressed or needs the broker's version. The end of a line may be an open batch, which whatever
 * comes next closes.
 */
export class SendLines {
  readonly #held = new Map<string, HeldSend[]>()
  readonly #open = new Map<string, OpenBatch>()

  /** Returns whether the send may start now. Otherwise it is held, and started by {@link release}. */
  enter(mq: MessageQueue, send: HeldSend): boolean {
    if (this.#open.size > 0) this.#open.get(mq.key)?.launch()
    const held = this.#held.size > 0 ? this.#held.get(mq.key) : undefined
    if (held !== undefined) held.push(send)
    else if (!send.ready) this.#held.set(mq.key, [send])
    else return true
    return false
  }

  /** Like {@link enter}, for a retry: it goes ahead of the later sends, and of the open batch. */
  reenter(mq: MessageQueue, send: HeldSend): boolean {
    const held = this.#held.get(mq.key) ?? []
    const position = held.findLastIndex(other => other.serial < send.serial) + 1
    if (position === 0 && send.ready) return true
    held.splice(position, 0, send)
    this.#held.set(mq.key, held)
    return false
  }

  /** Puts a batch at the end of the line, until it is {@link closed}. */
  open(mq: MessageQueue, batch: OpenBatch): void {
    this.#open.get(mq.key)?.launch()
    this.#open.set(mq.key, batch)
  }

  /** The open batch of this queue takes no more messages. */
  closed(mq: MessageQueue): void {
    this.#open.delete(mq.key)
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

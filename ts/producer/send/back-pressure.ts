import { BusyError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { ProducerConfig } from '../options.js'
import type { PendingSend } from './pending-send.js'
import type { ChooseQueue } from './sender.js'
import { timers } from '../../timers.js'

/** The arguments of a queued send. */
interface Waiting {
  readonly mq: MessageQueue | undefined
  readonly choose: ChooseQueue | undefined
  readonly timer: NodeJS.Timeout
}

/**
 * Bounds what a producer has in flight, in sends and in bytes
 * (`impl/producer/DefaultMQProducerImpl.java#executeAsyncMessageSend`). Below the limits the overhead is negligible.
 */
export class BackPressure {
  readonly #maxSends: number
  readonly #maxBytes: number
  readonly #waits: boolean
  /** In FIFO order. */
  readonly #waiting = new Map<PendingSend, Waiting>()
  #sends = 0
  #bytes = 0
  #admitting = false

  constructor(config: ProducerConfig) {
    const bounded = config.enableBackpressureForAsyncMode
    this.#maxSends = bounded ? config.backPressureForAsyncSendNum : Infinity
    this.#maxBytes = bounded ? config.backPressureForAsyncSendSize : Infinity
    this.#waits = config.onBackPressure === 'wait'
  }

  /** Whether the next send would have to wait. */
  get full(): boolean {
    return this.#waiting.size > 0 || this.#atLimit
  }

  /** Starts a send, or queues it at the limits; the wait counts towards `timeoutMs`. */
  begin(send: PendingSend, timeoutMs: number, mq: MessageQueue | undefined, choose: ChooseQueue | undefined): void {
    if (this.full) this.#refuseOrWait(send, timeoutMs, mq, choose)
    else this.start(send, mq, choose)
  }

  /** Starts a send whatever the limits are. */
  start(send: PendingSend, mq: MessageQueue | undefined, choose: ChooseQueue | undefined): void {
    this.#admit(send)
    if (mq === undefined) send.start(choose)
    else send.startTo(mq)
  }

  /** Called when a send completes, whether it was queued or in flight. */
  ended(send: PendingSend): void {
    if (send.admittedBytes < 0) {
      timers.clearTimeout(this.#waiting.get(send)?.timer)
      this.#waiting.delete(send)
      return
    }
    this.#sends--
    this.#bytes -= send.admittedBytes
    if (this.#waiting.size === 0 || this.#admitting) return
    this.#admitting = true
    // Not at once: a one-way send ends while its line is being released, and the rest of that line comes first.
    void Promise.resolve().then(() => this.#admitWaiting())
  }

  get #atLimit(): boolean {
    return this.#sends >= this.#maxSends || this.#bytes >= this.#maxBytes
  }

  #admit(send: PendingSend): void {
    // Its body may be compressed later.
    send.admittedBytes = send.body.length
    this.#sends++
    this.#bytes += send.admittedBytes
  }

  #refuseOrWait(
    send: PendingSend,
    timeoutMs: number,
    mq: MessageQueue | undefined,
    choose: ChooseQueue | undefined
  ): void {
    if (this.#waits) {
      const fail = (): void => send.fail(this.#busy(`waited ${timeoutMs} ms under back-pressure`))
      this.#waiting.set(send, { mq, choose, timer: timers.setTimeout(fail, timeoutMs) })
    } else {
      // Callbacks are never called synchronously.
      void Promise.resolve().then(() => send.fail(this.#busy('was rejected')))
    }
  }

  /** A send that fails while it starts frees its capacity for the next iteration of this loop. */
  #admitWaiting(): void {
    for (const [send, { mq, choose, timer }] of this.#waiting) {
      if (this.#atLimit) break
      timers.clearTimeout(timer)
      this.#waiting.delete(send)
      this.#admit(send)
      send.startLate(mq, choose)
    }
    this.#admitting = false
  }

  #busy(what: string): BusyError {
    return new BusyError(
      `the send ${what}: ${this.#sends} sends with ${this.#bytes} bytes are in flight; the limits are ` +
        `backPressureForAsyncSendNum ${this.#maxSends} and backPressureForAsyncSendSize ${this.#maxBytes}`
    )
  }
}

import { BusyError } from '../../errors.js'
import { SOON } from '../../timers.js'

/** The options of a producer that limit it. `ProducerOptions` describes them. */
export interface BackPressureSettings {
  readonly enableBackpressureForAsyncMode: boolean
  readonly backPressureForAsyncSendNum: number
  readonly backPressureForAsyncSendSize: number
  readonly onBackPressure: 'wait' | 'fail'
}

interface WaitingSend {
  /** It has room, and calls {@link BackPressure.admit}. */
  start(): void
}

/**
 * Bounds what a producer has in flight, in sends and in bytes
 * (`impl/producer/DefaultMQProducerImpl.java#executeAsyncMessageSend`).
 */
export class BackPressure {
  readonly #maxSends: number
  readonly #maxBytes: number
  readonly #waits: boolean
  /** In the order of the calls. */
  readonly #waiting = new Set<WaitingSend>()
  #sends = 0
  #bytes = 0
  #isAdmitting = false

  /** Without settings there is no limit. */
  constructor(settings?: BackPressureSettings) {
    const isBounded = settings?.enableBackpressureForAsyncMode === true
    this.#maxSends = isBounded ? settings.backPressureForAsyncSendNum : Infinity
    this.#maxBytes = isBounded ? settings.backPressureForAsyncSendSize : Infinity
    this.#waits = settings?.onBackPressure === 'wait'
  }

  /** Whether the next send would have to wait. */
  get full(): boolean {
    return this.#waiting.size > 0 || this.#atLimit
  }

  /** Counts a send, whatever the limits are. */
  admit(bytes: number): void {
    this.#sends++
    this.#bytes += bytes
  }

  /** Queues a send until there is room. Returns false if sends fail at the limits instead. */
  wait(send: WaitingSend): boolean {
    if (this.#waits) this.#waiting.add(send)
    return this.#waits
  }

  /** A send has ended while it waited. */
  forget(send: WaitingSend): void {
    this.#waiting.delete(send)
  }

  release(sends: number, bytes: number): void {
    this.#sends -= sends
    this.#bytes -= bytes
    if (this.#waiting.size === 0 || this.#isAdmitting) return
    this.#isAdmitting = true
    // Not at once, because the caller may be in the middle of a line or a batch.
    void SOON.then(() => this.#admitWaiting())
  }

  /** The error of a send that found no room. */
  busy(what: string): BusyError {
    return new BusyError(
      `the send ${what}: ${this.#sends} sends with ${this.#bytes} bytes are in flight; the limits are ` +
        `backPressureForAsyncSendNum ${this.#maxSends} and backPressureForAsyncSendSize ${this.#maxBytes}`
    )
  }

  get #atLimit(): boolean {
    return this.#sends >= this.#maxSends || this.#bytes >= this.#maxBytes
  }

  /** A send that fails while it starts frees its capacity for the next iteration of this loop. */
  #admitWaiting(): void {
    for (const send of this.#waiting) {
      if (this.#atLimit) break
      this.#waiting.delete(send)
      send.start()
    }
    this.#isAdmitting = false
  }
}

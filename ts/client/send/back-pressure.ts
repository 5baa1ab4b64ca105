import { BusyError } from '../../errors.js'
import { SOON } from '../../timers.js'
import type { SendMode } from './retries.js'

/** The options of a producer that limit it. `ProducerOptions` describes them. */
export interface BackPressureSettings {
  readonly enableBackpressureForAsyncMode: boolean
  readonly backPressureForAsyncSendNum: number
  readonly backPressureForAsyncSendSize: number
  readonly onBackPressure: 'wait' | 'fail'
  readonly batchMaxMessages: number
  readonly totalBatchMaxBytes: number
}

/** How a send is counted. Those that `autoBatch` may combine in one tick count as one, which is the first of them. */
export type Charge = 'single' | 'firstOfBatch' | 'restOfBatch'

/** What a message adds to its body on the wire, roughly. */
export const MESSAGE_OVERHEAD_BYTES = 128

interface WaitingSend {
  readonly mode: SendMode
  /** It has room, and calls {@link BackPressure.admit}. */
  start(): void
}

/**
 * Bounds what a producer has in flight, in sends and in bytes
 * (`impl/producer/DefaultMQProducerImpl.java#executeAsyncMessageSend`). One-way sends that wait for the socket have no
 * deadline, so they hold back only further one-way sends. Otherwise a stalled broker would stop the sends to all
 * others.
 */
export class BackPressure {
  readonly #maxSends: number
  readonly #maxBytes: number
  readonly #maxInBatch: number
  readonly #maxBatchedBytes: number
  readonly #waits: boolean
  /** In the order of the calls. */
  readonly #waiting = new Set<WaitingSend>()
  #sends = 0
  #bytes = 0
  #batchedBytes = 0
  #batchedInTick = 0
  #unwrittenSends = 0
  #unwrittenBytes = 0
  #waitingOneways = 0
  #isAdmitting = false
  #rejection: BusyError | undefined

  /** Without settings there is no limit. */
  constructor(settings?: BackPressureSettings) {
    const isBounded = settings?.enableBackpressureForAsyncMode === true
    this.#maxSends = isBounded ? settings.backPressureForAsyncSendNum : Infinity
    this.#maxBytes = isBounded ? settings.backPressureForAsyncSendSize : Infinity
    this.#maxInBatch = settings?.batchMaxMessages ?? 1
    this.#maxBatchedBytes = settings?.totalBatchMaxBytes ?? 0
    this.#waits = settings?.onBackPressure === 'wait'
  }

  /** Whether the next send of some kind would have to wait. */
  get full(): boolean {
    return this.isFullFor('oneway')
  }

  /** Whether it counts nothing. */
  get isEmpty(): boolean {
    const counts = [this.#sends, this.#bytes, this.#batchedBytes, this.#unwrittenSends, this.#unwrittenBytes]
    return this.#waiting.size === 0 && counts.every(count => count === 0)
  }

  get isHalfFull(): boolean {
    return 2 * this.#sends >= this.#maxSends || 2 * this.#bytes >= this.#maxBytes
  }

  /** Of the bodies in flight, before compression. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether `totalBatchMaxBytes` lets further sends be combined. */
  get hasRoomInBatches(): boolean {
    return this.#batchedBytes < this.#maxBatchedBytes
  }

  isFullFor(mode: SendMode): boolean {
    if (mode === 'oneway') return this.#waiting.size > 0 || this.#atOnewayLimit
    return this.#waiting.size > this.#waitingOneways || this.#atLimit
  }

  /** Counts one-way sends that wait for the socket, or with negative numbers stops counting them. */
  countUnwritten(sends: number, bytes: number): void {
    this.#unwrittenSends += sends
    this.#unwrittenBytes += bytes
    if (sends < 0) this.#admitSoon()
  }

  /** Counts a send, whatever the limits are. */
  admit(bytes: number, mayCombine: boolean): Charge {
    const charge = mayCombine && this.hasRoomInBatches ? this.#joinBatch() : 'single'
    this.#count(1, bytes, charge)
    return charge
  }

  /** Queues a send until there is room. Returns false if sends fail at the limits instead. */
  wait(send: WaitingSend): boolean {
    if (!this.#waits) return false
    this.#waiting.add(send)
    if (send.mode === 'oneway') this.#waitingOneways++
    return true
  }

  /** A send has ended while it waited. */
  forget(send: WaitingSend): void {
    if (this.#waiting.delete(send) && send.mode === 'oneway') this.#waitingOneways--
  }

  release(bytes: number, charge: Charge): void {
    this.#count(-1, bytes, charge)
    this.#admitSoon()
  }

  #count(sign: 1 | -1, bytes: number, charge: Charge): void {
    this.#bytes += sign * bytes
    if (charge !== 'restOfBatch') this.#sends += sign
    if (charge !== 'single') this.#batchedBytes += sign * (bytes + MESSAGE_OVERHEAD_BYTES)
  }

  #joinBatch(): Charge {
    if (this.#batchedInTick === 0) void SOON.then(this.#endTick)
    return this.#batchedInTick++ % this.#maxInBatch === 0 ? 'firstOfBatch' : 'restOfBatch'
  }

  readonly #endTick = (): void => void (this.#batchedInTick = 0)

  #admitSoon(): void {
    if (this.#waiting.size === 0 || this.#isAdmitting) return
    this.#isAdmitting = true
    // Not at once, because the caller may be in the middle of a send queue or a batch.
    void SOON.then(() => this.#admitWaiting())
  }

  /**
   * The error of a send that may not wait for room. The sends of one burst share it: no rejection is handled before the
   * burst ends, and an error of its own would keep 2 KB for each until then.
   */
  rejection(): BusyError {
    if (this.#rejection === undefined) void SOON.then(() => (this.#rejection = undefined))
    return (this.#rejection ??= this.busy('was rejected'))
  }

  /** The error of a send that found no room. */
  busy(what: string): BusyError {
    return new BusyError(
      `the send ${what}: ${this.#sends + this.#unwrittenSends} sends with ${this.#bytes + this.#unwrittenBytes} bytes are in flight; the limits are ` +
        `backPressureForAsyncSendNum ${this.#maxSends} and backPressureForAsyncSendSize ${this.#maxBytes}`
    )
  }

  get #atLimit(): boolean {
    return this.#sends >= this.#maxSends || this.#bytes >= this.#maxBytes
  }

  get #atOnewayLimit(): boolean {
    return this.#sends + this.#unwrittenSends >= this.#maxSends || this.#bytes + this.#unwrittenBytes >= this.#maxBytes
  }

  /** A send that fails while it starts frees its capacity for the next iteration of this loop. */
  #admitWaiting(): void {
    for (const send of this.#waiting) {
      if (this.#atLimit) break
      if (send.mode === 'oneway' && this.#atOnewayLimit) {
        if (this.#waiting.size === this.#waitingOneways) break
        continue
      }
      this.forget(send)
      send.start()
    }
    this.#isAdmitting = false
  }
}

import { listenToAbort, stopListening } from '../../../abort-listeners.js'
import { AbortedError, BusyError } from '../../../errors.js'
import { SOON } from '../../../timers.js'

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

interface RoomSeeker {
  readonly isOneway: boolean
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
  readonly #waiting = new Set<RoomSeeker>()
  #sends = 0
  #bytes = 0
  #batchedBytes = 0
  #batchedInTick = 0
  #unwrittenSends = 0
  #unwrittenBytes = 0
  #waitingOneways = 0
  /** The sends that wait for an earlier call with their key. They must not take the room that this call needs. */
  #behindSends = 0
  #behindBytes = 0
  /** The callers of `waitForRoom()`. Each returns the promise that it has resolved. */
  readonly #callers = new Set<() => Promise<void>>()
  #isWaking = false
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
    return this.isFullFor(true) || this.#atBehindLimit()
  }

  /** Whether it counts nothing. */
  get isEmpty(): boolean {
    const counts = [this.#sends, this.#bytes, this.#batchedBytes, this.#unwrittenSends, this.#unwrittenBytes]
    return this.#waiting.size + this.#behindSends === 0 && counts.every(count => count === 0)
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

  isFullFor(isOneway: boolean): boolean {
    if (isOneway) return this.#waiting.size > 0 || this.#atOnewayLimit()
    return this.#waiting.size > this.#waitingOneways || this.#atLimit()
  }

  /** Counts one-way sends that wait for the socket, or with negative numbers stops counting them. */
  countUnwritten(sends: number, bytes: number): void {
    this.#unwrittenSends += sends
    this.#unwrittenBytes += bytes
    if (sends < 0) this.#admitSoon()
  }

  /** Counts a send that waits for an earlier call with its key, or stops counting it. */
  countBehind(sign: 1 | -1, bytes: number): void {
    this.#behindSends += sign
    this.#behindBytes += sign * bytes
    if (sign < 0) this.#admitSoon()
  }

  /** @throws BusyError if a further send may not wait: for room, or `isBehind` for an earlier call with its key */
  checkMayWait(isBehind: boolean): void {
    if (!this.#waits && (!isBehind || this.#atBehindLimit())) throw this.#rejected()
  }

  /**
   * Resolves when it is not {@link full}. Callers go on one at a time, so each can send before the next is checked.
   *
   * @throws AbortedError if the signal fires first
   */
  waitForRoom(signal: AbortSignal | undefined): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const listener = {
      handleAbort: (): void => {
        this.#callers.delete(wake)
        reject(new AbortedError('waiting for room', signal!))
      }
    }
    const wake = (): Promise<void> => {
      if (signal !== undefined) stopListening(signal, listener)
      resolve()
      return promise
    }
    this.#callers.add(wake)
    if (signal?.aborted === true) listener.handleAbort()
    else if (signal !== undefined) listenToAbort(signal, listener)
    this.#admitSoon()
    return promise
  }

  /** Counts a send, whatever the limits are. @param bytes of its body before compression */
  admit(bytes: number, mayCombine: boolean): Charge {
    const charge = mayCombine && this.hasRoomInBatches ? this.#joinBatch() : 'single'
    this.#count(1, bytes, charge)
    return charge
  }

  /** Queues a send until there is room. One that has waited for its key does so even if new sends would fail. */
  wait(send: RoomSeeker): void {
    this.#waiting.add(send)
    if (send.isOneway) this.#waitingOneways++
  }

  /** A send has ended while it waited. */
  forget(send: RoomSeeker): void {
    if (this.#waiting.delete(send) && send.isOneway) this.#waitingOneways--
    this.#admitSoon()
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
    if (this.#waiting.size + this.#callers.size === 0 || this.#isAdmitting) return
    this.#isAdmitting = true
    // Not at once, because the caller may be in the middle of a send queue or a batch.
    void SOON.then(() => this.#admitWaiting())
  }

  /**
   * The error of a send that may not wait for room. The sends of one burst share it: no rejection is handled before the
   * burst ends, and an error of its own would keep 2 KB for each until then.
   */
  #rejected(): BusyError {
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

  #atLimit(): boolean {
    return this.#sends >= this.#maxSends || this.#bytes >= this.#maxBytes
  }

  #atOnewayLimit(): boolean {
    return this.#sends + this.#unwrittenSends >= this.#maxSends || this.#bytes + this.#unwrittenBytes >= this.#maxBytes
  }

  #atBehindLimit(): boolean {
    return this.#behindSends >= this.#maxSends || this.#behindBytes >= this.#maxBytes
  }

  /** A send that fails while it starts frees its capacity for the next iteration of this loop. */
  #admitWaiting(): void {
    for (const send of this.#waiting) {
      if (this.#atLimit()) break
      if (send.isOneway && this.#atOnewayLimit()) {
        if (this.#waiting.size === this.#waitingOneways) break
        continue
      }
      this.forget(send)
      send.start()
    }
    this.#isAdmitting = false
    if (!this.#isWaking) this.#wakeNext()
  }

  /** The caller awaits its promise already, so its code runs before the next call of this. */
  readonly #wakeNext = (): void => {
    const [wake] = this.#callers
    this.#isWaking = wake !== undefined && !this.full
    if (!this.#isWaking) return
    this.#callers.delete(wake!)
    void wake!().then(this.#wakeNext)
  }
}

/** Numbers the calls of a producer, and knows which have not ended. */
export class Unfinished {
  /** The number of the last call, from 1. */
  lastSerial = 0
  count = 0
  /** Each counts the unfinished calls up to its serial that no earlier mark counts. */
  readonly #marks: { readonly serial: number; left: number; readonly resolve: () => void }[] = []
  #marked = 0

  /** Returns the serial of a new call. */
  begin(): number {
    this.count++
    return ++this.lastSerial
  }

  end(serial: number): void {
    this.count--
    if (this.#marked > 0) this.#endMarked(serial)
  }

  /** Resolves once all calls so far have ended. */
  earlier(): Promise<void> {
    if (this.count === 0) return Promise.resolve()
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#marks.push({ serial: this.lastSerial, left: this.count - this.#marked, resolve })
    this.#marked = this.count
    return promise
  }

  #endMarked(serial: number): void {
    const mark = this.#marks.find(each => serial <= each.serial)
    if (mark === undefined) return
    mark.left--
    this.#marked--
    while (this.#marks[0]?.left === 0) this.#marks.shift()!.resolve()
  }
}

import { SOON, timers } from '../../../timers.js'

/** What may be in flight before anything is known about the link. It takes a second at 1 Mbit/s. */
export const FIRST_WINDOW_BYTES = 128 * 1024
const MIN_BYTES = 32 * 1024
/** A broker that refuses now and then must still get the small sends of several queues at once. */
const MIN_BUSY_BYTES = 4 * 1024
const MAX_BYTES = 32 * 1024 * 1024
/** How long bytes may queue on the way. Apache's broker refuses a send that has waited twice as long. */
const QUEUE_MS = 100
/**
 * A further round trip of bytes lets the window find a faster rate. A small send waits behind them, hence the limit.
 */
const MAX_PROBE_MS = 250
/** For each round trip. A link that passes a burst at once would otherwise seem endlessly fast. */
const MAX_GROWTH = 3
/** After a busy broker has halved the window, it grows by this share in each round trip. */
const RECOVERY = 1 / 16
/** A window is sent in this many batches, so that the link is not idle while the first is acknowledged. */
const BATCHES = 4

/** Lets those who wait for room go on in the order of their arrival. */
export class Gate {
  /** Set while it calls those who wait. */
  isWaking = false
  readonly #hasRoom: () => boolean
  readonly #waiting = new Set<() => void>()
  #isScheduled = false

  constructor(hasRoom: () => boolean) {
    this.#hasRoom = hasRoom
  }

  /** Whether there is room, and nobody else has waited for it. */
  get isOpen(): boolean {
    return (this.#waiting.size === 0 || this.isWaking) && this.#hasRoom()
  }

  wait(wake: () => void): void {
    this.#waiting.add(wake)
  }

  forget(wake: () => void): void {
    this.#waiting.delete(wake)
  }

  /**
   * There may be room now. Nobody is called at once, because the caller may be in the middle of a send queue or a
   * batch.
   */
  check(): void {
    if (this.#waiting.size === 0 || this.#isScheduled) return
    this.#isScheduled = true
    void SOON.then(() => this.#wake())
  }

  #wake(): void {
    this.#isScheduled = false
    this.isWaking = true
    for (const wake of this.#waiting) {
      if (!this.#hasRoom()) break
      this.#waiting.delete(wake)
      wake()
    }
    this.isWaking = false
  }
}

/** A request with sends, as a window counts it. */
export interface Transfer {
  bytes: number
  readonly startMs: number
  /** What the connection had delivered at its start. */
  readonly deliveredBefore: number
  /** Whether so little was ahead of it that its time is the link's round trip. */
  readonly isUnqueued: boolean
}

/** How a request has ended. One-way sends are only `written`: the socket takes them at the pace of the link. */
export type TransferOutcome = 'stored' | 'refused' | 'overloaded' | 'written' | 'lost'

/**
 * How many bytes of sends one connection should have in flight: what it delivers in two round trips and a little more.
 * All sends count in it. Bulk and one-way sends wait for it, and the others too while the broker {@link isBusy}.
 */
export class Window {
  readonly gate = new Gate(() => this.#inFlight < this.bytes)
  /** The shortest time to a response, since one was last measured without a queue. */
  roundTripMs = 0
  bytesPerMs = 0
  /** When it last delivered anything, or began to be used. */
  movedAtMs = 0
  /** When its broker last stored a send. */
  servedAtMs = 0
  /** When it last stored or refused one. */
  respondedAtMs = -Infinity
  #linkBytes = FIRST_WINDOW_BYTES
  #brokerBytes = Infinity
  /** What it had delivered when it was last halved. Requests that were in flight together count once. */
  #halvedAt = 0
  #inFlight = 0
  #delivered = 0
  readonly #onBusy: (() => void) | undefined

  constructor(onBusy?: () => void) {
    this.#onBusy = onBusy
  }

  /** Whether its broker has said that it is busy, and has not since taken enough to outgrow that limit. */
  get isBusy(): boolean {
    return this.#brokerBytes < MAX_BYTES
  }

  get isEmpty(): boolean {
    return this.#inFlight === 0
  }

  get bytes(): number {
    return Math.min(this.#linkBytes, this.#brokerBytes)
  }

  /** A batch of bulk sends leaves at this size. */
  get batchBytes(): number {
    return this.bytes / BATCHES
  }

  begin(bytes: number): Transfer {
    if (this.#inFlight === 0 && !this.gate.isWaking) this.movedAtMs = timers.now()
    const isUnqueued = this.#inFlight === 0 || (this.#linkBytes === MIN_BYTES && this.#inFlight < MIN_BYTES)
    this.#inFlight += bytes
    return { bytes, startMs: timers.elapsed(), deliveredBefore: this.#delivered, isUnqueued }
  }

  /** It was compressed. Until then its plain size counts, so sends do not pile up in front of the compressor. */
  resize(transfer: Transfer, bytes: number): void {
    this.#inFlight += bytes - transfer.bytes
    transfer.bytes = bytes
    this.gate.check()
  }

  end(transfer: Transfer, outcome: TransferOutcome): void {
    this.#inFlight -= transfer.bytes
    this.gate.check()
    if (outcome === 'lost') return
    this.movedAtMs = timers.now()
    if (outcome !== 'written') this.respondedAtMs = this.movedAtMs
    this.#delivered += transfer.bytes
    const tookMs = Math.max(1, timers.elapsed() - transfer.startMs)
    if (outcome !== 'written' && (transfer.isUnqueued || tookMs < this.roundTripMs)) this.roundTripMs = tookMs
    this.#fit(this.#delivered - transfer.deliveredBefore, tookMs)
    if (outcome === 'overloaded' && transfer.deliveredBefore >= this.#halvedAt) this.#halve()
    if (outcome !== 'stored') return
    this.servedAtMs = this.movedAtMs
    this.#brokerBytes += transfer.bytes * RECOVERY
  }

  /** The next connection may take a slower way. */
  restart(): void {
    this.#linkBytes = Math.min(this.#linkBytes, FIRST_WINDOW_BYTES)
  }

  #halve(): void {
    this.#onBusy?.()
    this.#halvedAt = this.#delivered
    this.#brokerBytes = Math.max(MIN_BUSY_BYTES, this.bytes / 2)
  }

  #fit(deliveredBytes: number, tookMs: number): void {
    this.bytesPerMs = deliveredBytes / tookMs
    const targetMs = this.roundTripMs + Math.min(this.roundTripMs, MAX_PROBE_MS) + QUEUE_MS
    const bytes = deliveredBytes * Math.min(MAX_GROWTH, targetMs / tookMs)
    // A quick response with little in flight shows the application's rate, not the link's.
    if (tookMs <= targetMs && bytes < this.#linkBytes) return

    this.#linkBytes = Math.min(MAX_BYTES, Math.max(MIN_BYTES, bytes))
  }
}

/** The windows of a client instance, whose producers share its connections. */
export class Windows {
  /** False until a broker says that it is busy, which saves the search for one with room. */
  mayHaveBusy = false
  readonly #byAddress = new Map<string, Window>()

  get areEmpty(): boolean {
    return [...this.#byAddress.values()].every(window => window.isEmpty)
  }

  of(address: string): Window {
    let window = this.#byAddress.get(address)
    if (window === undefined) this.#byAddress.set(address, (window = new Window(() => (this.mayHaveBusy = true))))
    return window
  }

  /** Whether a single send would have to wait for a busy broker. */
  isFull(address: string | undefined): boolean {
    const window = address === undefined ? undefined : this.#byAddress.get(address)
    return window?.isBusy === true && !window.gate.isOpen
  }

  closed(address: string): void {
    this.#byAddress.get(address)?.restart()
  }
}

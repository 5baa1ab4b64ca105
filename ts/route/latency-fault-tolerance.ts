import { timers } from '../timers.js'

/** The period of the detector, and how long it waits before the first round (`LatencyFaultToleranceImpl.java#startDetector`). */
const DETECTOR_PERIOD_MS = 3_000

/** How the detector finds and probes brokers. */
export interface ServiceDetector {
  /** The address of a broker's master; undefined when it is in no route any more. */
  resolve(brokerName: string): string | undefined
  /** Whether the broker at this address responds within the timeout. Never rejects. */
  detect(address: string, timeoutMs: number): Promise<boolean>
}

/** The fault state of one broker. */
interface FaultItem {
  /** When it may be used again. */
  startTimestamp: number
  /** When it is next probed. */
  checkStamp: number
  reachable: boolean
}

/**
 * Tracks by name which brokers were slow or failed, and until when they are avoided
 * (`client/latency/LatencyFaultToleranceImpl.java`).
 */
export class LatencyFaultTolerance {
  readonly #items = new Map<string, FaultItem>()
  readonly #detector: ServiceDetector
  readonly #detectTimeoutMs: number
  readonly #detectIntervalMs: number
  #timer: NodeJS.Timeout | undefined

  constructor(detector: ServiceDetector, detectTimeoutMs: number, detectIntervalMs: number) {
    this.#detector = detector
    this.#detectTimeoutMs = detectTimeoutMs
    this.#detectIntervalMs = detectIntervalMs
  }

  /** Records the outcome of an attempt, and isolates the broker for this long. An existing longer isolation is kept. */
  updateFaultItem(brokerName: string, notAvailableMs: number, reachable: boolean): void {
    let item = this.#items.get(brokerName)
    if (item === undefined) {
      item = { startTimestamp: 0, checkStamp: 0, reachable }
      this.#items.set(brokerName, item)
    }
    item.reachable = reachable
    if (notAvailableMs > 0) item.startTimestamp = Math.max(item.startTimestamp, timers.now() + notAvailableMs)
  }

  /** Whether a broker is not currently isolated. */
  isAvailable(brokerName: string): boolean {
    const item = this.#items.get(brokerName)
    return item === undefined || timers.now() >= item.startTimestamp
  }

  /** Whether a broker was reachable when last contacted. */
  isReachable(brokerName: string): boolean {
    return this.#items.get(brokerName)?.reachable ?? true
  }

  /** Probes unreachable brokers every 3 s, until {@link shutdown}. */
  startDetector(): void {
    this.#timer ??= timers.setInterval(() => void this.detectByOneRound(), DETECTOR_PERIOD_MS).unref()
  }

  /** Stops the detector. */
  shutdown(): void {
    timers.clearInterval(this.#timer)
    this.#timer = undefined
  }

  /**
   * Probes the brokers that are due, and removes those that are in no route. Java also probes reachable brokers and
   * ignores the result; this skips them.
   */
  async detectByOneRound(): Promise<void> {
    const nowMs = timers.now()
    const looks: Promise<void>[] = []
    for (const [brokerName, item] of this.#items) {
      if (nowMs < item.checkStamp) continue
      item.checkStamp = nowMs + this.#detectIntervalMs
      const address = this.#detector.resolve(brokerName)
      if (address === undefined) this.#items.delete(brokerName)
      else if (!item.reachable) looks.push(this.#look(item, address))
    }
    await Promise.all(looks)
  }

  async #look(item: FaultItem, address: string): Promise<void> {
    if (await this.#detector.detect(address, this.#detectTimeoutMs)) item.reachable = true
  }
}

import type { MessageQueue } from '../message/message-queue.js'
import type { ServiceDetector } from './latency-fault-tolerance.js'
import { LatencyFaultTolerance } from './latency-fault-tolerance.js'
import type { TopicPublishInfo } from './topic-publish-info.js'

/** A failed attempt counts as one that took this long (`MQFaultStrategy.java#updateFaultItem`). */
const FAILED_LATENCY_MS = 10_000

/** The settings of a strategy; times are milliseconds. */
export interface FaultStrategyOptions {
  /** Latencies, ascending: one of at least `latencyMax[i]` isolates its broker for `notAvailableDuration[i]`. */
  readonly latencyMax: readonly number[]
  /** As many durations as there are latencies. */
  readonly notAvailableDuration: readonly number[]
  readonly startDetectorEnable: boolean
  readonly detectTimeout: number
  readonly detectInterval: number
}

/**
 * Selects queues, temporarily avoiding brokers that were slow or failed (`client/latency/MQFaultStrategy.java`).
 * Created only when `sendLatencyFaultEnable` is on.
 */
export class MQFaultStrategy {
  /** Whether unreachable brokers are probed until they respond. */
  readonly detectorEnabled: boolean
  readonly #tolerance: LatencyFaultTolerance
  readonly #latencyMax: readonly number[]
  readonly #notAvailableDuration: readonly number[]

  constructor(options: FaultStrategyOptions, detector: ServiceDetector) {
    const tolerance = new LatencyFaultTolerance(detector, options.detectTimeout, options.detectInterval)
    this.detectorEnabled = options.startDetectorEnable
    this.#tolerance = tolerance
    this.#latencyMax = options.latencyMax
    this.#notAvailableDuration = options.notAvailableDuration
  }

  /** Starts the detector if it is enabled. */
  start(): void {
    if (this.detectorEnabled) this.#tolerance.startDetector()
  }

  /** Stops the detector. */
  shutdown(): void {
    this.#tolerance.shutdown()
  }

  /**
   * The next round-robin queue on an available broker, or else on a reachable one (`#selectOneMessageQueue`).
   *
   * @param passes limits the brokers to choose from
   */
  selectAmong(info: TopicPublishInfo, passes?: (brokerName: string) => boolean): MessageQueue | undefined {
    return (
      info.selectAmong(undefined, name => passes?.(name) !== false && this.#tolerance.isAvailable(name)) ??
      info.selectAmong(undefined, name => passes?.(name) !== false && this.#tolerance.isReachable(name))
    )
  }

  /**
   * Records the outcome of an attempt (`#updateFaultItem`).
   *
   * @param isolation whether the attempt failed, regardless of its latency
   * @param reachable false to avoid the broker until the detector or another send reaches it
   */
  updateFaultItem(brokerName: string, latencyMs: number, isolation: boolean, reachable: boolean): void {
    const durationMs = this.#notAvailableMs(isolation ? FAILED_LATENCY_MS : latencyMs)
    this.#tolerance.updateFaultItem(brokerName, durationMs, reachable)
  }

  /** `#computeNotAvailableDuration`. */
  #notAvailableMs(latencyMs: number): number {
    for (let i = this.#latencyMax.length - 1; i >= 0; i--) {
      if (latencyMs >= this.#latencyMax[i]!) return this.#notAvailableDuration[i]!
    }
    return 0
  }
}

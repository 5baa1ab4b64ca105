import { type RocketMQError, hasCause, isOverRate } from '../../errors.js'
import { timers } from '../../timers.js'
import type { SendQueue } from './send-queue.js'
import { STALL_TIMEOUTS } from './retries.js'
import type { Window } from './window.js'

/**
 * How long a bulk send has gone without progress. Its waits and attempts can take any time on a slow link, so this
 * time begins only with a failure: its own, or that of the sends ahead of it.
 */
export class Stall {
  readonly #timeoutMs: number
  #sinceMs: number | undefined
  #endedAtMs = timers.now()

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  get leftMs(): number {
    const stalledMs = this.#sinceMs === undefined ? 0 : timers.now() - this.#sinceMs
    return STALL_TIMEOUTS * this.#timeoutMs - stalledMs
  }

  /** @param wasProbe whether the attempt was made alone, to find out if a failure is over */
  attemptFailed(error: RocketMQError, tookMs: number, wasProbe: boolean, window: Window | undefined): void {
    if (isOverRate(error)) return this.end()
    // If a probe fails while the broker stores other sends, the fault is that of its own topic or message.
    if (!wasProbe || hasCause(error, 'overloaded')) this.#progressAt(window?.servedAtMs)
    // A request outlasts its timeout only while its bytes move.
    const movingMs = Math.max(0, tookMs - this.#timeoutMs)
    this.#sinceMs = Math.min(this.#sinceMs ?? Infinity, timers.now() - tookMs) + movingMs
  }

  /** Returns whether the time of a send that waits in this send queue is over. */
  isOverIn(sendQueue: SendQueue | undefined, window: Window | undefined): boolean {
    if (sendQueue?.outage === undefined) return false
    this.#sinceMs ??= Math.max(this.#endedAtMs, sendQueue.outageSinceMs)
    this.#progressAt(hasCause(sendQueue.outage, 'overloaded') ? window?.servedAtMs : undefined)
    this.#progressAt(sendQueue.resumedAtMs)
    return this.leftMs <= 0
  }

  end(): void {
    this.#sinceMs = undefined
    this.#endedAtMs = timers.now()
  }

  #progressAt(atMs = -Infinity): void {
    if (atMs > (this.#sinceMs ?? Infinity)) this.#sinceMs = atMs
  }
}

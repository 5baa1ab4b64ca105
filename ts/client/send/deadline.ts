import { timers } from '../../timers.js'
import type { Pulse } from './pulse.js'

/** Longer timeouts are rounded up to {@link STEP_MS}, so that sends which have waited can still share a batch. */
const EXACT_BELOW_MS = 1_000
const STEP_MS = 10

/** The time that a send has. Until its first attempt, a blocked event loop uses none of it: the send could not have left. */
export class Deadline {
  readonly #pulse: Pulse
  #startMs: number
  /** The reading of {@link Pulse.blockedMs} up to which blocked time has been given back. Set before the first attempt. */
  #blockedMs: number | undefined
  #isUntouched: boolean
  #timer: NodeJS.Timeout | undefined

  /** @param spentMs the time that has passed already */
  constructor(
    pulse: Pulse,
    readonly timeoutMs: number,
    spentMs: number
  ) {
    this.#pulse = pulse
    this.#startMs = timers.now() - spentMs
    this.#blockedMs = pulse.blockedMs
    this.#isUntouched = spentMs === 0
  }

  get spentMs(): number {
    if (this.#blockedMs !== undefined) {
      const { blockedMs } = this.#pulse
      this.#startMs += blockedMs - this.#blockedMs
      this.#blockedMs = blockedMs
    }
    return Math.max(0, timers.now() - this.#startMs)
  }

  get leftMs(): number {
    return this.timeoutMs - this.spentMs
  }

  /** Whether the send has neither waited nor been attempted. */
  get isUntouched(): boolean {
    return this.#isUntouched
  }

  /** An attempt begins, and all time counts from now on. Returns the time that it has. */
  beginAttempt(): number {
    const leftMs = this.#isUntouched ? this.timeoutMs : this.leftMs
    const isExact = this.#isUntouched || leftMs < EXACT_BELOW_MS
    this.#blockedMs = undefined
    this.#isUntouched = false
    return isExact ? leftMs : Math.min(this.timeoutMs, Math.ceil(leftMs / STEP_MS) * STEP_MS)
  }

  /** Calls `onOver` once the send has spent `limitMs`, or all its time. A request in flight needs no such timer. */
  watch(onOver: () => void, limitMs = Infinity): void {
    if (this.#timer !== undefined) return
    const endMs = Math.min(limitMs, this.timeoutMs)
    const check = (): void => {
      const waitMs = endMs - this.spentMs
      if (waitMs > 0) {
        this.#timer = timers.setTimeout(check, waitMs)
        return
      }
      this.unwatch()
      onOver()
    }
    this.#isUntouched = false
    this.#pulse.join()
    this.#timer = timers.setTimeout(check, Math.max(0, endMs - this.spentMs))
  }

  unwatch(): void {
    if (this.#timer === undefined) return
    timers.clearTimeout(this.#timer)
    this.#timer = undefined
    this.#pulse.leave()
  }
}

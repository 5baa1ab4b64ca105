import type { LagCurve } from './types.js'

/** Two hours, at one sample every ten seconds. */
const SAMPLES = 720
/** The limit of groups with a history, which takes 29 MB. */
const MAX_GROUPS = 5_000

/** The lag of every group in the last {@link SAMPLES} samples. A sample has the same index in every ring buffer. */
export class LagHistory {
  readonly #times = new Float64Array(SAMPLES)
  readonly #rings = new Map<string, Float64Array>()
  #looks = 0

  /** Adds a sample. */
  add(time: number, lags: ReadonlyMap<string, number>): void {
    const at = this.#looks++ % SAMPLES
    this.#times[at] = time
    for (const [group, ring] of this.#rings) {
      ring[at] = lags.get(group) ?? NaN
      if (!lags.has(group) && ring.every(Number.isNaN)) this.#rings.delete(group)
    }
    for (const [group, lag] of lags) {
      if (this.#rings.has(group) || this.#rings.size >= MAX_GROUPS) continue
      this.#rings.set(group, new Float64Array(SAMPLES).fill(NaN).fill(lag, at, at + 1))
    }
  }

  /** The lags of a group, the oldest first. */
  curve(group: string): LagCurve {
    const ring = this.#rings.get(group)
    if (ring === undefined) return { times: [], lags: [] }
    const count = Math.min(this.#looks, SAMPLES)
    const places = Array.from({ length: count }, (_, i) => (this.#looks - count + i) % SAMPLES)
    return {
      times: places.map(at => this.#times[at]!),
      lags: places.map(at => (Number.isNaN(ring[at]!) ? null : ring[at]!))
    }
  }

  /** The change of a group's lag over the last `overMs`; undefined if there is no sample that old. */
  growth(group: string, overMs: number): number | undefined {
    const ring = this.#rings.get(group)
    if (ring === undefined) return undefined
    const last = (this.#looks - 1) % SAMPLES
    for (let back = 1; back < Math.min(this.#looks, SAMPLES); back++) {
      const at = (this.#looks - 1 - back) % SAMPLES
      if (this.#times[last]! - this.#times[at]! < overMs) continue
      const growth = ring[last]! - ring[at]!
      return Number.isNaN(growth) ? undefined : growth
    }
    return undefined
  }
}

import type { Curve } from './types.js'

/** Two hours, at one sample every ten seconds. */
const SAMPLES = 720
/** The limit of series, which take 29 MB. */
const MAX_SERIES = 5_000

/** Named series of the last {@link SAMPLES} samples, such as the lag of each group. A sample has one index in all. */
export class History {
  readonly #times = new Float64Array(SAMPLES)
  readonly #rings = new Map<string, Float64Array>()
  #count = 0

  /** Adds a sample. */
  add(time: number, values: ReadonlyMap<string, number>): void {
    const at = this.#count++ % SAMPLES
    this.#times[at] = time
    for (const [name, ring] of this.#rings) {
      ring[at] = values.get(name) ?? NaN
      if (!values.has(name) && ring.every(Number.isNaN)) this.#rings.delete(name)
    }
    for (const [name, value] of values) {
      if (this.#rings.has(name) || this.#rings.size >= MAX_SERIES) continue
      this.#rings.set(name, new Float64Array(SAMPLES).fill(NaN).fill(value, at, at + 1))
    }
  }

  /** The values of a series, the oldest first. */
  curve(name: string): Curve {
    const ring = this.#rings.get(name)
    if (ring === undefined) return { times: [], values: [] }
    const count = Math.min(this.#count, SAMPLES)
    const places = Array.from({ length: count }, (_, i) => (this.#count - count + i) % SAMPLES)
    return {
      times: places.map(at => this.#times[at]!),
      values: places.map(at => (Number.isNaN(ring[at]!) ? null : ring[at]!))
    }
  }

  /** The change of a series over the last `overMs`; undefined if there is no sample that old. */
  growth(name: string, overMs: number): number | undefined {
    const ring = this.#rings.get(name)
    if (ring === undefined) return undefined
    const last = (this.#count - 1) % SAMPLES
    for (let back = 1; back < Math.min(this.#count, SAMPLES); back++) {
      const at = (this.#count - 1 - back) % SAMPLES
      if (this.#times[last]! - this.#times[at]! < overMs) continue
      const growth = ring[last]! - ring[at]!
      return Number.isNaN(growth) ? undefined : growth
    }
    return undefined
  }
}

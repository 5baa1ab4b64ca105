export const SECOND = 1_000
export const MINUTE = 60 * SECOND
export const HOUR = 60 * MINUTE
export const DAY = 24 * HOUR

/** A point of the server's time, in milliseconds. */
export interface Instant {
  readonly wall: number
  readonly elapsed: number
  /** How often the wall clock had been stepped. */
  readonly steps: number
}

/** The server's time. It moves before the server's clock does, so nothing looks early because of a race. */
export class Timeline {
  now: Instant = { wall: Math.floor(Date.now() / SECOND) * SECOND, elapsed: 0, steps: 0 }
  /** What every server's clock is known to have reached, so it is the earliest time of what happens next. */
  reached = this.now
  readonly #steps: [from: number, to: number][] = []
  #runningMs = 0

  /** Grows while the servers' time runs faster than the clients'. Of a long jump they take all but a second for a pause. */
  get leadMs(): number {
    return this.#runningMs - performance.now()
  }

  advance(ms: number): void {
    this.#runningMs += Math.min(ms, SECOND)
    this.now = { ...this.now, wall: this.now.wall + ms, elapsed: this.now.elapsed + ms }
  }

  step(ms: number): void {
    const wall = this.now.wall + ms
    this.now = { ...this.now, wall, steps: this.#steps.push([this.now.wall, wall]) }
  }

  /** The most time that a server can believe to have passed: it cannot tell a forward step from downtime. */
  mostSince(then: Instant): number {
    const forward = this.#steps.slice(then.steps).reduce((sum, [from, to]) => sum + Math.max(0, to - from), 0)
    return this.now.elapsed - then.elapsed + forward
  }

  /** The time that has passed by both the wall clock and the monotonic one. */
  leastSince(then: Instant): number {
    return Math.min(this.now.elapsed - then.elapsed, this.now.wall - then.wall)
  }

  /** Whether the wall clock was ever so far behind an earlier time that a broker takes that time for wrong. */
  get wentFarBack(): boolean {
    return this.#steps.some(([, to], at) => Math.max(...this.#steps.slice(0, at + 1).flat()) - to > MINUTE)
  }

  /** How far the wall clock is behind the latest time that it ever showed. */
  get setBack(): number {
    return Math.max(this.now.wall, ...this.#steps.flat()) - this.now.wall
  }
}

import type { MessageExt } from '../../../ts/index.js'
import { Violation } from '../oracle/violation.js'
import type { Timeline } from './time.js'

/** What a schedule has promised. Its due times are the multiples of `everyMs`. */
export class ScheduleModel {
  isPaused = false
  /** The latest wall clock just after it was created, paused or resumed: every later time is due. */
  dueAfter = Infinity
  /** The gaps that pauses have left. A clock that goes back into one lets its times fire. */
  readonly #pauses: { readonly from: number; to: number }[] = []
  /** The last time before its creation. */
  readonly #start: number
  #lastDueAt: number
  /** Messages that have been read, by due time. */
  readonly #seen = new Map<number, string>()

  constructor(
    readonly name: string,
    readonly everyMs: number,
    readonly catchUp: 'latest' | 'all',
    private readonly time: Timeline
  ) {
    this.#start = this.#lastDueAt = this.#dueBy(time.reached.wall)
  }

  /** Call it after {@link check} has seen all messages before the pause. */
  paused(): void {
    this.isPaused = true
    this.#pauses.push({ from: this.#lastDueAt, to: this.#lastDueAt })
    this.dueAfter = Math.max(this.dueAfter, this.time.now.wall)
  }

  resumed(): void {
    this.isPaused = false
    this.dueAfter = Math.max(this.dueAfter, this.time.now.wall)
    this.#pauses.at(-1)!.to = this.dueAfter
  }

  /** The due time that has to be stored by now and is not; undefined if there is none. */
  overdue(wall: number): number | undefined {
    const dueAt = this.#dueBy(wall)
    return !this.isPaused && dueAt > Math.max(this.dueAfter, this.#lastDueAt) ? dueAt : undefined
  }

  /**
   * @param messages all of its messages, in the order of the log
   * @param log a single broker loses its unflushed messages in a power cut, and a full disk removes old ones
   */
  check(messages: readonly MessageExt[], log: { readonly mayLoseEnd: boolean; readonly mayHaveGaps: boolean }): void {
    const fail = (text: string): never => {
      const all = messages.slice(-20).map(({ schedule }) => `${schedule!.dueAt / this.everyMs}(${schedule!.missed})`)
      throw new Violation('scheduled', `${this.name} ${text}; its last times and missed counts: ${all.join(' ')}`)
    }
    const [start, latestWall] = [this.#start, this.time.now.wall + this.time.setBack]
    const fired = new Set<number>()
    let previous = start
    /** The last message, while all are for times before its creation. The next one may count from there. */
    let beforeStart: number | undefined
    for (const { schedule, msgId } of messages) {
      const { dueAt, missed } = schedule!
      const [time, skipped] = [dueAt / this.everyMs, (dueAt - previous) / this.everyMs - 1]
      if (!Number.isInteger(time) || dueAt > latestWall) fail(`fired ${time}, which was not due`)
      if (fired.has(dueAt)) fail(`fired ${time} again`)
      fired.add(dueAt)
      if (previous === start && dueAt <= start) beforeStart = dueAt
      // The clock is back among the times that were passed over.
      if (dueAt <= previous && this.time.wentFarBack) continue
      if (dueAt <= previous) fail(`fired ${time} out of order`)
      // The creation takes time, in which due times may pass.
      const isFirst = previous === start && dueAt - (missed + 1) * this.everyMs <= this.dueAfter
      const wasPaused = this.#pauses.some(
        ({ from, to }) => previous === from || (this.time.wentFarBack && previous > from && previous <= to)
      )
      const maySkip = isFirst || wasPaused || log.mayHaveGaps
      const countsFromBeforeStart = previous === start && dueAt - (missed + 1) * this.everyMs === beforeStart
      const isCounted = countsFromBeforeStart || (maySkip ? missed <= skipped : missed === skipped)
      if (!isCounted) fail(`skipped ${skipped} before ${time}, not ${missed}`)
      if (this.catchUp === 'all' && missed > 0) fail(`missed times before ${time}`)
      if (this.isPaused && dueAt > this.#lastDueAt) fail(`fired ${time} while it was paused`)
      if (!log.mayLoseEnd && (this.#seen.get(dueAt) ?? msgId) !== msgId) fail(`fired ${time} as two messages`)
      this.#seen.set(dueAt, msgId)
      previous = dueAt
    }
    if (previous < this.#lastDueAt && !log.mayHaveGaps && (!log.mayLoseEnd || this.isPaused))
      fail(`lost ${this.#lastDueAt / this.everyMs}`)
    this.#lastDueAt = log.mayHaveGaps && !log.mayLoseEnd ? Math.max(previous, this.#lastDueAt) : previous
  }

  #dueBy(wall: number): number {
    return Math.floor(wall / this.everyMs) * this.everyMs
  }
}

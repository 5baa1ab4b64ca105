import type { ErrorReporter } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import { timers } from '../../timers.js'

/** Pauses between looks for topics that are not there: they double from the first to the longest. */
const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 1_000

/**
 * Looks for topics that somebody is yet to send to, and for the retry topic of the group, which comes into being with our first
 * heartbeat. Java finds both with the next regular look at all routes, half a minute later. Our name server tells when a
 * topic appears (`ClientRemotingProcessor`), Apache's has to be asked.
 */
export class TopicSearch {
  readonly #missing: () => readonly string[]
  readonly #look: (topic: string) => Promise<unknown>
  readonly #report: ErrorReporter
  #timer: NodeJS.Timeout | undefined
  #stopped = false
  #pauseMs = FIRST_PAUSE_MS

  /**
   * @param missing the topics that have no route
   * @param look looks for the route of a topic and tells those who wait for it
   */
  constructor(missing: () => readonly string[], look: (topic: string) => Promise<unknown>, report: ErrorReporter) {
    this.#missing = missing
    this.#look = look
    this.#report = report
  }

  /** Goes on until no topic is missing; nothing happens when none is, or when it is going on. */
  begin(): void {
    if (this.#stopped || this.#timer !== undefined || this.#missing().length === 0) return
    this.#pauseMs = FIRST_PAUSE_MS
    this.#wait()
  }

  /** Stops checking. */
  stop(): void {
    this.#stopped = true
    timers.clearTimeout(this.#timer)
  }

  #wait(): void {
    this.#timer = timers.setTimeout(() => void this.#searchAll(), this.#pauseMs).unref()
  }

  async #searchAll(): Promise<void> {
    this.#pauseMs = Math.min(this.#pauseMs * 2, LONGEST_PAUSE_MS)
    await Promise.all(
      this.#missing().map(topic =>
        this.#look(topic).catch((error: unknown) => {
          this.#pauseMs = LONGEST_PAUSE_MS
          this.#report(toError(error), `looking for topic ${topic}`)
        })
      )
    )
    this.#timer = undefined
    if (!this.#stopped && this.#missing().length > 0) this.#wait()
  }
}

import { Backoff } from '../../client/backoff.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import { timers } from '../../timers.js'

/**
 * Polls for topics that do not exist yet, and for the group's retry topic, which the first heartbeat creates. Java
 * finds both at the next periodic route refresh, half a minute later. Our name server sends a notification when a topic
 * appears (`ClientRemotingProcessor`); Apache's must be polled.
 */
export class TopicSearch {
  readonly #missing: () => readonly string[]
  readonly #look: (topic: string) => Promise<unknown>
  readonly #report: ErrorReporter
  #timer: NodeJS.Timeout | undefined
  #stopped = false
  readonly #pause = new Backoff(50, 1_000)

  /**
   * @param missing the topics that have no route, or only a part of it
   * @param look looks up a topic's route and notifies the clients that need it
   */
  constructor(missing: () => readonly string[], look: (topic: string) => Promise<unknown>, report: ErrorReporter) {
    this.#missing = missing
    this.#look = look
    this.#report = report
  }

  /** Polls until no topic is missing. Does nothing if none is, or if it is already polling. */
  begin(): void {
    if (this.#stopped || this.#timer !== undefined || this.#missing().length === 0) return
    this.#pause.reset()
    this.#wait()
  }

  /** Stops checking. */
  stop(): void {
    this.#stopped = true
    timers.clearTimeout(this.#timer)
  }

  #wait(): void {
    this.#timer = timers.setTimeout(() => void this.#searchAll(), this.#pause.ms).unref()
  }

  async #searchAll(): Promise<void> {
    this.#pause.grow()
    await Promise.all(
      this.#missing().map(topic =>
        this.#look(topic).catch((error: unknown) => {
          // The shutdown closes the connections, which fails a lookup that nobody needs any more.
          if (this.#stopped) return
          this.#pause.saturate()
          this.#report(toError(error), `looking up topic ${topic}`)
        })
      )
    )
    this.#timer = undefined
    if (!this.#stopped && this.#missing().length > 0) this.#wait()
  }
}

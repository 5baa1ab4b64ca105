import { type AbortListener, listenToAbort, stopListening } from '../../abort-listeners.js'
import { OUT_OF_TIME } from '../../client/send/model/plan.js'
import { AbortedError, TimeoutError } from '../../errors.js'
import { timers } from '../../timers.js'

/** Ends the sends of a list when its signal fires, or at its deadline. */
export class ListLimit implements AbortListener {
  readonly signal: AbortSignal | undefined
  readonly #given: AbortSignal | undefined
  readonly #timeoutMs: number | undefined
  readonly #controller: AbortController | undefined
  readonly #timer: NodeJS.Timeout | undefined

  constructor(given: AbortSignal | undefined, timeoutMs: number | undefined) {
    this.signal = this.#given = given
    this.#timeoutMs = timeoutMs
    if (timeoutMs === undefined || given?.aborted === true) return
    const controller = (this.#controller = new AbortController())
    this.signal = controller.signal
    this.#timer = timers.setTimeout(() => controller.abort(OUT_OF_TIME), timeoutMs)
    if (given !== undefined) listenToAbort(given, this)
  }

  handleAbort(): void {
    this.#controller!.abort(this.#given!.reason)
  }

  /** A send has an error of its own for the deadline. Anything else that has waited was only aborted. */
  errorFor(cause: unknown, topic: string): unknown {
    if (!(cause instanceof AbortedError) || cause.cause !== OUT_OF_TIME) return cause
    const text = `the list for topic ${topic} was not sent within ${this.#timeoutMs} ms: use a longer timeoutMs, or none`
    return new TimeoutError(text, this.#timeoutMs!)
  }

  [Symbol.dispose](): void {
    timers.clearTimeout(this.#timer)
    if (this.#given !== undefined) stopListening(this.#given, this)
  }
}

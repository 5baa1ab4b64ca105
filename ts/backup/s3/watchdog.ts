import { Stalled } from './errors.js'

/** Aborts one attempt at a request when it stalls, or when `outer` aborts. A transfer may be as slow as it likes. */
export class Watchdog implements Disposable {
  readonly #controller = new AbortController()
  readonly #outer: AbortSignal | undefined
  readonly #timer: NodeJS.Timeout
  #isSuspended = false

  constructor(stallMs: number, outer: AbortSignal | undefined) {
    this.#outer = outer
    outer?.addEventListener('abort', this.abort)
    this.#timer = setTimeout(() => {
      if (!this.#isSuspended) this.#controller.abort(new Stalled(`no progress for ${stallMs / 1000} s`))
    }, stallMs).unref()
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Why the attempt has failed, if that is a stall. */
  get stall(): Stalled | undefined {
    return this.signal.reason instanceof Stalled ? this.signal.reason : undefined
  }

  readonly abort = (): void => this.#controller.abort()

  /** Starts the time anew. */
  noteProgress(): void {
    this.#isSuspended = false
    this.#timer.refresh()
  }

  /** Until the next progress, the wait is not the server's fault. */
  suspend(): void {
    this.#isSuspended = true
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer)
    this.#outer?.removeEventListener('abort', this.abort)
  }
}

import { InvalidArgumentError, quoted, AbortedError } from './errors.js'

/** Notified when a signal fires. */
export interface AbortListener {
  handleAbort(): void
}

/**
 * Multiplexes the listeners of one signal behind a single event listener. Otherwise a signal shared by a thousand sends
 * would cause a `MaxListenersExceededWarning`.
 */
class AbortListeners {
  readonly #signal: AbortSignal
  readonly #listeners = new Set<AbortListener>()

  constructor(signal: AbortSignal) {
    this.#signal = signal
    signal.addEventListener('abort', this, { once: true })
  }

  add(listener: AbortListener): void {
    this.#listeners.add(listener)
  }

  remove(listener: AbortListener): void {
    if (!this.#listeners.delete(listener) || this.#listeners.size > 0) return
    this.#signal.removeEventListener('abort', this)
    bySignal.delete(this.#signal)
  }

  /** The signal fired (an AbortSignal calls this). */
  handleEvent(): void {
    // A listener that an earlier one removes is not called.
    for (const listener of this.#listeners) {
      this.#listeners.delete(listener)
      listener.handleAbort()
    }
    bySignal.delete(this.#signal)
  }
}

const bySignal = new WeakMap<AbortSignal, AbortListeners>()

/** Calls the listener once when the signal fires. A signal that has already fired calls nothing. */
export function listenToAbort(signal: AbortSignal, listener: AbortListener): void {
  let listeners = bySignal.get(signal)
  if (listeners === undefined) {
    listeners = new AbortListeners(signal)
    bySignal.set(signal, listeners)
  }
  listeners.add(listener)
}

/** Removes the listener. */
export function stopListening(signal: AbortSignal, listener: AbortListener): void {
  bySignal.get(signal)?.remove(listener)
}

/**
 * Validates a user's signal; null means none, as for `fetch()`.
 *
 * @throws InvalidArgumentError if the value is not a signal
 */
export function checkedSignal(given: AbortSignal | null | undefined): AbortSignal | undefined {
  if (given === undefined || given === null) return undefined
  // Duck-typed, because a signal may come from another realm.
  if (typeof given === 'object' && typeof given.aborted === 'boolean' && typeof given.addEventListener === 'function') {
    return given
  }
  throw new InvalidArgumentError(`signal must be an AbortSignal, not ${quoted(given)}`)
}

/**
 * Waits for a promise until a signal fires. The underlying operation is not cancelled.
 *
 * @param what for the error text
 * @param given the user's signal, not yet validated
 * @throws AbortedError when the signal fires first, InvalidArgumentError if it is not an AbortSignal
 */
export async function abortable<T>(
  what: string,
  promise: Promise<T>,
  given: AbortSignal | null | undefined
): Promise<T> {
  if (given === undefined || given === null) return promise
  // After an abort nothing awaits it, so its rejection must not be unhandled.
  promise.catch(() => undefined)
  const signal = checkedSignal(given)!
  if (signal.aborted) throw new AbortedError(what, signal)
  let listener!: { handleAbort(): void }
  const aborted = new Promise<never>((_resolve, reject) => {
    listener = { handleAbort: () => reject(new AbortedError(what, signal)) }
    listenToAbort(signal, listener)
  })
  try {
    return await Promise.race([promise, aborted])
  } finally {
    stopListening(signal, listener)
  }
}

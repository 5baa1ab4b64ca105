import { checkedSignal, listenToAbort, stopListening } from './abort-listeners.js'
import { AbortedError } from './errors.js'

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

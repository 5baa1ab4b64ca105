import { firstFailureOf } from '../../thrown.js'

/**
 * Throw it from a listener when a retry cannot help. The messages of the call become dead letters immediately, with this
 * error as their `failure`. A subclass is recorded under its own name.
 *
 * ```ts
 * if (!customer) throw new NonRetryableError(`unknown customer ${order.customerId}`)
 * ```
 */
export class NonRetryableError extends Error {
  constructor(message?: string, options?: { cause?: unknown }) {
    super(message, options)
    this.name = new.target === NonRetryableError ? 'NonRetryableError' : new.target.name
  }
}

const declared = new WeakSet<object>()

/**
 * Makes a listener's error count as a {@link NonRetryableError}, while it keeps its class for those who get it
 * reported.
 */
export function declareNonRetryable(error: Error): Error {
  declared.add(error)
  return error
}

/** Whether a listener's result makes its messages dead letters immediately. */
export function isNonRetryable(result: string | Error): boolean {
  if (typeof result === 'string') return false
  return [result, firstFailureOf(result)].some(error => error instanceof NonRetryableError || declared.has(error))
}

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

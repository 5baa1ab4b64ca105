import { RETRY_INTERVAL_MS } from '../../client/retry-rule.js'
import type { RocketMQError } from '../../errors.js'
import { asRocketMQError } from '../../errors.js'
import { pause, timers } from '../../timers.js'

/** A request that settles deliveries. */
export interface Repeatable<T> {
  send(): Promise<T>
  /** When the last of its leases ends, by the local monotonic clock. 0 if a caller waits for the request. */
  readonly leaseEndMs: number
  /** Whether it may be sent again after this transient error. By default it may. */
  mayRepeat?(error: RocketMQError): boolean
  /** Called when it has failed, and will be sent again. */
  paused?(): void
}

/** Repeats requests while their broker is unavailable, until their leases end. */
export class Repeater {
  readonly #retryForMs: number
  /** From this time on, a lease is no reason to repeat a request. */
  #limitMs = Infinity
  /** During a shutdown, requests that fail one after the other share one wait. */
  #failingSinceMs: number | undefined

  /** @param retryForMs for how long a request is repeated after its first failure, whatever its lease */
  constructor(retryForMs: number) {
    this.#retryForMs = retryForMs
  }

  /** A shutdown has begun, which must not wait for the end of a lease. */
  stop(): void {
    this.#limitMs = Math.min(this.#limitMs, timers.now() + this.#retryForMs)
  }

  /** Whether a request would be repeated for the sake of a lease that ends at this time. */
  repeatsUntil(leaseEndMs: number): boolean {
    return this.#limitMs === Infinity && timers.now() < leaseEndMs
  }

  async run<T>(request: Repeatable<T>): Promise<T> {
    let earliestEndMs: number | undefined
    for (;;) {
      try {
        const result = await request.send()
        this.#failingSinceMs = undefined
        return result
      } catch (thrown) {
        if (this.#limitMs !== Infinity) this.#failingSinceMs ??= timers.now()
        // Finding out that a connection is dead takes a whole timeout, and a new one may work at once.
        earliestEndMs ??= (this.#failingSinceMs ?? timers.now()) + this.#retryForMs
        const endMs = Math.max(earliestEndMs, Math.min(request.leaseEndMs, this.#limitMs))
        const error = asRocketMQError(thrown)
        if (!error.retryable || request.mayRepeat?.(error) === false) throw thrown
        if (timers.now() + RETRY_INTERVAL_MS >= endMs) throw thrown
        request.paused?.()
        await pause(RETRY_INTERVAL_MS)
      }
    }
  }
}

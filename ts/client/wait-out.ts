import { ConnectionError, RocketMQError, RouteError, TimeoutError, hasCause } from '../errors.js'
import { pause, timers } from '../timers.js'

/** How long a read with an end waits for its servers. It covers a failover or a quick restart. */
export const READ_RETRY_MS = 10_000
/** The same for the first requests to a cluster. It covers a reset connection, and a wrong address still fails soon. */
export const FIRST_CONTACT_MS = 1_000
const PAUSE_MS = 100

/**
 * Repeats a request after a lost connection or a retryable refusal, for `retryForMs` from its first failure and at
 * least once. Then it rejects with the last error. The request has to notice an aborted signal itself.
 */
export function waitOut<T>(retryForMs: number, request: (isRepeat: boolean) => Promise<T>): Promise<T> {
  return repeatWhile(mayPass, retryForMs, request)
}

/** As {@link waitOut}, for a broker that has just responded. If it has no master now, a failover has begun since. */
export function waitOutAfterContact<T>(retryForMs: number, request: (isRepeat: boolean) => Promise<T>): Promise<T> {
  return repeatWhile(error => mayPass(error, true), retryForMs, request)
}

/** As {@link waitOut}, for the errors that `isPassing` accepts. */
export async function repeatWhile<T>(
  isPassing: (error: unknown, isRepeat: boolean) => boolean,
  retryForMs: number,
  request: (isRepeat: boolean) => Promise<T>
): Promise<T> {
  let deadlineMs: number | undefined
  for (;;) {
    const isRepeat = deadlineMs !== undefined
    try {
      return await request(isRepeat)
    } catch (error) {
      deadlineMs ??= timers.now() + retryForMs
      if (!isPassing(error, isRepeat) || timers.now() >= deadlineMs) throw error
    }
    await pause(PAUSE_MS)
  }
}

function mayPass(error: unknown, isRepeat: boolean): boolean {
  // A topic or master that is missing from the start may be so for good. After an outage it has yet to register again.
  if (error instanceof RouteError)
    return isRepeat || error.cause instanceof ConnectionError || error.cause instanceof TimeoutError
  return error instanceof RocketMQError && (error.retryable || hasCause(error, 'notMaster'))
}

import { RETRY_INTERVAL_MS } from '../../client/retry-rule.js'
import { asRocketMQError } from '../../errors.js'
import { pause, timers } from '../../timers.js'

/**
 * Repeats a request while its broker is unavailable. The request must do no harm if the broker gets it twice.
 *
 * @param retryForMs for how long it is repeated after its first failure
 */
export async function repeatWhileUnavailable<T>(retryForMs: number, request: () => Promise<T>): Promise<T> {
  let deadlineMs: number | undefined
  for (;;) {
    try {
      return await request()
    } catch (error) {
      // Finding out that a connection is dead takes a whole timeout, and a new one may work at once.
      deadlineMs ??= timers.now() + retryForMs
      if (!asRocketMQError(error).retryable || timers.now() + RETRY_INTERVAL_MS >= deadlineMs) throw error
      await pause(RETRY_INTERVAL_MS)
    }
  }
}

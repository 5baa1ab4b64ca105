import { isRetryable } from '../../client/retry-rule.js'
import type { RocketMQError, SendAttempt } from '../../errors.js'
import { NotSupportedError, isOverRate } from '../../errors.js'
import type { ProducerConfig } from '../options.js'
import { precedesLaterSends, waitsForBroker } from './failover.js'
import type { Place } from './key-order.js'

/**
 * Whether a send gets another attempt. This follows `impl/producer/DefaultMQProducerImpl.java#sendDefaultImpl` for promises and
 * `impl/MQClientAPIImpl.java#onExceptionImpl` for callbacks. But an attempt that reaches no broker does not count, whereas Java then
 * uses up its attempts within milliseconds.
 *
 * @packageDocumentation
 */

/** The broker delays the response to a send over its quota by up to 2 s. With less time left, an attempt could be stored and time out. */
const QUOTA_ATTEMPT_MS = 2_250

/** How the caller gets the result of a send. */
export type SendMode = 'promise' | 'callback' | 'oneway'

/** What the decision needs to know about a send. */
export interface RetryState {
  readonly mode: SendMode
  /** Whether the caller or a key chose its queue, and it has no deduplication id. With a promise it gets one attempt, as in Java. */
  readonly isPinned: boolean
  /** Whether the caller or a key chose its queue. */
  readonly hasQueue: boolean
  readonly attempts: readonly SendAttempt[] | undefined
}

/** Whether a send that has time left is attempted again after this error, which is among its attempts. */
export function mayRetry(config: ProducerConfig, send: RetryState, error: RocketMQError, leftMs: number): boolean {
  if (waitsForBroker(error)) return send.mode !== 'oneway'
  if (isOverRate(error)) {
    // The broker paces these attempts. A later send to the same queue may have been accepted, and must not come first.
    return !send.hasQueue && configuredRetries(config, send.mode) > 0 && leftMs > QUOTA_ATTEMPT_MS
  }
  if (retriesLeft(config, send) < 0) return false
  // During a rolling upgrade another broker of the topic may have timers.
  return error instanceof NotSupportedError || isRetryable(error, config.retryResponseCodes, send.mode === 'callback')
}

/**
 * Whether a send with an ordering key may go when it is its turn. It fails rather than be stored behind a later one, and does not wait
 * for a broker while the producer shuts down.
 *
 * @param error of its last attempt, if it has had one
 */
export function mayRepeatInOrder(place: Place, error: RocketMQError | undefined, isShuttingDown: boolean): boolean {
  if (error === undefined) return true
  return (!place.isOvertaken || precedesLaterSends(error)) && !(isShuttingDown && waitsForBroker(error))
}

/** Whether a message that may have been stored is sent to the next master. A producer that has turned retries off gets the error. */
export function followsFailover(config: ProducerConfig, { mode }: RetryState): boolean {
  return configuredRetries(config, mode) > 0
}

/** The timeout of the next attempt, which leaves time for a retry if one may follow. */
export function attemptTimeoutMs(config: ProducerConfig, send: RetryState, leftMs: number): number {
  const { sendMsgMaxTimeoutPerRequest: maxMs } = config
  return maxMs >= 0 && retriesLeft(config, send) > 0 ? Math.min(leftMs, maxMs) : leftMs
}

/** How many attempts may follow the next one. */
function retriesLeft(config: ProducerConfig, { mode, isPinned, attempts }: RetryState): number {
  const allowed = mode === 'oneway' || (mode === 'promise' && isPinned) ? 0 : configuredRetries(config, mode)
  return allowed - (attempts?.filter(({ error }) => !waitsForBroker(error)).length ?? 0)
}

function configuredRetries(config: ProducerConfig, mode: SendMode): number {
  return mode === 'callback' ? config.retryTimesWhenSendAsyncFailed : config.retryTimesWhenSendFailed
}

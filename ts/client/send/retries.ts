import { isRetryable } from '../retry-rule.js'
import type { RocketMQError, SendAttempt } from '../../errors.js'
import { NotSupportedError, isOverRate } from '../../errors.js'
import type { SendSettings } from './types.js'
import { waitsForBroker } from './failover.js'

/**
 * Whether a send gets another attempt. This follows `impl/producer/DefaultMQProducerImpl.java#sendDefaultImpl` for promises and
 * `impl/MQClientAPIImpl.java#onExceptionImpl` for callbacks. But an attempt that reaches no broker does not count, whereas Java then
 * uses up its attempts within milliseconds.
 *
 * @packageDocumentation
 */

/**
 * A broker up to 0.5.0 delays a send over its quota by up to 2 s. With less time left, an attempt could be stored and
 * time out.
 */
const QUOTA_ATTEMPT_MS = 2_250

/** How the caller gets the result of a send. */
export type SendMode = 'promise' | 'callback' | 'oneway'

/** What the decision needs to know about a send. */
export interface RetryState {
  readonly mode: SendMode
  /** Whether its queue is fixed, and a retry could be stored twice. With a promise it gets one attempt, as in Java. */
  readonly isPinned: boolean
  /** Whether the caller or a key chose its queue. */
  readonly hasQueue: boolean
  /** Whether it is repeated however often a rate refuses it. */
  readonly waitsForQuota: boolean
  readonly attempts: readonly SendAttempt[] | undefined
  /** How many of those do not count, unless retries are turned off. */
  readonly excusedFailures?: number
}

type RetryCount = Pick<RetryState, 'mode' | 'isPinned' | 'attempts' | 'excusedFailures'>

/** Whether a send that has time left is attempted again after this error, which is among its attempts. */
export function mayRetry(config: SendSettings, send: RetryState, error: RocketMQError, leftMs: number): boolean {
  if (waitsForBroker(error)) return send.mode !== 'oneway'
  if (isOverRate(error)) {
    if (send.waitsForQuota) return true
    // A later send to the same queue may have been accepted, and must not come first.
    return !send.hasQueue && configuredRetries(config, send.mode) > 0 && leftMs > QUOTA_ATTEMPT_MS
  }
  if (retriesLeft(config, send) < 0) return false
  // During a rolling upgrade another broker of the topic may have timers.
  return error instanceof NotSupportedError || isRetryable(error, config.retryResponseCodes, send.mode === 'callback')
}

/** Whether a message that may have been stored is sent to the next master. A producer that has turned retries off gets the error. */
export function followsFailover(config: SendSettings, { mode }: RetryState): boolean {
  return configuredRetries(config, mode) > 0
}

/** The timeout of the next attempt, which leaves time for a retry if one may follow. */
export function attemptTimeoutMs(config: SendSettings, send: RetryCount, leftMs: number): number {
  const { sendMsgMaxTimeoutPerRequest: maxMs } = config
  return maxMs >= 0 && retriesLeft(config, send) > 0 ? Math.min(leftMs, Math.max(1, maxMs)) : leftMs
}

/** How many attempts may follow the next one. */
function retriesLeft(config: SendSettings, { mode, isPinned, attempts, excusedFailures = 0 }: RetryCount): number {
  const getsOneAttempt = mode === 'promise' && isPinned && config.retriesFixedQueues !== true
  const allowed = mode === 'oneway' || getsOneAttempt ? 0 : configuredRetries(config, mode)
  const used = attempts?.filter(({ error }) => !waitsForBroker(error) && !isOverRate(error)).length ?? 0
  return (allowed === 0 ? 0 : allowed + excusedFailures) - used
}

function configuredRetries(config: SendSettings, mode: SendMode): number {
  return mode === 'callback' ? config.retryTimesWhenSendAsyncFailed : config.retryTimesWhenSendFailed
}

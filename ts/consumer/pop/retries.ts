import type { MessageExt } from '../../message/message-ext.js'
import { failureOf } from '../config/record-failure.js'
import type { RetryOptions } from '../config/retry.js'
import { backoffOf } from '../config/retry.js'
import { hasAttempt, retriesUsed } from '../config/attempts.js'
import { FIRST_DELAY_LEVEL } from '../member/send-back.js'
import { defaultDelayMs } from '../listener/delay-levels.js'
import type { FailedDelivery } from './failures.js'
import { settleFailed, storeCopy } from './failures.js'
import type { Leases } from './leases.js'
import type { PopTransport } from './transport.js'

/** Why a message failed, and when to redeliver it. By default `retry.backoff` decides. */
export interface Failed {
  readonly error: Error | undefined
  /** −1 for the dead letter queue. */
  readonly delayLevel?: number
  readonly delayMs?: number | undefined
}

/** Retries and dead letters of a POP member. */
export class PopRetries {
  readonly #transport: PopTransport
  readonly #leases: Leases
  readonly #options: RetryOptions

  constructor(transport: PopTransport, leases: Leases, options: RetryOptions) {
    this.#transport = transport
    this.#leases = leases
    this.#options = options
  }

  /** Whether a held message has no attempt left after its current one. */
  async isLastAttempt(message: MessageExt): Promise<boolean> {
    const checkpoint = this.#leases.checkpointOf(message)
    if (checkpoint === undefined) return false
    // Without the limit, the request for its retry fails too, and reports why.
    const limit = await this.#transport.retryLimit(checkpoint).catch(() => Infinity)
    return !hasAttempt(message, limit, 'next')
  }

  /** Settles a failed message: it is retried later, or becomes a dead letter. */
  async sendBack(message: MessageExt, { error, delayLevel = 0, delayMs }: Failed): Promise<void> {
    const transport = this.#transport
    const leases = this.#leases
    const { context } = transport
    const checkpoint = leases.checkpointOf(message)
    // The shutdown has handed it back, while its call was still running.
    if (checkpoint === undefined) return
    const delivery: FailedDelivery = {
      checkpoint,
      retries: retriesUsed(message),
      postpone: change => leases.postpone(message, change),
      replace: retry => leases.replace(message, storeCopy(transport, checkpoint, message, retry))
    }
    const byLevel = (): number | null => {
      const ms = delayLevel === 0 ? backoffOf(this.#options, message, context.report) : defaultDelayMs(delayLevel)
      return ms === undefined ? usualDelayMs(delivery.retries) : ms
    }
    const failure = failureOf(context, message, error)
    await settleFailed(transport, delivery, { isFinal: delayLevel < 0, failure, delayMs: () => delayMs ?? byLevel() })
  }
}

/** The delay of the next retry without a `backoff`, by the retries that a message has used. */
export function usualDelayMs(used: number): number {
  return defaultDelayMs(FIRST_DELAY_LEVEL + used)
}

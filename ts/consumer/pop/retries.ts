import type { ErrorReporter } from '../../diagnostics.js'
import type { MessageExt } from '../../message/message-ext.js'
import { failureOf } from '../config/record-failure.js'
import type { RetryOptions } from '../config/retry.js'
import { backoffOf } from '../config/retry.js'
import { hasAttempt, retriesUsed } from '../config/attempts.js'
import type { GroupMember } from '../member/group-member.js'
import { DEAD_LETTER, FIRST_DELAY_LEVEL, sendCopyOrReference } from '../member/send-back.js'
import { MAX_INVISIBLE_TIME_MS } from '../config/options.js'
import { defaultDelayMs } from '../listener/delay-levels.js'
import type { Leases } from './leases.js'
import { isReadInOrder } from './requests.js'

/** Why a message failed, and when to redeliver it. By default `retry.backoff` decides. */
export interface Failed {
  readonly error: Error | undefined
  /** −1 for the dead letter queue. */
  readonly delayLevel?: number
  readonly delayMs?: number | undefined
}

/** Retries and dead letters of a POP member. Brokers redeliver forever, so the client enforces the limit. */
export class PopRetries {
  readonly #member: GroupMember
  readonly #leases: Leases
  readonly #options: RetryOptions

  constructor(member: GroupMember, leases: Leases, options: RetryOptions) {
    this.#member = member
    this.#leases = leases
    this.#options = options
  }

  /** Settles a failed message: it is retried later, or becomes a dead letter. */
  async sendBack(message: MessageExt, { error, delayLevel = 0, delayMs }: Failed): Promise<void> {
    const member = this.#member
    const leases = this.#leases
    const failure = failureOf(member, message, error)
    if (delayLevel < 0 || !hasAttempt(message, await member.retryLimit(message.brokerName), 'next')) {
      return leases.replace(message, sendCopyOrReference(member, message, { delayLevel: DEAD_LETTER, failure }))
    }
    delayMs ??= delayLevel === 0 ? retryDelayMs(this.#options, message, member.report) : defaultDelayMs(delayLevel)
    delayMs = Math.min(Math.ceil(delayMs), MAX_INVISIBLE_TIME_MS)
    // In an ordered read, an invisible message would block its queue for the whole delay.
    if (isReadInOrder(leases.checkpointOf(message)?.topic ?? '')) {
      return leases.replace(message, sendCopyOrReference(member, message, { delayLevel, delayMs, failure }))
    }
    return leases.postpone(message, { invisibleTimeMs: delayMs, failed: true, failure })
  }
}

/** The delay of a message's next retry, unless its listener chose one. */
export function retryDelayMs(options: RetryOptions, message: MessageExt, report: ErrorReporter): number {
  return backoffOf(options, message, report) ?? usualDelayMs(retriesUsed(message))
}

/** The delay of the next retry without a `backoff`, by the retries that a message has used. */
export function usualDelayMs(used: number): number {
  return defaultDelayMs(FIRST_DELAY_LEVEL + used)
}

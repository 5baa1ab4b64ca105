import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst } from '../../message/properties.js'
import { DEAD_LETTER_PREFIX } from '../../message/topics.js'

/** How many retries this group has used on a message. The stored count of a dead letter belongs to the group that failed. */
export function retriesUsed(message: MessageExt): number {
  // A revived message has the name of its first topic, and a receipt handle.
  const isLetter =
    message.storedTopic.startsWith(DEAD_LETTER_PREFIX) && message.getProperty(MessageConst.POP_CK) === undefined
  return isLetter ? message.redeliveries : message.reconsumeTimes
}

/** Whether a message may have its current delivery, or the next one (`crates/broker-core/src/group/attempts.rs`). */
export function hasAttempt(message: MessageExt, maxRetries: number, delivery: 'current' | 'next'): boolean {
  return allowsDelivery(retriesUsed(message), maxRetries, delivery)
}

/** As {@link hasAttempt}, by the retries that a message has used. */
export function allowsDelivery(used: number, maxRetries: number, delivery: 'current' | 'next'): boolean {
  return used + (delivery === 'next' ? 1 : 0) <= maxRetries
}

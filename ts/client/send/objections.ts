import type { RocketMQError } from '../../errors.js'
import { type SendContent, isLiteHalf } from './content.js'
import type { Destination } from './destination.js'
import { UnsafeListError, noDeduplicationError, noLiteTransactionsError, noTimersError } from './failure.js'
import type { SendPlan } from './types.js'

/** Why a broker must not get a send. */
export interface Objection {
  readonly error: RocketMQError
  /** False if another broker of its topic might take it. */
  readonly isFinal: boolean
}

/** For a send that has waited for its broker's features, if it depends on them. */
export function objectionOf(content: SendContent, { bulk }: SendPlan, place: Destination): Objection | undefined {
  const { topic, timer, batch, deduplicationIds, liteTopic } = content
  if (!timer && !batch && deduplicationIds === undefined && liteTopic === undefined) return undefined
  const { brokerName, batcher } = place
  const { features } = batcher.master
  // Apache's broker puts the half message itself into the lite topic, so readers would get it even after a rollback.
  if (isLiteHalf(content) && features?.isOwn !== true) {
    return { error: noLiteTransactionsError(brokerName, topic), isFinal: true }
  }
  if (features === undefined) return undefined
  if (timer && !features.hasTimers) return { error: noTimersError(brokerName, topic), isFinal: false }
  if (batch && bulk !== undefined && !batcher.listSupport.allows(features, bulk)) {
    return { error: new UnsafeListError(brokerName, topic), isFinal: false }
  }
  if (deduplicationIds === undefined || !features.brokerIgnoresUnknown) return undefined
  return { error: noDeduplicationError(brokerName, topic), isFinal: true }
}

import { type Batching, listenerRules } from '../../../ts/consumer/listener/batch-rules.js'

/** As for a listener with this `consumeMessageBatchMaxSize`. */
export function batchesOf(maxMessages: number): Batching {
  const rules = listenerRules(maxMessages)
  return { hasBatches: true, rulesOf: () => rules }
}

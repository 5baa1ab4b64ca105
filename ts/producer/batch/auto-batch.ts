import { MAX_BATCH_BYTES } from '../../client/send/broker-batcher.js'
import type { ListSettings } from '../../client/send/types.js'
import { type Message, bodyBytesOf, mustGoAlone, priorityOf } from '../../message/message.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import type { ProducerHooks } from '../hooks.js'
import type { ProducerConfig, ProducerOptions } from '../options.js'
import type { SendArguments } from '../send/arguments.js'
import { hashedKeyOf } from '../send/choose-queue.js'
import type { ProducerContext } from '../send/context.js'

/** Longer tags or ordering keys would leave too little room for the keys in the header of a list. */
const MAX_LABEL_LENGTH = 1_024

/**
 * How a producer combines sends into lists; undefined if it does not.
 *
 * @param given its options without their defaults
 */
export function listSettings(
  config: ProducerConfig,
  given: Pick<ProducerOptions, 'autoBatch' | 'batchMaxBytes'>,
  hooks: ProducerHooks,
  hasRpcHooks: boolean
): ListSettings | undefined {
  const { autoBatch, batchMaxBytes, maxMessageSize } = config
  if (!autoBatch && (given.autoBatch === false || hasRpcHooks)) return undefined
  // Brokers apply their limit for one message to a list.
  const largestBytes = Math.min(given.batchMaxBytes ?? MAX_BATCH_BYTES, maxMessageSize)
  return {
    isAutoBatch: autoBatch,
    // Hooks are told the queue of each message, and may be registered at any time.
    get fillsOneQueue() {
      return autoBatch && !hooks.any
    },
    maxBytes: autoBatch ? Math.min(batchMaxBytes, maxMessageSize) : largestBytes,
    maxKeyedBytes: largestBytes,
    maxMessages: config.batchMaxMessages,
    maxDelayMs: config.batchMaxDelayMs
  }
}

/** Whether a message may go into a list with others (`DefaultMQProducer.java#canBatch`). */
export function mayCombine(message: Message, args: SendArguments, { config, sender }: ProducerContext): boolean {
  const { lists, backPressure } = sender
  if (lists === undefined || args.chooseFirst !== undefined || !backPressure.hasRoomInBatches) return false
  const { orderingKey, tags } = message
  const hasKey = (orderingKey ?? hashedKeyOf(args)) !== undefined
  // A large body is worth a list only if it would otherwise cost its key a round trip.
  const maxBodyBytes = Math.min(config.compressMsgBodyOverHowmuch, lists.maxBytes / 2)
  if (!hasKey && bodyBytesOf(message) >= maxBodyBytes) return false
  if (Math.max(tags?.length ?? 0, orderingKey?.length ?? 0) >= MAX_LABEL_LENGTH) return false
  // Brokers move only a single message from its chosen queue to that of its priority.
  if ((args.mq ?? args.selector) !== undefined && priorityOf(message) !== undefined) return false
  return !isSpecial(message)
}

/** In a list, a broker might refuse it, store it as an ordinary message, or never deliver it. */
export function isSpecial(message: Message): boolean {
  return mustGoAlone(message) || message.topic.startsWith(RETRY_PREFIX)
}

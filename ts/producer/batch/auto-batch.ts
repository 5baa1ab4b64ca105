import { type Message, bodyBytesOf, priorityOf, specialOf } from '../../message/message.js'
import { MessageConst } from '../../message/properties.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import type { SendArguments } from '../send/arguments.js'
import type { ProducerContext } from '../send/context.js'

/** Longer tags or ordering keys would leave too little room for the keys in the header of a list. */
const MAX_LABEL_LENGTH = 1_024

/** Whether `autoBatch` may put a message into a list with others (`DefaultMQProducer.java#canBatch`). */
export function mayCombine(message: Message, args: SendArguments, { config, hooks, sender }: ProducerContext): boolean {
  // Hooks are told the queue of each message, and Java does not batch a send with its own timeout either.
  if (hooks.any || args.timeoutMs !== undefined || args.chooseFirst !== undefined) return false
  if (!sender.backPressure.hasRoomInBatches) return false
  // A list is never compressed.
  const maxBodyBytes = Math.min(config.compressMsgBodyOverHowmuch, config.batchMaxBytes / 2, config.maxMessageSize / 2)
  if (bodyBytesOf(message) >= maxBodyBytes) return false
  if (Math.max(message.tags?.length ?? 0, message.orderingKey?.length ?? 0) >= MAX_LABEL_LENGTH) return false
  // Brokers move only a single message from its chosen queue to that of its priority.
  if ((args.mq ?? args.selector) !== undefined && priorityOf(message) !== undefined) return false
  return !isSpecial(message)
}

/** In a list, Apache's broker would refuse it, store it as an ordinary message, or never deliver it. */
function isSpecial(message: Message): boolean {
  return (
    message.delayed ||
    message.topic.startsWith(RETRY_PREFIX) ||
    specialOf(message, MessageConst.LITE_TOPIC) !== undefined ||
    specialOf(message, MessageConst.PRODUCER_GROUP) !== undefined ||
    specialOf(message, MessageConst.MESSAGE_TYPE) !== undefined
  )
}

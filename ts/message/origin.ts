import type { MessageExt } from './message-ext.js'
import { MessageConst } from './properties.js'

/** The topic that a retry or dead letter came from. */
export function originOf(message: MessageExt): string | undefined {
  return message.getProperty(MessageConst.RETRY_TOPIC) ?? message.getProperty('DLQ_ORIGIN_TOPIC')
}

import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst } from '../../message/properties.js'

/** The property in which a replayed message keeps the `msgId` of the message that first failed. */
export const ORIGINAL_MSG_ID = '__ORIGINAL_MSG_ID'

/** The property in which a replayed message names its dead letter. Several groups may have one with the same `msgId`. */
export const REPLAY_OF = '__REPLAY_OF'

/** The value of {@link REPLAY_OF}. */
export function letterName(deadLetterTopic: string, msgId: string): string {
  return `${deadLetterTopic}/${msgId}`
}

/** The topic that a retry or dead letter came from. */
export function originOf(message: MessageExt): string | undefined {
  return message.getProperty(MessageConst.RETRY_TOPIC) ?? message.getProperty('DLQ_ORIGIN_TOPIC')
}

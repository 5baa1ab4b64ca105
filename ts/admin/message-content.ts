import type { MessageExt } from '../message/message-ext.js'
import { MessageConst, RESERVED_PROPERTIES } from '../message/properties.js'

/** The property in which a replayed message keeps the `msgId` of the message that first failed. */
export const ORIGINAL_MSG_ID = '__ORIGINAL_MSG_ID'

/** The topic that a retry or dead letter came from. */
export function originOf(message: MessageExt): string | undefined {
  return message.getProperty(MessageConst.RETRY_TOPIC) ?? message.getProperty('DLQ_ORIGIN_TOPIC')
}

/** The properties that the application set, without those of clients and brokers. */
export function userProperties(properties: Iterable<readonly [string, string]>): Record<string, string> {
  const own = [...properties].filter(
    ([name]) => !RESERVED_PROPERTIES.has(name) && name !== MessageConst.SHARDING_KEY && name !== MessageConst.FAILURE
  )
  return Object.fromEntries(own)
}

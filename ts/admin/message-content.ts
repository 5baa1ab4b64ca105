import type { MessageExt } from '../message/message-ext.js'
import { MessageConst, RESERVED_PROPERTIES } from '../message/properties.js'

/** The property in which a replayed message keeps the `msgId` of the message that first failed. */
export const ORIGINAL_MSG_ID = '__ORIGINAL_MSG_ID'

/** The topic that a retry or dead letter came from. */
export function originOf(message: MessageExt): string | undefined {
  return message.getProperty(MessageConst.RETRY_TOPIC) ?? message.getProperty('DLQ_ORIGIN_TOPIC')
}

const NOT_OWN: ReadonlySet<string> = new Set([
  MessageConst.SHARDING_KEY,
  MessageConst.FAILURE,
  MessageConst.INNER_MULTI_DISPATCH
])

/** The properties that the application set, without those of clients and brokers. */
export function userProperties(properties: Iterable<readonly [string, string]>): Record<string, string> {
  const own = [...properties].filter(([name]) => !RESERVED_PROPERTIES.has(name) && !NOT_OWN.has(name))
  return Object.fromEntries(own)
}

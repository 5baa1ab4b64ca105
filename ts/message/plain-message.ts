import type { MessageFailure } from './failure.js'
import type { MessageExt } from './message-ext.js'
import type { MessageInit } from './message.js'
import { MessageConst, userProperties } from './properties.js'
import type { MessageSchedule } from './schedule.js'

/**
 * A received message as plain data; {@link MessageExt} describes the fields. It has no
 * `deduplicationId`, because a new message that is made of it would be dropped as a duplicate.
 */
export interface PlainMessage<Value = unknown> {
  topic: string
  body: Buffer
  /** The parsed body. Undefined unless the consumer or the subscription has a schema or deserializer. */
  value: Value
  tags: string | undefined
  keys: string | undefined
  orderingKey: string | undefined
  liteTopic: string | undefined
  priority: number | undefined
  flag: number
  /** The properties that the application set. */
  properties: Record<string, string>
  msgId: string
  reconsumeTimes: number
  failure: MessageFailure | undefined
  /** Absent unless a schedule sent it. */
  schedule?: MessageSchedule
  bornTimestamp: number
  storeTimestamp: number
}

/** See {@link MessageExt.toObject}. */
export function plainMessage(message: MessageExt): PlainMessage {
  const { msgId, reconsumeTimes, failure, schedule, bornTimestamp, storeTimestamp } = message
  // Cloning a view copies all the memory behind it, so the body needs memory of its own, outside Buffer's pool too.
  const body = Buffer.allocUnsafeSlow(message.bodyLength)
  message.bodyView.copy(body)
  const value: unknown = Reflect.get(message, 'value')
  return {
    ...plainContent(message, body),
    value,
    msgId,
    reconsumeTimes,
    failure,
    bornTimestamp,
    storeTimestamp,
    ...(schedule && { schedule })
  }
}

/** The fields that a new message takes over from a received one. */
export function plainContent(
  message: MessageExt,
  body: Buffer
): Pick<PlainMessage, keyof MessageInit & keyof PlainMessage> {
  const { topic, tags, keys, orderingKey, liteTopic, priority, flag } = message
  const properties = userProperties(message.properties)
  delete properties[MessageConst.DEDUPLICATION_ID]
  delete properties[MessageConst.DEDUPLICATION]
  return { topic, body, tags, keys, orderingKey, liteTopic, priority, flag, properties }
}

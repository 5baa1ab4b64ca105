import type { MessageFailure } from './failure.js'
import type { MessageExt } from './message-ext.js'
import { MessageConst, userProperties } from './properties.js'
import type { MessageSchedule } from './schedule.js'

/**
 * A received message as plain data; {@link MessageExt} describes the fields. A producer without a serializer can send it as a
 * new message. It has no `deduplicationId`, because the new message would then be dropped as a duplicate.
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
  const { topic, tags, keys, orderingKey, liteTopic, priority, flag } = message
  const { msgId, reconsumeTimes, failure, schedule, bornTimestamp, storeTimestamp } = message
  // Cloning a view copies all the memory behind it, so the body needs memory of its own, outside Buffer's pool too.
  const body = Buffer.allocUnsafeSlow(message.bodyLength)
  message.bodyView.copy(body)
  const properties = userProperties(message.properties)
  delete properties[MessageConst.DEDUPLICATION_ID]
  delete properties[MessageConst.DEDUPLICATION]
  const content = { topic, body, tags, keys, orderingKey, liteTopic, priority, flag, properties }
  const value: unknown = Reflect.get(message, 'value')
  return {
    ...content,
    value,
    msgId,
    reconsumeTimes,
    failure,
    bornTimestamp,
    storeTimestamp,
    ...(schedule && { schedule })
  }
}

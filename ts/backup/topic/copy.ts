/** Turns a stored message into the send that brings it back. */
import { SendContent } from '../../client/send/model/content.js'
import { parsePriority } from '../../message/job-fields.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageConst, RESERVED_PROPERTIES, encodeProperty } from '../../message/properties.js'
import { COMPRESSION_FLAGS, MessageSysFlag } from '../../message/sys-flag.js'
import { holdsFailedMessages } from '../../message/topics.js'

/** The reserved properties that describe the message, and not its way through the broker. */
const KEPT: ReadonlySet<string> = new Set([
  MessageConst.TAGS,
  MessageConst.KEYS,
  MessageConst.PRIORITY,
  MessageConst.LITE_TOPIC,
  MessageConst.BUYER_ID,
  MessageConst.INSTANCE_ID,
  MessageConst.CORRELATION_ID,
  '__BORNHOST',
  'BORN_TIMESTAMP',
  // A dead letter needs these to be replayed.
  MessageConst.RETRY_TOPIC,
  'ORIGIN_MESSAGE_ID',
  'DLQ_ORIGIN_TOPIC',
  'DLQ_ORIGIN_MESSAGE_ID'
])

const DROPPED: ReadonlySet<string> = new Set([
  ...[...RESERVED_PROPERTIES].filter(name => !KEPT.has(name)),
  MessageConst.DEDUPLICATION,
  MessageConst.INNER_MULTI_DISPATCH,
  'INNER_NUM',
  'INNER_BASE',
  '__transactionId__',
  'TRANSACTION_CHECK_TIMES'
])

/** With this stamp a broker neither drops the message as a duplicate, nor lets it take a deduplication id. */
const DELIBERATE_COPY = encodeProperty(MessageConst.DEDUPLICATION, 'copy')

/** The send of a stored message. It keeps the id and the born time, and a compressed body stays as it is. */
export function copyOf(message: MessageExt, topic: string): SendContent {
  const { properties: stored, msgId } = message
  let properties = encodeProperty(MessageConst.UNIQ_KEY, msgId)
  for (const [name, value] of stored) if (!DROPPED.has(name)) properties += encodeProperty(name, value)
  if (!holdsFailedMessages(topic)) properties += DELIBERATE_COPY
  // A topic may take this property of the application for a delay, unless the message says that it has waited.
  if (stored.has(MessageConst.START_DELIVER_TIME))
    properties += encodeProperty('TIMER_OUT_MS', String(message.storeTimestamp))
  const { body, bornTimestamp } = message
  return Object.assign(new SendContent(topic, body, body.length, properties, bornTimestamp), {
    sysFlag: message.sysFlag & (COMPRESSION_FLAGS | MessageSysFlag.MULTI_TAGS),
    flag: message.flag,
    msgIds: msgId,
    liteTopic: stored.get(MessageConst.LITE_TOPIC),
    orderingKey: stored.get(MessageConst.SHARDING_KEY),
    priority: parsePriority(stored.get(MessageConst.PRIORITY))
  })
}

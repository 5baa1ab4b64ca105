import { parsePriority } from '../../message/job-fields.js'
import { MessageConst, decodeProperties } from '../../message/properties.js'
import { COMPRESSION_FLAGS, MessageSysFlag } from '../../message/sys-flag.js'
import type { Entry } from '../../remoting/send-entries.js'
import { ANY_KEY } from './flight.js'
import type { SendContent } from './types.js'

const TIMERS = [MessageConst.TIMER_DELAY_SEC, MessageConst.TIMER_DELAY_MS, MessageConst.TIMER_DELIVER_MS]

/** The content of one message whose properties are encoded already, and which has no deduplication id to check. */
export function contentOfEntry(
  {
    sysFlag,
    flag,
    bornTimestampMs,
    properties,
    body
  }: Pick<Entry, 'sysFlag' | 'flag' | 'bornTimestampMs' | 'properties' | 'body'>,
  topic: string,
  msgId: string
): SendContent {
  const decoded = decodeProperties(properties)
  return {
    topic,
    sysFlag,
    flag,
    bornTimestampMs,
    properties,
    body,
    msgId,
    uniqueId: msgId,
    batch: false,
    timer: TIMERS.some(name => decoded.has(name)),
    reply: false,
    compress: false,
    deduplicationIds: undefined,
    liteTopic: decoded.get(MessageConst.LITE_TOPIC),
    orderingKey: decoded.get(MessageConst.SHARDING_KEY),
    priority: parsePriority(decoded.get(MessageConst.PRIORITY))
  }
}

/** What a send keeps its order by. A lite topic takes the place of the message's own key. */
export function keyOf({ batch, liteTopic, orderingKey }: SendContent): string | undefined {
  if (batch) return orderingKey === undefined ? undefined : ANY_KEY
  return liteTopic ?? orderingKey
}

/** Whether it is the half message of a transaction for a lite topic. */
export function isLiteHalf({ liteTopic, sysFlag }: SendContent): boolean {
  return liteTopic !== undefined && (sysFlag & MessageSysFlag.TRANSACTION_PREPARED) !== 0
}

/**
 * The content after compression. A body that has not shrunk is sent as it was, whereas Java's may grow beyond the
 * broker's limit (`DefaultMQProducerImpl.java#tryToCompressMessage`).
 */
export function withCompressed(content: SendContent, compressed: Buffer): SendContent {
  if (compressed.length < content.body.length) return { ...content, body: compressed, compress: false }
  return { ...content, sysFlag: content.sysFlag & ~COMPRESSION_FLAGS, compress: false }
}

const PER_MESSAGE_PROPERTIES = [
  MessageConst.UNIQ_KEY,
  MessageConst.KEYS,
  MessageConst.SHARDING_KEY,
  MessageConst.PRIORITY
]

/**
 * A batch for a 4.x broker. That appends the header's properties to those of each message, where they would replace
 * the message's own id and keys (`store/CommitLog.java#encode` of 4.9).
 */
export function batchFor4x(content: SendContent): SendContent {
  return withoutProperties(content, PER_MESSAGE_PROPERTIES)
}

/** The content without the properties of these names. */
export function withoutProperties(content: SendContent, names: readonly string[]): SendContent {
  const all = String(content.properties).split('\u0002')
  const kept = all.filter(each => !names.includes(each.split('\u0001', 1)[0]!))
  return { ...content, properties: kept.join('\u0002') }
}

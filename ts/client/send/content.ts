import { parsePriority } from '../../message/job-fields.js'
import {
  type Message,
  bodyBytesOf,
  idToCheck,
  liteTopicOf,
  priorityOf,
  rawBodyOf,
  specialOf
} from '../../message/message.js'
import { nextUniqueCount, uniqueId, uniqueIdHead } from '../../message/message-id.js'
import { MessageConst, REPLY_MESSAGE_FLAG, decodeProperties } from '../../message/properties.js'
import { SentProperties } from '../../message/sent-properties.js'
import { COMPRESSION_FLAGS, COMPRESSION_TYPE_FLAGS, MessageSysFlag } from '../../message/sys-flag.js'
import type { Entry } from '../../remoting/send-entries.js'
import { ANY_KEY } from './flight.js'
import type { SendContent, SendPlan, SendSettings } from './types.js'

/** For a message that has its id in its properties already. */
export const UNUSED_ID = { idHead: '', idCount: 0 }

const TIMERS = [MessageConst.TIMER_DELAY_SEC, MessageConst.TIMER_DELAY_MS, MessageConst.TIMER_DELIVER_MS]

/**
 * The content of a message, with a new unique id, and marked for compression if it is large
 * (`impl/producer/DefaultMQProducerImpl.java#tryToCompressMessage`). Later changes to the message do not affect it.
 *
 * @param topic without its namespace
 * @throws InvalidArgumentError if its properties are too large
 */
export function contentOfMessage(
  message: Message,
  topic: string,
  settings: SendSettings,
  mayCombine: boolean
): SendContent {
  const nowMs = Date.now()
  const idHead = uniqueIdHead(nowMs)
  const idCount = nextUniqueCount()
  const bodyBytes = bodyBytesOf(message)
  const compress = bodyBytes >= settings.compressMsgBodyOverHowmuch
  let sysFlag = compress ? MessageSysFlag.COMPRESSED | COMPRESSION_TYPE_FLAGS[settings.compressType] : 0
  if (specialOf(message, MessageConst.TRANSACTION_PREPARED) === 'true') sysFlag |= MessageSysFlag.TRANSACTION_PREPARED
  const properties = new SentProperties(message, idHead, idCount, settings.namespace)
  const id = idToCheck(message)
  return {
    topic,
    sysFlag,
    flag: message.flag,
    bornTimestampMs: nowMs,
    properties,
    body: rawBodyOf(message),
    bodyBytes,
    idHead,
    idCount,
    msgIds: undefined,
    labels: mayCombine ? properties : undefined,
    batch: false,
    timer: message.delayed && message.delayTimeLevel === 0,
    reply: specialOf(message, MessageConst.MESSAGE_TYPE) === REPLY_MESSAGE_FLAG,
    compress,
    deduplicationIds: id === undefined ? undefined : [id],
    liteTopic: liteTopicOf(message),
    orderingKey: message.orderingKey,
    priority: priorityOf(message)
  }
}

/**
 * The content of a list; never compressed, as in Java.
 *
 * @param outer the list as one message: its body is the encoded messages. It has their priority and the ordering key of
 * the
 *   first one, because Apache's proxy checks the type of a topic against the header alone
 */
export function contentOfList(
  outer: Message,
  settings: SendSettings,
  msgIds: string,
  deduplicationIds: readonly string[] | undefined
): SendContent {
  const content = contentOfMessage(outer, outer.topic, settings, false)
  return { ...content, sysFlag: 0, msgIds, batch: true, compress: false, deduplicationIds }
}

/** The content of one message whose properties are encoded already. */
export function contentOfEntry(
  entry: Omit<Entry, 'queueId' | 'series' | 'batch'>,
  { idHead, idCount }: Pick<SendContent, 'idHead' | 'idCount'>,
  mayCombine: boolean
): SendContent {
  const { topic, sysFlag, flag, bornTimestampMs, properties, body, compress, once } = entry
  const decoded = decodeProperties(properties)
  const labels = {
    tags: decoded.get(MessageConst.TAGS),
    keys: decoded.get(MessageConst.KEYS),
    waitStoreMsgOK: decoded.get(MessageConst.WAIT) !== 'false'
  }
  return {
    topic,
    sysFlag,
    flag,
    bornTimestampMs,
    properties,
    body,
    bodyBytes: body.length,
    idHead,
    idCount,
    msgIds: undefined,
    labels: mayCombine ? labels : undefined,
    batch: false,
    timer: TIMERS.some(name => decoded.has(name)),
    reply: false,
    compress,
    deduplicationIds: once ? [decoded.get(MessageConst.DEDUPLICATION_ID)!] : undefined,
    liteTopic: decoded.get(MessageConst.LITE_TOPIC),
    orderingKey: decoded.get(MessageConst.SHARDING_KEY),
    priority: parsePriority(decoded.get(MessageConst.PRIORITY))
  }
}

/** The value of `SendResult.msgId`. */
export function msgIdOf({ msgIds, idHead, idCount }: SendContent): string {
  return msgIds ?? uniqueId(idHead, idCount)
}

/** The content for a send that needs its body after its call has returned. */
export function toKeep(content: SendContent, { isBodyBorrowed }: SendPlan): SendContent {
  const { body } = content
  return isBodyBorrowed === true && typeof body !== 'string' ? { ...content, body: Buffer.from(body) } : content
}

/** The keys whose order a send keeps. A lite topic takes the place of the message's own key. */
export function turnKeysOf({ turnKeys, liteTopic, orderingKey }: SendContent): SendContent['turnKeys'] {
  return turnKeys ?? liteTopic ?? orderingKey
}

/** The same as one value, where a list with several keys counts as having all. */
export function keyOf(content: SendContent): string | undefined {
  const keys = turnKeysOf(content)
  return typeof keys === 'object' ? ANY_KEY : keys
}

/**
 * Whether it may go into an automatic list. A broker gives all messages the sysFlag of their list, so compressed bodies
 * can share one. Apache's clients never send such a list, so it is made only for sends that are overdue.
 */
export function mayBeListed({ labels, sysFlag, compress, isOverdue }: SendContent): boolean {
  return labels !== undefined && !compress && (sysFlag === 0 || isOverdue === true)
}

/** Whether it has no `keys`, and might go into an automatic list. */
export function isKeyless({ labels }: SendContent): boolean {
  return labels !== undefined && (labels.keys === undefined || labels.keys.trim() === '')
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
  if (compressed.length < content.bodyBytes)
    return { ...content, body: compressed, bodyBytes: compressed.length, compress: false }
  return { ...content, sysFlag: content.sysFlag & ~COMPRESSION_FLAGS, compress: false }
}

/** The content without the properties of these names. */
export function withoutProperties(content: SendContent, names: readonly string[]): SendContent {
  const all = String(content.properties).split('\u0002')
  const kept = all.filter(each => !names.includes(each.split('\u0001', 1)[0]!))
  return { ...content, properties: kept.join('\u0002') }
}

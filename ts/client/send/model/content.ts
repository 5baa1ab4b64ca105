import type { SentBody } from '../../../message/batch.js'
import { parsePriority } from '../../../message/job-fields.js'
import { MessageConst, decodeProperties, isBlank } from '../../../message/properties.js'
import type { SentProperties } from '../../../message/sent-properties.js'
import { COMPRESSION_FLAGS, MessageSysFlag } from '../../../message/sys-flag.js'
import type { Entry } from '../../../remoting/send-entries.js'
import type { SendFields } from '../../../remoting/types.js'

/**
 * The payload of a send, and its ids. Only its maker assigns to it, and later changes go through {@link with}.
 *
 * It is a class for the sake of V8. Copies by a spread would differ in shape, which slows all code that reads them. And
 * after a burst that has to wait, the objects of a literal would be allocated in the old heap for good.
 */
export class SendContent implements SendFields {
  declare topic: string
  declare body: SentBody
  declare bodyBytes: number
  /** Whether the body's memory may be reused as soon as the call returns. */
  declare isBodyBorrowed: boolean
  /** Unless they are a string, the next send reuses them and this whole object. See {@link toKeep}. */
  declare properties: string | SentProperties
  declare bornTimestampMs: number
  declare sysFlag: number
  declare flag: number
  declare batch: boolean
  declare reply: boolean
  declare compress: boolean
  /** The parts of the request's unique id (`uniqueId()`). A batch has one beside the ids of its messages. */
  declare idHead: string
  declare idCount: number
  /** The value of `SendResult.msgId`, if that is not this id. A batch has the ids of its messages, with commas. */
  declare msgIds: string | undefined
  declare deduplicationIds: readonly string[] | undefined
  /**
   * Whether it may go into an automatic list, whose header repeats the next three fields. Its maker says whether a
   * server would treat it alike there. The sender narrows that by `isWorthList()`, before it matters.
   */
  declare mayCombine: boolean
  declare tags: string | undefined
  declare keys: string | undefined
  declare waitStoreMsgOK: boolean
  /** Whether it is delayed by a duration or until a time, not by a delay level. */
  declare timer: boolean
  declare liteTopic: string | undefined
  /** Of a batch, the first that it has. */
  declare orderingKey: string | undefined
  /** The keys whose order it keeps, if those are not its own: the keys of a batch, or a hash selector's argument. */
  declare turnKeys: Keys | undefined
  /** The priority that decides the queue, unless the caller or a key does. */
  declare priority: number | undefined

  /** A plain message without an id. */
  constructor(topic: string, body: SentBody, bodyBytes: number, properties: string | SentProperties, bornMs = 0) {
    this.properties = properties
    this.bornTimestampMs = bornMs
    this.reset(topic, body, bodyBytes)
  }

  /** Makes it another plain message. */
  reset(topic: string, body: SentBody, bodyBytes: number): this {
    this.topic = topic
    this.body = body
    this.bodyBytes = bodyBytes
    this.sysFlag = this.flag = this.idCount = 0
    this.batch = this.reply = this.compress = this.timer = this.mayCombine = this.isBodyBorrowed = false
    this.waitStoreMsgOK = true
    this.idHead = ''
    this.deduplicationIds = this.msgIds = this.turnKeys = this.tags = this.keys = undefined
    this.liteTopic = this.orderingKey = this.priority = undefined
    return this
  }

  /** A copy with these changes. */
  with(changes: Partial<Omit<SendContent, 'with' | 'reset'>>): SendContent {
    const copy = new SendContent(this.topic, this.body, this.bodyBytes, this.properties, this.bornTimestampMs)
    copy.isBodyBorrowed = this.isBodyBorrowed
    copy.sysFlag = this.sysFlag
    copy.flag = this.flag
    copy.batch = this.batch
    copy.reply = this.reply
    copy.compress = this.compress
    copy.idHead = this.idHead
    copy.idCount = this.idCount
    copy.msgIds = this.msgIds
    copy.deduplicationIds = this.deduplicationIds
    copy.mayCombine = this.mayCombine
    copy.tags = this.tags
    copy.keys = this.keys
    copy.waitStoreMsgOK = this.waitStoreMsgOK
    copy.timer = this.timer
    copy.liteTopic = this.liteTopic
    copy.orderingKey = this.orderingKey
    copy.turnKeys = this.turnKeys
    copy.priority = this.priority
    return Object.assign(copy, changes)
  }
}

/** One key, or several distinct ones. */
export type Keys = string | readonly string[]

/** For a message that has its id in its properties already. */
export const UNUSED_ID = { idHead: '', idCount: 0 }

const TIMERS = [MessageConst.TIMER_DELAY_SEC, MessageConst.TIMER_DELAY_MS, MessageConst.TIMER_DELIVER_MS]

/** The content of one message whose properties are encoded already. */
export function contentOfEntry(
  entry: Omit<Entry, 'queueId' | 'series' | 'batch'>,
  { idHead, idCount }: Pick<SendContent, 'idHead' | 'idCount'>,
  mayCombine: boolean
): SendContent {
  const { topic, sysFlag, flag, bornTimestampMs, properties, body, compress, once, reply } = entry
  const decoded = decodeProperties(properties)
  return Object.assign(new SendContent(topic, body, body.length, properties, bornTimestampMs), {
    sysFlag,
    flag,
    idHead,
    idCount,
    mayCombine,
    tags: decoded.get(MessageConst.TAGS),
    keys: decoded.get(MessageConst.KEYS),
    waitStoreMsgOK: decoded.get(MessageConst.WAIT) !== 'false',
    timer: TIMERS.some(name => decoded.has(name)),
    compress,
    reply,
    deduplicationIds: once ? [decoded.get(MessageConst.DEDUPLICATION_ID)!] : undefined,
    liteTopic: decoded.get(MessageConst.LITE_TOPIC),
    orderingKey: decoded.get(MessageConst.SHARDING_KEY),
    priority: parsePriority(decoded.get(MessageConst.PRIORITY))
  })
}

/** The content for a send that needs it after its call has returned, with copies of what is borrowed. */
export function toKeep(content: SendContent, isBodyBorrowed = content.isBodyBorrowed): SendContent {
  const { body, properties } = content
  const copiesBody = isBodyBorrowed && Buffer.isBuffer(body)
  if (!copiesBody && typeof properties === 'string') return content
  return content.with({
    body: copiesBody ? Buffer.from(body) : body,
    isBodyBorrowed: false,
    properties: properties.toString()
  })
}

/** The keys whose order a send keeps. A lite topic takes the place of the message's own key. */
export function turnKeysOf({ turnKeys, liteTopic, orderingKey }: SendContent): Keys | undefined {
  return turnKeys ?? liteTopic ?? orderingKey
}

/** Whether two sends have to keep their order by their keys. A list with several counts as having all. */
export function sharesKey(first: SendContent, second: SendContent): boolean {
  const one = turnKeysOf(first)
  const other = turnKeysOf(second)
  if (one === undefined || other === undefined) return false
  return one === other || typeof one === 'object' || typeof other === 'object'
}

/** Whether it has no `keys`, and might go into an automatic list. */
export function isKeyless({ mayCombine, keys }: SendContent): boolean {
  return mayCombine && (keys === undefined || isBlank(keys))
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
    return content.with({ body: compressed, bodyBytes: compressed.length, compress: false })
  return content.with({ sysFlag: content.sysFlag & ~COMPRESSION_FLAGS, compress: false })
}

/** The content without the properties of these names. */
export function withoutProperties(content: SendContent, names: readonly string[]): SendContent {
  const all = String(content.properties).split('\u0002')
  const kept = all.filter(each => !names.includes(each.split('\u0001', 1)[0]!))
  return content.with({ properties: kept.join('\u0002') })
}

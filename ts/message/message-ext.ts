// The global is a getter, which every read of a body would call.
import { Buffer } from 'node:buffer'
import { type InspectOptions, inspect } from 'node:util'
import Long from 'long'
import { ProtocolError } from '../errors.js'
import { BufferOf, copyOf, withoutNeighbours } from './body-copies.js'
import { type MessageFailure, decodeFailure, encodeFailure } from './failure.js'
import { parsePriority } from './job-fields.js'
import { parseJson } from './json.js'
import { type PlainMessage, plainMessage } from './plain-message.js'
import { MessageConst, decodeProperties, findProperty, isFindable } from './properties.js'
import { encodeOffsetMessageId } from './message-id.js'
import { ipText } from './local-address.js'
import type { Parser } from './schema.js'
import { type MessageSchedule, scheduleOf } from './schedule.js'
import { RECEIVED } from './spread.js'
import { MessageSysFlag } from './sys-flag.js'

/** Metadata shared by all messages of one response. */
export interface ReceivedFrom {
  /** The broker that responded. */
  readonly brokerName: string
  /** The id of the queue that was read; for a static topic it may differ from the record's. */
  readonly queueId?: number
  /** Added to the stored queue offset; 0 except for static topics. */
  readonly offsetDelta: number
  /** The queue's minimum and maximum offsets at the time of the response; undefined if unknown. */
  readonly minOffset: Long | undefined
  readonly maxOffset: Long | undefined
  /** Set when the queue is the group's retry queue: `topic` is then the message's original topic. */
  readonly retryTopic: string | undefined
  /** Overrides the record's topic with the name that the application uses, without the namespace. */
  readonly topic?: string | undefined
  /** Set for a transaction check, whose record is no longer flagged as a half message. */
  readonly transactionCheck?: boolean
  /** @internal Set if the records are in buffers so small that a body needs no copy. */
  readonly bodiesAreViews?: boolean
  /** The size of the response, if the message's buffer is only a part of it. */
  readonly responseBytes?: number
}

const MAGIC_V2 = 0xdaa320ab | 0
const SYS_FLAG = 36
const BORN_HOST = 48
const BROKER: unique symbol = Symbol('brokerName')
/** Their values are the lower 32 bits, which need no allocation. */
const POSITION: unique symbol = Symbol('commitLogOffset')
const BORN: unique symbol = Symbol('bornTimestamp')

/**
 * A received or stored message. It is a view of the received buffer, and decodes its fields on access
 * (`common/message/MessageDecoder.java#decode`).
 *
 * The view keeps the whole buffer in memory, which it shares with the other messages of the same response. To retain a
 * message for long, keep its {@link MessageExt.clone} or its {@link MessageExt.body}.
 *
 * Two messages are deeply equal if they are the same stored message. A spread of one can be sent, but its other fields
 * are visible only in {@link MessageExt.toObject}.
 *
 * @example
 * ```ts
 * await producer.send({ ...received, topic: 'Audit', body: received.body }) // with its tags, keys and properties
 * ```
 */
export class MessageExt {
  // Deep comparisons and spreads see only own fields, so these identify the stored message.
  /** CRC-32 of the body as stored, without its highest bit. */
  readonly bodyCRC: number
  /** @internal */
  readonly [BROKER]: string
  /** @internal */
  readonly [POSITION]: number
  /** @internal */
  readonly [BORN]: number
  /** @internal */
  readonly [RECEIVED]: MessageExt | undefined
  readonly #buffer: Buffer
  readonly #view: DataView
  readonly #start: number
  readonly #from: ReceivedFrom
  /** The position of the i32 body length, computed once: it depends on the address families of the two hosts. */
  readonly #bodyLengthAt: number
  #topic: string | undefined
  #tags: string | undefined
  #body: Buffer | undefined
  #properties: ReadonlyMap<string, string> | undefined
  #parsedWith: Parser | undefined
  #consumerParser: Parser | undefined
  #redeliveries = 0

  /**
   * @param buffer holds the record, in Apache's layout, with its body decompressed
   * @param start where the record begins
   * @param view a view of the same bytes, for reading numbers; the messages of a response share one
   */
  constructor(buffer: Buffer, start: number, from: ReceivedFrom, view = viewOf(buffer)) {
    this.bodyCRC = view.getInt32(start + 8)
    this[BROKER] = from.brokerName
    this[POSITION] = view.getInt32(start + 32)
    this[BORN] = view.getInt32(start + 44)
    this[RECEIVED] = this
    this.#buffer = buffer
    this.#view = view
    this.#start = start
    this.#from = from
    const sysFlag = view.getInt32(start + SYS_FLAG)
    this.#bodyLengthAt =
      start +
      84 +
      ((sysFlag & MessageSysFlag.BORNHOST_V6) === 0 ? 0 : 12) +
      ((sysFlag & MessageSysFlag.STOREHOST_V6) === 0 ? 0 : 12)
  }

  /** The length of the record, in bytes. */
  get storeSize(): number {
    return this.#view.getInt32(this.#start)
  }

  /**
   * Parses the body as JSON. An integer beyond ±2^53 becomes a `bigint`. The result is not validated against `T`.
   *
   * @throws ProtocolError if the body is not JSON
   */
  json<T = unknown>(): T {
    try {
      const start = this.#bodyLengthAt + 4
      return parseJson(this.#body?.toString() ?? this.#buffer.toString(undefined, start, start + this.bodyLength)) as T
    } catch (error) {
      throw new ProtocolError(`the body of message ${this.msgId} of topic ${this.topic} is not JSON`, { cause: error })
    }
  }

  /** The id of its queue. */
  get queueId(): number {
    return this.#from.queueId ?? this.#view.getInt32(this.#start + 12)
  }

  /** The application-defined flag that the producer set. */
  get flag(): number {
    return this.#view.getInt32(this.#start + 16)
  }

  /** Its offset in the queue. */
  get queueOffset(): Long {
    const stored = this.#long(20)
    return this.#from.offsetDelta === 0 ? stored : stored.add(this.#from.offsetDelta)
  }

  /** {@link queueOffset} as a number, exact up to 2^53. */
  get queueOffsetNumber(): number {
    return this.#number(20) + this.#from.offsetDelta
  }

  /** Its offset in the broker's commit log. */
  get commitLogOffset(): Long {
    return this.#long(28)
  }

  /** Bits of `MessageSysFlag`. */
  get sysFlag(): number {
    return this.#view.getInt32(this.#start + SYS_FLAG)
  }

  /** When it was sent, in milliseconds since the epoch, by the producer's clock. */
  get bornTimestamp(): number {
    return this.#number(40)
  }

  /** The producer's address, `ip:port`. */
  get bornHost(): string {
    return this.#host(BORN_HOST, this.#bornHostBytes())
  }

  /** When it was stored, in milliseconds since the epoch, by the broker's clock. */
  get storeTimestamp(): number {
    return this.#number(BORN_HOST + this.#bornHostBytes())
  }

  /** The address of the broker, `ip:port`. */
  get storeHost(): string {
    return this.#host(this.#storeHostAt(), this.#storeHostBytes())
  }

  /** The number of earlier failed deliveries; 0 on the first delivery. */
  get reconsumeTimes(): number {
    return this.#view.getInt32(this.#bodyLengthAt - 12) + this.#redeliveries
  }

  /**
   * Why the previous attempt failed, on a retry or a dead letter. Undefined on a first delivery, and when no reason was
   * recorded; see the consumer option `recordFailure`.
   */
  get failure(): MessageFailure | undefined {
    return decodeFailure(this.#property(MessageConst.FAILURE))
  }

  /** The schedule that sent it, with the due time; undefined for other messages. See `Admin#schedules`. */
  get schedule(): MessageSchedule | undefined {
    return scheduleOf(name => this.#property(name))
  }

  /** For a transactional message, the commit log offset of its half message. */
  get preparedTransactionOffset(): Long {
    return new Long(this.#view.getInt32(this.#bodyLengthAt - 4), this.#view.getInt32(this.#bodyLengthAt - 8))
  }

  /** The name of the broker that it came from. */
  get brokerName(): string {
    return this[BROKER]
  }

  /** The length of the body, in bytes. */
  get bodyLength(): number {
    return this.#view.getInt32(this.#bodyLengthAt)
  }

  /**
   * The body. It stays valid for good. Keeping it, or posting it to a worker thread, takes at most 8 KiB or twice its
   * size along.
   *
   * A body from a `MessageStore` is a view of a buffer of at most 64 KiB, which it shares with other messages, and
   * which cannot be transferred. Keeping or posting the body takes that buffer along, and a web stream of type `bytes`
   * takes it away. The body of {@link toObject} shares nothing. A larger message has a buffer of its own.
   */
  get body(): Buffer {
    if (this.#body !== undefined) return this.#body
    const view = this.bodyView
    if (this.#from.bodiesAreViews === true) return (this.#body = view)
    // It is quicker to ask the buffer for its length than its memory.
    const responseBytes = this.#from.responseBytes ?? this.#buffer.length
    return (this.#body = 2 * view.length <= responseBytes ? copyOf(view) : withoutNeighbours(view))
  }

  /** @internal The body without a copy, for code that does not keep it. */
  get bodyView(): Buffer {
    return this.#body ?? bufferOf(this.#view, this.#bodyLengthAt + 4, this.bodyLength)
  }

  /** @internal What has made its `value`, or has failed to. */
  get parsedWith(): Parser | undefined {
    return this.#parsedWith
  }

  /** @internal */
  set parsedWith(parser: Parser | undefined) {
    this.#parsedWith = parser
  }

  /** @internal What its consumer has read it with. The application may have read it with a definition since. */
  get consumerParser(): Parser | undefined {
    return this.#consumerParser
  }

  /** @internal */
  set consumerParser(parser: Parser | undefined) {
    this.#consumerParser = parser
  }

  /** The topic that it was sent to, also when it is redelivered through a retry topic. */
  get topic(): string {
    if (this.#topic === undefined) {
      const stored = this.#from.topic ?? this.storedTopic
      this.#topic = stored === this.#from.retryTopic ? (this.#property(MessageConst.RETRY_TOPIC) ?? stored) : stored
    }
    return this.#topic
  }

  /** The topic in the stored record, which may be a retry topic. */
  get storedTopic(): string {
    const at = this.#topicLengthAt()
    return topicText(this.#buffer, at + this.#topicLengthBytes(), this.#topicLength(at))
  }

  /** All properties. */
  get properties(): ReadonlyMap<string, string> {
    return (this.#properties ??= this.#decodeProperties())
  }

  /** Returns a user or system property. */
  getProperty(name: string): string | undefined {
    const isOfResponse = name === MessageConst.MIN_OFFSET || name === MessageConst.MAX_OFFSET
    return isOfResponse || !isFindable(name) ? this.properties.get(name) : this.#property(name)
  }

  /** Returns a user property. */
  getUserProperty(name: string): string | undefined {
    return this.getProperty(name)
  }

  /** The tag, if it has one. */
  get tags(): string | undefined {
    // A consumer needs it to find the schema, and again to find the handler.
    return (this.#tags ??= this.#property(MessageConst.TAGS))
  }

  /** The keys, separated by spaces. */
  get keys(): string | undefined {
    return this.#property(MessageConst.KEYS)
  }

  /** The `deduplicationId` that it was sent with, if any. */
  get deduplicationId(): string | undefined {
    return this.#property(MessageConst.DEDUPLICATION_ID)
  }

  /** The ordering key, if it has one. */
  get orderingKey(): string | undefined {
    return this.#property(MessageConst.SHARDING_KEY)
  }

  /** The priority that it was sent with, if any. Retries, dead letters and replays keep it. */
  get priority(): number | undefined {
    return parsePriority(this.#property(MessageConst.PRIORITY))
  }

  /** The lite topic that it was sent to, if any. Retries and dead letters keep it. */
  get liteTopic(): string | undefined {
    return this.#property(MessageConst.LITE_TOPIC)
  }

  /** Its offset in its lite topic, from 0; undefined if it is in none. `queueOffset` is its offset in the parent's queue. */
  get liteOffset(): number | undefined {
    const offset = this.#property(MessageConst.INNER_MULTI_QUEUE_OFFSET)
    return offset === undefined || this.liteTopic === undefined ? undefined : Number.parseInt(offset, 10)
  }

  /** The delay level; 0 for none. */
  get delayTimeLevel(): number {
    return Number(this.#property(MessageConst.DELAY) ?? 0)
  }

  /** Whether the sender waited for flush and replication. */
  get waitStoreMsgOK(): boolean {
    return (this.#property(MessageConst.WAIT) ?? 'true').toLowerCase() === 'true'
  }

  /** Its unique id, as in the producer's `SendResult`. Retries and dead letters keep it. */
  get msgId(): string {
    return this.#property(MessageConst.UNIQ_KEY) ?? this.offsetMsgId
  }

  /** An id that encodes the broker's address and the commit log offset. */
  get offsetMsgId(): string {
    const hostAt = this.#start + this.#storeHostAt()
    const addressBytes = this.#storeHostBytes() - 4
    const host = this.#buffer.subarray(hostAt, hostAt + addressBytes)
    return encodeOffsetMessageId(host, this.#view.getInt32(hostAt + addressBytes), this.commitLogOffset)
  }

  /** For a half message, its transaction's id. */
  get transactionId(): string | undefined {
    const type = this.sysFlag & MessageSysFlag.TRANSACTION_ROLLBACK
    const isHalf = type === MessageSysFlag.TRANSACTION_PREPARED || this.#from.transactionCheck === true
    return isHalf ? this.#property(MessageConst.UNIQ_KEY) : undefined
  }

  /** Returns a view of the same message with another topic name. */
  withTopic(topic: string): MessageExt {
    const same = new MessageExt(this.#buffer, this.#start, { ...this.#from, topic }, this.#view)
    same.#redeliveries = this.#redeliveries
    same.#body = this.#body
    return same
  }

  /** Returns a copy that does not share the received buffer. */
  clone(): MessageExt {
    const copy = new MessageExt(copyOf(bufferOf(this.#view, this.#start, this.storeSize)), 0, { ...this.#from })
    // The application may have changed its copy of the body.
    this.#body?.copy(copy.#buffer, copy.#bodyLengthAt + 4)
    copy.#redeliveries = this.#redeliveries
    if (this.#redeliveries > 0) copy.#properties = this.#properties
    return copy
  }

  /** @internal The part of `reconsumeTimes` that is not in the stored record. */
  get redeliveries(): number {
    return this.#redeliveries
  }

  /** Records a failed attempt that this client retries locally, without the broker. */
  countRedelivery(failure?: MessageFailure): void {
    this.#redeliveries++
    if (failure !== undefined)
      this.#properties = new Map(this.properties).set(MessageConst.FAILURE, encodeFailure(failure))
  }

  /** Identifies the message, without its body. */
  toString(): string {
    return `MessageExt [topic=${this.topic}, brokerName=${this.brokerName}, queueId=${this.queueId}, queueOffset=${this.queueOffset}, msgId=${this.msgId}]`
  }

  /**
   * Returns a plain object with a copy of the body. Use it with `postMessage()` and `structuredClone()`, which do not
   * see the getters of a `MessageExt`.
   *
   * @throws ProtocolError if the body could not be deserialized, with `whenUnreadable: 'fail'`
   */
  toObject<This extends MessageExt>(
    this: This
  ): PlainMessage<This extends { readonly value: infer Value } ? Value : unknown>
  toObject(): PlainMessage {
    return plainMessage(this)
  }

  /** All fields except the body, for logs. 64-bit integers are strings, to keep their precision. */
  toJSON(): object {
    return {
      topic: this.topic,
      ...(this.brokerName === '' ? {} : { brokerName: this.brokerName }),
      queueId: this.queueId,
      queueOffset: this.queueOffset.toString(),
      commitLogOffset: this.commitLogOffset.toString(),
      msgId: this.msgId,
      offsetMsgId: this.offsetMsgId,
      bornTimestamp: this.bornTimestamp,
      bornHost: this.bornHost,
      storeTimestamp: this.storeTimestamp,
      storeHost: this.storeHost,
      flag: this.flag,
      sysFlag: this.sysFlag,
      reconsumeTimes: this.reconsumeTimes,
      preparedTransactionOffset: this.preparedTransactionOffset.toString(),
      properties: Object.fromEntries(this.properties),
      bodyLength: this.bodyLength
    }
  }

  /** What `util.inspect` and `console.log` print: {@link toJSON}. */
  [inspect.custom](_depth: number, options: InspectOptions): string {
    return `MessageExt ${inspect(this.toJSON(), options)}`
  }

  /** Reads one property that only the record can set; cheaper than decoding all of them. */
  #property(name: string): string | undefined {
    if (this.#properties !== undefined) return this.#properties.get(name)
    const start = this.#propertiesAt()
    const value = findProperty(this.#view, start, this.#propertiesEnd(start), name)
    return value && valueText(this.#buffer, value.start, value.end)
  }

  #propertiesAt(): number {
    const topicLengthAt = this.#topicLengthAt()
    return topicLengthAt + this.#topicLengthBytes() + this.#topicLength(topicLengthAt) + 2
  }

  #propertiesEnd(start: number): number {
    return start + this.#view.getInt16(start - 2)
  }

  #decodeProperties(): Map<string, string> {
    const start = this.#propertiesAt()
    const properties = decodeProperties(this.#buffer.toString(undefined, start, this.#propertiesEnd(start)))
    const { minOffset, maxOffset } = this.#from
    if (minOffset !== undefined) properties.set(MessageConst.MIN_OFFSET, minOffset.toString())
    if (maxOffset !== undefined) properties.set(MessageConst.MAX_OFFSET, maxOffset.toString())
    return properties
  }

  #isV2(): boolean {
    return this.#view.getInt32(this.#start + 4) === MAGIC_V2
  }

  #topicLengthAt(): number {
    return this.#bodyLengthAt + 4 + this.bodyLength
  }

  #topicLengthBytes(): number {
    return this.#isV2() ? 2 : 1
  }

  #topicLength(at: number): number {
    return this.#isV2() ? this.#view.getInt16(at) : this.#view.getUint8(at)
  }

  #bornHostBytes(): number {
    return (this.sysFlag & MessageSysFlag.BORNHOST_V6) === 0 ? 8 : 20
  }

  #storeHostBytes(): number {
    return (this.sysFlag & MessageSysFlag.STOREHOST_V6) === 0 ? 8 : 20
  }

  #storeHostAt(): number {
    return BORN_HOST + this.#bornHostBytes() + 8
  }

  #host(offset: number, length: number): string {
    const at = this.#start + offset
    const ip = ipText(this.#buffer.subarray(at, at + length - 4))
    const port = this.#view.getInt32(at + length - 4)
    return length === 8 ? `${ip}:${port}` : `[${ip}]:${port}`
  }

  #long(offset: number): Long {
    const at = this.#start + offset
    return new Long(this.#view.getInt32(at + 4), this.#view.getInt32(at))
  }

  #number(offset: number): number {
    const at = this.#start + offset
    return this.#view.getInt32(at) * 0x1_0000_0000 + this.#view.getUint32(at + 4)
  }
}

/**
 * Views of all concatenated records in a buffer.
 *
 * @param view an existing view of the buffer, to avoid creating another
 * @param start and `end`: the range of the records
 */
export function viewRecords(
  buffer: Buffer,
  from: ReceivedFrom,
  view = viewOf(buffer),
  start = 0,
  end = buffer.length
): MessageExt[] {
  const messages: MessageExt[] = []
  for (let at = start; at < end; at += view.getInt32(at)) messages.push(new MessageExt(buffer, at, from, view))
  return messages
}

function bufferOf(view: DataView, at: number, length: number): Buffer {
  return new BufferOf(view.buffer, view.byteOffset + at, length)
}

/** Reads numbers in a third of the time of the Buffer's own methods. */
export function viewOf(buffer: Buffer): DataView {
  return new DataView(buffer.buffer, buffer.byteOffset, buffer.byteLength)
}

/** Up to this length, ASCII becomes a string faster from its codes than by a call into the runtime. */
const SHORT_TEXT = 20
/** An array for each such length. */
const CODES = Array.from({ length: SHORT_TEXT + 1 }, (_, length) => Array.from({ length }, () => 0))

function valueText(buffer: Buffer, start: number, end: number): string {
  if (end - start <= SHORT_TEXT) {
    const codes = CODES[end - start]!
    let allBits = 0
    for (let i = 0; i < codes.length; i++) allBits |= codes[i] = buffer[start + i]!
    if (allBits < 0x80) return String.fromCharCode(...codes)
  }
  return buffer.toString(undefined, start, end)
}

let lastTopic = ''
let lastTopicBytes = new Uint8Array(0)

/** Decodes a topic. Consecutive messages usually share it, and comparing is cheaper than creating a string. */
function topicText(buffer: Buffer, start: number, length: number): string {
  if (length === lastTopicBytes.length) {
    let same = 0
    while (same < length && buffer[start + same] === lastTopicBytes[same]) same++
    if (same === length) return lastTopic
  }
  lastTopicBytes = new Uint8Array(length)
  let allBits = 0
  for (let i = 0; i < length; i++) allBits |= lastTopicBytes[i] = buffer[start + i]!
  // Java writes topics as UTF-8; nearly all are ASCII, which decodes faster as Latin-1.
  lastTopic = buffer.toString(allBits < 0x80 ? 'latin1' : 'utf8', start, start + length)
  return lastTopic
}

import { InvalidArgumentError, quoted } from '../errors.js'
import { isMap } from '../realm.js'
import { Fields } from './fields.js'
import type { MessageBody } from './serializer.js'
import { bodyBytes } from './serializer.js'
import {
  KEY_SEPARATOR,
  MessageConst,
  NAME_VALUE_SEPARATOR,
  PROPERTY_SEPARATOR,
  RESERVED_PROPERTIES,
  checkPropertiesLength,
  checkPropertyText,
  encodeProperty,
  isBlank
} from './properties.js'

/** The fields of a message to send. `Body` is the input of the producer's serializer, if it has one. */
export interface MessageInit<Body = MessageBody> {
  /** The topic that the message goes to. */
  topic: string
  /**
   * A string, which is encoded as UTF-8, or bytes. Buffers are not copied, so do not modify them until the send
   * completes.
   */
  body: Body
  /** The tag that consumers can filter by. */
  tags?: string | undefined
  /** One or more keys for looking the message up. */
  keys?: string | readonly string[] | undefined
  /**
   * Messages with the same key go to the same queue while the topic's queues do not change, and orderly consumers
   * process them in order. Java's `SelectMessageQueueByHash` selects the same queue for the same string.
   */
  orderingKey?: string | undefined
  /**
   * The broker stores one message with this id within the topic's window, 2 minutes by default, and acknowledges the others with
   * `duplicate: true`. At most 256 bytes. Apache's broker refuses such a send.
   */
  deduplicationId?: string | undefined
  /** User properties, which SQL92 filters can test. See {@link Message.putUserProperty}. */
  properties?: Readonly<Record<string, string>> | ReadonlyMap<string, string> | undefined
  /** An application-defined signed 32-bit integer. @default 0 */
  flag?: number | undefined
  /** Whether the broker responds only after flush and replication, if it is configured to. @default true */
  waitStoreMsgOK?: boolean | undefined
  /**
   * A delay level from 1; the broker's `messageDelayLevel` defines the durations. A message can have only one kind of
   * delay.
   * @default 0
   */
  delayTimeLevel?: number | undefined
  /** The delivery delay, in seconds. @default 0 */
  delayTimeSec?: number | undefined
  /**
   * The delivery delay, in milliseconds. Its precision is the broker's `timerPrecisionMs` (1 s by default).
   * @default 0
   */
  delayTimeMs?: number | undefined
  /** The same as `delayTimeMs`. @default 0 */
  delayMs?: number | undefined
  /** The delivery time, in milliseconds since the epoch, by the broker's clock. @default 0 */
  deliverTimeMs?: number | undefined
  /** The same as `deliverTimeMs`, also as a Date. @default 0 */
  deliverAt?: Date | number | undefined
}

const FIELDS = new Fields('a message', [
  'topic',
  'body',
  'tags',
  'keys',
  'orderingKey',
  'deduplicationId',
  'properties',
  'flag',
  'waitStoreMsgOK',
  'delayTimeLevel',
  'delayTimeSec',
  'delayTimeMs',
  'delayMs',
  'deliverTimeMs',
  'deliverAt'
] satisfies (keyof MessageInit)[])

/** The properties that delay a message; brokers check them in this order (`store/hook/HookUtils.java`). */
const DELAYS = [
  MessageConst.DELAY,
  MessageConst.TIMER_DELAY_SEC,
  MessageConst.TIMER_DELAY_MS,
  MessageConst.TIMER_DELIVER_MS
] as const

/** Set by the class, whose private fields it needs. */
let copyWith: (message: Message, properties: Readonly<Record<string, string | undefined>>) => Message
let putUnchecked: (message: Message, name: string, value: string) => void

/** A message to be sent (`common/message/Message.java`). */
export class Message {
  /** The topic that the message goes to. */
  topic: string
  /** An application-defined signed 32-bit integer. */
  flag: number
  /** Whether the broker responds only after flush and replication, if it is configured to. */
  waitStoreMsgOK: boolean
  /** The id of its transaction, while the local transaction runs. */
  transactionId: string | undefined
  #body: Buffer
  #tags: string | undefined
  #keys: string | undefined
  /** All other properties. */
  #properties: Map<string, string> | undefined

  /**
   * @param body replaces `init.body`, for example with its serialized form
   * @throws InvalidArgumentError if a property is reserved, blank or contains a separator, two delays are set, or a
   *   field name is misspelt
   */
  constructor(init: MessageInit, body: MessageBody = init.body) {
    FIELDS.check(init)
    this.topic = init.topic
    this.flag = init.flag === undefined ? 0 : checkFlag(init.flag)
    this.waitStoreMsgOK = init.waitStoreMsgOK ?? true
    this.transactionId = undefined
    this.#body = bodyBytes(body)
    this.#tags = undefined
    this.#keys = undefined
    this.#properties = undefined
    if (init.tags !== undefined) this.tags = init.tags
    if (init.keys !== undefined) this.setKeys(init.keys)
    if (init.orderingKey !== undefined) this.orderingKey = init.orderingKey
    if (init.delayTimeLevel !== undefined) this.delayTimeLevel = init.delayTimeLevel
    if (init.delayTimeSec !== undefined) this.delayTimeSec = init.delayTimeSec
    if (init.delayTimeMs !== undefined) this.delayTimeMs = init.delayTimeMs
    if (init.delayMs !== undefined) this.delayTimeMs = init.delayMs
    if (init.deliverTimeMs !== undefined) this.deliverTimeMs = init.deliverTimeMs
    if (init.deliverAt !== undefined) this.deliverTimeMs = Number(init.deliverAt)
    if (init.properties !== undefined) this.#putUserProperties(init.properties)
    if (init.deduplicationId !== undefined) this.deduplicationId = init.deduplicationId
  }

  /** The body. An assigned string is encoded as UTF-8. */
  get body(): Buffer {
    return this.#body
  }
  set body(body: MessageBody) {
    this.#body = bodyBytes(body)
  }

  /** The tag that consumers can filter by; undefined for none. */
  get tags(): string | undefined {
    return this.#tags
  }
  set tags(tags: string | undefined) {
    this.#tags = tags === undefined || tags === '' ? undefined : checkPropertyText('tags', tags)
  }

  /** The keys for looking the message up, separated by spaces. */
  get keys(): string | undefined {
    return this.#keys
  }
  set keys(keys: string | undefined) {
    this.#keys = keys === undefined || keys === '' ? undefined : checkPropertyText('keys', keys)
  }

  /** Sets one key or several. */
  setKeys(keys: string | readonly string[]): this {
    if (typeof keys !== 'string' && !(Array.isArray(keys) && keys.every(key => typeof key === 'string'))) {
      throw new InvalidArgumentError(`keys must be a string or an array of strings, not ${quoted(keys)}`)
    }
    this.keys = typeof keys === 'string' ? keys : keys.join(KEY_SEPARATOR)
    return this
  }

  /** Messages with the same key keep their order. Undefined and the empty string mean no key. */
  get orderingKey(): string | undefined {
    return this.#properties?.get(MessageConst.SHARDING_KEY)
  }
  set orderingKey(key: string | undefined) {
    if (key === undefined || key === '') this.#properties?.delete(MessageConst.SHARDING_KEY)
    else this.#put(MessageConst.SHARDING_KEY, checkPropertyText('orderingKey', key))
  }

  /** See {@link MessageInit.deduplicationId}; undefined for none. */
  get deduplicationId(): string | undefined {
    return this.#properties?.get(MessageConst.DEDUPLICATION_ID)
  }
  set deduplicationId(id: string | undefined) {
    this.#properties?.delete(MessageConst.DEDUPLICATION)
    if (id === undefined) this.#properties?.delete(MessageConst.DEDUPLICATION_ID)
    else this.#put(MessageConst.DEDUPLICATION_ID, checkDeduplicationId(id))
  }

  /** The level of the delay, from 1; 0 for none. */
  get delayTimeLevel(): number {
    return this.#number(MessageConst.DELAY)
  }
  set delayTimeLevel(level: number) {
    this.#putDelay(MessageConst.DELAY, 'delayTimeLevel', level)
  }

  /** The delay in seconds; 0 for none. */
  get delayTimeSec(): number {
    return this.#number(MessageConst.TIMER_DELAY_SEC)
  }
  set delayTimeSec(seconds: number) {
    this.#putDelay(MessageConst.TIMER_DELAY_SEC, 'delayTimeSec', seconds)
  }

  /** The delay in milliseconds; 0 for none. */
  get delayTimeMs(): number {
    return this.#number(MessageConst.TIMER_DELAY_MS)
  }
  set delayTimeMs(ms: number) {
    this.#putDelay(MessageConst.TIMER_DELAY_MS, 'delayTimeMs', ms)
  }

  /** The time of delivery, in milliseconds since the epoch; 0 for none. */
  get deliverTimeMs(): number {
    return this.#number(MessageConst.TIMER_DELIVER_MS)
  }
  set deliverTimeMs(ms: number) {
    this.#putDelay(MessageConst.TIMER_DELIVER_MS, 'deliverTimeMs', ms)
  }

  /** The priority from 0, for priority topics; −1 for none. */
  get priority(): number {
    return this.#properties?.has(MessageConst.PRIORITY) === true ? this.#number(MessageConst.PRIORITY) : -1
  }
  set priority(priority: number) {
    this.#putNumber(MessageConst.PRIORITY, 'priority', priority)
  }

  /** Apache's property `BUYER_ID`. */
  get buyerId(): string | undefined {
    return this.getProperty(MessageConst.BUYER_ID)
  }
  set buyerId(buyerId: string | undefined) {
    if (buyerId === undefined) this.#properties?.delete(MessageConst.BUYER_ID)
    else this.#put(MessageConst.BUYER_ID, checkPropertyText('buyerId', buyerId))
  }

  /** Whether the message has a delay. */
  get delayed(): boolean {
    return this.#properties !== undefined && DELAYS.some(name => this.#properties!.has(name))
  }

  /**
   * Sets a user property.
   *
   * @throws InvalidArgumentError when the name is reserved (`MessageConst`), name or value is blank, or one contains
   * U+0001 or U+0002 (`common/message/Message.java#putUserProperty`)
   */
  putUserProperty(name: string, value: string): this {
    if (RESERVED_PROPERTIES.has(name)) {
      throw new InvalidArgumentError(`the property ${name} is reserved; use another name`)
    }
    if (typeof name !== 'string' || typeof value !== 'string' || isBlank(name) || isBlank(value)) {
      throw new InvalidArgumentError(
        `name and value of a property must be non-blank strings (${quoted(name)}=${quoted(value)})`
      )
    }
    this.#put(checkPropertyText('the name of a property', name), checkPropertyText(`property ${name}`, value))
    return this
  }

  /** Returns a user property. */
  getUserProperty(name: string): string | undefined {
    return this.getProperty(name)
  }

  /** Returns a user or system property. */
  getProperty(name: string): string | undefined {
    switch (name) {
      case MessageConst.TAGS:
        return this.#tags
      case MessageConst.KEYS:
        return this.#keys
      case MessageConst.WAIT:
        return String(this.waitStoreMsgOK)
      default:
        return this.#properties?.get(name)
    }
  }

  /** A copy of all properties as they are sent, without the unique id. */
  get properties(): Map<string, string> {
    const all = new Map(this.#properties)
    if (this.#keys !== undefined) all.set(MessageConst.KEYS, this.#keys)
    if (this.#tags !== undefined) all.set(MessageConst.TAGS, this.#tags)
    all.set(MessageConst.WAIT, String(this.waitStoreMsgOK))
    return all
  }

  /** A copy; the body is shared. */
  clone(): Message {
    const copy = new Message({ topic: this.topic, body: this.#body })
    copy.flag = this.flag
    copy.waitStoreMsgOK = this.waitStoreMsgOK
    copy.#tags = this.#tags
    copy.#keys = this.#keys
    if (this.#properties !== undefined) copy.#properties = new Map(this.#properties)
    return copy
  }

  /**
   * The encoded properties with the unique id of this send.
   *
   * @throws InvalidArgumentError above 32767 bytes
   */
  encodeProperties(uniqueId: string): string {
    const head = encodePropertiesHead(uniqueId, this.waitStoreMsgOK, this.#tags)
    return checkPropertiesLength(head + this.encodePropertiesRest())
  }

  /** The encoded properties after the head that all messages share; often empty. */
  encodePropertiesRest(): string {
    let encoded = this.#keys === undefined ? '' : KEYS_HEAD + this.#keys + '\u0002'
    if (this.#properties !== undefined) {
      for (const [name, value] of this.#properties) encoded += encodeProperty(name, value)
    }
    return encoded
  }

  #putUserProperties(properties: Readonly<Record<string, string>> | ReadonlyMap<string, string>): void {
    if (typeof properties !== 'object' || properties === null) {
      throw new InvalidArgumentError(
        `properties must be an object or a Map with string values, not ${quoted(properties)}`
      )
    }
    const entries: Iterable<[string, string]> = isMap(properties)
      ? properties
      : Object.entries(properties as Readonly<Record<string, string>>)
    for (const [name, value] of entries) this.putUserProperty(name, value)
  }

  #put(name: string, value: string): void {
    this.#properties ??= new Map()
    this.#properties.set(name, value)
  }

  #number(name: string): number {
    return Number(this.#properties?.get(name) ?? 0)
  }

  /** With two delays, brokers would apply one and silently ignore the other. */
  #putDelay(name: (typeof DELAYS)[number], what: string, value: number): void {
    checkNumber(what, value)
    const other = DELAYS.find(delay => delay !== name && this.#properties?.has(delay) === true)
    if (value === 0) this.#properties?.delete(name)
    else if (other === undefined) this.#put(name, String(value))
    else throw new InvalidArgumentError(`${what} cannot be combined with the delay ${other}; a message has one delay`)
  }

  #putNumber(name: string, what: string, value: number): void {
    checkNumber(what, value)
    this.#put(name, String(value))
  }

  static {
    putUnchecked = (message, name, value) => {
      if (name === MessageConst.TAGS) message.#tags = value
      else if (name === MessageConst.KEYS) message.#keys = value
      else message.#put(name, value)
    }
    copyWith = (message, properties) => {
      const { topic, flag, waitStoreMsgOK } = message
      const copy = new Message({ topic, body: message.#body, flag, waitStoreMsgOK })
      copy.#tags = message.#tags
      copy.#keys = message.#keys
      copy.#properties = new Map(message.#properties)
      for (const name in properties) {
        const value = properties[name]
        if (value !== undefined) copy.#properties.set(name, checkPropertyText(name, value))
      }
      return copy
    }
  }
}

const MAX_DEDUPLICATION_ID_BYTES = 256

/** An empty id is probably a missing value, and the broker would ignore it. */
function checkDeduplicationId(id: string): string {
  checkPropertyText('deduplicationId', id)
  const isTooLong = id.length * 3 > MAX_DEDUPLICATION_ID_BYTES && Buffer.byteLength(id) > MAX_DEDUPLICATION_ID_BYTES
  if (!isTooLong && !isBlank(id)) return id
  throw new InvalidArgumentError(
    `deduplicationId must not be blank or have more than ${MAX_DEDUPLICATION_ID_BYTES} bytes: ${quoted(id)}`
  )
}

/** The id that the broker has to check, which that of a deliberate copy is not. */
export function idToCheck(message: Message): string | undefined {
  const id = message.deduplicationId
  return id === undefined || message.getProperty(MessageConst.DEDUPLICATION) !== undefined ? undefined : id
}

/** The stamp of a message that is sent again on purpose. */
const COPY = 'copy'

function checkFlag(flag: number): number {
  if (flag === (flag | 0)) return flag
  throw new InvalidArgumentError(`flag must be a signed 32-bit integer, not ${quoted(flag)}`)
}

function checkNumber(what: string, value: number): void {
  if (!Number.isSafeInteger(value) || value < 0) {
    throw new InvalidArgumentError(`${what} must be a non-negative integer, not ${quoted(value)}`)
  }
}

/**
 * A copy with additional properties, including reserved ones (`common/message/MessageAccessor.java#putProperty`). The
 * given message is not modified; the two share the body.
 */
export function withProperties(message: Message, properties: Readonly<Record<string, string | undefined>>): Message {
  return copyWith(message, properties)
}

/**
 * A message with the content of a stored one. Other clients send what the constructor refuses, such as blank properties, and a copy
 * must keep it.
 *
 * @throws InvalidArgumentError as the constructor, for what no stored message can have
 */
export function messageFromStored({ tags, keys, orderingKey, properties = {}, ...init }: MessageInit): Message {
  const message = new Message(init)
  if (isStorable(tags)) putUnchecked(message, MessageConst.TAGS, tags)
  else message.tags = tags
  if (isStorable(keys)) putUnchecked(message, MessageConst.KEYS, keys)
  else if (keys !== undefined) message.setKeys(keys)
  if (isStorable(orderingKey)) putUnchecked(message, MessageConst.SHARDING_KEY, orderingKey)
  else message.orderingKey = orderingKey
  for (const [name, value] of isMap(properties) ? properties : Object.entries(properties)) {
    const isUserName = isStorable(name) && !name.includes(NAME_VALUE_SEPARATOR) && !RESERVED_PROPERTIES.has(name)
    if (isUserName && isStorable(value)) putUnchecked(message, name, value)
    else message.putUserProperty(name, value)
  }
  const wasChecked = message.getProperty(MessageConst.DEDUPLICATION) !== undefined
  if (wasChecked || message.deduplicationId !== undefined) putUnchecked(message, MessageConst.DEDUPLICATION, COPY)
  return message
}

/** Whether a property's value is decoded as it was encoded. */
function isStorable(value: unknown): value is string {
  return typeof value === 'string' && value !== '' && !value.includes(PROPERTY_SEPARATOR)
}

/** The head of every message's encoded properties. Similar messages share it, except for the id. */
export function encodePropertiesHead(uniqueId: string, waitStoreMsgOK: boolean, tags: string | undefined): string {
  const encoded = UNIQ_KEY_HEAD + uniqueId + (waitStoreMsgOK ? WAIT_TRUE_TAIL : WAIT_FALSE_TAIL)
  return tags === undefined ? encoded : encoded + TAGS_HEAD + tags + '\u0002'
}

/** What comes before the unique id in the encoded properties. */
export const UNIQ_KEY_HEAD = 'UNIQ_KEY\u0001'
const WAIT_TRUE_TAIL = '\u0002WAIT\u0001true\u0002'
const WAIT_FALSE_TAIL = '\u0002WAIT\u0001false\u0002'
const TAGS_HEAD = 'TAGS\u0001'
const KEYS_HEAD = 'KEYS\u0001'

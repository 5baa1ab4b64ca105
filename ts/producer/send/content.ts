/**
 * Makes the content of a send from what its caller gives. Later changes to that do not affect it.
 *
 * @packageDocumentation
 */
import { Buffer } from 'node:buffer'
import { SendContent } from '../../client/send/model/content.js'
import type { SendSettings } from '../../client/send/model/plan.js'
import { checkBodySize, checkMessageContent } from '../../client/validators.js'
import { InvalidArgumentError } from '../../errors.js'
import { nextUniqueCount, uniqueIdHead } from '../../message/message-id.js'
import {
  MAX_DEDUPLICATION_ID_BYTES,
  Message,
  type MessageInit,
  bodyBytesOf,
  hasSpecial,
  idToCheck,
  isIgnoredField,
  liteTopicOf,
  priorityOf,
  rawBodyOf,
  specialOf
} from '../../message/message.js'
import { KEY_SEPARATOR, MessageConst, REPLY_MESSAGE_FLAG } from '../../message/properties.js'
import { SentProperties } from '../../message/sent-properties.js'
import { type MessageBody, type Serializer, bodyBytes, serialize } from '../../message/serializer.js'
import { COMPRESSION_TYPE_FLAGS, MessageSysFlag } from '../../message/sys-flag.js'
import { holdsFailedMessages } from '../../message/topics.js'
import { type AnyTopic, isDefinition } from '../../message/typed-topic.js'

/** An id of this length has at most `MAX_DEDUPLICATION_ID_BYTES`. */
const SURELY_SHORT_ID = Math.floor(MAX_DEDUPLICATION_ID_BYTES / 3)

/** The memory in which one send after another is made, so that none leaves anything but its promise to be collected. */
export class Draft {
  readonly properties = new SentProperties()
  readonly content = new SendContent('', '', 0, this.properties)
  /** Serves a send that a getter, a serializer or a hook makes while this draft is in use. */
  #inner: Draft | undefined = undefined
  #isInUse = false

  /** A draft that is free. The caller has to {@link release} it before it returns. */
  take(): Draft {
    if (this.#isInUse) return (this.#inner ??= new Draft()).take()
    this.#isInUse = true
    return this
  }

  release(): void {
    this.#isInUse = false
    this.content.body = ''
  }
}

/**
 * The content of a **plain** message, without a `Message`. That is an object with only a topic, a body, tags, keys, an
 * ordering key, a deduplication id and user properties, all but the body in plain text. For anything else it returns
 * undefined, and has not called the serializer. `Message` then has the rules and the errors.
 *
 * @param defaultTopic for a message without one
 * @throws InvalidArgumentError from the serializer, or if the body is neither text nor bytes
 */
export function contentOfPlain(
  given: unknown,
  defaultTopic: string | AnyTopic | undefined,
  defaultSerializer: Serializer<unknown> | undefined,
  namespace: string | undefined,
  draft: Draft
): SendContent | undefined {
  if (given?.constructor !== Object) return undefined
  const init = given as MessageInit<unknown>
  let topic: unknown
  let value: unknown
  let tags: string | undefined
  let keys: unknown
  let orderingKey: string | undefined
  let id: unknown
  let record: Readonly<Record<string, unknown>> | undefined
  // Objects that are built by a spread differ in shape, and then reading a missing field is slow.
  for (const name in init) {
    const field = init[name as keyof MessageInit]
    if (name === 'topic') topic = field
    else if (name === 'body') value = field
    else if (name === 'tags') tags = field as string
    else if (name === 'keys') keys = field
    else if (name === 'properties') record = field as Record<string, unknown>
    else if (name === 'orderingKey') orderingKey = field as string
    else if (name === 'deduplicationId') id = field
    else if (field !== undefined && !isIgnoredField(name)) return undefined
  }
  topic ??= defaultTopic
  let serializer = defaultSerializer
  if (typeof topic !== 'string') {
    serializer = isDefinition(topic) ? topic['~schemas'].of(tags) : undefined
    if (serializer === undefined) return undefined
    topic = (topic as AnyTopic).name
  }
  if (value === undefined || (record !== undefined && record?.constructor !== Object)) return undefined
  if (id !== undefined && !(typeof id === 'string' && id.length <= SURELY_SHORT_ID && id.isWellFormed()))
    return undefined
  if (Array.isArray(keys) && keys.every(key => typeof key === 'string')) keys = keys.join(KEY_SEPARATOR)
  if (!draft.properties.readPlain(tags, keys, orderingKey, record, id, namespace)) return undefined

  const serialized = serializer === undefined ? (value as MessageBody) : serialize(serializer, value, topic as string)
  const body = typeof serialized === 'string' ? serialized : bodyBytes(serialized)
  const size = typeof body === 'string' ? Buffer.byteLength(body) : body.length
  const content = draft.content.reset(topic as string, body, size)
  // A serializer may reuse its buffer.
  content.isBodyBorrowed = serializer !== undefined
  content.tags = tags
  content.keys = keys as string | undefined
  content.orderingKey = orderingKey
  if (id !== undefined) content.deduplicationIds = [id]
  return content
}

/** @throws InvalidArgumentError if its properties are too large */
export function contentOfMessage(message: Message, namespace: string | undefined, draft: Draft): SendContent {
  draft.properties.readMessage(message, namespace)
  const content = draft.content.reset(message.topic, rawBodyOf(message), bodyBytesOf(message))
  content.flag = message.flag
  content.tags = message.tags
  content.keys = message.keys
  content.waitStoreMsgOK = message.waitStoreMsgOK
  // A subclass may compute its key and its id.
  if (hasSpecial(message) || message.constructor !== Message) addSpecial(message, content)
  return content
}

function addSpecial(message: Message, content: SendContent): void {
  const id = idToCheck(message)
  const isHalf = specialOf(message, MessageConst.TRANSACTION_PREPARED) === 'true'
  if (isHalf) content.sysFlag |= MessageSysFlag.TRANSACTION_PREPARED
  if (id !== undefined) content.deduplicationIds = [id]
  content.timer = message.delayed && message.delayTimeLevel === 0
  content.reply = specialOf(message, MessageConst.MESSAGE_TYPE) === REPLY_MESSAGE_FLAG
  content.liteTopic = liteTopicOf(message)
  content.orderingKey = message.orderingKey
  content.priority = priorityOf(message)
}

/** Gives new content its unique id and its born time. */
export function stamp({ content, properties }: Draft): void {
  const nowMs = Date.now()
  content.bornTimestampMs = nowMs
  content.idHead = uniqueIdHead(nowMs)
  content.idCount = nextUniqueCount()
  properties.setId(content.idHead, content.idCount)
}

/** Marks a large body for compression (`impl/producer/DefaultMQProducerImpl.java#tryToCompressMessage`). */
export function markIfLarge(content: SendContent, settings: SendSettings): void {
  if (content.bodyBytes < settings.compressMsgBodyOverHowmuch) return
  content.compress = true
  content.sysFlag |= MessageSysFlag.COMPRESSED | COMPRESSION_TYPE_FLAGS[settings.compressType]
}

/**
 * Checks a message whose topic was checked before.
 *
 * @param message undefined for a plain one
 * @throws InvalidArgumentError saying what is wrong
 */
export function checkContent(content: SendContent, message: Message | undefined, maxMessageSize: number): void {
  if (message === undefined) checkBodySize(content.bodyBytes, maxMessageSize)
  else checkMessageContent(message, content.bodyBytes, maxMessageSize)
  if (content.deduplicationIds === undefined) return
  // A duplicate would never get its reply.
  if (content.reply || (message !== undefined && specialOf(message, MessageConst.CORRELATION_ID) !== undefined))
    throw new InvalidArgumentError('requests and replies cannot have a deduplicationId')
  if (holdsFailedMessages(content.topic))
    throw new InvalidArgumentError(`topic ${content.topic} holds failed messages, and takes no deduplicationId`)
}

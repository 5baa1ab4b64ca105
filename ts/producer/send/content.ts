import { withoutNamespace, wrapNamespace } from '../../client/namespace.js'
import type { SendContent } from '../../client/send/types.js'
import { checkMessage, checkMessageContent, checkSendTopic } from '../../client/validators.js'
import { InvalidArgumentError, toError } from '../../errors.js'
import { checkBatch, encodeBatch } from '../../message/batch.js'
import type { MessageInit } from '../../message/message.js'
import { Message, idToCheck, liteTopicOf, priorityOf, specialOf } from '../../message/message.js'
import { MessageExt } from '../../message/message-ext.js'
import { createUniqueId, nextUniqueCount, uniqueId, uniqueIdHead } from '../../message/message-id.js'
import {
  MessageConst,
  RESERVED_PROPERTIES,
  REPLY_MESSAGE_FLAG,
  checkPropertiesLength,
  encodeProperty
} from '../../message/properties.js'
import { SentProperties } from '../../message/sent-properties.js'
import type { MessageBody, Serializer } from '../../message/serializer.js'
import { COMPRESSION_TYPE_FLAGS, MessageSysFlag } from '../../message/sys-flag.js'
import { holdsFailedMessages } from '../../message/topics.js'
import type { ProducerConfig } from '../options.js'

/**
 * Anything that can be sent. `Body` is the input of the producer's serializer; the body of a `Message` is already bytes
 * and is not serialized. A received message (`MessageExt`) is sent as a new message with the same topic, body, tags,
 * keys, lite topic, priority, flag and user properties.
 */
export type Sendable<Body = MessageBody> = Message | MessageExt | MessageInit<Body>

/**
 * Messages to send as one batch. `body` and `properties` are declared as `never` so that the compiler reports the
 * invalid field of a single message, instead of reporting that its body is not a Buffer.
 */
export interface MessageList<Body = MessageBody> extends ReadonlyArray<Sendable<Body>> {
  readonly body?: never
  readonly properties?: never
}

export function hasLiteTopic(message: Message): boolean {
  return liteTopicOf(message) !== undefined
}

/** Whether a batch is given. */
export function isList<Body>(given: Sendable<Body> | readonly Sendable<Body>[]): given is readonly Sendable<Body>[] {
  return Array.isArray(given)
}

/** Whether it is the fields of a message. */
export function isInit<Body>(given: Sendable<Body>): given is MessageInit<Body> {
  if (typeof given !== 'object' || given === null) return false
  return !(given instanceof Message || given instanceof MessageExt || Array.isArray(given))
}

/** @throws InvalidArgumentError if it is not a valid message */
export function toMessage<Body>(given: Sendable<Body>, serializer: Serializer<unknown> | undefined): Message {
  if (given instanceof Message) return given
  if (given instanceof MessageExt) return sendAgain(given)
  if (isInit(given)) return new Message(given as MessageInit, bodyOf(given, serializer))
  if (Array.isArray(given)) throw new InvalidArgumentError('this call takes one message, not a list of them')
  throw new InvalidArgumentError('the message is missing')
}

/**
 * The body that is sent. Without a serializer `Body` is MessageBody, and the message refuses any other value.
 *
 * @throws InvalidArgumentError if the serializer fails
 */
export function bodyOf(init: MessageInit<unknown>, serializer: Serializer<unknown> | undefined): MessageBody {
  return serializer === undefined ? (init.body as MessageBody) : serialize(serializer, init.body, init.topic)
}

/** Copies a received message for sending, without its ids, delays and broker-added properties. */
function sendAgain(received: MessageExt): Message {
  const { topic, body, tags, keys, flag, liteTopic, priority } = received
  // On a retry, `false` comes from the broker and not from the sender.
  const waitStoreMsgOK = received.waitStoreMsgOK || received.reconsumeTimes > 0
  const message = new Message({ topic, body, tags, keys, flag, waitStoreMsgOK, liteTopic, priority })
  for (const [name, value] of received.properties) {
    const isOldPlace = liteTopic !== undefined && name === MessageConst.INNER_MULTI_DISPATCH
    if (!RESERVED_PROPERTIES.has(name) && !isOldPlace) message.putUserProperty(name, value)
  }
  message.deduplicationId = undefined
  return message
}

function serialize(serializer: Serializer<unknown>, value: unknown, topic: string): MessageBody {
  try {
    return serializer.serialize(value, topic)
  } catch (error) {
    throw new InvalidArgumentError(`the serializer failed for a message to topic ${topic}: ${toError(error).message}`, {
      cause: error
    })
  }
}

/**
 * The content of one message, with a new unique id, and marked for compression if it is large
 * (`impl/producer/DefaultMQProducerImpl.java#tryToCompressMessage`). The message is not modified.
 *
 * @param isTopicChecked whether its topic was already validated
 * @throws InvalidArgumentError if it is invalid
 */
export function messageContent(
  message: Message,
  config: ProducerConfig,
  nowMs: number,
  isTopicChecked: boolean
): SendContent {
  if (!isTopicChecked) checkSendTopic(message.topic)
  checkMessageContent(message, config.maxMessageSize)
  const [idHead, count] = [uniqueIdHead(nowMs), nextUniqueCount()]
  const msgId = uniqueId(idHead, count)
  const { topic, flag, body } = message
  const compress = body.length >= config.compressMsgBodyOverHowmuch
  let sysFlag = compress ? MessageSysFlag.COMPRESSED | COMPRESSION_TYPE_FLAGS[config.compressType] : 0
  if (specialOf(message, MessageConst.TRANSACTION_PREPARED) === 'true') sysFlag |= MessageSysFlag.TRANSACTION_PREPARED
  const reply = specialOf(message, MessageConst.MESSAGE_TYPE) === REPLY_MESSAGE_FLAG
  const properties = new SentProperties(message, idHead, count)
  const timer = message.delayed && message.delayTimeLevel === 0
  const id = idToCheck(message)
  if (id !== undefined) checkMayHaveId(message)
  const content = {
    topic,
    sysFlag,
    flag,
    bornTimestampMs: nowMs,
    properties,
    body,
    msgId,
    uniqueId: msgId,
    batch: false,
    timer,
    reply,
    compress,
    deduplicationIds: id === undefined ? undefined : [id],
    liteTopic: liteTopicOf(message),
    orderingKey: message.orderingKey,
    priority: priorityOf(message)
  }
  return inNamespace(content, config)
}

/** @throws InvalidArgumentError if the broker would not check the message's id, or a duplicate would never get its reply */
export function checkMayHaveId(message: Message): void {
  const isRequest = specialOf(message, MessageConst.CORRELATION_ID) !== undefined
  if (isRequest || specialOf(message, MessageConst.MESSAGE_TYPE) === REPLY_MESSAGE_FLAG)
    throw new InvalidArgumentError('requests and replies cannot have a deduplicationId')
  if (holdsFailedMessages(message.topic))
    throw new InvalidArgumentError(`topic ${message.topic} holds failed messages, and takes no deduplicationId`)
}

/**
 * The messages of a batch.
 *
 * @throws InvalidArgumentError if one is invalid, or they cannot be batched together
 */
export function checkedMessages<Body>(given: readonly Sendable<Body>[], config: ProducerConfig): Message[] {
  const messages: Message[] = []
  // An index loop, because holes must be rejected, and `Array.from` with a callback costs a tenth of a send.
  for (let i = 0; i < given.length; i++) messages.push(toMessage(given[i]!, config.serializer))
  checkBatch(messages)
  for (const message of messages) checkMessage(message, config.maxMessageSize)
  return messages
}

/**
 * The content of a batch of {@link checkedMessages}; never compressed, as in Java. It has the highest of their priorities.
 *
 * @throws InvalidArgumentError if they cannot be batched together, or the batch is too large
 */
export function batchContent(messages: readonly Message[], config: ProducerConfig, nowMs: number): SendContent {
  const { topic, waitStoreMsgOK, orderingKey } = messages[0]!
  if (messages.some(hasLiteTopic)) {
    throw new InvalidArgumentError(
      `messages for lite topics of topic ${topic} cannot be one batch, which Apache's broker would never deliver; use sendBatch()`
    )
  }
  const { body, uniqueIds } = encodeBatch(messages, nowMs, config.maxMessageSize)
  let ids: string[] | undefined
  let priority = -1
  for (const message of messages) {
    priority = Math.max(priority, priorityOf(message) ?? -1)
    const id = idToCheck(message)
    if (id !== undefined) (ids ??= []).push(id)
  }
  if (ids !== undefined) checkMayHaveId(messages[0]!)
  const outer = new Message({ topic, body, waitStoreMsgOK, orderingKey, priority })
  const content = encodedBatchContent(outer, uniqueIds, ids, config, nowMs)
  const keyed = messages.find(message => message.orderingKey !== undefined)
  return keyed?.orderingKey === orderingKey ? content : { ...content, orderingKey: keyed?.orderingKey }
}

/**
 * The content of an already encoded batch.
 *
 * @param outer the batch as one message: its body is the encoded messages. It has their priority and the ordering key of the
 *   first one, because Apache's proxy checks the type of a topic against the header alone
 * @param msgId the value of `SendResult.msgId`
 */
export function encodedBatchContent(
  outer: Message,
  msgId: string,
  deduplicationIds: readonly string[] | undefined,
  config: ProducerConfig,
  nowMs: number
): SendContent {
  const { topic, body } = outer
  const batchId = createUniqueId(nowMs)
  const properties = outer.encodeProperties(batchId)
  const flags = {
    batch: true,
    timer: false,
    reply: false,
    compress: false,
    deduplicationIds,
    liteTopic: undefined,
    orderingKey: outer.orderingKey,
    priority: priorityOf(outer)
  }
  return inNamespace(
    { topic, sysFlag: 0, flag: 0, bornTimestampMs: nowMs, properties, body, msgId, uniqueId: batchId, ...flags },
    config
  )
}

/** `DefaultMQProducerImpl.java#sendKernelImpl`: the property INSTANCE_ID carries the namespace. */
function inNamespace(content: SendContent, { namespace }: ProducerConfig): SendContent {
  if (namespace === undefined) return content
  checkSendTopic(wrapNamespace(namespace, content.topic))
  const properties = checkPropertiesLength(
    String(content.properties) + encodeProperty(MessageConst.INSTANCE_ID, namespace)
  )
  return { ...content, topic: withoutNamespace(namespace, content.topic), properties }
}

/** A batch as the single message that hooks see (`common/message/MessageBatch.java`). */
export function batchAsOne<Body>(given: readonly Sendable<Body>[], { topic, body }: SendContent): Message {
  return new Message({ topic, body, waitStoreMsgOK: given[0]?.waitStoreMsgOK })
}

import { InvalidArgumentError } from '../../errors.js'
import { MessageExt } from '../../message/message-ext.js'
import { Message, type MessageInit, rawBodyOf } from '../../message/message.js'
import { MessageConst, RESERVED_PROPERTIES } from '../../message/properties.js'
import { type MessageBody, type Serializer, serialize } from '../../message/serializer.js'
import { spreadMessageOf, withSpreadFields } from '../../message/spread.js'
import {
  type AnyTopic,
  type ByTopic,
  type SchemaKey,
  type TaggedInit,
  type TopicMessageInit,
  definedMessage,
  isDefinition
} from '../../message/typed-topic.js'

/**
 * Anything that can be sent. `Body` is the input of the producer's serializer; the body of a `Message` is already bytes
 * and is not serialized. A received message (`MessageExt`) is sent as a new message with the same topic, body, tags,
 * keys, lite topic, priority, flag and user properties.
 */
export type Sendable<Body = MessageBody> = Message | MessageExt | MessageInit<Body>

/**
 * Messages to send as one batch. `body` and `properties` are declared as `never` so that the compiler reports the
 * invalid field of a single message, instead of reporting that its body is not a Buffer.
 *
 * @group Supporting types, not for direct use
 */
export interface MessageList<Body = MessageBody> extends ReadonlyArray<Sendable<Body>> {
  readonly body?: never
  readonly properties?: never
}

/**
 * One message, for a topic's name or its definition.
 *
 * @group Supporting types, not for direct use
 */
export type OneMessage<Body, Topic extends AnyTopic> =
  TopicMessageInit<Topic> | ByTopic<Topic, Sendable<Body>, WithoutBody | TagHint<Topic>>

/**
 * One message, or a batch.
 *
 * @group Supporting types, not for direct use
 */
export type Messages<Body, Topic extends AnyTopic> =
  TopicMessageInit<Topic> | ByTopic<Topic, Sendable<Body> | MessageList<Body>, TopicMessageList<Topic> | TagHint<Topic>>

/**
 * The messages of `sendBatch()`. The compiler points at the wrong element only for an array.
 *
 * @group Supporting types, not for direct use
 */
export type ManyMessages<Body, Topic extends AnyTopic> =
  | NamedMessages<Body>
  | ByTopic<
      Topic,
      NamedMessages<Body>,
      Iterable<Sendable<Body> | TopicMessageInit<Topic> | KeepsTag> | readonly OneMessage<Body, Topic>[]
    >
type NamedMessages<Body> = Iterable<Sendable<Body> | KeepsTag>

/** @group Supporting types, not for direct use */
export interface TopicMessageList<Topic extends AnyTopic> extends ReadonlyArray<TopicMessageInit<Topic>> {
  readonly tags?: never
}

// No value is of the following types. They guide the compiler, and `package/compiler-messages.test.ts` shows how.

/**
 * Makes it compare a wrong body with the body type of the message's tag, instead of the types of all tags.
 *
 * @group Supporting types, not for direct use
 */
export interface WithoutBody {
  readonly tags: never
}

/** Makes it report a wrong or missing tag, instead of the body of some other tag. */
type TagHint<Topic extends AnyTopic> = '*' extends SchemaKey<Topic> ? never : MessageWithTag
/** @group Supporting types, not for direct use */
export interface MessageWithTag {
  readonly topic: unknown
  readonly tags: never
  readonly body: unknown
}

/** Keeps it from widening the tag in `orders.map(body => ({ topic, tags: 'paid', body }))` to a string. */
type KeepsTag = TaggedInit<never, '' | (string & {}), never>

/** Whether a batch is given. */
export function isList<Body>(given: Sendable<Body> | readonly Sendable<Body>[]): given is readonly Sendable<Body>[] {
  return Array.isArray(given)
}

/**
 * Reads what a caller sends. A serializer may reuse its buffer, so with one the body is valid only until the next call.
 *
 * @throws InvalidArgumentError if it is not a valid message
 */
export function readMessage<Body>(given: Sendable<Body>, serializer: Serializer<unknown> | undefined): Message {
  if (given instanceof Message) return given
  if (given instanceof MessageExt) return sendAgain(given)
  if (Array.isArray(given)) throw new InvalidArgumentError('this call takes one message, not a list of them')
  if (typeof given !== 'object' || given === null) throw new InvalidArgumentError(notAMessage(given))
  const received = spreadMessageOf(given)
  const init = received === undefined ? given : withSpreadFields(given)
  if (isDefinition(init.topic)) return definedMessage(init, init.topic)
  // The body of a received message has been serialized before.
  const isEncoded = serializer === undefined || (received !== undefined && init.body === received.body)
  // Without a serializer `Body` is MessageBody, and the message refuses any other value.
  const body = isEncoded ? (init.body as MessageBody) : serialize(serializer, init.body, init.topic)
  return new Message(init as MessageInit, body)
}

function notAMessage(given: unknown): string {
  if (given === undefined || given === null) return 'the message is missing'
  return `a message is an object such as { topic, body }, not a ${typeof given}`
}

/** As {@link readMessage}, for a message that is kept. */
export function toMessage<Body>(given: Sendable<Body>, serializer: Serializer<unknown> | undefined): Message {
  const message = readMessage(given, serializer)
  return isSerialized(given, serializer) ? withOwnBody(message) : message
}

/** Whether its body comes from the producer's serializer, or from its topic's serializer. */
export function isSerialized<Body>(given: Sendable<Body>, serializer: Serializer<unknown> | undefined): boolean {
  const hasSerializer = serializer !== undefined || isDefinition(given?.topic)
  return hasSerializer && !(given instanceof Message || given instanceof MessageExt)
}

/** Replaces the bytes of a message's body with a copy. */
export function withOwnBody(message: Message): Message {
  const body = rawBodyOf(message)
  if (typeof body !== 'string') message.body = Buffer.from(body)
  return message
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

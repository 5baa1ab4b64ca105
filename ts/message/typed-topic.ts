/** What `defineTopic()` returns, and the types of the messages that follow from it. */
import { InvalidArgumentError, quoted } from '../errors.js'
import type { Option } from '../options.js'
import { custom, optionalStr } from '../options.js'
import type { MessageInit } from './message.js'
import { Message } from './message.js'
import type { MessageExt } from './message-ext.js'
import type { StandardSchema } from './schema.js'
import type { Deserializer, MessageBody, Serializer } from './serializer.js'
import { serialize } from './serializer.js'

/**
 * How bodies are written and read: a Standard Schema (zod, valibot, arktype), or an object like
 * `jsonSerializer<Order>()`.
 */
export type TopicSchema = StandardSchema<unknown> | (Serializer<never> & Deserializer<unknown>)

/**
 * A checked {@link TopicSchema}.
 *
 * @group Supporting types, not for direct use
 */
export type Codec = Serializer<unknown> & Deserializer<unknown>

/**
 * The schemas of a topic. Other copies of this package read it too, so its shape must stay.
 *
 * @group Supporting types, not for direct use
 */
export interface TopicSchemas {
  /** Undefined if one schema serves all tags. */
  readonly tags: readonly string[] | undefined
  /** Undefined for a tag that the topic does not have. */
  of(tag: string | undefined): Codec | undefined
}

/**
 * The constraint of the type parameter `Topic`. It has fewer members than any definition, so that {@link ByTopic} can
 * tell a plain `TopicDefinition` from a parameter that was not inferred.
 *
 * @group Supporting types, not for direct use
 */
export interface AnyTopic<Inputs = unknown, Values = Inputs> {
  readonly name: string
  /** For the clients of this package. */
  readonly '~schemas': TopicSchemas
  /** Exists only for the compiler. */
  readonly '~types'?: { readonly inputs: Inputs; readonly values: Values }
}

/**
 * A topic with the types of its messages; see {@link defineTopic}.
 *
 * @typeParam Inputs what is sent, by tag. A topic with one schema has the key `'*'`
 * @typeParam Values what is received, by tag
 */
export interface TopicDefinition<Inputs = unknown, Values = Inputs> extends AnyTopic<Inputs, Values> {
  /**
   * Whether a message has this topic, and one of its tags or the given one. It narrows the message's type, for a loop
   * or a listener that gets several topics. A dead letter matches the topic that it failed in. Unless this definition
   * has made the message's `value`, it parses the body and sets `value`.
   *
   * ```ts
   * if (Orders.matches(message, 'paid')) book(message.value.total)
   * ```
   *
   * @throws as {@link read}, if it parses the message
   */
  matches<Topic extends AnyTopic, Tag extends TagOf<Topic> = TagOf<Topic>>(
    this: Topic,
    message: MessageExt,
    tag?: Tag
  ): message is TopicMessage<Topic, Tag>
  /**
   * Parses the body of a message of any topic, such as a dead letter, and returns the message with its `value`.
   *
   * @throws ProtocolError if this topic does not have the message's tag, or its schema rejects the body
   */
  read<Topic extends AnyTopic>(this: Topic, message: MessageExt): TopicMessage<Topic>
}

type InputOf<Schema> =
  Schema extends Serializer<infer Input> ? Input : Schema extends StandardSchema<unknown, infer Input> ? Input : never
type ValueOf<Schema> =
  Schema extends Deserializer<infer Value> ? Value : Schema extends StandardSchema<infer Value> ? Value : never

/** @group Supporting types, not for direct use */
export type InputsOf<Schemas> = [Schemas] extends [TopicSchema]
  ? { '*': InputOf<Schemas> }
  : { -readonly [Tag in keyof Schemas]: InputOf<Schemas[Tag]> }
/** @group Supporting types, not for direct use */
export type ValuesOf<Schemas> = [Schemas] extends [TopicSchema]
  ? { '*': ValueOf<Schemas> }
  : { -readonly [Tag in keyof Schemas]: ValueOf<Schemas[Tag]> }

/** A plain `TopicDefinition` has any tag and any body. */
type ByKey<Types> = unknown extends Types ? { '*': unknown } : Types
type InputsByKey<Topic extends AnyTopic> = ByKey<NonNullable<Topic['~types']>['inputs']>
type ValuesByKey<Topic extends AnyTopic> = ByKey<NonNullable<Topic['~types']>['values']>

/**
 * The keys of a definition's schemas: its tags, or `'*'`.
 *
 * @group Supporting types, not for direct use
 */
export type SchemaKey<Topic extends AnyTopic> = keyof ValuesByKey<Topic> extends infer Key extends string ? Key : never

/** The tags of a topic. One with a single schema has any tag. */
export type TagOf<Topic extends AnyTopic> = '*' extends SchemaKey<Topic> ? string : SchemaKey<Topic>

/** A received message with these types of `tags` and `value`. */
export interface TaggedMessage<Tag extends string | undefined, Value> extends MessageExt {
  readonly tags: Tag
  /**
   * The parsed body.
   *
   * @throws ProtocolError if it could not be parsed, with `whenUnreadable: 'fail'` or in `follow()`
   */
  readonly value: Value
}

/** A received message of a topic, as in `TopicMessage<typeof Orders, 'paid'>`. A test of `tags` narrows its `value`. */
export type TopicMessage<Topic extends AnyTopic, Tag extends string = TagOf<Topic>> =
  ValuesByKey<Topic> extends { '*': infer Value }
    ? TaggedMessage<string | undefined, Value>
    : Tag extends keyof ValuesByKey<Topic>
      ? TaggedMessage<Tag, ValuesByKey<Topic>[Tag]>
      : never

/** The fields of a message to send, with these types of `topic` and `body`. */
export interface UntaggedInit<Topic, Body, Topics = Topic> extends Omit<MessageInit<Body>, 'topic'> {
  topic: Topic
  /** Exists only for the compiler, which would not infer a union of topics from `topic`. */
  readonly '~topics'?: Topics
}

/** The same for a topic whose messages need a tag. */
export interface TaggedInit<Topic, Tag extends string, Body, Topics = Topic> extends UntaggedInit<Topic, Body, Topics> {
  tags: Tag
}

/** A message to send, as in `TopicMessageInit<typeof Orders>` or `TopicMessageInit<typeof Orders | typeof Jobs>`. */
export type TopicMessageInit<Topic extends AnyTopic> = InitOfTopic<Topic, Topic>

type InitOfTopic<Topic extends AnyTopic, Topics> = Topic extends unknown
  ? AnyTopic extends Topic
    ? never
    : InitOfKey<Topic, SchemaKey<Topic>, Topics>
  : never

type InitOfKey<Topic extends AnyTopic, Key extends string, Topics> = Key extends keyof InputsByKey<Topic>
  ? Key extends '*'
    ? UntaggedInit<Topic, InputsByKey<Topic>[Key], Topics>
    : TaggedInit<Topic, Key, InputsByKey<Topic>[Key], Topics>
  : never

/**
 * The chunks of a stream for a topic: its messages, which need no `topic`, and its bodies if they need no tag.
 *
 * @group Supporting types, not for direct use
 */
export type TopicChunk<Topic extends AnyTopic> =
  | TopicMessageInit<Topic>
  | WithoutTopic<TopicMessageInit<Topic>>
  | (InputsByKey<Topic> extends { '*': infer Body } ? Body : never)
type WithoutTopic<Init> = Init extends unknown ? Omit<Init, 'topic'> : never

/**
 * The type of a parameter: `Named` for a call with a topic's name, and `Defined` for one with a definition. Programs
 * that were written for names must see only `Named`:
 *
 * - A name leaves the type parameter at its constraint, as `Parameters<>` does. An override makes it `any`, and an
 *   argument `as never` makes it `never`.
 * - In a fake of the method it stays open. The compiler then puts its constraint into a distributive type.
 * - A method with one signature must not get overloads, or the parameters of its fakes have no types.
 *
 * @group Supporting types, not for direct use
 */
export type ByTopic<Topic, Named, Defined> =
  | (Topic extends unknown ? (AnyTopic extends Topic ? Named : Defined) : never)
  | ([Topic] extends [never] ? Named : never)

/**
 * The same where `Topic` need not be inferred, as in a result. A fake can give `Named` for an indexed type, but not for
 * a conditional one.
 *
 * @group Supporting types, not for direct use
 */
export type GivenTopic<Topic, Named, Defined> = { named: Named; defined: Defined }[ByTopic<Topic, 'named', 'defined'>]

/**
 * A topic's name, or its definition. Of a union of definitions, one is inferred, and `AnyTopic` takes the rest.
 *
 * @group Supporting types, not for direct use
 */
export type NameOr<Topic extends AnyTopic> = string | ByTopic<Topic, string, Topic | AnyTopic>

/** It goes by the shape, because the definition may come from another copy of this package. */
export function isDefinition(topic: unknown): topic is AnyTopic {
  return typeof topic === 'object' && topic !== null && '~schemas' in topic
}

/** The name of a topic. It is not validated. */
export function nameOf(topic: string | AnyTopic): string {
  return isDefinition(topic) ? topic.name : topic
}

/**
 * The message for fields whose topic is a definition. Its serializer may reuse the body's buffer in its next call.
 *
 * @throws InvalidArgumentError if the topic does not have the tag, its schema rejects the body, or another field is
 *   invalid
 */
export function definedMessage(init: Omit<MessageInit<unknown>, 'topic'>, topic: AnyTopic): Message {
  // Body and topic are replaced, which saves a copy of the fields.
  const message = new Message(init as MessageInit, definedBody(topic, init.tags, init.body))
  message.topic = topic.name
  return message
}

/**
 * Serializes a value for a topic's definition. Its serializer may reuse the buffer in its next call.
 *
 * @throws InvalidArgumentError if the topic does not have the tag, or its schema rejects the value
 */
export function definedBody(topic: AnyTopic, tag: string | undefined, value: unknown): MessageBody {
  const schema = topic['~schemas'].of(tag)
  if (schema === undefined) throw new InvalidArgumentError(unknownTag(topic, tag))
  return serialize(schema, value, topic.name)
}

/** An option that takes a topic's name or its definition. */
export function optionalTopic(): Option<string | TopicDefinition | undefined> {
  return custom<string | TopicDefinition | undefined>(undefined, (key, given) =>
    isDefinition(given) ? given : optionalStr().parse(key, given)
  )
}

/** Whether an expression can select exactly this tag. */
export function isOneTag(tag: string): boolean {
  return tag !== '' && tag === tag.trim() && !tag.includes('||')
}

/** The text of the error for a tag that a topic does not have. */
export function unknownTag({ name, '~schemas': { tags = [] } }: AnyTopic, tag: unknown): string {
  const what = tag === undefined ? 'messages without a tag' : `the tag ${quoted(tag)}`
  return `the definition of topic ${name} has no schema for ${what}; its tags are ${tags.join(', ')}`
}

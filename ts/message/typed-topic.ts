/** What `defineTopic()` returns, and the types of the messages that follow from it. */
import { InvalidArgumentError, quoted } from '../errors.js'
import type { Option } from '../options.js'
import { custom, optionalStr } from '../options.js'
import type { MessageInit } from './message.js'
import { Message } from './message.js'
import type { MessageExt } from './message-ext.js'
import type { StandardSchema } from './schema.js'
import type { Deserializer, Serializer } from './serializer.js'
import { serialize } from './serializer.js'

/**
 * How bodies are written and read: a Standard Schema (zod, valibot, arktype), or an object like
 * `jsonSerializer<Order>()`.
 */
export type TopicSchema = StandardSchema<unknown> | (Serializer<never> & Deserializer<unknown>)

/** A checked {@link TopicSchema}. */
export type Codec = Serializer<unknown> & Deserializer<unknown>

/** The schemas of a topic. Other copies of this package read it too, so its shape must stay. */
export interface TopicSchemas {
  /** Undefined if one schema serves all tags. */
  readonly tags: readonly string[] | undefined
  /** Undefined for a tag that the topic does not have. */
  of(tag: string | undefined): Codec | undefined
}

/**
 * A topic with the types of its messages; see {@link defineTopic}.
 *
 * @typeParam Inputs what is sent, by tag. A topic with one schema has the key `'*'`
 * @typeParam Values what is received, by tag
 */
export interface TopicDefinition<Inputs = unknown, Values = Inputs> {
  readonly name: string
  /** For the clients of this package. */
  readonly '~schemas': TopicSchemas
  /** Exists only for the compiler. */
  readonly '~types'?: { readonly inputs: Inputs; readonly values: Values }
  /**
   * Whether a message has this topic, and one of its tags or the given one. It narrows the message's type, for a loop
   * or a listener that gets several topics. A message that has no `value` yet, such as one that was looked up, is
   * parsed.
   *
   * ```ts
   * if (Orders.matches(message, 'paid')) book(message.value.total)
   * ```
   *
   * @throws as {@link read}, if it parses the message
   */
  matches<Topic extends TopicDefinition, Tag extends TagOf<Topic> = TagOf<Topic>>(
    this: Topic,
    message: MessageExt,
    tag?: Tag
  ): message is TopicMessage<Topic, Tag>
  /**
   * Parses the body of a message of any topic, such as a dead letter, and returns the message with its `value`.
   *
   * @throws ProtocolError if this topic does not have the message's tag, or its schema rejects the body
   */
  read<Topic extends TopicDefinition>(this: Topic, message: MessageExt): TopicMessage<Topic>
}

type InputOf<Schema> =
  Schema extends Serializer<infer Input> ? Input : Schema extends StandardSchema<unknown, infer Input> ? Input : never
type ValueOf<Schema> =
  Schema extends Deserializer<infer Value> ? Value : Schema extends StandardSchema<infer Value> ? Value : never

export type InputsOf<Schemas> = [Schemas] extends [TopicSchema]
  ? { '*': InputOf<Schemas> }
  : { -readonly [Tag in keyof Schemas]: InputOf<Schemas[Tag]> }
export type ValuesOf<Schemas> = [Schemas] extends [TopicSchema]
  ? { '*': ValueOf<Schemas> }
  : { -readonly [Tag in keyof Schemas]: ValueOf<Schemas[Tag]> }

type InputsByKey<Topic extends TopicDefinition> = NonNullable<Topic['~types']>['inputs']
type ValuesByKey<Topic extends TopicDefinition> = NonNullable<Topic['~types']>['values']

/** The keys of a definition's schemas: its tags, or `'*'`. */
export type SchemaKey<Topic extends TopicDefinition> = keyof ValuesByKey<Topic> extends infer Key extends string
  ? Key
  : never

/** The tags of a topic. One with a single schema has any tag. */
export type TagOf<Topic extends TopicDefinition> = '*' extends SchemaKey<Topic> ? string : SchemaKey<Topic>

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
export type TopicMessage<Topic extends TopicDefinition, Tag extends string = TagOf<Topic>> =
  ValuesByKey<Topic> extends { '*': infer Value }
    ? TaggedMessage<string | undefined, Value>
    : Tag extends keyof ValuesByKey<Topic>
      ? TaggedMessage<Tag, ValuesByKey<Topic>[Tag]>
      : never

/** The fields of a message to send, with these types of `topic` and `body`. */
export interface UntaggedInit<Topic, Body> extends Omit<MessageInit<Body>, 'topic'> {
  topic: Topic
}

/** The same for a topic whose messages need a tag. */
export interface TaggedInit<Topic, Tag extends string, Body> extends UntaggedInit<Topic, Body> {
  tags: Tag
}

/** A message to send to a topic, as in `TopicMessageInit<typeof Orders>`. */
export type TopicMessageInit<Topic extends TopicDefinition> = Topic extends unknown
  ? InitOfKey<Topic, SchemaKey<Topic>>
  : never

type InitOfKey<Topic extends TopicDefinition, Key extends string> = Key extends keyof InputsByKey<Topic>
  ? Key extends '*'
    ? UntaggedInit<Topic, InputsByKey<Topic>[Key]>
    : TaggedInit<Topic, Key, InputsByKey<Topic>[Key]>
  : never

/**
 * `Named` for a call with a topic's name, and `Defined` for one with a definition. A name leaves the type parameter at
 * its constraint, as `Parameters<>` does, and the check of an override makes it `any`. So all of these see only
 * `Named`.
 */
export type ByTopic<Topic, Named, Defined> = TopicDefinition extends Topic ? Named : Defined

/** A topic's name, or its definition. */
export type NameOr<Topic extends TopicDefinition> = string | ByTopic<Topic, never, Topic>

/** It goes by the shape, because the definition may come from another copy of this package. */
export function isDefinition(topic: unknown): topic is TopicDefinition {
  return typeof topic === 'object' && topic !== null && '~schemas' in topic
}

/** The name of a topic. It is not validated. */
export function nameOf(topic: string | TopicDefinition): string {
  return isDefinition(topic) ? topic.name : topic
}

/**
 * The message for fields whose topic is a definition. Its serializer may reuse the body's buffer in its next call.
 *
 * @throws InvalidArgumentError if the topic does not have the tag, its schema rejects the body, or another field is
 *   invalid
 */
export function definedMessage(init: Omit<MessageInit<unknown>, 'topic'>, topic: TopicDefinition): Message {
  const schema = topic['~schemas'].of(init.tags)
  if (schema === undefined) throw new InvalidArgumentError(unknownTag(topic, init.tags))
  // Body and topic are replaced, which saves a copy of the fields.
  const message = new Message(init as MessageInit, serialize(schema, init.body, topic.name))
  message.topic = topic.name
  return message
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
export function unknownTag({ name, '~schemas': { tags = [] } }: TopicDefinition, tag: unknown): string {
  const what = tag === undefined ? 'messages without a tag' : `the tag ${quoted(tag)}`
  return `the definition of topic ${name} has no schema for ${what}; its tags are ${tags.join(', ')}`
}

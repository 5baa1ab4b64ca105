/** Typed topics as patterns. */
import { InvalidArgumentError, quoted } from '../errors.js'
import type { AnyTopic, TagOf, TopicDefinition, TopicMessageInit } from '../message/typed-topic.js'
import { isDefinition, unknownTag } from '../message/typed-topic.js'
import { isRecord } from '../realm.js'
import type { RocketMQRecord } from './record.js'

/** One tag of a typed topic; see {@link patternOf}. */
export class TopicPattern<Topic extends AnyTopic = AnyTopic, Tag extends string | undefined = string | undefined> {
  readonly topic: Topic
  readonly tag: Tag

  constructor(topic: Topic, tag: Tag) {
    this.topic = topic
    this.tag = tag
  }

  /** The same pattern as a string, such as `Orders.paid`. */
  toString(): string {
    return this.tag === undefined ? this.topic.name : `${this.topic.name}.${this.tag}`
  }
}

/**
 * The pattern for one tag of a typed topic. Its data is validated when it is sent, and before a handler gets it. The
 * definition itself is the pattern for the whole topic.
 *
 * ```ts
 * client.emit(patternOf(Orders, 'paid'), { id: 7 })
 * ```
 *
 * @throws InvalidArgumentError if the topic does not have the tag
 */
export function patternOf<Topic extends AnyTopic, Tag extends TagOf<Topic>>(
  topic: Topic,
  tag: Tag
): TopicPattern<Topic, Tag> {
  if (!isDefinition(topic)) {
    throw new InvalidArgumentError(`patternOf() needs a topic from defineTopic(), not ${quoted(topic)}`)
  }
  if (topic['~schemas'].of(tag) === undefined) throw new InvalidArgumentError(unknownTag(topic, tag))
  return new TopicPattern(topic, tag)
}

/** The body of a typed topic's messages with this tag, or a record with it. */
export type TopicData<Topic extends AnyTopic, Tag> =
  TopicMessageInit<Topic> extends infer Init
    ? Init extends { body: infer Body; tags?: infer Tags }
      ? Tag extends Tags | (string extends Tags ? undefined : never)
        ? Body | RocketMQRecord<Body>
        : never
      : never
    : never

/** A pattern with a schema. */
export type TypedPattern = AnyTopic | TopicPattern

/**
 * Any value. Only a typed pattern is inferred from it, and every other one leaves `Pattern` at its constraint. So a
 * caller that is generic in its own patterns still compiles.
 */
export type AnyPattern<Pattern extends TypedPattern> = Pattern | NonNullable<unknown> | null | undefined

/** What `emit()` and `send()` take with a pattern: what its schema accepts, or `Other` if it has none. */
export type PatternData<Pattern, Other> = [TypedPattern] extends [Pattern]
  ? Other
  : [Pattern] extends [TopicPattern<infer Topic, infer Tag>]
    ? TopicData<Topic, Tag>
    : [Pattern] extends [AnyTopic]
      ? TopicData<Pattern, undefined>
      : Other

/** Undefined for a pattern without a schema. NestJS would take the others for object patterns. */
export function typedPattern(pattern: unknown): TopicPattern<TopicDefinition> | undefined {
  if (pattern instanceof TopicPattern) return pattern
  return isDefinition(pattern) ? new TopicPattern(pattern as TopicDefinition, undefined) : undefined
}

/**
 * @throws InvalidArgumentError for an object such as a RegExp or a Set, which NestJS would take for the pattern `{}`
 */
export function checkedPattern<Pattern>(pattern: Pattern): Pattern {
  if (typeof pattern !== 'object' || pattern === null || isRecord(pattern) || Array.isArray(pattern)) return pattern
  throw new InvalidArgumentError(
    `a pattern must be a string such as 'order.created', a number, an object with fields or a typed topic, not ${quoted(pattern)}`
  )
}

/** The handlers of a topic that is given by its definition. */
import { InvalidArgumentError, quoted } from '../../errors.js'
import type {
  AnyTopic,
  SchemaKey,
  TagOf,
  TaggedMessage,
  TopicDefinition,
  TopicMessage
} from '../../message/typed-topic.js'
import { unknownTag } from '../../message/typed-topic.js'
import { bool, custom, readOptions } from '../../options.js'
import { SUB_ALL } from '../subscription/subscription.js'
import type { TopicHandlers } from './handlers.js'
import { expressionOf } from './handlers.js'
import type { OrderlyOptions } from './listeners.js'

/**
 * What the handler for `'*'` gets: a message with one of the tags that have no handler. If the definition does not have
 * its tag, as with a newer sender, its `value` is undefined, and `body` and `json()` still read it.
 */
export type FallbackMessage<Topic extends AnyTopic, Handled extends string = never> =
  '*' extends SchemaKey<Topic>
    ? TopicMessage<Topic>
    : TopicMessage<Topic, Exclude<TagOf<Topic>, Handled>> | TaggedMessage<string | undefined, undefined>

/**
 * What the handler with this key gets.
 *
 * @group Supporting types, not for direct use
 */
export type HandledMessage<Topic extends AnyTopic, Key extends string, Keys extends string> = Key extends '*'
  ? FallbackMessage<Topic, Keys>
  : TopicMessage<Topic, Key>

/** The compiler's message about a missing handler quotes this name. */
type HandlerOrFallbackOrPartial<Tag extends string> = { readonly [Missing in Tag]: never }

/**
 * The handlers for these keys. Unless the subscription is partial, they have to cover the topic.
 *
 * @group Supporting types, not for direct use
 */
export type HandlersOf<Topic extends AnyTopic, Keys extends string, IsPartial, Context> = {
  readonly [Key in Keys]: (message: HandledMessage<Topic, Key, Keys>, context: Context) => unknown
} & ([IsPartial] extends [true]
  ? unknown
  : '*' extends Keys
    ? unknown
    : HandlerOrFallbackOrPartial<Exclude<SchemaKey<Topic>, Keys>>)

/**
 * Options of a subscription with a definition and handlers by tag.
 *
 * @group Supporting types, not for direct use
 */
export interface PartialOption<IsPartial extends boolean = boolean> {
  /** Whether the group wants only the tags that have a handler. It skips all other messages for good. @default false */
  readonly partial?: IsPartial | undefined
}

const OPTIONS = { partial: bool(false), orderly: custom<unknown>(undefined, (_key, given) => given) }

/**
 * Checks handlers by tag against their topic. Unless the subscription is partial it selects all messages, so that one
 * with an unexpected tag is not skipped unnoticed.
 *
 * @throws InvalidArgumentError if a tag has no handler, or a handler has no tag; ConfigError for an invalid option
 */
export function coverTopic(
  topic: TopicDefinition,
  handlers: TopicHandlers,
  options: object | undefined
): { readonly expression: string; readonly orderly: OrderlyOptions<never> | undefined } {
  const { partial, orderly } = readOptions('subscribe()', OPTIONS, options)
  const { name, '~schemas': schemas } = topic
  const unknown = [...handlers.keys()].find(tag => tag !== SUB_ALL && schemas.of(tag) === undefined)
  if (unknown !== undefined) throw new InvalidArgumentError(unknownTag(topic, unknown))
  const missing = schemas.tags?.filter(tag => !handlers.has(tag)).map(tag => quoted(tag)) ?? ['its other tags']
  if (missing.length > 0 && !partial && !handlers.has(SUB_ALL)) {
    throw new InvalidArgumentError(
      `topic ${name} has no handler for ${missing.join(', ')}: add one, or one for '*', or pass { partial: true } ` +
        'to skip those messages'
    )
  }
  return {
    expression: partial ? expressionOf(handlers) : SUB_ALL,
    // `Listeners` checks the value.
    orderly: orderly === undefined ? undefined : ({ orderly } as OrderlyOptions<never>)
  }
}

/**
 * Binds handlers to the types of their topic. A retry passes no filter in pull mode, so it may have a tag that the
 * group subscribed to earlier, which a handler that is typed by the filter must not get.
 *
 * @param selected the tags of the filter; empty if it names none
 * @throws InvalidArgumentError if a handler has a schema of its own, which would contradict the definition
 */
export function typedHandlers({ name }: AnyTopic, handlers: TopicHandlers, selected: readonly string[]): TopicHandlers {
  if ([...handlers.values()].some(({ schema }) => schema !== undefined)) {
    throw new InvalidArgumentError(`the definition of topic ${name} has the schemas; pass each handler as a function`)
  }
  const only = handlers.get(SUB_ALL)
  if (only === undefined || selected.length === 0) return handlers
  return new Map([[SUB_ALL, { ...only, onlyTags: selected }]])
}

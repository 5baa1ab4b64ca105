import type { ClientConfig } from '../../client/client-config.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { withoutNamespace } from '../../client/namespace.js'
import { InvalidArgumentError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { Parser } from '../../message/schema.js'
import { Refusal } from '../../message/schema.js'
import type { Deserializer } from '../../message/serializer.js'
import type { AnyTopic, GivenTopic, TagOf } from '../../message/typed-topic.js'
import { isDefinition, nameOf, unknownTag } from '../../message/typed-topic.js'
import type { Schemas } from '../config/deserializer.js'
import type { MessageSelector } from './message-selector.js'
import { subscriptionTo } from './subscription.js'

/**
 * Selects messages of a defined topic: one tag, a list of tags, `'*'` or null for all, or a {@link MessageSelector}.
 */
export type TagFilter<Tag extends string> = Tag | readonly Tag[] | '*' | null | MessageSelector

/**
 * The filter that goes with a topic's name, or with its definition.
 *
 * @group Supporting types, not for direct use
 */
export type FilterOf<Topic extends AnyTopic> = GivenTopic<
  Topic,
  string | readonly string[] | null | MessageSelector,
  TagFilter<TagOf<Topic>>
>

/**
 * As {@link subscriptionTo}, also for a definition.
 *
 * @throws InvalidArgumentError also if the filter has a tag that the definition does not have
 */
export function subscriptionOf(
  config: Pick<ClientConfig, 'namespace'>,
  topic: string | AnyTopic,
  filter: TagFilter<string> = null
): SubscriptionData {
  const subscription = subscriptionTo(config.namespace, nameOf(topic), filter, definedTagsOf(topic))
  if (!isDefinition(topic)) return subscription
  checkWithoutNamespace(topic, config.namespace)
  const unknown = subscription.tagsSet.find(tag => topic['~schemas'].of(tag) === undefined)
  if (unknown !== undefined) throw new InvalidArgumentError(unknownTag(topic, unknown))
  return subscription
}

/** The tags of a definition that has some. */
export function definedTagsOf(topic: string | AnyTopic): readonly string[] | undefined {
  return isDefinition(topic) ? topic['~schemas'].tags : undefined
}

/** Received messages have their topic without the namespace, so none would match the definition. */
export function checkWithoutNamespace({ name }: AnyTopic, namespace: string | undefined): void {
  const plain = withoutNamespace(namespace, name)
  if (plain === name) return
  throw new InvalidArgumentError(`the definition of topic ${name} includes the client's namespace; name it ${plain}`)
}

const NO_VALUE: Deserializer<undefined> = { deserialize: () => undefined }

/** The definitions that a consumer has subscribed with. They stay after `unsubscribe()`, for late retries. */
export class DefinedTopics implements Schemas {
  hasSchemas = false
  readonly #definitions = new Map<string, AnyTopic>()
  /** See {@link restrictTo}. */
  #only: { readonly name: string; readonly others: Refusal } | undefined
  readonly #topics = new Map<string, (message: MessageExt) => Parser>()

  /**
   * @param topic as the application gave it. A name removes an earlier definition
   * @param takesUnknownTags whether a message whose tag has no schema is delivered without a value. Otherwise it is
   *   unreadable
   */
  set(topic: string | AnyTopic, namespace: string | undefined, takesUnknownTags = false): void {
    if (!isDefinition(topic)) {
      this.#definitions.delete(withoutNamespace(namespace, topic))
      return void this.#topics.delete(withoutNamespace(namespace, topic))
    }
    this.#definitions.set(topic.name, topic)
    this.hasSchemas = true
    const schemas = topic['~schemas']
    const other = takesUnknownTags ? NO_VALUE : new Refusal(({ tags }) => unknownTag(topic, tags))
    // Reading the tag scans the message's properties.
    this.#topics.set(topic.name, message => schemas.of(schemas.tags === undefined ? undefined : message.tags) ?? other)
  }

  /** Whether its topic was last subscribed with this definition, or for a name without one. */
  has(topic: string | AnyTopic): boolean {
    return this.#definitions.get(nameOf(topic)) === (isDefinition(topic) ? topic : undefined)
  }

  /** Makes the messages of other topics unreadable. The group may have retries of topics that it read earlier. */
  restrictTo(name: string | undefined): void {
    if (name === this.#only?.name) return
    const others = new Refusal(
      ({ topic }) => `poll() has asked for topic ${name}, and this is a retry of topic ${topic}`
    )
    this.#only = name === undefined ? undefined : { name, others }
  }

  schemaOf(message: MessageExt): Parser | undefined {
    if (this.#only !== undefined && message.topic !== this.#only.name) return this.#only.others
    return this.#topics.get(message.topic)?.(message)
  }
}

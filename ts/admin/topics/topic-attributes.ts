/** The attributes of a topic that are read and then written back. */
import { InvalidArgumentError } from '../../errors.js'
import type { TopicConfig, TopicSettings } from './topic-settings.js'

/** See `meta/attributes.rs`, `meta/lite.rs` and `meta/retention.rs`. */
const FIRST_QUEUES = 'lite.first.queues'
const BROKER_ATTRIBUTES = new Set([FIRST_QUEUES, 'pop.groups', 'retry.lost.before.ms', 'retry.topics'])
const BROKER_ATTRIBUTE_PREFIX = 'expired.untold.'

/** An attribute's key as it was given. Our broker keeps `queue.type=BatchCQ` under a key that Apache's ignores. */
export function requestedKey(stored: string): string {
  return stored === 'queue.type.requested' ? 'queue.type' : stored
}

/** Whether the broker keeps its own notes about a topic in this attribute. */
export function isBrokerAttribute(key: string): boolean {
  return BROKER_ATTRIBUTES.has(key) || key.startsWith(BROKER_ATTRIBUTE_PREFIX)
}

/**
 * The attributes for a new topic, without the notes that a broker has kept about the messages of another. The first
 * number of queues stays, because it decides where a lite topic's messages go.
 */
export function copyableAttributes({ attributes = {} }: TopicSettings): Record<string, string | undefined> {
  return Object.fromEntries(
    Object.entries(attributes).filter(([key]) => key === FIRST_QUEUES || !isBrokerAttribute(key))
  )
}

/**
 * The settings without the attributes that the topic has already. Brokers refuse some attributes even with their
 * present value.
 *
 * @param present the topic on each broker that is to be changed
 * @throws InvalidArgumentError for a change of an attribute that the broker sets
 */
export function withoutUnchangedAttributes(settings: TopicSettings, present: readonly TopicConfig[]): TopicSettings {
  const changes: [string, string | undefined][] = []
  for (const [key, value] of Object.entries(settings.attributes ?? {})) {
    const having = present.filter(({ attributes }) => value !== undefined && attributes[key] === value)
    if (isBrokerAttribute(key)) {
      // Each broker has its own value, and the caller has read that of one.
      if (having.length === 0)
        throw new InvalidArgumentError(`the broker sets the attribute ${key}, and it cannot be changed; leave it out`)
    } else if (having.length < present.length) {
      changes.push([key, value])
    }
  }
  return { ...settings, attributes: Object.fromEntries(changes) }
}

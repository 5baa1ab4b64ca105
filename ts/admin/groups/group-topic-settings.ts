import { checkTopic } from '../../client/validators.js'
import { InvalidArgumentError, quoted } from '../../errors.js'

/** The topics that a group is going to read. */
export interface GroupTopicSettings {
  /**
   * The group gets its offsets in these topics at once, so it has a lag there before its first member has run. They do
   * not limit what members may subscribe to. An empty list removes the setting. A lite group
   * cannot have it. Apache's broker stores only the offsets, so there the topics have to exist.
   *
   * @default none
   */
  readonly topics?: readonly string[]
}

type Attributes = Readonly<Record<string, string>>

const TOPICS = 'lag.topics'

/** Empty for a group that declares no topics. */
export function topicSettingsOf(attributes: Attributes): GroupTopicSettings {
  const topics = attributes[TOPICS]
  return topics ? { topics: topics.split(' ') } : {}
}

/**
 * The attributes of a request, which lists changes (`+name`, `-name`).
 *
 * @param present those of the group
 * @throws InvalidArgumentError
 */
export function topicAttributeChanges({ topics }: GroupTopicSettings, present: Attributes = {}): Attributes {
  if (topics === undefined) return {}
  if (!Array.isArray(topics)) throw new InvalidArgumentError(`topics must be a list of names, not ${quoted(topics)}`)
  for (const topic of topics) checkTopic(topic)
  if (topics.length > 0) return { [`+${TOPICS}`]: topics.join(' ') }
  return TOPICS in present ? { [`-${TOPICS}`]: '' } : {}
}

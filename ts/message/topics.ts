/**
 * The exact topic names that brokers use (`common/topic/TopicValidator.java`, `common/MixAll.java`).
 *
 * @packageDocumentation
 */

/** Automatically created topics inherit the settings of this one. */
export const DEFAULT_TOPIC = 'TBW102'

/** Holds messages with a delay level: level n in queue n − 1. The name is Apache's, not a placeholder. */
export const SCHEDULE_TOPIC = 'SCHEDULE_TOPIC_XXXX'

/** Holds timer messages until they are due (`store/timer/TimerMessageStore.java#TIMER_TOPIC`). */
export const TIMER_TOPIC = 'rmq_sys_wheel_timer'

/** The prefix of retry topics. */
export const RETRY_PREFIX = '%RETRY%'

/** The prefix of dead-letter topics. */
export const DEAD_LETTER_PREFIX = '%DLQ%'

/** A group's retry topic. */
export function retryTopicOf(group: string): string {
  return RETRY_PREFIX + group
}

/** The two names that a POP group's retry topic for a topic can have (`common/KeyBuilder.java#buildPopRetryTopic`). */
export function popRetryTopics(group: string, topic: string): string[] {
  return ['_', '+'].map(separator => retryTopicOf(group) + separator + topic)
}

/** The topic whose retries a POP group has in `retryTopic`; undefined if that is no such topic of the group. */
export function topicOfPopRetries(retryTopic: string, group: string): string | undefined {
  const prefix = popRetryTopics(group, '').find(each => retryTopic.startsWith(each))
  return prefix === undefined ? undefined : retryTopic.slice(prefix.length)
}

/** A group's dead-letter topic. */
export function deadLetterTopicOf(group: string): string {
  return DEAD_LETTER_PREFIX + group
}

/** Whether it is a group's retry or dead letter topic. */
export function holdsFailedMessages(topic: string): boolean {
  return topic.startsWith(RETRY_PREFIX) || topic.startsWith(DEAD_LETTER_PREFIX)
}

/** The default group of the command `consume`. */
export const CONSUME_GROUP = 'rocketmq-native-cli'

/** Whether it is {@link CONSUME_GROUP}, in any namespace. It only looks at messages, so nobody waits for its lag. */
export function isOnlooker(group: string): boolean {
  return group === CONSUME_GROUP || group.endsWith(`%${CONSUME_GROUP}`)
}

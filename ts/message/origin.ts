import type { MessageExt } from './message-ext.js'
import { MessageConst } from './properties.js'
import { DEAD_LETTER_PREFIX, topicOfPopRetries } from './topics.js'

/** The topic that a retry or dead letter came from. */
export function originOf(message: MessageExt): string | undefined {
  const named = message.getProperty(MessageConst.RETRY_TOPIC) ?? message.getProperty('DLQ_ORIGIN_TOPIC')
  if (named === undefined) return undefined
  const { storedTopic } = message
  if (!storedTopic.startsWith(DEAD_LETTER_PREFIX)) return named
  // Apache's broker names the topic of the record that was sent back, which for a retried job is a retry topic.
  return topicOfPopRetries(named, storedTopic.slice(DEAD_LETTER_PREFIX.length)) ?? named
}

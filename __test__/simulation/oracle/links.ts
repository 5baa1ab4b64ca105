/** The rules of sending over a link. */
import type { SentMessage } from '../model/message.js'
import type { Topic } from '../model/topic.js'
import { Violation } from './violation.js'

/** Needs an audit just before. It also covers the messages that are stored although their send has failed. */
export function checkStoredInOrder(topic: Topic, messages: readonly SentMessage[]): void {
  for (const { entries } of topic.queues) {
    const lastOfKey = new Map<string | undefined, SentMessage>()
    const seen = new Set<SentMessage>()
    for (const { message, brokerName } of entries.filter(entry => messages.includes(entry.message))) {
      if (seen.has(message) && message.mayBeRepeatedOn.includes(brokerName)) continue
      seen.add(message)
      const last = lastOfKey.get(message.key)
      if (last === undefined || last.id <= message.id) lastOfKey.set(message.key, message)
      else if (!message.mayBeLate) throw new Violation('order', `${last} overtook ${message}`)
    }
  }
}

export function checkNoneFailed(messages: readonly SentMessage[]): void {
  const failed = messages.find(({ failure }) => failure !== undefined)
  if (failed !== undefined) throw new Violation('carried', `${failed}: ${failed.failure}`)
}

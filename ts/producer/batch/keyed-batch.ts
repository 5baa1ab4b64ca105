import { RocketMQError } from '../../errors.js'
import type { Message } from '../../message/message.js'
import { idToCheck, priorityOf } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import { PartialBatchError } from './send-batch.js'
import type { SendResult } from '../../client/send/result.js'

/**
 * Sends each message to the queue of its ordering key, or else to the broker of its deduplication id and the queue of its priority. The
 * others go together to any queue.
 *
 * @param send sends a subset in order, as {@link sendInParts} does
 * @returns the results, in input order
 * @throws PartialBatchError if a request fails after another succeeded; otherwise the first request's error
 */
export async function sendByKey(
  messages: readonly Message[],
  info: TopicPublishInfo,
  send: (messages: readonly Message[], mq: MessageQueue | undefined) => Promise<readonly SendResult[]>
): Promise<SendResult[]> {
  const places = new Map<MessageQueue | string | undefined, number[]>()
  for (const [place, message] of messages.entries()) {
    const to = destinationOf(message, info)
    const known = places.get(to)
    if (known === undefined) places.set(to, [place])
    else known.push(place)
  }
  const results: SendResult[] = []
  const stored: number[] = []
  const note = (sent: readonly SendResult[], at: readonly number[]): void => {
    for (const [index, result] of sent.entries()) {
      results[at[index]!] = result
      stored.push(at[index]!)
    }
  }
  for (const [to, at] of places) {
    try {
      note(
        await send(
          at.map(place => messages[place]!),
          typeof to === 'string' ? undefined : to
        ),
        at
      )
    } catch (error) {
      const isPartial = error instanceof PartialBatchError
      if (isPartial) note(error.results, at)
      const cause = isPartial ? error.cause : error
      if (stored.length === 0 || !(cause instanceof RocketMQError)) throw error
      stored.sort((a, b) => a - b)
      throw new PartialBatchError(
        messages[0]!.topic,
        stored.map(place => results[place]!),
        messages.length,
        cause,
        stored
      )
    }
  }
  return results
}

/** Whether the message decides where it goes. */
export function hasDestination(message: Message): boolean {
  return message.orderingKey !== undefined || idToCheck(message) !== undefined || priorityOf(message) !== undefined
}

/** A queue, or a key for the messages that can share a request whose queue the send chooses. */
function destinationOf(message: Message, info: TopicPublishInfo): MessageQueue | string | undefined {
  if (message.orderingKey !== undefined) return info.queueOfKey(message.orderingKey)
  const id = idToCheck(message)
  const brokerName = id === undefined ? undefined : info.brokerOfId(id)
  const priority = priorityOf(message)
  return priority === undefined ? brokerName : `${brokerName ?? ''} ${priority}`
}

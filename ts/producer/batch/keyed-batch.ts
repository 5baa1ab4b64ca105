import { RocketMQError } from '../../errors.js'
import type { Message } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { queueOfOrderingKey } from '../../route/ordering-key.js'
import { PartialBatchError } from './send-batch.js'
import type { SendResult } from '../types.js'

/**
 * Sends each message to the queue of its ordering key; those without a key go together to any queue.
 *
 * @param send sends a subset in order, as {@link sendInParts} does
 * @returns the results, in input order
 * @throws PartialBatchError if a request fails after another succeeded; otherwise the first request's error
 */
export async function sendByKey(
  messages: readonly Message[],
  queues: readonly MessageQueue[],
  send: (messages: readonly Message[], mq: MessageQueue | undefined) => Promise<readonly SendResult[]>
): Promise<SendResult[]> {
  const places = new Map<MessageQueue | undefined, number[]>()
  for (const [place, { orderingKey }] of messages.entries()) {
    const mq = orderingKey === undefined ? undefined : queueOfOrderingKey(queues, orderingKey)
    const known = places.get(mq)
    if (known === undefined) places.set(mq, [place])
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
  for (const [mq, at] of places) {
    try {
      note(
        await send(
          at.map(place => messages[place]!),
          mq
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

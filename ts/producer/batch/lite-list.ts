import { RocketMQError } from '../../errors.js'
import type { Message } from '../../message/message.js'
import { liteTopicOf } from '../../message/message.js'
import type { SendResult } from '../../client/send/result.js'
import { PartialBatchError } from './send-batch.js'

const MAX_NAMES_AT_ONCE = 64

/**
 * Sends messages of lite topics one by one, because Apache's broker acknowledges a batch of them and never delivers it. Each name's
 * messages follow each other, so that a failure leaves no gap.
 *
 * @returns the results, in input order
 * @throws PartialBatchError if a send fails and another succeeded; otherwise the first error
 */
export async function sendByLiteTopic(
  messages: readonly Message[],
  send: (message: Message) => Promise<SendResult>
): Promise<SendResult[]> {
  const places = new Map<string | undefined, number[]>()
  for (const [place, message] of messages.entries()) {
    const name = liteTopicOf(message)
    if (places.get(name)?.push(place) === undefined) places.set(name, [place])
  }
  const results: SendResult[] = []
  const errors: unknown[] = []
  const names = places.values()
  const work = async (): Promise<void> => {
    for (const own of names) {
      for (const place of own) {
        if (errors.length > 0) return
        results[place] = await send(messages[place]!)
      }
    }
  }
  const count = Math.min(places.size, MAX_NAMES_AT_ONCE)
  await Promise.all(Array.from({ length: count }, () => work().catch((error: unknown) => errors.push(error))))
  if (errors.length === 0) return results
  const [cause] = errors
  if (results.length === 0 || !(cause instanceof RocketMQError)) throw cause
  const stored = Object.keys(results).map(Number)
  throw new PartialBatchError(messages[0]!.topic, Object.values(results), messages.length, cause, stored)
}

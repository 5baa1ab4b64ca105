/** The fields of a message, which are parameters of a single send and members of a batch's line. */
import type { IncomingMessage } from 'node:http'
import type { MessageInit } from '../../message/message.js'
import { text, texts, textsByName, whole } from '../parameters.js'
import { invalid } from '../problem.js'

export const MAX_INT = 2 ** 31 - 1

export const FIELDS = {
  tags: text('The tag that consumers can filter by.'),
  keys: texts('Keys by which the message can be looked up.'),
  properties: textsByName('User properties.'),
  orderingKey: text('Messages with the same key go to the same queue.'),
  liteTopic: text('The lite topic under the topic.'),
  priority: whole('Higher ones are received first, from a topic of the type PRIORITY.', 0, MAX_INT),
  delayMs: whole('Delays its delivery, in milliseconds.', 0, Number.MAX_SAFE_INTEGER),
  deliverAt: whole('The time of its delivery, in milliseconds since 1970.', 0, Number.MAX_SAFE_INTEGER),
  delayTimeLevel: whole("Delays it by one of the broker's levels.", 0, MAX_INT)
}

export const IDEMPOTENCY_KEY = {
  name: 'Idempotency-Key',
  in: 'header',
  description:
    "The message's deduplication id, quoted or bare. Each user has its own. Apache's broker refuses a send that has one.",
  schema: { type: 'string', minLength: 1 }
}

/** `send()` would only report such a priority, and to the operator. @throws Problem */
export function checkPriority({ priority, orderingKey, liteTopic }: Partial<MessageInit>): void {
  if (priority === undefined || (orderingKey ?? liteTopic) === undefined) return
  throw invalid('a message with an orderingKey or a liteTopic has its queue from that, so it cannot have a priority')
}

/** @throws Problem if it is empty, repeated or not ASCII */
export function idempotencyKey(request: IncomingMessage): string | undefined {
  if (request.headers['idempotency-key'] === undefined) return undefined
  const [given = '', ...more] = request.headersDistinct['idempotency-key'] ?? []
  const key = unquoted(given)
  if (more.length === 0 && /^[ -~]+$/.test(key)) return key
  throw invalid('there must be one Idempotency-Key, of printable ASCII')
}

/** The content of a quoted string in a header, and any other value as it is. */
export function unquoted(value: string): string {
  return /^"((?:[^"\\]|\\.)*)"$/.exec(value)?.[1]?.replaceAll(/\\(.)/g, '$1') ?? value
}

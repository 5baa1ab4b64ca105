import type { Admin } from '../admin/admin.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import { InvalidArgumentError } from '../errors.js'
import type { MessageQueue } from '../message/message-queue.js'
import { subscribeQueues } from '../route/topic-route-data.js'
import type { Query } from './query.js'

/** An offset for each queue of a topic, by `broker:queueId`. The page holds it between requests, so the server keeps no state. */
export type Cursor = ReadonlyMap<string, number>

/** A position in a queue, within its stored range. */
export interface Position {
  readonly queue: MessageQueue
  readonly name: string
  readonly min: number
  readonly max: number
  readonly offset: number
}

/** The position of a cursor or a time in each queue of a topic; by default the end. */
export async function positionsAt(
  admin: Admin,
  topic: string,
  at: Cursor | number | undefined,
  options: AdminCallOptions
): Promise<Position[]> {
  const queues = subscribeQueues(topic, await admin.topics.route(topic, options))
  return Promise.all(
    queues.map(async queue => {
      const name = `${queue.brokerName}:${queue.queueId}`
      const ends = await Promise.all([admin.offsets.min(queue, options), admin.offsets.max(queue, options)])
      const [min, max] = [ends[0].toNumber(), ends[1].toNumber()]
      const wanted =
        typeof at === 'number' ? (await admin.offsets.search(queue, at, options)).toNumber() : (at?.get(name) ?? max)
      return { queue, name, min, max, offset: Math.max(min, Math.min(wanted, max)) }
    })
  )
}

/** The parameter `cursor`. @throws InvalidArgumentError if it is malformed */
export function cursorOf(query: Query): Cursor | undefined {
  const text = query.optional('cursor')
  if (text === undefined) return undefined
  try {
    const entries = JSON.parse(text) as [string, number][]
    if (entries.every(([key, offset]) => typeof key === 'string' && Number.isSafeInteger(offset)))
      return new Map(entries)
  } catch {
    // Reported below.
  }
  throw new InvalidArgumentError('cursor must be a value from an earlier response')
}

/** Where reading backwards starts: at `cursor`, else at the time `before`. */
export function endOf(query: Query): Cursor | number | undefined {
  return cursorOf(query) ?? (query.optional('before') === undefined ? undefined : query.whole('before'))
}

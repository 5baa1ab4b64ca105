import { Backlog } from '../../client/send/bulk.js'
import { noteMayBeStored } from '../../client/send/outcome.js'
import type { PublishTable } from '../../client/send/publish-table.js'
import type { SendResult } from '../../client/send/result.js'
import { RocketMQError } from '../../errors.js'
import { type Message, idToCheck, liteTopicOf, priorityOf } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { SendArguments } from '../send/arguments.js'
import { hasLiteTopic } from '../send/content.js'
import { hasJobFields } from '../send/job-fields.js'
import type { Sending } from '../send/sending.js'
import { ListParts } from './list-parts.js'
import { ListProgress } from './list-progress.js'
import { PartialBatchError } from './send-batch.js'

/** For each broker. */
const MAX_DESTINATIONS_AT_ONCE = 64

/** A queue, or a name for messages that stay together in a queue that their send chooses. */
type Destination = MessageQueue | string | undefined

/** A destination, and the indexes of its messages. */
type Group = readonly [Destination, readonly number[]]

/**
 * The requests of `sendBatch()`, for messages that were checked. Those of each destination are sent in order, and a
 * failure leaves no gap among them. Destinations do not wait for each other's responses.
 *
 * @returns the results, in input order
 * @throws PartialBatchError if a request fails and another succeeded; otherwise the first error
 */
export async function sendList<Body>(
  sending: Sending<Body>,
  given: readonly Message[],
  args: SendArguments,
  maxBytes: number
): Promise<SendResult[]> {
  const list = given.some(hasJobFields) ? await sending.jobFields.forBatches(given, args) : given
  const { table, sender } = sending.context
  const { topic } = list[0]!
  const isLite = list.some(hasLiteTopic)
  const needsRoute = !isLite && args.mq === undefined && list.some(hasDestination)
  const info = needsRoute ? (table.get(topic) ?? (await table.find(topic))) : undefined
  const groups = groupBy(list.keys(), index =>
    isLite ? liteTopicOf(list[index]!) : info && destinationOf(list[index]!, info)
  )
  const byBroker = groupBy<Group, string | undefined>(
    groups,
    ([, [first]]) => info && homeOf(list[first!]!, info, table)
  )
  // Messages of lite topics go one by one, because Apache's broker acknowledges a batch of them and never delivers it.
  const partBytes = isLite ? 0 : maxBytes
  const progress = new ListProgress(sending.context, args.bulk?.waitsForQuota ?? false)
  const results: SendResult[] = []

  const sendGroup = ([to, indexes]: Group, backlog: Backlog): Promise<void> =>
    progress.run(backlog, bulk => {
      const own = typeof to === 'object' ? { ...args, bulk, mq: to } : { ...args, bulk }
      const parts = new ListParts(sending, progress, own, partBytes, (at, result) => (results[indexes[at]!] = result))
      return parts.send(indexes.map(index => list[index]!))
    })
  const sendToBroker = (brokerName: string | undefined): Promise<unknown> => {
    const own = byBroker.get(brokerName)!
    const unsent = own.values()
    const backlog = new Backlog()
    const work = async (): Promise<void> => {
      for (const group of unsent) if (progress.failure === undefined) await sendGroup(group, backlog)
    }
    return Promise.all(Array.from({ length: Math.min(own.length, MAX_DESTINATIONS_AT_ONCE) }, work))
  }
  // A failure stops the whole list, so the masters that are away come last.
  const names = groupBy(byBroker.keys(), name => name !== undefined && sender.isAway(name))
  for (const isAway of [false, true]) await Promise.all(names.get(isAway)?.map(sendToBroker) ?? [])

  if (progress.failure === undefined) return results
  const { cause } = progress.failure
  // It stands for all of them.
  if (cause instanceof RocketMQError) noteMayBeStored(cause, progress.mayHaveStoredFailed)
  const stored = Object.keys(results).map(Number)
  if (stored.length === 0 || !(cause instanceof RocketMQError)) throw cause
  throw new PartialBatchError(topic, Object.values(results), list.length, cause, stored)
}

function groupBy<Item, Key>(items: Iterable<Item>, keyOf: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>()
  for (const item of items) {
    const key = keyOf(item)
    if (groups.get(key)?.push(item) === undefined) groups.set(key, [item])
  }
  return groups
}

/** Whether the message decides where it goes. */
function hasDestination(message: Message): boolean {
  return message.orderingKey !== undefined || idToCheck(message) !== undefined || priorityOf(message) !== undefined
}

/** The broker that the message has to go to, if there is one. */
function homeOf(message: Message, info: TopicPublishInfo, table: PublishTable): string | undefined {
  if (message.orderingKey !== undefined) return table.brokerNameOf(info.queueOfKey(message.orderingKey))
  return brokerOfId(message, info)
}

function brokerOfId(message: Message, info: TopicPublishInfo): string | undefined {
  const id = idToCheck(message)
  return id === undefined ? undefined : info.brokerOfId(id)
}

/** The queue of its ordering key, or else the broker of its deduplication id together with its priority. */
function destinationOf(message: Message, info: TopicPublishInfo): Destination {
  if (message.orderingKey !== undefined) return info.queueOfKey(message.orderingKey)
  const brokerName = brokerOfId(message, info)
  const priority = priorityOf(message)
  return priority === undefined ? brokerName : `${brokerName ?? ''} ${priority}`
}

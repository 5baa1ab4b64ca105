import { Bulk } from '../../client/send/bulk.js'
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
import { PartialBatchError } from './send-batch.js'

const MAX_LITE_TOPICS_AT_ONCE = 64

/** A queue, or a name for messages that stay together in a queue that their send chooses. */
type Destination = MessageQueue | string | undefined

/**
 * The requests of `sendBatch()`, for messages that were checked. Those of each destination are sent in order, and a
 * failure leaves no gap among them.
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
  const { table, instance } = sending.context
  const { topic } = list[0]!
  const isLite = list.some(hasLiteTopic)
  const needsRoute = !isLite && args.mq === undefined && list.some(hasDestination)
  const info = needsRoute ? (table.get(topic) ?? (await table.find(topic))) : undefined
  const groups = groupBy(list, isLite ? liteTopicOf : message => info && destinationOf(message, info))
  // A quota may refuse a whole list, as it does any send, but it does not cut one short.
  const bulk = args.bulk ?? new Bulk({ waitsForQuota: false })
  const results: SendResult[] = []
  const errors: unknown[] = []

  const onStored = (index: number, result: SendResult): void => {
    results[index] = result
    bulk.waitsForQuota = true
  }
  const sendGroup = async (to: Destination, indexes: readonly number[]): Promise<void> => {
    const own = typeof to === 'object' ? { ...args, bulk, mq: to } : { ...args, bulk }
    if (!isLite) {
      const messages = indexes.map(index => list[index]!)
      return new ListParts(sending, own, maxBytes, (at, result) => onStored(indexes[at]!, result)).send(messages)
    }
    // One by one, because Apache's broker acknowledges a batch of them and never delivers it.
    for (const index of indexes) if (errors.length === 0) onStored(index, (await sending.send(list[index]!, own))!)
  }
  // The groups go one after another, so those that will have to wait go last.
  const rank = ([, indexes]: [Destination, number[]]): number => {
    const brokerName = info && homeOf(list[indexes[0]!]!, info, table)
    return brokerName !== undefined && instance.isMasterAway(brokerName) ? 1 : 0
  }
  const unsent = [...groups].sort((one, other) => rank(one) - rank(other)).values()
  const work = async (): Promise<void> => {
    for (const [to, indexes] of unsent) await sendGroup(to, indexes)
  }
  const workers = isLite ? Math.min(groups.size, MAX_LITE_TOPICS_AT_ONCE) : 1
  await Promise.all(Array.from({ length: workers }, () => work().catch((error: unknown) => errors.push(error))))

  if (errors.length === 0) return results
  const [cause] = errors
  // It stands for all of them.
  if (cause instanceof RocketMQError) noteMayBeStored(cause, bulk.mayHaveStoredFailed)
  const stored = Object.keys(results).map(Number)
  if (stored.length === 0 || !(cause instanceof RocketMQError)) throw cause
  throw new PartialBatchError(topic, Object.values(results), list.length, cause, stored)
}

/** The indexes of the messages, by their destination. */
function groupBy(list: readonly Message[], destination: (message: Message) => Destination): Map<Destination, number[]> {
  const groups = new Map<Destination, number[]>()
  for (let index = 0; index < list.length; index++) {
    const to = destination(list[index]!)
    if (groups.get(to)?.push(index) === undefined) groups.set(to, [index])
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

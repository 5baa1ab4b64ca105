import { abortable } from '../../abort-listeners.js'
import { Backlog } from '../../client/send/flow/bulk.js'
import { noteMayBeStored } from '../../client/send/model/errors.js'
import type { SendResult } from '../../client/send/model/result.js'
import { isAway } from '../../client/send/route/choose-queue.js'
import type { PublishTable } from '../../client/send/route/publish-table.js'
import { RocketMQError, SendError, asRocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { SendCall } from '../send/arguments.js'
import type { Sending } from '../send/sending.js'
import { ListInput } from './list-input.js'
import { ListLimit } from './list-limit.js'
import { type List, ListParts } from './list-parts.js'
import { ListProgress } from './list-progress.js'
import { type OnRefused, Rows } from './rows.js'
import { PartialBatchError } from './send-batch.js'

/** For each broker. */
const MAX_DESTINATIONS_AT_ONCE = 64

/** A queue, or a name for messages that stay together in a queue that their send chooses. */
type Destination = MessageQueue | string | undefined

/** A destination, and the indexes of its messages. */
type Group = readonly [Destination, readonly number[]]

/**
 * The work of `sendBatch()`. The requests of each destination are sent in order, and a failure leaves no gap among
 * them. Destinations do not wait for each other's responses.
 *
 * @returns the results, in input order
 * @throws PartialBatchError if a request fails and another succeeded; otherwise the first error
 */
export async function sendList<Body>(
  sending: Sending<Body>,
  given: Iterable<unknown>,
  givenCall: SendCall,
  maxBytes: number,
  onRefused: OnRefused | undefined
): Promise<SendResult[]> {
  const input = new ListInput(sending, given, onRefused)
  const progress = new ListProgress(sending.context, givenCall.bulk?.waitsForQuota ?? false)
  const results: SendResult[] = []
  // An import passes its own bulk, and has no deadline.
  using limit = new ListLimit(givenCall.signal, givenCall.bulk === undefined ? givenCall.timeoutMs : undefined)
  const call = givenCall.with({ signal: limit.signal, holdsKeys: true })
  let { rows } = input
  progress.holdKeys(rows)
  try {
    const turn = progress.turn()
    if (turn !== undefined) await abortable(`the send to topic ${rows.topic}`, turn, call.signal)
    if (rows.hasJobFields) rows = Rows.of(sending, await sending.jobFields.forBatches(rows.messages, call))
    // Messages of lite topics go one by one, because Apache's broker acknowledges a batch of them and never delivers
    // it.
    const list = {
      sending,
      rows,
      progress,
      maxBytes: rows.hasLiteTopic ? 0 : maxBytes,
      results,
      onRefused: input.refuse
    }
    if (rows.count > 0) await sendRows(list, call)
  } catch (cause) {
    progress.failure ??= { cause }
  }
  progress.releaseKeys(call.signal?.aborted === true ? undefined : outageIn(progress.failure?.cause))
  const failure = progress.failure ?? (await input.refusalFailure())
  if (failure === undefined) return onRefused === undefined ? results : Object.values(results)
  const cause = limit.errorFor(failure.cause, rows.topic)
  // It stands for all of them.
  if (cause instanceof RocketMQError) noteMayBeStored(cause, progress.mayHaveStoredFailed)
  const stored = Object.keys(results).map(row => input.indexOf(Number(row)))
  if (stored.length === 0) throw cause
  throw new PartialBatchError(rows.topic, Object.values(results), input.count, asRocketMQError(cause), stored)
}

/** A list fails with a temporary error only after it has waited for its broker for as long as it may. */
function outageIn(error: unknown): RocketMQError | undefined {
  return error instanceof SendError && error.retryable && error.quota === undefined ? error : undefined
}

async function sendRows<Body>(list: List<Body>, call: SendCall): Promise<void> {
  const { rows, progress } = list
  const { table, sender } = list.sending.context
  const { topic } = rows
  const needsRoute = rows.hasDestinations && !rows.hasLiteTopic && call.mq === undefined
  const info = needsRoute
    ? (table.get(topic) ?? (await abortable(`the send to topic ${topic}`, table.find(topic), call.signal)))
    : undefined
  const groups: Iterable<Group> = rows.hasDestinations
    ? Map.groupBy(rows.indexes, row => (info === undefined ? rows.liteTopics[row] : destinationOf(rows, row, info)))
    : [[undefined, rows.indexes]]
  const byBroker = Map.groupBy(groups, ([, [first]]) => info && homeOf(rows, first!, info, table))

  const sendGroup = ([to, indexes]: Group, backlog: Backlog): Promise<void> =>
    progress.run(backlog, bulk => {
      const own = call.with({ bulk, mq: typeof to === 'object' ? to : call.mq })
      return new ListParts(list, indexes, own).send()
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
  const names = Map.groupBy(byBroker.keys(), name => name !== undefined && isAway(sender, name))
  for (const areAway of [false, true]) await Promise.all(names.get(areAway)?.map(sendToBroker) ?? [])
}

/** The broker that a message has to go to, if there is one. */
function homeOf(rows: Rows, row: number, info: TopicPublishInfo, table: PublishTable): string | undefined {
  const orderingKey = rows.orderingKeys[row]
  return orderingKey === undefined ? brokerOfId(rows, row, info) : table.brokerNameOf(info.queueOfKey(orderingKey))
}

function brokerOfId(rows: Rows, row: number, info: TopicPublishInfo): string | undefined {
  const id = rows.deduplicationIds[row]
  return id === undefined ? undefined : info.brokerOfId(id)
}

/** The queue of its ordering key, or else the broker of its deduplication id together with its priority. */
function destinationOf(rows: Rows, row: number, info: TopicPublishInfo): Destination {
  const orderingKey = rows.orderingKeys[row]
  if (orderingKey !== undefined) return info.queueOfKey(orderingKey)
  const brokerName = brokerOfId(rows, row, info)
  const priority = rows.priorities[row]
  return priority === undefined ? brokerName : `${brokerName ?? ''} ${priority}`
}

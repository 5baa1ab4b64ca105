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
import { type DestinationKeys, ListKeys } from './list-keys.js'
import { ListLimit } from './list-limit.js'
import { type List, ListParts } from './list-parts.js'
import { ListProgress } from './list-progress.js'
import { type OnRefused, Rows } from './rows.js'
import { PartialBatchError } from './send-batch.js'

/** For each broker. */
const MAX_DESTINATIONS_AT_ONCE = 64

/** A queue, or a name for messages that stay together in a queue that their send chooses. */
type Destination = MessageQueue | string | undefined

/** A destination, and its messages. */
interface Group {
  readonly to: Destination
  readonly indexes: readonly number[]
  readonly keys: DestinationKeys
}

/**
 * The work of `sendBatch()`. The requests of each destination are sent in order, and a failure leaves no gap among
 * them. Destinations do not wait for each other's responses.
 *
 * @param onSendsEnded lets a `flush()` end, which a call of `onRefused` may be waiting for
 * @returns the results, in input order
 * @throws PartialBatchError if a request fails and another succeeded; otherwise the first error
 */
export async function sendList<Body>(
  sending: Sending<Body>,
  given: Iterable<unknown>,
  givenCall: SendCall,
  maxBytes: number,
  onRefused: OnRefused | undefined,
  onSendsEnded: () => void
): Promise<SendResult[]> {
  const progress = new ListProgress(sending.context, givenCall.bulk?.waitsForQuota ?? false)
  const input = new ListInput(sending, given, onRefused, progress)
  const results: SendResult[] = []
  // An import passes its own bulk, and has no deadline.
  using limit = new ListLimit(givenCall.signal, givenCall.bulk === undefined ? givenCall.timeoutMs : undefined)
  const call = givenCall.with({ signal: limit.signal, holdsKeys: true })
  let { rows } = input
  try {
    using keys = new ListKeys(sending.context, rows, progress)
    // That wait has its own timer, whose error names the cause.
    if (rows.hasJobFields) rows = Rows.of(sending, await sending.jobFields.forBatches(rows.messages, givenCall))
    // Messages of lite topics go one by one, because Apache's broker acknowledges a batch of them and never delivers
    // it.
    const list = { sending, rows, progress, maxBytes: rows.hasLiteTopic ? 0 : maxBytes, results, input }
    if (rows.count > 0) await sendRows(list, keys, call)
  } catch (cause) {
    progress.fail(cause)
  }
  if (input.callbacks.length > 0) {
    onSendsEnded()
    const waited = abortable(`onRefused for topic ${rows.topic}`, Promise.all(input.callbacks), call.signal)
    await waited.catch((cause: unknown) => progress.fail(cause))
  }
  const { failure } = progress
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

async function sendRows<Body>(list: List<Body>, listKeys: ListKeys, call: SendCall): Promise<void> {
  const { rows, progress } = list
  const { table, sender } = list.sending.context
  const { topic } = rows
  const needsRoute = rows.hasDestinations && !rows.hasLiteTopic && call.mq === undefined
  const info = needsRoute
    ? (table.get(topic) ?? (await abortable(`the send to topic ${topic}`, table.find(topic), call.signal)))
    : undefined
  const byDestination: Map<Destination, readonly number[]> = rows.hasDestinations
    ? Map.groupBy(rows.indexes, row => (info === undefined ? rows.liteTopics[row] : destinationOf(rows, row, info)))
    : new Map([[undefined, rows.indexes]])
  const groups = Array.from(byDestination, ([to, indexes]) => ({ to, indexes, keys: listKeys.of(rows, indexes) }))
  const byBroker = Map.groupBy(groups, ({ indexes }) => info && homeOf(rows, indexes[0]!, info, table))

  let firstFailed: readonly Group[] | undefined
  const sendToBroker = (brokerName: string | undefined): Promise<unknown> => {
    const own = byBroker.get(brokerName)!
    const unsent = own.values()
    const backlog = new Backlog()
    const work = async (): Promise<void> => {
      for (const group of unsent) {
        if (await sendGroup(list, group, backlog, call)) firstFailed = brokerName === undefined ? [group] : own
      }
    }
    return Promise.all(Array.from({ length: Math.min(own.length, MAX_DESTINATIONS_AT_ONCE) }, work))
  }
  // A failure stops the whole list, so the masters that are away come last.
  const names = Map.groupBy(byBroker.keys(), name => name !== undefined && isAway(sender, name))
  for (const areAway of [false, true]) await Promise.all(names.get(areAway)?.map(sendToBroker) ?? [])
  const outage = call.signal?.aborted === true ? undefined : outageIn(progress.failure?.cause)
  for (const { keys } of firstFailed ?? []) keys.release(outage)
}

/** Never rejects. Resolves with whether it has failed the list. */
function sendGroup<Body>(list: List<Body>, group: Group, backlog: Backlog, call: SendCall): Promise<boolean> {
  const { rows, progress } = list
  const { to, indexes, keys } = group
  return progress.run(backlog, async bulk => {
    while (keys.isWaiting && progress.failure === undefined) {
      await abortable(`the send to topic ${rows.topic}`, progress.changed(), call.signal)
    }
    if (progress.failure !== undefined) return
    keys.checkNoOutageAhead(rows.topic)
    await new ListParts(list, indexes, keys, call.with({ bulk, mq: typeof to === 'object' ? to : call.mq })).send()
    keys.release()
  })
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

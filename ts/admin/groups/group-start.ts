/**
 * Where a declared group starts. This package's broker stores that by itself. Apache's knows no declared topics, so the
 * start is written there as the group's offsets.
 */
import type Long from 'long'
import { mapPaced } from '../../client/paced.js'
import { pinQueueOf } from '../../client/pin-queue.js'
import { NotSupportedError, RouteError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { isLogical } from '../../route/logical-queues.js'
import { subscribeQueues } from '../../route/topic-route-data.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'
import { readGroupOrAll } from './group-finder.js'
import { readMembers } from './group-members.js'
import { inPart } from '../requests/roster.js'

/** `Declaration` in `crates/codec/src/body/group.rs`. Apache's broker ignores it. */
export interface Declaration {
  /** Milliseconds since the epoch. */
  readonly at: number
  readonly mayBeOlder: boolean
}

/** A broker takes a time in the future for the present, by its own clock. */
export const DECLARED_NOW: Declaration = { at: Number.MAX_SAFE_INTEGER, mayBeOlder: false }

/** A broker that joins an existing group late must not skip what it has stored for that group meanwhile. */
const BEFORE_ALL_MESSAGES: Declaration = { at: 0, mayBeOlder: true }

/** A queue, and the address of its master. */
interface QueueAt {
  readonly queue: MessageQueue
  readonly address: string
}

/** The first offset of a group in a queue. */
export interface Start extends QueueAt {
  readonly offset: Long
}

/** The declaration for a group that these brokers are about to get. It is the earliest that any other broker has. */
export async function declarationFor(
  requests: AdminRequests,
  group: string,
  brokers: readonly BrokerAt[],
  options: AdminCallOptions
): Promise<Declaration> {
  // A broker that is absent is one that the caller has left out, or belongs to another cluster.
  const { result: all } = await inPart(() => requests.chosenForListing({ signal: options.signal }))
  const others = all.filter(other => !brokers.some(({ brokerName }) => brokerName === other.brokerName))
  const declarations = await mapPaced(others, async ({ address }) => {
    const config = (await readGroupOrAll(requests, address, group, options)).get(group)
    if (config === undefined) return DECLARED_NOW
    return (config.members['declaration'] as Declaration | undefined) ?? BEFORE_ALL_MESSAGES
  })
  return declarations.reduce((earliest, each) => (each.at < earliest.at ? each : earliest), DECLARED_NOW)
}

/** The brokers that cannot keep the declared topics of a group. */
export async function withoutDeclaredTopics(
  requests: AdminRequests,
  group: string,
  brokers: readonly BrokerAt[],
  options: AdminCallOptions
): Promise<BrokerAt[]> {
  const lacking = await mapPaced(brokers, async broker => {
    try {
      // Apache's broker does not know this request.
      const fields = { consumerGroup: group }
      await requests.invoke(broker.address, RequestCode.GET_GROUP_LIMITS, { fields }, options)
      return []
    } catch (error) {
      if (error instanceof NotSupportedError) return [broker]
      // The change itself needs only Create.
      if (hasResponseCode(error, ResponseCode.NO_PERMISSION)) return []
      throw error
    }
  })
  return lacking.flat()
}

/** Whether a group has begun in a topic on any master, or has a member that is about to. */
export async function hasBegun(
  requests: AdminRequests,
  group: string,
  topic: string,
  options: AdminCallOptions
): Promise<boolean> {
  const { brokerApi } = requests.instance
  const members = await readMembers(requests, await requests.mastersOf(topic, options), group, options)
  if (members?.subscriptions.some(subscription => subscription.topic === topic) === true) return true
  const found = await mapPaced(await queuesOf(requests, topic, options), async ({ queue, address }) => {
    const stored = await brokerApi.queryConsumerOffset(address, group, queue, requests.limits(options), false)
    if (stored !== undefined || isLogical(queue.brokerName)) return stored !== undefined
    return brokerApi.hasOffset(address, group, pinQueueOf(queue), requests.limits(options))
  })
  return found.includes(true)
}

/**
 * The offsets that these brokers have to get for a group's declared topics. Call it before any change.
 *
 * @param isNew whether no broker has the group. An existing group starts where its first member would.
 * @throws RouteError if a topic does not exist
 */
export async function findStarts(
  requests: AdminRequests,
  { group, topics, isNew }: { readonly group: string; readonly topics: readonly string[]; readonly isNew: boolean },
  brokers: readonly BrokerAt[],
  options: AdminCallOptions
): Promise<Start[]> {
  if (brokers.length === 0) return []
  const { brokerApi } = requests.instance
  const starts: Start[] = []
  for (const topic of topics) {
    const queues = await queuesOf(requests, topic, options).catch((error: unknown) => {
      if (!(error instanceof RouteError) || error.reason !== 'notFound') throw error
      const text =
        `broker ${brokers[0]!.brokerName} cannot store where group ${group} starts in topic ${topic}: the topic does ` +
        "not exist, and Apache's broker has offsets only in those that do; create the topic first"
      throw new RouteError(text, { reason: 'notFound', cause: error })
    })
    if (await hasBegun(requests, group, topic, options)) continue
    const chosen = queues.filter(({ address }) => brokers.some(broker => broker.address === address))
    const found = await mapPaced(chosen, async ({ queue, address }) => {
      const limits = requests.limits(options)
      const ofYoungQueue = isNew ? undefined : await brokerApi.queryConsumerOffset(address, group, queue, limits)
      return { queue, address, offset: ofYoungQueue ?? (await brokerApi.maxOffset(address, queue, limits)) }
    })
    starts.push(...found)
  }
  return starts
}

/** One after the other: Apache's broker loses offsets when the first ones of a group and topic arrive at once. */
export async function storeStarts(
  requests: AdminRequests,
  group: string,
  starts: readonly Start[],
  options: AdminCallOptions
): Promise<void> {
  const { brokerApi } = requests.instance
  for (const { address, queue, offset } of starts)
    await brokerApi.updateConsumerOffset(address, group, queue, offset, requests.limits(options))
}

async function queuesOf(requests: AdminRequests, topic: string, options: AdminCallOptions): Promise<QueueAt[]> {
  const queues = subscribeQueues(topic, await requests.route(topic, options))
  return mapPaced(queues, async queue => ({ queue, address: await requests.masterAddress(queue, options) }))
}

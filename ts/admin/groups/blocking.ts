/** Finds the messages at which an orderly group is stuck. */
import Long from 'long'
import type { Blocker, BlockingReport } from '../../client/blocking.js'
import { BLOCKING_PROPERTY } from '../../client/blocking.js'
import { mapPaced } from '../../client/paced.js'
import { ProtocolError, excerpt, toError } from '../../errors.js'
import type { MessageFailure } from '../../message/failure.js'
import { decodeFailure } from '../../message/failure.js'
import { MessageQueue } from '../../message/message-queue.js'
import { isError } from '../../realm.js'
import { RequestCode } from '../../remoting/request-code.js'
import { readMessage } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'
import type { ConsumerInfo } from './clients.js'
import type { QueueLag } from './lag.js'
import type { MemberInfo } from './member-infos.js'

/** A message that has failed in an orderly group, and is retried while later ones wait behind it. */
export interface BlockingMessage {
  readonly queue: MessageQueue
  readonly offset: Long
  readonly msgId: string
  /** Its keys, separated by spaces. */
  readonly keys?: string
  /** Whether the rest of its queue waits, or only the messages with its key. */
  readonly blocks: 'queue' | 'key'
  /** That key, unless the consumer derives it with a function. */
  readonly orderingKey?: string
  /** How many have failed. A member that takes over its queue counts from zero. */
  readonly attempts: number
  /** The last error, if the consumer has recorded it. An orderly pop has none. */
  readonly failure?: MessageFailure
  /** The member that retries it. Absent if the broker redelivers it. */
  readonly clientId?: string
}

/** The result of `admin.groups.blocking()`. */
export interface BlockingMessages {
  /** The most attempts first. A member lists at most 100. */
  readonly messages: readonly BlockingMessage[]
  /** How many there are, also those that are not listed. */
  readonly total: number
  /** The members and brokers that do not tell, each with the reason. There may be more such messages then. */
  readonly unknown: readonly string[]
}

/** Whether a member retries failed messages itself, before any later one. */
export function isOrderly({ properties }: ConsumerInfo): boolean {
  return properties['PROP_CONSUMEORDERLY'] === 'true'
}

/** Whether an orderly member can name its blocking messages, and give one up. */
export function reportsBlocking({ properties }: ConsumerInfo): boolean {
  return properties[BLOCKING_PROPERTY] !== undefined
}

/** What the members that pull report. */
export function blockingOfMembers(members: readonly MemberInfo[]): BlockingMessages {
  return joined(members.map(ofMember))
}

function ofMember({ clientId, info }: MemberInfo): BlockingMessages {
  const unknown = (cause: string): BlockingMessages => ({
    messages: [],
    total: 0,
    unknown: [`member ${clientId} ${cause}`]
  })
  if (isError(info)) return unknown(`does not respond: ${info.message}`)
  if (!isOrderly(info)) return joined([])
  if (!reportsBlocking(info)) return unknown("is Apache's client or a release up to 0.9.0, which report no attempts")
  try {
    const { total, messages } = JSON.parse(info.properties[BLOCKING_PROPERTY]!) as BlockingReport
    if (!Number.isSafeInteger(total)) throw new ProtocolError('it has no total')
    return { messages: messages.map(blocker => messageOf(blocker, clientId)), total, unknown: [] }
  } catch (error) {
    return unknown(`has sent an unreadable report: ${excerpt(toError(error).message)}`)
  }
}

function messageOf(blocker: Blocker, clientId: string): BlockingMessage {
  const { topic, brokerName, queueId, offset, msgId, keys, blocksQueue, orderingKey, attempts } = blocker
  const failure = decodeFailure(JSON.stringify(blocker.failure))
  return {
    queue: new MessageQueue(topic, brokerName, queueId),
    offset: Long.fromNumber(offset),
    msgId: String(msgId),
    ...(keys !== undefined && { keys: String(keys) }),
    blocks: blocksQueue ? 'queue' : 'key',
    ...(orderingKey !== undefined && { orderingKey: String(orderingKey) }),
    attempts: Number(attempts),
    ...(failure && { failure }),
    clientId
  }
}

/** In an orderly pop, the message at the group's offset blocks its queue once the broker has redelivered it. */
export async function blockingOfPops(
  requests: AdminRequests,
  group: string,
  queues: readonly QueueLag[],
  options: AdminCallOptions
): Promise<BlockingMessages> {
  const ofQueue = async ({ queue, brokerOffset, lag }: QueueLag): Promise<BlockingMessages> => {
    const offset = brokerOffset.sub(lag)
    const address = await requests.masterAddress(queue, options)
    const fields = { consumerGroup: group, topic: queue.topic, queueId: queue.queueId, offset }
    const { stage, redeliveries } = await requests.call(address, RequestCode.GET_DELIVERY_STATE, { fields }, options)
    const attempts = redeliveries + (stage === 'failed' ? 1 : 0)
    const message = attempts > 0 ? await readMessage(requests, queue, offset, options) : undefined
    if (message === undefined) return joined([])
    const { msgId, keys } = message
    const found = { queue, offset, msgId, ...(keys !== undefined && { keys }), blocks: 'queue', attempts } as const
    return { messages: [found], total: 1, unknown: [] }
  }
  const waiting = queues.filter(({ lag, lite }) => lag.gt(0) && !lite)
  const found = await mapPaced(waiting, each =>
    orIfUnsupported(ofQueue(each), async () => {
      const cause = `broker ${each.queue.brokerName} does not report the attempts of an orderly pop`
      return { messages: [], total: 0, unknown: [cause] }
    })
  )
  return joined(found)
}

function joined(parts: readonly BlockingMessages[]): BlockingMessages {
  return {
    messages: parts.flatMap(({ messages }) => messages).sort((a, b) => b.attempts - a.attempts),
    total: parts.reduce((sum, { total }) => sum + total, 0),
    unknown: [...new Set(parts.flatMap(({ unknown }) => unknown))]
  }
}

/** What waits behind it: `its queue`, or `ordering key customer-7`. */
export function blockedText({ blocks, orderingKey }: BlockingMessage): string {
  if (blocks === 'queue') return 'its queue'
  return orderingKey === undefined ? 'its key' : `ordering key ${excerpt(orderingKey)}`
}

import Long from 'long'
import { queueWithoutNamespace, withoutNamespace } from '../../client/namespace.js'
import { maxOffset } from '../../client/queue-queries.js'
import { ServiceState } from '../../client/service-state.js'
import { AbortedError, BrokerError, toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues } from '../../message/message-queue.js'
import type { QueueReader } from '../queues/assignment.js'
import type { GroupMember } from './group-member.js'

/** A listener that has done nothing of a queue for so long, with messages of it here, holds the queue up. */
const IDLE_MS = 10_000

/** What `PushConsumer#health()` tells. */
export interface ConsumerHealth {
  /** The consumer runs, it knows a broker, and all its brokers answer. */
  readonly healthy: boolean
  readonly state: ServiceState
  /** The masters that the consumer knows. */
  readonly brokers: readonly BrokerHealth[]
  /** Subscribed topics that no known broker has. */
  readonly missingTopics: readonly string[]
  /** The queues that this member reads, sorted. */
  readonly queues: readonly QueueHealth[]
  /**
   * How many stored messages of its queues the group has not consumed. Messages that the subscription leaves out count
   * too.
   */
  readonly lag: number
}

/** Whether a broker answers. */
export interface BrokerHealth {
  /** `host:port` */
  readonly address: string
  /** Whether the broker answered. */
  readonly reached: boolean
  /** Why it did not answer, or why it refused the question. */
  readonly error: Error | undefined
}

/** How far the group has consumed a queue. */
export interface QueueHealth {
  readonly messageQueue: MessageQueue
  /** The group has consumed everything below this offset. */
  readonly consumedOffset: Long
  /** The offset that the next message will get; undefined if the broker does not answer. */
  readonly maxOffset: Long | undefined
  /** How many messages lie between the two offsets; undefined if the broker does not answer. */
  readonly lag: number | undefined
  /** How many messages this consumer has fetched and not finished. */
  readonly heldMessages: number
  /**
   * The reason why the queue makes no progress: the consumer is `suspended` or the queue is paused, the `broker` does not
   * answer, or the `listener` has messages of the queue and has finished none for 10 s. Of a `LitePullConsumer`,
   * `listener` means the program that asks for messages.
   */
  readonly heldUpBy: 'suspended' | 'broker' | 'listener' | undefined
}

/**
 * Asks all brokers of a member whether they are there, and how far each of its queues is.
 *
 * @param state where the consumer is in its life; nobody is asked unless it runs
 * @throws AbortedError when the signal fires
 */
export async function healthOf(
  member: GroupMember | undefined,
  state: ServiceState,
  signal?: AbortSignal
): Promise<ConsumerHealth> {
  if (member === undefined || state !== ServiceState.RUNNING) {
    return { healthy: false, state, brokers: [], missingTopics: [], queues: [], lag: 0 }
  }
  const { instance, config, subscriptions, assignment, retryTopic } = member
  const [brokers, queues] = await Promise.all([
    Promise.all(instance.routes.addresses(true).map(address => healthOfBroker(member, address, signal))),
    Promise.all(assignment.readers.map(reader => healthOfQueue(member, reader, signal)))
  ])
  if (signal?.aborted === true) throw new AbortedError('asking how the consumer is', signal)
  const missing = [...subscriptions.current.keys()].filter(
    topic => topic !== retryTopic && instance.routes.anyBrokerAddress(topic) === undefined
  )
  return {
    healthy: brokers.length > 0 && brokers.every(({ reached }) => reached),
    state,
    brokers,
    missingTopics: missing.map(topic => withoutNamespace(config.namespace, topic)),
    queues: queues.sort((a, b) => compareMessageQueues(a.messageQueue, b.messageQueue)),
    lag: queues.reduce((sum, { lag = 0 }) => sum + lag, 0)
  }
}

/** Asks what every member asks when it shares out queues. */
async function healthOfBroker(
  { instance, config }: GroupMember,
  address: string,
  signal: AbortSignal | undefined
): Promise<BrokerHealth> {
  try {
    await instance.brokerApi.getConsumerIdList(address, config.consumerGroup, instance.waitOptions(signal))
    return { address, reached: true, error: undefined }
  } catch (error) {
    return { address, reached: error instanceof BrokerError, error: toError(error) }
  }
}

async function healthOfQueue(
  { instance, config, offsets, suspended, assignment }: GroupMember,
  { messageQueue, processQueue, consumedOffset }: QueueReader,
  signal: AbortSignal | undefined
): Promise<QueueHealth> {
  const end = await maxOffset(instance, messageQueue, signal).catch(() => undefined)
  const committed = offsets.readFromMemory(messageQueue)
  const consumed = committed < 0 ? consumedOffset : committed
  const { messageCount, heldSinceMs, lastConsumeTimestamp } = processQueue
  const isStuck = messageCount > 0 && Date.now() - Math.max(heldSinceMs, lastConsumeTimestamp) >= IDLE_MS
  const rests = suspended || assignment.paused.has(messageQueue.key)
  return {
    messageQueue: queueWithoutNamespace(config.namespace, messageQueue),
    consumedOffset: Long.fromNumber(consumed),
    maxOffset: end,
    lag: end === undefined ? undefined : Math.max(0, end.toNumber() - consumed),
    heldMessages: messageCount,
    heldUpBy: isStuck && !rests ? 'listener' : end === undefined ? 'broker' : rests ? 'suspended' : undefined
  }
}

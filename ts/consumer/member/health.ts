import Long from 'long'
import { queueWithoutNamespace, withoutNamespace } from '../../client/namespace.js'
import { maxOffset } from '../../client/queue-queries.js'
import type { BrokerHealth } from '../../client/server-health.js'
import { ServiceState } from '../../client/service-state.js'
import { AbortedError, BrokerError, ClientStateError, toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues } from '../../message/message-queue.js'
import type { PendingQueue } from '../queues/assignment.js'
import type { GroupMember } from './group-member.js'
import type { QueueReader } from '../queues/reader.js'
import { subscribeQueues } from '../../route/topic-route-data.js'
import { pauseInBackground, timers } from '../../timers.js'
import { abortable } from '../../abort-listeners.js'
import { IDLE_MS, failingTopicsOf, hangsOnShared, hasSlowCall, isSuspended, reachedLimit } from './held-up.js'
import type { SharedQueue } from './popping.js'

/** The result of a consumer's `health()`. */
export interface ConsumerHealth {
  /** Whether the consumer is running, knows a broker, is accepted by all masters, and can read all its queues. */
  readonly healthy: boolean
  readonly state: ServiceState
  /** The masters that the consumer knows. One that is down stays for 35 seconds after it has left the routes. */
  readonly brokers: readonly BrokerHealth[]
  /** Subscribed topics that no known broker has. */
  readonly missingTopics: readonly string[]
  /**
   * Why the consumer could not work out which queues are its own. It may then leave some unread, and is not `healthy`.
   */
  readonly rebalanceError?: Error
  /** Subscribed topics of which every delivery in the last minute has failed. It does not affect `healthy`. Absent if there is none. */
  readonly failingTopics?: readonly string[]
  /** The queues assigned to this member, including retry queues, sorted. With POP, all queues of its topics. */
  readonly queues: readonly QueueHealth[]
  /**
   * How many messages of these queues the group has not consumed, including those that the filter excludes. With POP,
   * those not yet delivered. `NaN` if any part is unknown.
   */
  readonly lag: number
  /** How many messages expired before this member could get them, since its start. Absent unless it runs. */
  readonly expiredMessages?: number
  /**
   * How many listener calls have exceeded `consumeTimeout` and are still running. Unless they are orderly, they run beside their retries
   * and do not count toward `consumeThreadMax`. Present for a running `PushConsumer`.
   */
  readonly overdueCalls?: number
  /** Present while `pause()` keeps the listener from being called. It does not affect `healthy`. */
  readonly paused?: true
}

/** The group's progress in a queue. */
export interface QueueHealth {
  readonly messageQueue: MessageQueue
  /** The group has consumed everything below this offset; −1 if unknown. */
  readonly consumedOffset: Long
  /** The offset that the next message will get; undefined if unknown. */
  readonly maxOffset: Long | undefined
  /** How many messages lie between the two offsets; undefined if unknown. */
  readonly lag: number | undefined
  /** How many messages this consumer has fetched and not finished. */
  readonly heldMessages: number
  /**
   * Why the queue makes no progress: the consumer is `suspended` or paused, or the queue is, the `broker` does not
   * serve it, or the `listener` has finished none of its buffered messages for 10 s. For a `LitePullConsumer`,
   * `listener` means the application. With POP it means that all running calls have taken 10 s, and that they occupy
   * every worker or have a message of this queue.
   */
  readonly heldUpBy: 'suspended' | 'broker' | 'listener' | undefined
  /**
   * The limit that keeps messages of the queue waiting: this consumer's `rateLimit`, or with POP the `rateLimit` or `maxInFlight`
   * of its group. Absent if none does.
   */
  readonly limitedBy?: 'rateLimit' | 'groupRateLimit' | 'groupMaxInFlight'
  /**
   * Set while the queue is this member's and is not read: it waits for the `lock`, which its former owner keeps until
   * its last call has ended, or for the `offset` at which to start. If an orderly member waits 10 s for the lock, the
   * queue also has an `error`.
   */
  readonly waitsFor?: 'lock' | 'offset'
  /** Why the queue cannot be read; set if `heldUpBy` is `'broker'`. */
  readonly error?: Error
}

/** Asks each broker once for the limit that the group has reached. */
type LimitAt = (brokerName: string) => ReturnType<typeof reachedLimit>

/**
 * Checks that a member's brokers are reachable, and fetches the progress of each queue.
 *
 * @throws AbortedError when the signal fires
 */
export async function healthOf(member: GroupMember, signal?: AbortSignal): Promise<ConsumerHealth> {
  const { instance, config, subscriptions, assignment, retryTopic, rebalanceError } = member
  const topics = [...subscriptions.current.keys()].filter(topic => topic !== retryTopic)
  const missing = topics.filter(topic => instance.routes.brokersOf(topic).length === 0)
  const existing = topics.filter(topic => !missing.includes(topic))
  const isReadable = existing.every(topic => subscribeQueues(topic, instance.routes.get(topic)!).length > 0)
  const isAssigned = member.popping !== undefined || existing.every(topic => assignment.knowsShareOf(topic))
  const failing = failingTopicsOf(member, topics).map(topic => withoutNamespace(config.namespace, topic))
  const limits = new Map<string, ReturnType<typeof reachedLimit>>()
  const limitAt: LimitAt = brokerName => {
    if (!limits.has(brokerName)) limits.set(brokerName, reachedLimit(member, brokerName, signal))
    return limits.get(brokerName)!
  }
  const masters = instance.routes.addresses(true)
  const absent = instance.absentMasters.expectedFor(topics)
  const [probed, asRead] = await Promise.all([
    Promise.all([...new Set([...masters, ...absent])].map(address => healthOfBroker(member, address, signal))),
    Promise.all([
      ...assignment.readers.map(reader => healthOfReader(member, reader, signal)),
      ...assignment.pending.map(async pending => ({
        waitsFor: member.awaited(pending.mq),
        ...(await healthOfPending(member, pending, signal))
      })),
      ...(member.popping?.queues ?? []).map(shared => healthOfShared(member, shared, limitAt, signal))
    ])
  ])
  if (signal?.aborted === true) throw new AbortedError('checking the health of the consumer', signal)
  // A master that has left a route and still responds has only lost that topic.
  const brokers = probed.filter(({ address, reached }) => !reached || masters.includes(address))
  const lacksQueues = probed.some(({ address, reached }) => !reached && absent.includes(address))
  const queues = asRead.map(queue => withDisabledGroup(member, queue))
  const hasError = rebalanceError !== undefined || [...brokers, ...queues].some(({ error }) => error !== undefined)
  return {
    healthy: brokers.length > 0 && isReadable && !hasError,
    state: ServiceState.RUNNING,
    brokers,
    ...(rebalanceError && { rebalanceError }),
    missingTopics: missing.map(topic => withoutNamespace(config.namespace, topic)),
    ...(failing.length > 0 && { failingTopics: failing }),
    queues: queues.sort((a, b) => compareMessageQueues(a.messageQueue, b.messageQueue)),
    lag: isReadable && isAssigned && !lacksQueues ? queues.reduce((sum, { lag = NaN }) => sum + lag, 0) : NaN,
    expiredMessages: member.expiredMessages,
    ...(member.arrivals.paused === true && { paused: true }),
    ...(member.arrivals.overdueCalls !== undefined && { overdueCalls: member.arrivals.overdueCalls })
  }
}

/** Probes a broker with the request that a rebalance uses. */
async function healthOfBroker(
  { instance, config, popping }: GroupMember,
  address: string,
  signal: AbortSignal | undefined
): Promise<BrokerHealth> {
  try {
    instance.health.requireHealthy(address)
    const { consumerGroup } = config
    const { clientIds } = await instance.brokerApi.getMembers(address, consumerGroup, instance.waitOptions(signal))
    // Over gRPC a member has another id, and the errors of its queues show whether the proxy serves it.
    const isListed = popping?.isBehindProxy === true || clientIds.includes(instance.clientId)
    if (isListed) return { address, reached: true, error: undefined }
    const text = `${address} does not list this client in group ${consumerGroup}, so it gets no queues there until a heartbeat is accepted`
    return { address, reached: true, error: new ClientStateError(text) }
  } catch (error) {
    return { address, reached: error instanceof BrokerError, error: toError(error) }
  }
}

/** A fetch that the broker already holds is not refused. */
function withDisabledGroup({ arrivals, config }: GroupMember, queue: QueueHealth): QueueHealth {
  const { brokerName } = queue.messageQueue
  if (queue.error !== undefined || arrivals.disabledAt?.has(brokerName) !== true) return queue
  const group = config.consumerGroup
  const text = `group ${group} is disabled on broker ${brokerName}; run rocketmq-native groups update ${group} --enabled`
  return { ...queue, heldUpBy: 'broker', error: new ClientStateError(text) }
}

async function healthOfReader(
  member: GroupMember,
  reader: QueueReader,
  signal: AbortSignal | undefined
): Promise<QueueHealth> {
  const { messageQueue, processQueue } = reader
  const end = await endOf(member, messageQueue, signal)
  const error = reader.error ?? end.error
  const committed = member.offsets.readFromMemory(messageQueue)
  const { messageCount, heldSinceMs, lastConsumeTimestamp } = processQueue
  const listener = member.arrivals.listenerState?.()
  const isLimited = messageCount > 0 && listener?.isRateLimited === true && !hasSlowCall(listener, messageQueue)
  const isStuck =
    messageCount > 0 && !isLimited && timers.now() - Math.max(heldSinceMs, lastConsumeTimestamp) >= IDLE_MS
  const isPaused = isSuspended(member) || member.arrivals.isPaused?.(processQueue) === true
  const max = end.offset ?? (error === undefined ? reader.maxOffset : undefined)
  return {
    ...progressOf(member, messageQueue, committed < 0 ? reader.consumedOffset : committed, max),
    heldMessages: messageCount,
    heldUpBy: isPaused ? 'suspended' : isStuck ? 'listener' : undefined,
    ...(isLimited && { limitedBy: 'rateLimit' }),
    ...(error && { heldUpBy: 'broker', error })
  }
}

async function healthOfPending(
  member: GroupMember,
  pending: PendingQueue,
  signal: AbortSignal | undefined
): Promise<QueueHealth> {
  const { mq } = pending
  const { instance } = member
  const reading = instance.isMasterSick(instance.routes.brokerNameOf(mq)) ? -1 : storedOffset(member, mq, signal)
  const [end, stored] = await Promise.all([endOf(member, mq, signal), reading])
  const error = pending.error ?? end.error
  return {
    ...progressOf(member, mq, end.offset === 0 ? 0 : stored, end.offset),
    heldMessages: 0,
    heldUpBy: undefined,
    ...(error && { heldUpBy: 'broker', error })
  }
}

async function healthOfShared(
  member: GroupMember,
  shared: SharedQueue,
  limitAt: LimitAt,
  signal: AbortSignal | undefined
): Promise<QueueHealth> {
  const health = await healthOfPending(member, shared, signal)
  const listener = member.arrivals.listenerState?.()
  const hangs = listener !== undefined && hangsOnShared(listener, shared.mq)
  const heldUpBy = health.heldUpBy ?? (isSuspended(member) ? 'suspended' : hangs ? 'listener' : undefined)
  const result = { ...health, heldMessages: shared.heldMessages, heldUpBy }
  if (!health.lag || health.error !== undefined) return result
  if (listener?.isRateLimited === true) return { ...result, limitedBy: 'rateLimit' }
  const reached = await limitAt(shared.mq.brokerName)
  return reached === undefined
    ? result
    : { ...result, limitedBy: reached === 'rateLimit' ? 'groupRateLimit' : 'groupMaxInFlight' }
}

/** −1 if it is unknown. An `offsetStore` has no timeout of its own, and a health check must not hang. */
function storedOffset(
  { startOffset, config }: GroupMember,
  mq: MessageQueue,
  signal: AbortSignal | undefined
): Promise<number> {
  const read = Promise.race([startOffset.peek(mq), pauseInBackground(config.mqClientApiTimeout).then(() => -1)])
  return abortable('reading an offset', read, signal).catch(() => -1)
}

/** A refusal is not a failure: an ACL may allow only pulls, whose responses also carry the queue's maximum offset. */
async function endOf(
  { instance }: GroupMember,
  mq: MessageQueue,
  signal: AbortSignal | undefined
): Promise<{ offset?: number; error?: Error }> {
  try {
    instance.health.requireHealthy(instance.routes.masterAddress(instance.routes.brokerNameOf(mq)) ?? '')
    return { offset: (await maxOffset(instance, mq, signal)).toNumber() }
  } catch (error) {
    return error instanceof BrokerError ? {} : { error: toError(error) }
  }
}

function progressOf(
  { config }: GroupMember,
  mq: MessageQueue,
  consumed: number,
  max: number | undefined
): Pick<QueueHealth, 'messageQueue' | 'consumedOffset' | 'maxOffset' | 'lag'> {
  return {
    messageQueue: queueWithoutNamespace(config.namespace, mq),
    consumedOffset: Long.fromNumber(consumed),
    maxOffset: max === undefined ? undefined : Long.fromNumber(max),
    lag: max === undefined || consumed < 0 ? undefined : Math.max(0, max - consumed)
  }
}

import { checkOptions } from '../../call-options.js'
import type { ClientInstance, ConsumerInner } from '../../client/client-instance.js'
import type { ClientStatus } from '../../client/client-status.js'
import type { ConsumeType, ConsumerData, SubscriptionData } from '../../client/heartbeat.js'
import { ConsumeFromWhere, MessageModel } from '../../client/heartbeat.js'
import { withoutNamespace } from '../../client/namespace.js'
import { mapPaced } from '../../client/paced.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { ClientStateError, InvalidArgumentError, TimeoutError, firstOf, quoted, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { MAX_TIMER_MS, checkOptionNames } from '../../options.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { PulledBatch } from '../../remoting/types.js'
import type { TopicRouteData } from '../../route/topic-route-data.js'
import { MASTER_ID, subscribeQueues } from '../../route/topic-route-data.js'
import type { Arrivals } from '../queues/arrivals.js'
import { Assignment } from '../queues/assignment.js'
import { brokerRequests } from './broker-requests.js'
import { ConsumeStats } from '../queues/consume-stats.js'
import { CrashGuard } from './crash-guard.js'
import type { ReadingOptions } from './deserializing.js'
import { Deserializing } from './deserializing.js'
import { FetchLimit } from '../queues/fetch-limit.js'
import { endsWithin } from '../queues/in-flight.js'
import type { ConsumerHealth } from './health.js'
import { healthOf } from './health.js'
import type { ConsumerHooks } from './hooks.js'
import type { HandOver } from '../queues/hand-over.js'
import { ClaimedHandOver, LockedHandOver, noHandOver } from '../queues/hand-over.js'
import { LocalFileOffsetStore } from '../offsets/local-file-store.js'
import { offsetDirectory } from '../offsets/offset-directory.js'
import type { OffsetStore } from '../offsets/store.js'
import { CustomOffsetStore } from '../offsets/custom-store.js'
import type { MemberConfig } from '../config/options.js'
import { resetOffsetOf } from '../queues/pull-request.js'
import type { PullContext } from '../queues/pull-task.js'
import { PullTask } from '../queues/pull-task.js'
import { QueueClaims } from '../queues/queue-claims.js'
import type { QueueLock } from '../queues/queue-locks.js'
import { QueueLocks } from '../queues/queue-locks.js'
import { Rebalance } from '../rebalance/rebalance.js'
import { registerRunning } from './running-consumers.js'
import { sendMessageBack } from './send-back.js'
import { SUB_ALL, buildSubscriptionData } from '../subscription/subscription.js'
import { Subscriptions } from '../subscription/subscriptions.js'
import { StartOffset } from '../offsets/start-offset.js'
import { retryTopicOf } from '../../message/topics.js'
import { RemoteBrokerOffsetStore } from '../offsets/broker-store.js'
import { awaitingFrames } from '../queues/call-stack.js'
import { checkedSignal } from '../../abort-listeners.js'
import { failureOf } from '../config/record-failure.js'
import { checkReceived } from '../config/call-arguments.js'
import { isDelayLevel } from '../config/retry.js'
import type { Popping } from './popping.js'
import type { RetryLimit } from './retry-limits.js'
import { retryLimitOf } from './retry-limits.js'
import { IdleMap } from '../../client/idle-map.js'

/** The behaviour specific to a kind of consumer. */
export interface ConsumerKind {
  /** The type reported to brokers and consoles. */
  readonly consumeType: ConsumeType
  /** Whether it consumes each queue in order. It then reads only queues that it has locked at the broker. */
  readonly orderly: boolean
  /** Called for its messages. */
  readonly hooks?: ConsumerHooks
  /** Whether offsets move only when the application commits. @default false */
  readonly explicitCommit?: boolean
  /** How pulled messages get their values. @default they have none */
  readonly reading?: ReadingOptions
  /** Creates the destination of a member's messages. */
  createArrivals(member: GroupMember): Arrivals
  /** For POP consumers. Called after {@link createArrivals}. */
  createPopping?(member: GroupMember): Popping
}

/** Options of `sendMessageBack()`. */
export interface SendBackOptions {
  /** The reason, stored as `failure` of the retry or dead letter. */
  readonly error?: unknown
  readonly signal?: AbortSignal | undefined
}

/**
 * A started member of a consumer group: its subscriptions, queues, offsets and heartbeat data. Its {@link Arrivals}
 * process the messages. Topic and group names include the namespace.
 */
export class GroupMember {
  readonly instance: ClientInstance
  readonly config: MemberConfig
  readonly status: ClientStatus
  readonly report: ErrorReporter
  readonly consumeType: ConsumeType
  readonly orderly: boolean
  /** The retry topic of the group. */
  readonly retryTopic: string
  /** Whether the members share the messages; otherwise each gets all of them. */
  readonly clustering: boolean
  readonly offsets: OffsetStore
  readonly subscriptions: Subscriptions
  /** The queues assigned to this member. */
  readonly assignment: Assignment
  readonly arrivals: Arrivals
  readonly deserializing: Deserializing
  /** Set if the member receives with POP. Its assignment then stays empty. */
  readonly popping: Popping | undefined
  readonly retryLimit: RetryLimit
  readonly startOffset: StartOffset
  readonly #locks: QueueLocks | undefined
  readonly #claims: QueueClaims | undefined
  readonly #handOver: HandOver
  readonly #rebalance: Rebalance
  readonly #pullContext: PullContext
  /** A reader holds the statistics of its topic, and does not ask for them again. */
  readonly #stats = new IdleMap<ConsumeStats>({
    keeps: (_, topic) => this.instance.routes.get(topic) !== undefined,
    forgotten: ({ expired }) => (this.#expiredOfFormerTopics += expired)
  })
  #expiredOfFormerTopics = 0
  readonly #fetchLimits = new IdleMap<FetchLimit>()
  readonly #hooks: ConsumerHooks | undefined
  /** The later subscriptions whose start is not stored yet. */
  readonly #subscribing = new Set<Promise<unknown>>()
  /** Unregisters this consumer from the process-wide registry. */
  #unregister: (() => void) | undefined
  /** Whether messages are read. */
  #running = false
  /** Whether the application has suspended pulling. */
  suspended = false
  /** Whether the shutdown has reached its final write of the offsets. */
  closed = false
  /** Whether its first routes were looked up. A heartbeat with some of its queues would look like another view. */
  #hasRoutes = false
  /** Whether the first heartbeats were sent; rebalancing starts after that. */
  #joined = false
  /** Set when it leaves its group during the shutdown, and only finishes its calls. */
  #withdrawal: Promise<void> | undefined

  private constructor(
    instance: ClientInstance,
    config: MemberConfig,
    status: ClientStatus,
    offsets: OffsetStore,
    kind: ConsumerKind
  ) {
    const { report } = status
    this.instance = instance
    this.config = config
    this.status = status
    this.report = report
    this.consumeType = kind.consumeType
    this.orderly = kind.orderly
    this.#hooks = kind.hooks
    this.retryTopic = retryTopicOf(config.consumerGroup)
    this.clustering = isClustering(config)
    this.offsets = offsets
    this.retryLimit = retryLimitOf(instance, config, report)
    this.subscriptions = new Subscriptions(instance)
    this.startOffset = new StartOffset(instance, config, offsets, {
      retryTopic: this.retryTopic,
      report,
      explicitCommit: kind.explicitCommit
    })
    if (kind.orderly && this.clustering) {
      const lost = (lock: QueueLock): void => this.assignment.lost(lock.mq)
      this.#locks = new QueueLocks(instance, config.consumerGroup, lost, report)
    } else if (this.clustering) this.#claims = new QueueClaims(instance, config.consumerGroup, report)
    this.#handOver = this.#newHandOver()
    this.assignment = new Assignment({
      offsets,
      explicitCommit: kind.explicitCommit === true,
      skipsFinished: kind.consumeType === 'CONSUME_PASSIVELY',
      isBroadcasting: !this.clustering,
      report,
      handOver: this.#handOver,
      isRunning: () => this.#running,
      hasMaster: mq => this.#hasMaster(mq),
      expectsMaster: mq => instance.masters.expectsMaster(instance.routes.brokerNameOf(mq)),
      finishGaps: (queue, timeoutMs) =>
        this.arrivals.finishGaps?.(queue, Math.min(timeoutMs, config.awaitTerminationMillisWhenShutdown)),
      createReader: (mq, start) => new PullTask(this.#pullContext, mq, start)
    })
    offsets.verify = (mq, address) => this.assignment.verify(mq, address)
    offsets.superseded = (mq, generation) => this.#superseded(mq, generation)
    this.#rebalance = new Rebalance(instance, config, this.subscriptions, this.assignment, report)
    this.deserializing = new Deserializing(this, kind.reading ?? { deserializer: undefined, whenUnreadable: 'fail' })
    this.arrivals = kind.createArrivals(this)
    this.popping = kind.createPopping?.(this)
    this.#pullContext = this.#newPullContext()
  }

  /** Creates a member that has not joined yet; reads the offsets of a broadcasting one. */
  static async create(
    instance: ClientInstance,
    config: MemberConfig,
    status: ClientStatus,
    kind: ConsumerKind
  ): Promise<GroupMember> {
    return new GroupMember(instance, config, status, await offsetStoreOf(instance, config, status.report), kind)
  }

  /** How many messages expired before this member could pull them. */
  get expiredMessages(): number {
    return this.#stats.values().reduce((sum, { expired }) => sum + expired, this.#expiredOfFormerTopics)
  }

  /** Whether it has begun to join, and has not begun to leave. */
  get isRunning(): boolean {
    return this.#running
  }

  /** Why this member does not know which queues are its own. */
  get rebalanceError(): Error | undefined {
    return this.#rebalance.error
  }

  get #isInHeartbeats(): boolean {
    return this.#hasRoutes && this.#withdrawal === undefined && this.popping?.isBehindProxy !== true
  }

  /** What a queue that is assigned to this member, and not read yet, waits for. */
  awaited(mq: MessageQueue): 'lock' | 'offset' {
    return this.#handOver.awaitsLock?.(mq) === true ? 'lock' : 'offset'
  }

  /** See {@link healthOf}. */
  health(signal?: AbortSignal): Promise<ConsumerHealth> {
    return healthOf(this, signal)
  }

  /** The statistics of a topic. */
  stats(topic: string): ConsumeStats {
    let stats = this.#stats.get(topic)
    if (stats === undefined) this.#stats.set(topic, (stats = new ConsumeStats()))
    return stats
  }

  /** Shared by the topic's queues on that broker, so that a new reader starts with what is known of the link. */
  fetchLimit(topic: string, brokerName: string): FetchLimit {
    const key = `${topic}@${brokerName}`
    let limit = this.#fetchLimits.get(key)
    if (limit === undefined) this.#fetchLimits.set(key, (limit = new FetchLimit()))
    return limit
  }

  /** The interface that its client instance calls. */
  inner(): ConsumerInner {
    const { current } = this.subscriptions
    const { view } = this.#rebalance
    return {
      consumerData: () => (this.#isInHeartbeats ? this.#consumerData() : undefined),
      subscribedTopics: () => [...current.keys(), ...this.assignment.committable.map(each => each.messageQueue.topic)],
      updateTopicRoute: (topic: string, route: TopicRouteData) => {
        this.#locks?.routesChanged()
        this.#claims?.renewLater()
        if (current.has(topic) && view.queues.update(topic, route)) this.#queuesChanged(topic, route)
      },
      notified: address => view.notified(address),
      doRebalance: () => this.rebalance(),
      connected: () => this.#claims?.connected(),
      disconnected: address => {
        this.#locks?.disconnected(address)
        this.#claims?.disconnected(address)
        this.#rebalance.disconnected(address)
        this.offsets.disconnected?.()
        for (const { continuity } of this.assignment.readers) continuity.wasDisconnected = true
      },
      reconnected: () => {
        this.#claims?.renew()
        for (const reader of this.assignment.readers) if (reader.error !== undefined) reader.read()
        this.popping?.resume()
      },
      persistConsumerOffset: () => {
        this.offsets.persistAll(this.assignment.offsetKeys)
        this.assignment.forgetOldProgress()
      },
      ...brokerRequests(this),
      status: this.status
    }
  }

  /**
   * Fetches the routes, sends heartbeats, pins the start of a new group, and triggers a rebalance.
   *
   * @param assigned the queues that the application has chosen; only their topics are read then
   * @throws RouteError when no name server responds, BrokerError when a broker rejects a filter
   */
  async join(subscriptions: Iterable<SubscriptionData>, assigned?: readonly MessageQueue[]): Promise<void> {
    this.#running = true
    this.#unregister = registerRunning({
      clientId: this.instance.clientId,
      consumerGroup: withoutNamespace(this.config.namespace, this.config.consumerGroup),
      health: () => this.health()
    })
    const retries = this.clustering ? [buildSubscriptionData(this.retryTopic, SUB_ALL, Date.now())] : []
    const wanted = [...subscriptions, ...retries]
    for (const data of wanted) this.#setSubscription(data)
    await Promise.all(wanted.map(({ topic }) => this.#findTopic(topic)))
    this.#hasRoutes = true
    await Promise.all(wanted.map(data => this.#checkFilter(data)))
    await this.#sendHeartbeat()
    // The first pop gives the group its offsets.
    await (this.popping?.start() ?? this.#pinAtStart(new Set((assigned ?? wanted).map(({ topic }) => topic))))
    this.startOffset.isStarting = false
    this.#joined = true
    // Looks for topics that do not exist yet, when there was no broker for a heartbeat.
    this.instance.rebalanceImmediately()
  }

  /**
   * Rebalances, and returns whether the assignment is complete. It also runs during shutdown, because queues may be
   * reassigned before the listener has finished.
   */
  async rebalance(): Promise<boolean> {
    this.popping?.update()
    if (!this.#joined || this.popping !== undefined) return true
    const isComplete = await this.#rebalance.doRebalance()
    // The successor of a group's only member often joins after the shutdown has begun.
    if (!this.#running) this.#withdraw()
    if (isComplete) this.startOffset.keepOnly(this.assignment.pending.map(({ mq }) => mq))
    return isComplete
  }

  /** Adds or changes a subscription. */
  subscribe(subscription: SubscriptionData): void {
    const { topic } = subscription
    const isChanged = this.subscriptions.current.get(topic)?.subString !== subscription.subString
    const isNew = !this.subscriptions.current.has(topic)
    this.#setSubscription(subscription)
    // A held pop with the old filter would skip what is sent from now on.
    if (isChanged) this.popping?.update()
    const announced =
      isChanged && !isNew
        ? this.#changeFilter(subscription)
        : this.#findTopic(topic).then(() => this.#announce(subscription))
    const subscribing: Promise<unknown> = announced
      .then(() => this.popping?.update())
      .then(() => (isNew ? this.startOffset.begin(this.queuesOf(topic)) : undefined))
      .catch((error: unknown) => this.report(toError(error), `subscribing to ${topic}`))
      .then(() => this.#subscribing.delete(subscribing))
    this.#subscribing.add(subscribing)
  }

  /** The readable queues of a topic, by its known route. */
  queuesOf(topic: string): MessageQueue[] {
    const route = this.instance.routes.get(topic)
    return route === undefined ? [] : subscribeQueues(topic, route)
  }

  /** Removes a subscription. */
  unsubscribe(topic: string): void {
    this.subscriptions.current.delete(topic)
    this.startOffset.unsubscribed(topic)
    this.popping?.update()
    void this.#sendHeartbeat()
  }

  /** See {@link sendMessageBack}. */
  sendMessageBack(message: MessageExt, delayLevel: number, options: SendBackOptions): Promise<void> {
    checkReceived('sendMessageBack()', message)
    if (!isDelayLevel(delayLevel)) {
      throw new InvalidArgumentError(
        `sendMessageBack() takes a delay level such as 3, 0 for the default or −1 for the dead letters, and then its ` +
          `options, not ${quoted(delayLevel)}`
      )
    }
    checkOptions('sendMessageBack()', '{ error }', options)
    checkOptionNames('sendMessageBack()', { error: true, signal: true }, options)
    const { error, signal } = options
    const failure = error === undefined ? undefined : failureOf(this, message, toError(error))
    return sendMessageBack(this, message, { delayLevel, failure }, checkedSignal(signal))
  }

  /** Stops fetching, waits for messages in progress, commits the offsets and leaves the group. */
  async leave(signal: AbortSignal | undefined): Promise<void> {
    this.#running = false
    this.#unregister?.()
    this.popping?.stop()
    // Not after the wait: a deployment that loses patience and kills the process is no message's fault.
    this.offsets.release?.(this.assignment.offsetKeys)
    this.assignment.finishAllGaps()
    this.#withdraw()
    const subscribed = endsWithin(this.config.mqClientApiTimeout, Promise.all(this.#subscribing))
    const deadlineMs = Math.min(this.config.awaitTerminationMillisWhenShutdown, MAX_TIMER_MS)
    const stops = [this.arrivals.stop(deadlineMs, signal), this.deserializing.inFlight.drain(deadlineMs, signal)]
    // Aborted or not, the rest of the shutdown is the same.
    if ((await Promise.all(stops).catch((): boolean[] => [])).includes(false)) {
      const text = `the message listener did not finish within ${deadlineMs} ms${this.#unfinishedQueues()}`
      this.report(new TimeoutError(text, deadlineMs), 'shutting down')
    }
    await subscribed
    await this.#hooks?.close(signal)
    this.closed = true
    await this.popping?.close()
    this.#rebalance.close()
    await this.assignment.close()
    await Promise.all([this.#locks?.close(), this.#claims?.close(), this.#withdrawal])
    await this.instance.unregisterConsumer(this.config.consumerGroup)
  }

  /**
   * Leaves the group before the calls have ended, so that each queue passes on after its own last call, and not after
   * the member's. That needs members which all wait for the release.
   */
  #withdraw(): void {
    if (this.closed || this.#withdrawal !== undefined) return
    if (this.#rebalance.others !== 'claiming') return
    if (!this.assignment.canFinishOutsideGroup(this.arrivals.hasDetachedCalls === true)) return
    this.#rebalance.close()
    this.assignment.releaseAll()
    this.#withdrawal = this.instance.withdrawConsumer(this.config.consumerGroup)
  }

  /**
   * Waits for a shutdown. A listener or loop that awaits it would wait for itself, so for such a caller this resolves once
   * all other work is finished and its offsets are stored. The shutdown completes when the caller returns.
   */
  async awaitShutdown(shutdown: Promise<void>): Promise<void> {
    const othersFinished = this.arrivals.drainOthers(await awaitingFrames(shutdown))
    if (othersFinished === undefined) return shutdown
    const flush = (): Promise<void> => this.popping?.flush() ?? this.offsets.flush(this.assignment.offsetKeys)
    return Promise.race([shutdown, othersFinished.then(flush)])
  }

  /** The suffix of an error message, listing the queues with unfinished messages. */
  #unfinishedQueues(): string {
    const places = this.assignment.committable.flatMap(({ processQueue: { userQueue, messageCount, minOffset } }) =>
      messageCount === 0 ? [] : `${userQueue.toString()} from offset ${minOffset}`
    )
    return places.length === 0 ? '' : `; these will be redelivered: ${firstOf(places)}`
  }

  #setSubscription(subscription: SubscriptionData): void {
    const { current } = this.subscriptions
    if (!current.has(subscription.topic)) this.startOffset.subscribed(subscription.topic)
    current.set(subscription.topic, subscription)
  }

  async #announce(subscription: SubscriptionData, onAccepted?: (address: string) => void): Promise<void> {
    await this.#checkFilter(subscription)
    await this.#sendHeartbeat(onAccepted)
  }

  /**
   * A pull with the old filter would skip messages that match the new one. So the held pulls are given up at once, and
   * each queue is read again as soon as its own broker has the new filter.
   */
  async #changeFilter(subscription: SubscriptionData): Promise<void> {
    const { topic } = subscription
    const { routes } = this.instance
    const readers = () => this.assignment.readers.filter(({ messageQueue }) => messageQueue.topic === topic)
    const change = { subscription, confirmedBy: new Set<string>() }
    const confirm = (address: string): void => {
      change.confirmedBy.add(address)
      for (const reader of readers()) {
        if (routes.masterAddress(routes.brokerNameOf(reader.messageQueue)) === address) reader.read()
      }
    }
    this.subscriptions.changes.add(change)
    for (const reader of readers()) reader.read()
    try {
      // The queues must not wait for a name server that hangs.
      if (routes.get(topic) === undefined) await this.#findTopic(topic)
      await this.#announce(subscription, confirm)
    } finally {
      this.subscriptions.changes.delete(change)
      for (const reader of readers()) reader.read()
    }
  }

  async #findTopic(topic: string): Promise<void> {
    if ((await this.instance.updateTopicRoute(topic)) === undefined) this.popping?.topicMissing(topic)
  }

  /** One broker that is down must not stop the start. */
  async #pinAtStart(topics: ReadonlySet<string>): Promise<void> {
    const pin = (topic: string): Promise<void> => this.startOffset.begin(this.queuesOf(topic))
    const pinned = mapPaced([...topics], pin).catch((error: unknown) => {
      if (this.#running) this.report(toError(error), 'storing where the group starts')
    })
    await endsWithin(this.config.mqClientApiTimeout, pinned)
  }

  #hasMaster(mq: MessageQueue): boolean {
    const { routes } = this.instance
    const name = routes.brokerNameOf(mq)
    const broker = routes.get(mq.topic)?.brokerDatas.find(({ brokerName }) => brokerName === name)
    return broker?.brokerAddrs.has(MASTER_ID) === true
  }

  #newHandOver(): HandOver {
    const { startOffset, config } = this
    if (this.#locks !== undefined) return new LockedHandOver(startOffset, this.#locks, config.consumeTimeout * 60_000)
    if (this.#claims === undefined) return noHandOver(startOffset, config.awaitTerminationMillisWhenShutdown)
    return new ClaimedHandOver(startOffset, this.#claims, config.awaitTerminationMillisWhenShutdown)
  }

  #newPullContext(): PullContext {
    const { instance, config, report, retryTopic, arrivals, offsets, subscriptions } = this
    const rebalance = this.#rebalance
    const limitsAttempts = config.maxReconsumeTimes >= 0 && arrivals.reserveFor !== undefined
    const intake = limitsAttempts ? new CrashGuard(this) : arrivals
    return {
      instance,
      config,
      report,
      retryTopic,
      arrivals,
      take: (messages, queue) => intake.take(messages, queue),
      withoutCompressed: (messages, queue) => this.deserializing.withoutCompressed(messages, queue),
      thresholds: rebalance.thresholds,
      memoryLimit: rebalance.memoryLimit,
      isRunning: () => this.#running,
      isSuspended: () => this.suspended,
      hasFilterHooks: () => this.#hooks?.anyFilter === true,
      pick: (messages, mq) => this.pick(messages, mq),
      subscription: (topic, address) => subscriptions.announced(topic, address),
      stats: topic => this.stats(topic),
      fetchLimit: mq => this.fetchLimit(mq.topic, mq.brokerName),
      // As in Java, a pull consumer's pulls carry no offset: the broker might apply it after the final commit.
      committedOffset: mq =>
        this.clustering && this.consumeType === 'CONSUME_PASSIVELY' ? offsets.takeForPull(mq) : -1,
      skipTo: (mq, offset) => this.assignment.skipTo(mq, offset),
      postsSubscription: () => rebalance.memberTopics.differ,
      subscriptionRefused: (mq, error, isRepeated) => void rebalance.subscriptionRefused(mq, error, isRepeated),
      generation: mq => offsets.generations.get(mq.key),
      followBroker: (mq, generation, response) => this.followBroker(mq, generation, response),
      rewind: (mq, offset) => this.assignment.rewind(mq, offset)
    }
  }

  /** The messages that pass the filter hooks. */
  pick(messages: readonly MessageExt[], mq: MessageQueue): readonly MessageExt[] {
    if (this.#hooks?.anyFilter !== true) return messages
    const { consumerGroup: group, namespace, unitMode } = this.config
    const consumerGroup = withoutNamespace(namespace, group)
    const left = new Set(this.#hooks.filter({ consumerGroup, msgList: [...messages], mq, unitMode }))
    return messages.filter(message => left.has(message))
  }

  /** Applies the response to a pull under this generation, if it is a reset or says that the queue was taken. False for any other. */
  followBroker(mq: MessageQueue, generation: number | undefined, response: PulledBatch): boolean {
    if (generation !== undefined && response.code === ResponseCode.ILLEGAL_OPERATION) {
      this.#superseded(mq, generation)
      return true
    }
    const { generations } = this.offsets
    const offset = resetOffsetOf(response)
    if (offset === undefined) return false
    // Our broker repeats a reset until a pull has the new generation.
    if (generation !== undefined && generation !== generations.get(mq.key)) return true
    if (response.generation) generations.set(mq.key, response.generation)
    this.#reset(mq, offset)
    return true
  }

  #superseded(mq: MessageQueue, generation: number | undefined): void {
    if (generation !== this.offsets.generations.get(mq.key)) return
    this.assignment.superseded(mq)
    this.#rebalance.view.conform()
    this.instance.rebalanceImmediately()
  }

  #reset(mq: MessageQueue, offset: number): void {
    if (this.assignment.reset(mq, offset)) return
    // Apache's broker delivers a reset to one pull only, which may be a long poll from before the last rebalance.
    const text = `a reset to offset ${offset} arrived after this member released the queue; repeat it if the new owner did not apply it`
    this.report(new ClientStateError(text), `resetting ${mq.toString()}`)
  }

  #consumerData(): ConsumerData {
    const { consumerGroup, messageModel, consumeFromWhere, unitMode } = this.config
    const sharesQueues = this.clustering && this.popping === undefined && this.assignment.isExclusive
    return {
      groupName: consumerGroup,
      consumeType: this.consumeType,
      messageModel,
      consumeFromWhere,
      subscriptionDataSet: [...this.subscriptions.current.values()],
      unitMode,
      ...(this.config.offsetStore !== undefined && { keepsOffsets: true }),
      ...(sharesQueues && { allocation: this.#rebalance.allocation })
    }
  }

  /** Validates the filter on one of the topic's brokers (`impl/factory/MQClientInstance.java#checkClientInBroker`). */
  async #checkFilter(subscription: SubscriptionData, isRetry = false): Promise<void> {
    const { clientId, health, brokerApi } = this.instance
    const address = this.instance.anyBrokerAddress(subscription.topic)
    if (subscription.expressionType === 'TAG' || address === undefined) return
    const client = { clientId, group: this.config.consumerGroup }
    try {
      await brokerApi.checkSubscription(address, client, subscription, this.instance.waitOptions())
    } catch (error) {
      // At a start, nothing was known yet of the brokers' health.
      const other = this.instance.anyBrokerAddress(subscription.topic) ?? address
      if (isRetry || !health.isSick(address) || health.isSick(other)) throw error
      await this.#checkFilter(subscription, true)
    }
  }

  /** A heartbeat lists all topics, which may all change at once. So it is sent only if a broker lacks something. */
  #queuesChanged(topic: string, route: TopicRouteData): void {
    if (!this.#joined) return
    const isKnown = this.subscriptions.isAnnounced(topic) && this.instance.isKnownToBrokersOf(route)
    if (isKnown && !this.#rebalance.announcesQueues) this.instance.rebalanceImmediately()
    else void this.#sendHeartbeat()
  }

  /** Brokers need a consumer's heartbeat before it requests the group's member list. */
  async #sendHeartbeat(onAccepted?: (address: string) => void): Promise<void> {
    if (await this.subscriptions.announce(onAccepted)) this.instance.rebalanceImmediately()
  }
}

async function offsetStoreOf(
  instance: ClientInstance,
  config: MemberConfig,
  report: ErrorReporter
): Promise<OffsetStore> {
  const { consumerGroup, localOffsetStoreDir, offsetStore, namespace } = config
  const zeroIfNotFound = config.consumeFromWhere !== ConsumeFromWhere.CONSUME_FROM_TIMESTAMP
  const onBrokers = isClustering(config)
    ? new RemoteBrokerOffsetStore(instance, consumerGroup, report, zeroIfNotFound)
    : undefined
  if (offsetStore !== undefined) return new CustomOffsetStore(offsetStore, namespace, report, onBrokers)
  if (onBrokers !== undefined) return onBrokers
  return LocalFileOffsetStore.load(offsetDirectory(localOffsetStoreDir, instance.clientId, consumerGroup), report)
}

function isClustering({ messageModel }: MemberConfig): boolean {
  return messageModel === MessageModel.CLUSTERING
}

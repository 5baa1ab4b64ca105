import type { ClientInstance } from '../../client/client-instance.js'
import type { Allocation } from '../../client/heartbeat.js'
import { MessageModel } from '../../client/heartbeat.js'
import type { MemberList } from '../../client/member-list.js'
import { queueWithoutNamespace, withoutNamespace } from '../../client/namespace.js'
import { mapPaced } from '../../client/paced.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import type { Assignment } from '../queues/assignment.js'
import type { MemberConfig } from '../config/options.js'
import { catchRejection } from '../config/synchronous.js'
import type { Others } from '../queues/hand-over.js'
import { MemoryLimit } from '../queues/memory-limit.js'
import type { Thresholds } from '../queues/pull-size.js'
import { CommonView } from './common-view.js'
import type { KnownQueues } from './known-queues.js'
import { areSame } from './known-queues.js'
import { MemberTopics } from './member-topics.js'
import type { ListFor } from './members.js'
import { Members, NO_LIST } from './members.js'
import type { ShareOf } from './shares.js'
import { Shares } from './shares.js'
import { SubscriptionWatch } from './subscription-watch.js'
import { TopicSearch } from './topic-search.js'
import type { Subscriptions } from '../subscription/subscriptions.js'
import { retryTopicOf } from '../../message/topics.js'

const BYTES_PER_MIB = 1024 * 1024

/** Computes this member's share of the queues (`impl/consumer/RebalanceImpl.java`, `RebalancePushImpl.java`). */
export class Rebalance {
  /** Per-queue limits; see `pullThresholdForTopic`. */
  readonly thresholds: Thresholds
  readonly memoryLimit: MemoryLimit
  readonly view: CommonView
  readonly memberTopics: MemberTopics
  /** Why the last round could not compute this member's share of a topic. */
  error: Error | undefined
  /** By the latest list of members. */
  others: Others = 'none'
  readonly #instance: ClientInstance
  readonly #config: MemberConfig
  readonly #subscriptions: Subscriptions
  readonly #assignment: Assignment
  readonly #report: ErrorReporter
  readonly #queues: KnownQueues
  readonly #members: Members
  readonly #shares: Shares
  readonly #search: TopicSearch
  readonly #subscriptionWatch: SubscriptionWatch
  /** By topic, including reserved queues. */
  readonly #lastShares = new Map<string, readonly MessageQueue[]>()
  /** Whether this round has renewed the subscriptions. One heartbeat carries those of all topics. */
  #hasRenewed = false
  #isClosed = false

  constructor(
    instance: ClientInstance,
    config: MemberConfig,
    subscriptions: Subscriptions,
    assignment: Assignment,
    report: ErrorReporter
  ) {
    this.#instance = instance
    this.#config = config
    this.#subscriptions = subscriptions
    this.#assignment = assignment
    this.#report = report
    this.#shares = new Shares(instance.clientId, config)
    this.#search = new TopicSearch(
      () => [...subscriptions.current.keys()].filter(topic => this.#awaitsRoute(topic)),
      topic => instance.updateTopicRoute(topic),
      report
    )
    this.view = new CommonView(instance, config.consumerGroup, subscriptions)
    this.#queues = this.view.queues
    this.#members = new Members(instance, config.consumerGroup, report, (address, list, hasChanged) =>
      this.#listed(address, list, hasChanged)
    )
    this.memberTopics = new MemberTopics(instance, config.consumerGroup, () => subscriptions.current.keys())
    this.#subscriptionWatch = new SubscriptionWatch(
      instance,
      config.consumerGroup,
      () => subscriptions.possible,
      report,
      () => this.memberTopics.suspect()
    )
    this.thresholds = {
      messages: config.pullThresholdForQueue,
      bytes: config.pullThresholdSizeForQueue * BYTES_PER_MIB
    }
    const { pullThresholdSizeForTopic: limitMiB } = config
    this.memoryLimit = new MemoryLimit(limitMiB > 0 ? limitMiB * BYTES_PER_MIB : Infinity)
  }

  /** For the heartbeats. */
  get allocation(): Allocation {
    return this.#shares.announced(this.#subscribedQueues())
  }

  /** Whether the brokers need {@link allocation} with the new queues before these can be divided. */
  get announcesQueues(): boolean {
    return this.#shares.spansTopics
  }

  /** A broker refused a pull because it does not know our subscription; reports the reason. */
  async subscriptionRefused(mq: MessageQueue, error: Error, isRepeated: boolean): Promise<void> {
    const address = this.#instance.routes.masterAddress(mq.brokerName)
    if (address !== undefined && (await this.#subscriptionWatch.explains(address))) return
    if (address !== undefined) this.#instance.registerAgain(address)
    // A restarted broker refuses pulls until the heartbeat that follows the reconnect.
    if (isRepeated) this.#report(error, `pulling ${mq.toString()}`)
  }

  /** Rebalances all topics; returns whether the assignment is complete. */
  async doRebalance(): Promise<boolean> {
    if (this.#isClosed) return true
    this.#search.begin()
    this.#hasRenewed = false
    const { current } = this.#subscriptions
    const topics = [...current.keys()].filter(topic => this.#queues.of(topic) !== undefined)
    const listFor = this.#members.startRound()
    const shareOf = await this.#shareOf(topics, listFor)
    let failure: Error | undefined
    const settled = await mapPaced(topics, topic =>
      this.#rebalanceByTopic(topic, listFor, shareOf).catch((error: unknown) => {
        this.#report(toError(error), `rebalancing topic ${topic}`)
        if (topic === retryTopicOf(this.#config.consumerGroup)) return true
        failure ??= toError(error)
        return false
      })
    )
    this.error = failure
    for (const topic of this.#queues.topics) {
      if (current.has(topic)) continue
      this.#assignment.giveUp(topic)
      this.#queues.delete(topic)
      this.#lastShares.delete(topic)
    }
    return !settled.includes(false) && !this.#members.isWaiting
  }

  /** The connection to a broker has closed. */
  disconnected(address: string): void {
    this.#members.disconnected(address)
    this.#assignment.membersChanged()
  }

  /** Stops rebalancing, and the background checks. */
  close(): void {
    this.#isClosed = true
    this.view.close()
    this.#members.close()
    this.#search.stop()
    this.#subscriptionWatch.stop()
  }

  /** Each master that the group reads from creates the retry topic, and registers it in its own time. */
  #awaitsRoute(topic: string): boolean {
    if (this.#queues.of(topic) === undefined) return true
    if (topic !== retryTopicOf(this.#config.consumerGroup)) return false
    const brokersOf = (name: string): readonly BrokerData[] => this.#instance.routes.get(name)?.brokerDatas ?? []
    const registered = new Set(brokersOf(topic).map(({ brokerName }) => brokerName))
    return this.#queues.topics
      .flatMap(brokersOf)
      .some(({ brokerName, brokerAddrs }) => brokerAddrs.has(MASTER_ID) && !registered.has(brokerName))
  }

  /** Without those of the retry topic, which each broker registers in its own time. */
  #subscribedQueues(): MessageQueue[] {
    const retryTopic = retryTopicOf(this.#config.consumerGroup)
    const topics = [...this.#subscriptions.current.keys()].filter(topic => topic !== retryTopic)
    return topics.flatMap(topic => this.#queues.of(topic)?.divided ?? [])
  }

  /** How this round divides the queues. */
  async #shareOf(topics: readonly string[], listFor: ListFor): Promise<ShareOf> {
    if (!this.#shares.spansTopics || this.#config.messageModel === MessageModel.BROADCASTING)
      return this.#shares.ofTopic
    // Each topic reports its own failure later.
    const lists = await mapPaced(topics, topic => listFor(topic).catch(() => NO_LIST))
    return this.#shares.agreedOn(lists, this.#subscribedQueues())
  }

  async #rebalanceByTopic(topic: string, listFor: ListFor, shareOf: ShareOf): Promise<boolean> {
    if (this.#config.messageModel === MessageModel.BROADCASTING) {
      this.#assign(topic, this.#queues.of(topic)?.readable ?? [], 'none')
      return true
    }
    const list = await listFor(topic)
    const { clientId } = this.#instance
    const without = new Set(
      list.agreement === undefined ? this.memberTopics.without(topic) : list.withoutTopic?.get(topic)
    )
    // The broker may not have this member's latest heartbeat yet.
    if (list.clientIds.length === 0 || without.has(clientId)) return false
    const isRetryTopic = topic === retryTopicOf(this.#config.consumerGroup)
    const readerAt = isRetryTopic ? await this.#members.retryReaders(topic, list) : () => undefined
    const queues = this.#queues.of(topic)?.divided ?? []
    const subscribers = list.clientIds.filter(id => !without.has(id))
    const byStrategy = new Set(shareOf(queues, subscribers))
    const share = queues.filter(mq => {
      const reader = readerAt(mq.brokerName)
      return reader === undefined ? byStrategy.has(mq) : reader === clientId
    })
    this.others = othersIn(list, clientId)
    this.#assign(topic, share, this.others)
    return true
  }

  #listed(address: string, list: MemberList, hasChanged: boolean): void {
    if (hasChanged) this.#assignment.membersChanged(list.clientIds)
    if (list.agreement === undefined) this.memberTopics.listed(address, list.clientIds, hasChanged)
    this.#subscriptionWatch.check(address, list.clientIds)
    if (this.view.listed(address, list, hasChanged)) this.#hasRenewed = true
  }

  /** A reserved queue is not read, so it leaves the assignment until its master returns. */
  #assign(topic: string, share: readonly MessageQueue[], others: Others): void {
    const readable = this.#queues.of(topic)?.readable ?? []
    const keys = new Set(readable.map(({ key }) => key))
    const assigned = share.filter(({ key }) => keys.has(key))
    const isNewShare = !areSame(share, this.#lastShares.get(topic) ?? [])
    this.#lastShares.set(topic, share)
    if (!this.#assignment.assign(topic, assigned, others)) return
    // Only for a new share, because the other members take a renewal for a sign of one.
    if (isNewShare && !this.#hasRenewed) this.#subscriptions.renew()
    this.#hasRenewed ||= isNewShare
    this.#messageQueueChanged(topic, readable, assigned)
  }

  /** `RebalancePushImpl.java#messageQueueChanged` */
  #messageQueueChanged(topic: string, readable: readonly MessageQueue[], share: readonly MessageQueue[]): void {
    const { pullThresholdForTopic, pullThresholdSizeForTopic, messageQueueListener, namespace } = this.#config
    const count = this.#assignment.size
    if (count > 0) {
      if (pullThresholdForTopic > 0) this.thresholds.messages = Math.max(1, Math.floor(pullThresholdForTopic / count))
      if (pullThresholdSizeForTopic > 0) {
        this.thresholds.bytes = Math.floor((pullThresholdSizeForTopic * BYTES_PER_MIB) / count)
      }
    }
    if (messageQueueListener === undefined) return
    const [all, assigned] = [readable, share].map(queues => queues.map(mq => queueWithoutNamespace(namespace, mq)))
    const fail = (error: unknown): void => this.#report(toError(error), 'the messageQueueListener')
    try {
      catchRejection(messageQueueListener(withoutNamespace(namespace, topic), all!, assigned!), fail)
    } catch (error) {
      fail(error)
    }
  }
}

function othersIn({ clientIds, agreement = 'nothing' }: MemberList, clientId: string): Others {
  if (clientIds.every(id => id === clientId)) return 'none'
  return agreement === 'nothing' ? 'unknown' : 'claiming'
}

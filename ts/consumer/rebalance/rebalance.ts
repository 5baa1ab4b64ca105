import type { ClientInstance } from '../../client/client-instance.js'
import type { Allocation } from '../../client/heartbeat.js'
import { MessageModel } from '../../client/heartbeat.js'
import type { MemberList } from '../../client/member-list.js'
import { queueWithoutNamespace, withoutNamespace } from '../../client/namespace.js'
import { DuplicateIdDetector } from '../../client/duplicate-id-detector.js'
import { mapPaced } from '../../client/paced.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError, toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues, compareText } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { BrokerData, TopicRouteData } from '../../route/topic-route-data.js'
import { MASTER_ID, subscribeQueues } from '../../route/topic-route-data.js'
import type { Assignment } from '../queues/assignment.js'
import type { MemberConfig } from '../config/options.js'
import type { Others } from '../queues/hand-over.js'
import { MemoryLimit } from '../queues/memory-limit.js'
import type { Thresholds } from '../queues/pull-size.js'
import { ReturningMembers } from './returning-members.js'
import type { ShareOf } from './shares.js'
import { Shares } from './shares.js'
import { SubscriptionWatch } from './subscription-watch.js'
import { TopicSearch } from './topic-search.js'
import type { Subscriptions } from '../subscription/subscriptions.js'
import { retryTopicOf } from '../../message/topics.js'

const BYTES_PER_MIB = 1024 * 1024

/** The group's member list from each broker queried in this round, by address. */
type MembersByBroker = Map<string, Promise<MemberList>>

/** The members according to a broker of this topic. */
type ListFor = (topic: string) => Promise<MemberList>

const NO_LIST: MemberList = { clientIds: [], agreement: undefined }

/** Computes this member's share of the queues (`impl/consumer/RebalanceImpl.java`, `RebalancePushImpl.java`). */
export class Rebalance {
  /** Per-queue limits; see `pullThresholdForTopic`. */
  readonly thresholds: Thresholds
  readonly memoryLimit: MemoryLimit
  /** Why the last round could not compute this member's share of a topic. */
  error: Error | undefined
  /** By the latest list of members. */
  others: Others = 'none'
  readonly #instance: ClientInstance
  readonly #config: MemberConfig
  readonly #subscriptions: Subscriptions
  readonly #assignment: Assignment
  readonly #report: ErrorReporter
  readonly #queues = new Map<string, readonly MessageQueue[]>()
  readonly #shares: Shares
  readonly #returning = new ReturningMembers()
  readonly #search: TopicSearch
  readonly #duplicateIds: DuplicateIdDetector
  readonly #subscriptionWatch: SubscriptionWatch
  /** The brokers that have refused the latest request for the members. */
  readonly #refusedBy = new Set<string>()
  /** The latest list as a broker has sent it. */
  #lastList: MemberList | undefined
  #lastMembers = ''
  /** Whether this round has renewed the subscriptions. One heartbeat carries those of all topics. */
  #hasRenewed = false
  /** By the latest list from which no member was missing. */
  #agreement: MemberList['agreement']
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
    this.#duplicateIds = new DuplicateIdDetector(instance.clientId, 'both get the same queues', report)
    this.#subscriptionWatch = new SubscriptionWatch(
      instance,
      config.consumerGroup,
      () => subscriptions.possible,
      report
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
    return this.#shares.announced(() => this.#subscribedQueues())
  }

  /** Whether {@link allocation} changes with the queues of the topics. */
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

  /** Records the queues of a topic; returns whether they changed. */
  updateTopicRoute(topic: string, route: TopicRouteData): boolean {
    const queues = subscribeQueues(topic, route).sort(compareMessageQueues)
    const before = this.#queues.get(topic)
    this.#queues.set(topic, queues)
    return before === undefined || keysOf(before).join() !== keysOf(queues).join()
  }

  /** Rebalances all topics; returns whether the assignment is complete. */
  async doRebalance(): Promise<boolean> {
    if (this.#isClosed) return true
    this.#search.begin()
    this.#hasRenewed = false
    const { current } = this.#subscriptions
    const topics = [...current.keys()].filter(topic => this.#queues.has(topic))
    const known: MembersByBroker = new Map()
    const lists = new Map<string, Promise<MemberList>>()
    const listFor = (topic: string): Promise<MemberList> => {
      if (!lists.has(topic)) lists.set(topic, this.#members(topic, known))
      return lists.get(topic)!
    }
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
    for (const topic of this.#queues.keys()) {
      if (current.has(topic)) continue
      this.#assignment.assign(topic, [], 'none')
      this.#queues.delete(topic)
    }
    return !settled.includes(false) && !this.#returning.isWaiting
  }

  /** The connection to a broker has closed. */
  disconnected(address: string): void {
    this.#returning.distrustList(address)
    this.#assignment.membersChanged()
  }

  /** Stops rebalancing, and the background checks. */
  close(): void {
    this.#isClosed = true
    this.#search.stop()
    this.#subscriptionWatch.stop()
  }

  /** Each master that the group reads from creates the retry topic, and registers it in its own time. */
  #awaitsRoute(topic: string): boolean {
    if (!this.#queues.has(topic)) return true
    if (topic !== retryTopicOf(this.#config.consumerGroup)) return false
    const brokersOf = (name: string): readonly BrokerData[] => this.#instance.routes.get(name)?.brokerDatas ?? []
    const registered = new Set(brokersOf(topic).map(({ brokerName }) => brokerName))
    return [...this.#queues.keys()]
      .flatMap(brokersOf)
      .some(({ brokerName, brokerAddrs }) => brokerAddrs.has(MASTER_ID) && !registered.has(brokerName))
  }

  /** Without those of the retry topic, which each broker registers in its own time. */
  #subscribedQueues(): MessageQueue[] {
    const retryTopic = retryTopicOf(this.#config.consumerGroup)
    const topics = [...this.#subscriptions.current.keys()].filter(topic => topic !== retryTopic)
    return topics.flatMap(topic => this.#queues.get(topic) ?? [])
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
      const all = this.#queues.get(topic) ?? []
      if (this.#assignment.assign(topic, all, 'none')) this.#messageQueueChanged(topic, all)
      return true
    }
    const list = await listFor(topic)
    if (list.clientIds.length === 0) return false
    const reader = topic === retryTopicOf(this.#config.consumerGroup) ? list.retryReader : undefined
    const share = shareOf(this.#queues.get(topic) ?? [], reader === undefined ? list.clientIds : [reader])
    this.others = othersIn(list, this.#instance.clientId)
    if (this.#assignment.assign(topic, share, this.others)) this.#messageQueueChanged(topic, share)
    return true
  }

  /** `impl/factory/MQClientInstance.java#findConsumerIdList`: any broker of the topic knows all members. */
  async #members(topic: string, known: MembersByBroker): Promise<MemberList> {
    if (this.#brokerFor(topic) === undefined) await this.#instance.updateTopicRoute(topic)
    const address = this.#brokerFor(topic)
    if (address === undefined) return NO_LIST
    let members = known.get(address)
    if (members === undefined) known.set(address, (members = this.#membersAt(address)))
    return members
  }

  /** Among masters of both kinds it is one of ours, so that all members learn the same about their agreement. */
  #brokerFor(topic: string): string | undefined {
    const { health, routes, features } = this.#instance
    const healthy = health.preferred(routes.brokersOf(topic))
    const comparing = healthy.filter(({ address }) => features.of(address)?.keepsClaims === true)
    const brokers = comparing.length > 0 ? comparing : healthy
    return brokers[Math.floor(Math.random() * brokers.length)]?.address
  }

  async #membersAt(address: string): Promise<MemberList> {
    const { brokerApi, routes } = this.#instance
    const { consumerGroup } = this.#config
    // With several masters the next round may ask another one, and this one would stay silent while that one fails.
    const request = { known: this.#lastList, notifiesOnce: routes.addresses(true).length === 1 }
    let list: MemberList
    try {
      list = await brokerApi.getMembers(address, consumerGroup, this.#instance.waitOptions(), request)
    } catch (error) {
      // After a reconnect this request can overtake the heartbeat, and the broker then refuses it because the group has no member.
      const isEmpty = error instanceof BrokerError && error.responseCode === ResponseCode.SYSTEM_ERROR
      if (isEmpty) this.#instance.registerAgain(address)
      if (!isEmpty || this.#refusedBy.has(address)) throw error
      this.#refusedBy.add(address)
      return NO_LIST
    }
    this.#lastList = list
    this.#refusedBy.delete(address)
    // A member that has left its group to finish its calls is absent on purpose.
    if (this.#isClosed) return NO_LIST
    const listed = list.clientIds.toSorted(compareText)
    if (!listed.includes(this.#instance.clientId)) this.#instance.registerAgain(address)
    this.#duplicateIds.check(consumerGroup, listed)
    if (list.mayLackMembers === true) this.#returning.distrustList(address)
    const clientIds = this.#returning.complete(address, listed).toSorted(compareText)
    if (clientIds.join() !== this.#lastMembers) this.#assignment.membersChanged(clientIds)
    this.#lastMembers = clientIds.join()
    this.#subscriptionWatch.check(address, listed)
    // The broker has compared only the members that it lists.
    if (clientIds.length === listed.length) this.#agreement = list.agreement
    const agreement = list.agreement && (this.#agreement ?? list.agreement)
    return { clientIds, agreement, retryReader: list.retryReader }
  }

  /** `RebalancePushImpl.java#messageQueueChanged` */
  #messageQueueChanged(topic: string, share: readonly MessageQueue[]): void {
    const { pullThresholdForTopic, pullThresholdSizeForTopic, messageQueueListener, namespace } = this.#config
    const count = this.#assignment.size
    if (count > 0) {
      if (pullThresholdForTopic > 0) this.thresholds.messages = Math.max(1, Math.floor(pullThresholdForTopic / count))
      if (pullThresholdSizeForTopic > 0) {
        this.thresholds.bytes = Math.floor((pullThresholdSizeForTopic * BYTES_PER_MIB) / count)
      }
    }
    if (!this.#hasRenewed) this.#subscriptions.renew()
    this.#hasRenewed = true
    if (messageQueueListener === undefined) return
    const [all, assigned] = [this.#queues.get(topic) ?? [], share].map(queues =>
      queues.map(mq => queueWithoutNamespace(namespace, mq))
    )
    try {
      messageQueueListener(withoutNamespace(namespace, topic), all!, assigned!)
    } catch (error) {
      this.#report(toError(error), 'the messageQueueListener')
    }
  }
}

function othersIn({ clientIds, agreement = 'nothing' }: MemberList, clientId: string): Others {
  if (clientIds.every(id => id === clientId)) return 'none'
  return agreement === 'nothing' ? 'unknown' : 'claiming'
}

function keysOf(queues: readonly MessageQueue[]): string[] {
  return queues.map(mq => mq.key)
}

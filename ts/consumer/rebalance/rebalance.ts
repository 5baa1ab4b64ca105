import type { ClientInstance } from '../../client/client-instance.js'
import { MessageModel } from '../../client/heartbeat.js'
import { queueWithNamespace, queueWithoutNamespace, withoutNamespace } from '../../client/namespace.js'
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
import { MemoryLimit } from '../queues/memory-limit.js'
import type { Thresholds } from '../queues/pull-size.js'
import { listsOfOwnEntries } from './own-entries.js'
import { ReturningMembers } from './returning-members.js'
import { SubscriptionWatch } from './subscription-watch.js'
import { TopicSearch } from './topic-search.js'
import type { Subscriptions } from '../subscription/subscriptions.js'
import { retryTopicOf } from '../../message/topics.js'

const BYTES_PER_MIB = 1024 * 1024

/** The group's member list from each broker queried in this round, by address. */
type MembersByBroker = Map<string, Promise<readonly string[]>>

/** Computes this member's share of the queues (`impl/consumer/RebalanceImpl.java`, `RebalancePushImpl.java`). */
export class Rebalance {
  /** Per-queue limits; see `pullThresholdForTopic`. */
  readonly thresholds: Thresholds
  readonly memoryLimit: MemoryLimit
  /** Why the last round could not compute this member's share of a topic. */
  error: Error | undefined
  readonly #instance: ClientInstance
  readonly #config: MemberConfig
  readonly #subscriptions: Subscriptions
  readonly #assignment: Assignment
  readonly #report: ErrorReporter
  readonly #queues = new Map<string, readonly MessageQueue[]>()
  readonly #returning = new ReturningMembers()
  readonly #search: TopicSearch
  readonly #duplicateIds: DuplicateIdDetector
  readonly #subscriptionWatch: SubscriptionWatch
  /** The brokers that have refused the latest request for the members. */
  readonly #refusedBy = new Set<string>()
  #lastMembers = ''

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
    this.#search.begin()
    const { current } = this.#subscriptions
    const topics = [...current.keys()].filter(topic => this.#queues.has(topic))
    const members: MembersByBroker = new Map()
    let failure: Error | undefined
    const settled = await mapPaced(topics, topic =>
      this.#rebalanceByTopic(topic, members).catch((error: unknown) => {
        this.#report(toError(error), `rebalancing topic ${topic}`)
        if (topic === retryTopicOf(this.#config.consumerGroup)) return true
        failure ??= toError(error)
        return false
      })
    )
    this.error = failure
    for (const topic of this.#queues.keys()) {
      if (current.has(topic)) continue
      this.#assignment.assign(topic, [], false)
      this.#queues.delete(topic)
    }
    return !settled.includes(false) && !this.#returning.isWaiting
  }

  /** The connection to a broker has closed. */
  disconnected(address: string): void {
    this.#returning.disconnected(address)
    this.#assignment.membersChanged()
  }

  /** Stops the background checks. */
  close(): void {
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

  async #rebalanceByTopic(topic: string, known: MembersByBroker): Promise<boolean> {
    const all = this.#queues.get(topic) ?? []
    if (this.#config.messageModel === MessageModel.BROADCASTING) {
      if (this.#assignment.assign(topic, all, false)) this.#messageQueueChanged(topic, all)
      return true
    }
    const members = await this.#members(topic, known)
    if (members.length === 0) return false
    const { clientId } = this.#instance
    const { consumerGroup, allocateMessageQueueStrategy } = this.#config
    const wanted = listsOfOwnEntries(members, clientId).flatMap(list =>
      allocateMessageQueueStrategy.allocate(consumerGroup, clientId, all, list)
    )
    const keys = new Set(wanted.map(mq => queueWithNamespace(this.#config.namespace, mq).key))
    // Some strategies also return queues of other topics, or queues that do not currently exist.
    const share = all.filter(mq => keys.has(mq.key))
    const others = members.some(member => member !== clientId)
    if (this.#assignment.assign(topic, share, others)) this.#messageQueueChanged(topic, share)
    return true
  }

  /** `impl/factory/MQClientInstance.java#findConsumerIdList`: any broker of the topic knows all members. */
  async #members(topic: string, known: MembersByBroker): Promise<readonly string[]> {
    const instance = this.#instance
    if (instance.anyBrokerAddress(topic) === undefined) await instance.updateTopicRoute(topic)
    const address = instance.anyBrokerAddress(topic)
    if (address === undefined) return []
    let members = known.get(address)
    if (members === undefined) known.set(address, (members = this.#membersAt(address)))
    return members
  }

  async #membersAt(address: string): Promise<readonly string[]> {
    const { brokerApi } = this.#instance
    const { consumerGroup } = this.#config
    let members: string[]
    try {
      members = await brokerApi.getConsumerIdList(address, consumerGroup, this.#instance.waitOptions())
    } catch (error) {
      // After a reconnect this request can overtake the heartbeat, and the broker then refuses it because the group has no member.
      const isEmpty = error instanceof BrokerError && error.responseCode === ResponseCode.SYSTEM_ERROR
      if (isEmpty) this.#instance.registerAgain(address)
      if (!isEmpty || this.#refusedBy.has(address)) throw error
      this.#refusedBy.add(address)
      return []
    }
    this.#refusedBy.delete(address)
    if (!members.includes(this.#instance.clientId)) this.#instance.registerAgain(address)
    this.#duplicateIds.check(consumerGroup, members)
    members.sort(compareText)
    if (members.join() !== this.#lastMembers) this.#assignment.membersChanged()
    this.#lastMembers = members.join()
    this.#subscriptionWatch.check(address, members)
    return this.#returning.complete(address, members).toSorted(compareText)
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
    this.#subscriptions.renew(topic)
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

function keysOf(queues: readonly MessageQueue[]): string[] {
  return queues.map(mq => mq.key)
}

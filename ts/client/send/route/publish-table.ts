import { toError } from '../../../errors.js'
import { MessageQueue } from '../../../message/message-queue.js'
import { RETRY_PREFIX } from '../../../message/topics.js'
import type { MQFaultStrategy } from '../../../route/fault-strategy.js'
import { isLogical } from '../../../route/logical-queues.js'
import { noQueueToWriteTo } from '../../../route/no-queue.js'
import { TopicPublishInfo } from '../../../route/topic-publish-info.js'
import { type TopicRouteData, byBrokerName } from '../../../route/topic-route-data.js'
import { timers } from '../../../timers.js'
import type { ClientInstance, ProducerInner } from '../../client-instance.js'
import type { ClientStatus } from '../../client-status.js'
import { IDLE_MS, IdleMap } from '../../idle-map.js'
import { queueWithoutNamespace, withoutNamespace, wrapNamespace } from '../../namespace.js'
import { ServiceState } from '../../service-state.js'
import type { SendSettings } from '../model/plan.js'

const REFRESH_INTERVAL_MS = 1_000
/** How long a topic that was deleted, or has never had a route, may be unused. */
const UNKNOWN_IDLE_MS = 2 * 60_000

interface TopicNames {
  readonly wire: string
  readonly user: string
}

/** A topic that the producer has used. */
interface UsedTopic {
  /** Undefined until it has had a route. */
  info: TopicPublishInfo | undefined
  /** Whether it was used since {@link PublishTable.forgetIdleTopics}, so that a send need not read the clock. */
  isUsed: boolean
  usedAtMs: number
  /** When a failure has last refreshed its route. */
  refreshedMs: number
}

/** The brokers on which sends have yet to create a new topic, by the template's route. */
interface Creation {
  route: TopicRouteData
  readonly untilMs: number
}

/**
 * The topics a producer sends to: their queues. Topics are keyed by their wire
 * names; queues carry the topic name without the namespace.
 */
export class PublishTable implements ProducerInner {
  readonly status: ClientStatus | undefined
  /** Topics that get no sends, by their wire names. Their routes stay in use, so their brokers get heartbeats. */
  readonly extraRoutes = new Set<string>()
  readonly #instance: ClientInstance
  readonly #config: SendSettings
  readonly #topics = new Map<string, UsedTopic>()
  #alwaysKept: readonly string[] = []
  /** The last lookup, cached because most sends go to one topic. */
  #lastTopic: string | undefined
  #lastInfo: TopicPublishInfo | undefined
  /** With a namespace, the names that were last looked up, by the name that was given. */
  readonly #names = new IdleMap<TopicNames>()
  /** Shared, because a new producer's whole first burst waits for one. */
  readonly #lookups = new Map<string, Promise<TopicPublishInfo>>()
  /** The topics whose first sends wait for the masters to respond. Later sends must not overtake them. */
  readonly #greeting = new Set<string>()
  readonly #creations = new Map<string, Creation>()

  constructor(instance: ClientInstance, config: SendSettings, status?: ClientStatus) {
    this.status = status
    this.#instance = instance
    this.#config = config
  }

  /** Only topics with a route: sends look up the others themselves, and report failures. */
  publishTopics(): Iterable<string> {
    const topics = [...this.#topics.keys()].filter(topic => this.#topics.get(topic)!.info !== undefined)
    topics.push(...this.extraRoutes)
    // The client keeps the address of a broker only while it is in the route of a topic that is in use.
    return this.#creations.size === 0 ? topics : [...topics, this.#config.createTopicKey]
  }

  isPublishTopicNeedUpdate(topic: string): boolean {
    if (timers.now() >= (this.#creations.get(topic)?.untilMs ?? Infinity)) return true
    return this.#topics.has(topic) && this.#usable(topic) === undefined
  }

  updateTopicRoute(topic: string, route: TopicRouteData): void {
    const known = this.#topics.get(topic)
    if (known === undefined) return
    const name = this.userTopic(topic)
    this.#lastTopic = undefined
    this.#lastInfo = undefined
    known.info = new TopicPublishInfo(name, this.#withTemplate(topic, route), known.info)
  }

  /** Stops using a topic, or all. The next send looks it up again. */
  forget(topic?: string): void {
    for (const each of topic === undefined ? [...this.#topics.keys()] : [this.wireTopic(topic)]) this.#forget(each)
  }

  /** These topics are never forgotten for being idle. */
  keepAlways(topics: readonly string[]): void {
    this.#alwaysKept = topics.map(topic => this.wireTopic(topic))
  }

  /**
   * One topic of each broker stays however long it is idle. The client would otherwise leave that broker, and get none
   * of its transaction checks.
   */
  forgetIdleTopics(isMissing: (topic: string) => boolean): void {
    const nowMs = timers.now()
    // So that the next send marks its topic.
    this.#lastTopic = undefined
    const all = [...this.#topics.keys()]
    const listed = all.filter(topic => !isMissing(topic))
    const listedBrokers = new Set(listed.flatMap(topic => this.#brokersOf(topic)))
    const idle = new Set<string>()
    for (const [topic, known] of this.#topics) {
      if (known.isUsed) known.usedAtMs = nowMs
      known.isUsed = false
      // The name servers also lack a topic while its masters restart, and then they list none of them for another.
      const isDeleted = isMissing(topic) && this.#brokersOf(topic).every(name => listedBrokers.has(name))
      const maxIdleMs = known.info === undefined || isDeleted ? UNKNOWN_IDLE_MS : IDLE_MS
      if (nowMs - known.usedAtMs >= maxIdleMs && !this.#alwaysKept.includes(topic)) idle.add(topic)
    }
    if (idle.size === 0) return
    const reached = new Set(all.filter(topic => !idle.has(topic)).flatMap(topic => this.#brokersOf(topic)))
    for (const topic of [...listed, ...all.filter(isMissing)].filter(each => idle.has(each))) {
      const unreached = this.#brokersOf(topic).filter(name => !reached.has(name))
      if (unreached.length === 0) this.#forget(topic)
      for (const name of unreached) reached.add(name)
    }
  }

  /**
   * A send has failed, so the brokers of the template may be unable to create its topic. Only its own route counts now.
   */
  distrustTemplate(name: string): void {
    const topic = this.wireTopic(name)
    const route = this.#creations.delete(topic) ? this.#instance.routes.get(topic) : undefined
    if (route !== undefined) this.updateTopicRoute(topic, route)
  }

  /** The name of a topic on the wire. */
  wireTopic(topic: string): string {
    return this.#config.namespace === undefined ? topic : this.#namesOf(topic).wire
  }

  /** The name of a topic as the user sees it. */
  userTopic(topic: string): string {
    return this.#config.namespace === undefined ? topic : this.#namesOf(topic).user
  }

  /** The queue with the name of its topic on the wire. */
  wireQueue(mq: MessageQueue): MessageQueue {
    const topic = this.wireTopic(mq.topic)
    return topic === mq.topic ? mq : new MessageQueue(topic, mq.brokerName, mq.queueId)
  }

  /** The queue as the user sees it. */
  userQueue(mq: MessageQueue): MessageQueue {
    return queueWithoutNamespace(this.#config.namespace, mq)
  }

  /** The broker that hosts a queue; for logical queues of static topics it differs from their `brokerName`. */
  brokerNameOf(mq: MessageQueue): string {
    const { brokerName } = mq
    return isLogical(brokerName) ? this.#instance.routes.brokerNameOf(this.wireQueue(mq)) : brokerName
  }

  /** The master of a queue that the application chose. The producer uses its topic from now on. */
  masterAddress(mq: MessageQueue): Promise<string> {
    const wireQueue = this.wireQueue(mq)
    this.#use(wireQueue.topic)
    return this.#instance.masterAddress(wireQueue)
  }

  /** Looks up the master of a queue until its broker is in use. @throws RouteError if it has none */
  async useMaster(mq: MessageQueue): Promise<void> {
    await this.masterAddress(mq)
    const brokerName = this.brokerNameOf(mq)
    // That may have been the last address of a broker which is in no route any more.
    if (this.#instance.routes.masterAddress(brokerName) === undefined) throw this.#instance.brokerNotExist(brokerName)
  }

  /** The brokers that have writable queues of a topic. */
  brokersOf(topic: string): string[] {
    return [...new Set(this.get(topic)?.messageQueues.map(mq => this.brokerNameOf(mq)))]
  }

  /** The last publish info of a topic, even if it has no writable queue now. */
  last(topic: string): TopicPublishInfo | undefined {
    return this.#topics.get(this.wireTopic(topic))?.info
  }

  /** The cached publish info of a topic, if it has a writable queue. */
  get(topic: string): TopicPublishInfo | undefined {
    if (topic === this.#lastTopic) return this.#lastInfo
    const wireTopic = this.wireTopic(topic)
    const known = this.#topics.get(wireTopic)
    if (known !== undefined) known.isUsed = true
    const isGreeting = this.#greeting.size > 0 && this.#greeting.has(wireTopic)
    const info = known?.info?.ok === true && !isGreeting ? known.info : undefined
    this.#lastTopic = topic
    this.#lastInfo = info
    return info
  }

  /**
   * Looks up a topic's route, or that of the template topic if it does not exist
   * (`impl/producer/DefaultMQProducerImpl.java#tryToFindTopicPublishInfo`).
   *
   * @param timeoutMs the time that its caller has, of which the wait for the masters takes only a share
   * @throws RouteError when there is no queue to send to
   */
  find(name: string, timeoutMs = this.#config.sendMsgTimeout): Promise<TopicPublishInfo> {
    const lookup = this.#lookups.get(name) ?? this.#lookUp(name, timeoutMs).finally(() => this.#lookups.delete(name))
    this.#lookups.set(name, lookup)
    return lookup
  }

  async #lookUp(name: string, timeoutMs: number): Promise<TopicPublishInfo> {
    const topic = this.wireTopic(name)
    const isFirst = this.#usable(topic) === undefined
    this.#use(topic)
    const { createTopicKey } = this.#config
    // A heartbeat creates a retry topic with one queue, and Apache's broker responds before that has a route.
    const defaultTopicQueueNums = topic.startsWith(RETRY_PREFIX) ? 1 : this.#config.defaultTopicQueueNums
    const own = await this.#instance.updateTopicRoute(topic)
    // The lookup was shared, and notified its clients before this topic was added here.
    if (own !== undefined) this.#adopt(topic, own)
    if (own === undefined && this.#usable(topic) === undefined) {
      const route = await this.#instance.updateTopicRoute(topic, { createTopicKey, defaultTopicQueueNums })
      if (route !== undefined) {
        this.#adopt(topic, route)
        if (this.#instance.routes.get(createTopicKey) === undefined) this.#instance.routes.put(createTopicKey, route)
        this.#creations.set(topic, { route, untilMs: timers.now() + this.#instance.config.pollNameServerInterval })
      }
    }
    const greeted = isFirst ? this.#instance.sendHealth.greeted(this.#mastersOf(topic), timeoutMs) : undefined
    if (greeted !== undefined) {
      this.#setGreeting(topic, true)
      await greeted
      this.#setGreeting(topic, false)
    }
    const found = this.#usable(topic)
    if (found !== undefined) return found
    const { nameServerApi } = this.#instance
    const noBroker = own === undefined && (await nameServerApi.knowsNoBroker(this.#instance.waitOptions()))
    throw noQueueToWriteTo(topic, own, createTopicKey, noBroker)
  }

  /**
   * Refreshes a topic's route, at most once a second, because a broker is unreachable or has contradicted it.
   * Java waits for the next periodic refresh, up to `pollNameServerInterval`.
   */
  refresh(name: string): void {
    const topic = this.wireTopic(name)
    const known = this.#use(topic)
    const nowMs = timers.now()
    if (nowMs - known.refreshedMs < REFRESH_INTERVAL_MS) return
    known.refreshedMs = nowMs
    const instance = this.#instance
    this.#lookUpAgain(topic).catch((error: unknown) => {
      if (instance.state === ServiceState.RUNNING) instance.report(toError(error), 'refreshing topic routes')
    })
  }

  /**
   * A topic without a route keeps its last one, so that a send can create it again. If its broker was emptied, only the
   * template's route has the id that such a send has to name.
   */
  async #lookUpAgain(topic: string): Promise<void> {
    const instance = this.#instance
    const route = await instance.updateTopicRoute(topic)
    if (route !== undefined || instance.routes.get(topic)?.storeIds === undefined) return
    const template = await instance.nameServerApi.getTopicRoute(this.#config.createTopicKey, instance.waitOptions())
    if (template !== undefined) instance.routes.putStoreIds(template)
  }

  /**
   * A topic that a send creates exists on one broker first, and that route arrives at once. Taken as it is, it would
   * keep all further sends there, so the template's other brokers stay in it for one `pollNameServerInterval`.
   */
  #withTemplate(topic: string, route: TopicRouteData): TopicRouteData {
    const creation = this.#creations.get(topic)
    if (creation === undefined) return route
    const lacksTopic = ({ brokerName }: { brokerName: string }): boolean =>
      !route.queueDatas.some(data => data.brokerName === brokerName)
    const queueDatas = creation.route.queueDatas.filter(lacksTopic)
    const brokerDatas = creation.route.brokerDatas.filter(lacksTopic)
    if (queueDatas.length === 0 || timers.now() >= creation.untilMs) {
      this.#creations.delete(topic)
      return route
    }
    creation.route = { ...creation.route, queueDatas, brokerDatas }
    return {
      ...route,
      queueDatas: [...route.queueDatas, ...queueDatas].sort(byBrokerName),
      brokerDatas: [...route.brokerDatas, ...brokerDatas].sort(byBrokerName)
    }
  }

  #namesOf(topic: string): TopicNames {
    const known = this.#names.get(topic)
    if (known !== undefined) return known
    const { namespace } = this.#config
    const names = { wire: wrapNamespace(namespace, topic), user: withoutNamespace(namespace, topic) }
    this.#names.set(topic, names)
    return names
  }

  #setGreeting(topic: string, isGreeting: boolean): void {
    if (isGreeting) this.#greeting.add(topic)
    else this.#greeting.delete(topic)
    this.#lastTopic = undefined
  }

  #mastersOf(topic: string): string[] {
    return this.#brokersOf(topic).flatMap(name => this.#instance.routes.masterAddress(name) ?? [])
  }

  #brokersOf(topic: string): string[] {
    return [...new Set(this.#usable(topic)?.messageQueues.map(mq => this.brokerNameOf(mq)))]
  }

  #use(topic: string): UsedTopic {
    const known = this.#topics.get(topic) ?? { info: undefined, isUsed: true, usedAtMs: 0, refreshedMs: -Infinity }
    known.isUsed = true
    this.#topics.set(topic, known)
    return known
  }

  #forget(topic: string): void {
    this.#topics.delete(topic)
    this.#creations.delete(topic)
    this.#lastTopic = undefined
  }

  #adopt(topic: string, route: TopicRouteData): void {
    if (this.#usable(topic) !== undefined) return
    this.#use(topic)
    this.updateTopicRoute(topic, route)
  }

  #usable(topic: string): TopicPublishInfo | undefined {
    const info = this.#topics.get(topic)?.info
    return info?.ok === true ? info : undefined
  }
}

/** What the parts of a producer need to find brokers and queues. */
export interface Routing {
  readonly instance: ClientInstance
  readonly settings: SendSettings
  readonly table: PublishTable
  /** Set only with `sendLatencyFaultEnable`. */
  readonly faults: MQFaultStrategy | undefined
}

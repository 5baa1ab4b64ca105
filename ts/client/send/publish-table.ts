import { toError } from '../../errors.js'
import { queueWithoutNamespace, withoutNamespace, wrapNamespace } from '../namespace.js'
import { MessageQueue } from '../../message/message-queue.js'
import { RETRY_PREFIX } from '../../message/topics.js'
import type { ClientInstance, ProducerInner } from '../client-instance.js'
import type { ClientStatus } from '../client-status.js'
import { isLogical } from '../../route/logical-queues.js'
import { noQueueToWriteTo } from '../../route/no-queue.js'
import { ServiceState } from '../service-state.js'
import { type TopicRouteData, byBrokerName } from '../../route/topic-route-data.js'
import { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { SendSettings } from './types.js'
import { timers } from '../../timers.js'

const REFRESH_INTERVAL_MS = 1_000
const MAX_NAMES = 65_536

interface TopicNames {
  readonly wire: string
  readonly user: string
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
  readonly #instance: ClientInstance
  readonly #config: SendSettings
  readonly #infos = new Map<string, TopicPublishInfo | undefined>()
  /** The last lookup, cached because most sends go to one topic. */
  #lastTopic: string | undefined
  #lastInfo: TopicPublishInfo | undefined
  /** With a namespace, the names that were last looked up, by the name that was given. */
  readonly #names = new Map<string, TopicNames>()
  /** Shared, because a new producer's whole first burst waits for one. */
  readonly #lookups = new Map<string, Promise<TopicPublishInfo>>()
  /** The topics whose first sends wait for the masters to respond. Later sends must not overtake them. */
  readonly #greeting = new Set<string>()
  /** By topic, when a failure has last refreshed its route. */
  readonly #refreshedMs = new Map<string, number>()
  readonly #creations = new Map<string, Creation>()

  constructor(instance: ClientInstance, config: SendSettings, status?: ClientStatus) {
    this.status = status
    this.#instance = instance
    this.#config = config
  }

  /** Only topics with a route: sends look up the others themselves, and report failures. */
  publishTopics(): Iterable<string> {
    const topics = [...this.#infos.keys()].filter(topic => this.#infos.get(topic) !== undefined)
    // The client keeps the address of a broker only while it is in the route of a topic that is in use.
    return this.#creations.size === 0 ? topics : [...topics, this.#config.createTopicKey]
  }

  isPublishTopicNeedUpdate(topic: string): boolean {
    if (timers.now() >= (this.#creations.get(topic)?.untilMs ?? Infinity)) return true
    return this.#infos.has(topic) && this.#usable(topic) === undefined
  }

  updateTopicRoute(topic: string, route: TopicRouteData): void {
    if (!this.#infos.has(topic)) return
    const name = this.userTopic(topic)
    this.#lastTopic = undefined
    this.#lastInfo = undefined
    this.#infos.set(topic, new TopicPublishInfo(name, this.#withTemplate(topic, route), this.#infos.get(topic)))
  }

  /** Stops using a topic, or all. The next send looks it up again. */
  forget(topic?: string): void {
    for (const each of topic === undefined ? [...this.#infos.keys()] : [this.wireTopic(topic)]) {
      this.#infos.delete(each)
      this.#creations.delete(each)
      this.#refreshedMs.delete(each)
    }
    this.#lastTopic = undefined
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
    if (!this.#infos.has(wireQueue.topic)) this.#infos.set(wireQueue.topic, undefined)
    return this.#instance.masterAddress(wireQueue)
  }

  /** Looks up the master of a queue until its broker is in use. @throws RouteError if it has none */
  async useMaster(mq: MessageQueue): Promise<void> {
    await this.masterAddress(mq)
    const brokerName = this.brokerNameOf(mq)
    // That may have been the last address of a broker which is in no route any more.
    if (this.#instance.routes.masterAddress(brokerName) === undefined) throw this.#instance.brokerNotExist(brokerName)
  }

  /** The last publish info of a topic, even if it has no writable queue now. */
  last(topic: string): TopicPublishInfo | undefined {
    return this.#infos.get(this.wireTopic(topic))
  }

  /** The cached publish info of a topic, if it has a writable queue. */
  get(topic: string): TopicPublishInfo | undefined {
    if (topic === this.#lastTopic) return this.#lastInfo
    const wireTopic = this.wireTopic(topic)
    const info = this.#greeting.has(wireTopic) ? undefined : this.#usable(wireTopic)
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
    if (!this.#infos.has(topic)) this.#infos.set(topic, undefined)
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
    const nowMs = timers.now()
    if (nowMs - (this.#refreshedMs.get(topic) ?? -Infinity) < REFRESH_INTERVAL_MS) return
    this.#refreshedMs.set(topic, nowMs)
    const instance = this.#instance
    instance.updateTopicRoute(topic).catch((error: unknown) => {
      if (instance.state === ServiceState.RUNNING) instance.report(toError(error), 'refreshing topic routes')
    })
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
    if (this.#names.size === MAX_NAMES) this.#names.clear()
    this.#names.set(topic, names)
    return names
  }

  #setGreeting(topic: string, isGreeting: boolean): void {
    if (isGreeting) this.#greeting.add(topic)
    else this.#greeting.delete(topic)
    this.#lastTopic = undefined
  }

  #mastersOf(topic: string): string[] {
    const names = new Set(this.#usable(topic)?.messageQueues.map(mq => this.brokerNameOf(mq)))
    return [...names].flatMap(name => this.#instance.routes.masterAddress(name) ?? [])
  }

  #adopt(topic: string, route: TopicRouteData): void {
    if (this.#usable(topic) !== undefined) return
    if (!this.#infos.has(topic)) this.#infos.set(topic, undefined)
    this.updateTopicRoute(topic, route)
  }

  #usable(topic: string): TopicPublishInfo | undefined {
    const info = this.#infos.get(topic)
    return info?.ok === true ? info : undefined
  }
}

import { toError } from '../errors.js'
import { queueWithoutNamespace, withoutNamespace, wrapNamespace } from '../client/namespace.js'
import { MessageQueue, keepTemplate, templateOf } from '../message/message-queue.js'
import type { SendTemplate } from '../remoting/types.js'
import type { ClientInstance, ProducerInner } from '../client/client-instance.js'
import type { ClientStatus } from '../client/client-status.js'
import { isLogical } from '../route/logical-queues.js'
import { noQueueToWriteTo } from '../route/no-queue.js'
import { ServiceState } from '../client/service-state.js'
import type { TopicRouteData } from '../route/topic-route-data.js'
import { TopicPublishInfo } from '../route/topic-publish-info.js'
import type { ProducerConfig } from './options.js'
import { timers } from '../timers.js'

const REFRESH_INTERVAL_MS = 1_000

/** The number of tables created so far. */
let tables = 0

/**
 * The topics a producer sends to: their queues, and the header templates of its sends. Topics are keyed by their wire
 * names; queues carry the topic name without the namespace.
 */
export class PublishTable implements ProducerInner {
  readonly status: ClientStatus | undefined
  /** The key of its cached templates, from 1. */
  readonly #number = ++tables
  readonly #instance: ClientInstance
  readonly #config: ProducerConfig
  readonly #infos = new Map<string, TopicPublishInfo | undefined>()
  /** The last lookup, cached because most sends go to one topic. */
  #lastTopic: string | undefined
  #lastInfo: TopicPublishInfo | undefined
  #refreshedMs = 0
  /** By the kind of send, and by queue. */
  readonly #templates: Map<string, SendTemplate>[] = []

  constructor(instance: ClientInstance, config: ProducerConfig, status?: ClientStatus) {
    this.status = status
    this.#instance = instance
    this.#config = config
  }

  /** Only topics with a route: sends look up the others themselves, and report failures. */
  publishTopics(): Iterable<string> {
    return [...this.#infos.keys()].filter(topic => this.#infos.get(topic) !== undefined)
  }

  isPublishTopicNeedUpdate(topic: string): boolean {
    return this.#infos.has(topic) && this.#usable(topic) === undefined
  }

  updateTopicRoute(topic: string, route: TopicRouteData): void {
    if (!this.#infos.has(topic)) return
    const name = this.userTopic(topic)
    this.#lastTopic = undefined
    this.#lastInfo = undefined
    this.#infos.set(topic, new TopicPublishInfo(name, route, this.#infos.get(topic)))
  }

  /** The name of a topic on the wire. */
  wireTopic(topic: string): string {
    const { namespace } = this.#config
    return namespace === undefined ? topic : wrapNamespace(namespace, topic)
  }

  /** The name of a topic as the user sees it. */
  userTopic(topic: string): string {
    const { namespace } = this.#config
    return namespace === undefined ? topic : withoutNamespace(namespace, topic)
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

  /** Whether another replica may take over a queue. */
  hasReplicas(mq: MessageQueue): boolean {
    return (
      this.#instance.masters.hasReplicas(this.brokerNameOf(mq)) || this.get(mq.topic)?.homes.has(mq.brokerName) === true
    )
  }

  /** The master of a queue that the application chose. The producer uses its topic from now on. */
  masterAddress(mq: MessageQueue): Promise<string> {
    const wireQueue = this.wireQueue(mq)
    if (!this.#infos.has(wireQueue.topic)) this.#infos.set(wireQueue.topic, undefined)
    return this.#instance.masterAddress(wireQueue)
  }

  /** The cached publish info of a topic, if it has a writable queue. */
  get(topic: string): TopicPublishInfo | undefined {
    if (topic === this.#lastTopic) return this.#lastInfo
    const info = this.#usable(this.wireTopic(topic))
    this.#lastTopic = topic
    this.#lastInfo = info
    return info
  }

  /**
   * Looks up a topic's route, or that of the template topic if it does not exist
   * (`impl/producer/DefaultMQProducerImpl.java#tryToFindTopicPublishInfo`).
   *
   * @throws RouteError when there is no queue to send to
   */
  async find(name: string): Promise<TopicPublishInfo> {
    const topic = this.wireTopic(name)
    if (!this.#infos.has(topic)) this.#infos.set(topic, undefined)
    const { createTopicKey, defaultTopicQueueNums } = this.#config
    const own = await this.#instance.updateTopicRoute(topic)
    // The lookup was shared, and notified its clients before this topic was added here.
    if (own !== undefined && this.#usable(topic) === undefined) this.updateTopicRoute(topic, own)
    if (own === undefined && this.#usable(topic) === undefined) {
      await this.#instance.updateTopicRoute(topic, { createTopicKey, defaultTopicQueueNums })
    }
    const found = this.#usable(topic)
    if (found !== undefined) return found
    const { nameServerApi } = this.#instance
    const noBroker = own === undefined && (await nameServerApi.knowsNoBroker(this.#instance.waitOptions()))
    throw noQueueToWriteTo(topic, own, createTopicKey, noBroker)
  }

  /**
   * Refreshes a topic's route, at most once a second, because one of its brokers is unreachable and may have moved.
   * Java waits for the next periodic refresh, up to `pollNameServerInterval`.
   */
  refresh(topic: string): void {
    const nowMs = timers.now()
    if (nowMs - this.#refreshedMs < REFRESH_INTERVAL_MS) return
    this.#refreshedMs = nowMs
    const instance = this.#instance
    instance.updateTopicRoute(this.wireTopic(topic)).catch((error: unknown) => {
      if (instance.state === ServiceState.RUNNING) instance.report(toError(error), 'refreshing topic routes')
    })
  }

  /** The header template for sends to a queue. */
  template(mq: MessageQueue, batch: boolean, reply = false, once = false): SendTemplate {
    const plain = !batch && !reply && !once
    const kept = plain ? templateOf(mq, this.#number) : undefined
    if (kept !== undefined) return kept as SendTemplate
    const brokerName = this.brokerNameOf(mq)
    // A logical queue may move to another broker.
    const isMoving = brokerName !== mq.brokerName
    const key = isMoving ? `${mq.key}@${brokerName}` : mq.key
    const templates = (this.#templates[Number(batch) + 2 * Number(reply) + 4 * Number(once)] ??= new Map())
    let template = templates.get(key)
    if (template === undefined) {
      const { producerGroup, createTopicKey, defaultTopicQueueNums, unitMode } = this.#config
      template = this.#instance.remoting.sendTemplate({
        producerGroup,
        topic: this.wireTopic(mq.topic),
        defaultTopic: createTopicKey,
        defaultTopicQueueNums,
        queueId: mq.queueId,
        brokerName,
        unitMode,
        batch,
        reply,
        once
      })
      templates.set(key, template)
    }
    if (plain && !isMoving) keepTemplate(mq, this.#number, template)
    return template
  }

  #usable(topic: string): TopicPublishInfo | undefined {
    const info = this.#infos.get(topic)
    return info?.ok === true ? info : undefined
  }
}

import type { MessageQueue } from '../message/message-queue.js'
import { isLogical, realBroker } from '../route/logical-queues.js'
import type { TopicRouteData } from '../route/topic-route-data.js'
import { MASTER_ID, topicRouteChanged } from '../route/topic-route-data.js'

/** A broker's address for reading. */
export interface FoundBroker {
  readonly address: string
  readonly slave: boolean
}

/**
 * The routes that a client uses, and the addresses of the brokers in them. Only these brokers get heartbeats.
 *
 * The last addresses of other brokers are kept apart: an application may commit, acknowledge or send back a message at
 * any time after it has unsubscribed from its topic.
 */
export class RouteTable {
  /** Rises whenever a route or an address of a broker in use comes, changes or goes. */
  version = 0
  readonly #routes = new Map<string, TopicRouteData>()
  readonly #brokerAddrs = new Map<string, ReadonlyMap<number, string>>()
  readonly #storeIds = new Map<string, string | undefined>()
  readonly #unusedBrokerAddrs = new Map<string, ReadonlyMap<number, string>>()
  readonly #unusedLogicalQueues = new Map<string, TopicRouteData['logicalQueues']>()

  /** The route of a topic, if it was found and is in use. */
  get(topic: string): TopicRouteData | undefined {
    return this.#routes.get(topic)
  }

  /** All routes, with their topics. */
  entries(): Iterable<[string, TopicRouteData]> {
    return this.#routes.entries()
  }

  /** Remembers a route; returns whether it differs from the one known before. */
  put(topic: string, route: TopicRouteData): boolean {
    const changed = topicRouteChanged(this.#routes.get(topic), route)
    for (const { brokerName, brokerAddrs } of route.brokerDatas) {
      // The addresses may have come from another route, and have gone with it.
      if (changed || !this.isUsed(brokerName)) {
        this.#brokerAddrs.set(brokerName, brokerAddrs)
        this.#storeIds.set(brokerName, route.storeIds?.get(brokerName))
        this.version++
      }
      this.#unusedBrokerAddrs.delete(brokerName)
    }
    if (changed) this.#routes.set(topic, route)
    this.#unusedLogicalQueues.delete(topic)
    return changed
  }

  /** Keeps only the addresses from a route that nobody uses. */
  putUnused(topic: string, { brokerDatas, logicalQueues }: TopicRouteData): void {
    for (const { brokerName, brokerAddrs } of brokerDatas) {
      if (!this.isUsed(brokerName)) this.#unusedBrokerAddrs.set(brokerName, brokerAddrs)
    }
    if (logicalQueues?.length) this.#unusedLogicalQueues.set(topic, logicalQueues)
  }

  /** Forgets the routes of all other topics, and stops using the brokers that only they list. */
  keepOnly(topics: ReadonlySet<string>): void {
    const unused = [...this.#routes].filter(([topic]) => !topics.has(topic))
    if (unused.length === 0) return
    for (const [topic] of unused) this.#routes.delete(topic)
    const brokers = [...this.#routes.values()].flatMap(route => route.brokerDatas)
    const used = new Set(brokers.map(({ brokerName }) => brokerName))
    for (const [topic, route] of unused) {
      for (const { brokerName } of route.brokerDatas) if (!used.has(brokerName)) this.#brokerAddrs.delete(brokerName)
      this.putUnused(topic, route)
    }
    this.version++
  }

  /** Whether a broker is in a route that is in use. */
  isUsed(brokerName: string): boolean {
    return this.#brokerAddrs.has(brokerName)
  }

  /**
   * The broker that hosts a queue, given by its wire name: its `brokerName`, unless it is a logical queue
   * (`impl/factory/MQClientInstance.java#getBrokerNameFromMessageQueue`).
   */
  brokerNameOf(mq: MessageQueue): string {
    if (!isLogical(mq.brokerName)) return mq.brokerName
    return realBroker(this.#routes.get(mq.topic)?.logicalQueues ?? this.#unusedLogicalQueues.get(mq.topic), mq)
  }

  /** The cluster of a broker that is in use. */
  clusterOf(brokerName: string): string | undefined {
    for (const { brokerDatas } of this.#routes.values()) {
      const broker = brokerDatas.find(each => each.brokerName === brokerName)
      if (broker !== undefined) return broker.cluster
    }
    return undefined
  }

  /** The address of the master of a broker that is in use. */
  masterAddress(brokerName: string): string | undefined {
    return this.#brokerAddrs.get(brokerName)?.get(MASTER_ID)
  }

  /** Takes the ids in a route that nobody uses, for the masters that still have the same address. */
  putStoreIds({ brokerDatas, storeIds }: TopicRouteData): void {
    for (const { brokerName, brokerAddrs } of brokerDatas) {
      const id = storeIds?.get(brokerName)
      if (id === this.storeId(brokerName) || brokerAddrs.get(MASTER_ID) !== this.masterAddress(brokerName)) continue
      this.#storeIds.set(brokerName, id)
      this.version++
    }
  }

  /** The id of the data of a broker that is in use. It tells that broker from another one of its name. */
  storeId(brokerName: string): string | undefined {
    return this.isUsed(brokerName) ? this.#storeIds.get(brokerName) : undefined
  }

  /**
   * The last known address of a broker, used or not: the one with `brokerId`, or the next id if that slave is absent,
   * or else any (`impl/factory/MQClientInstance.java#findBrokerAddressInSubscribe`).
   */
  findBroker(brokerName: string, brokerId: number): FoundBroker | undefined {
    const addresses = this.#brokerAddrs.get(brokerName) ?? this.#unusedBrokerAddrs.get(brokerName)
    if (addresses === undefined) return undefined
    const wanted = [brokerId, ...(brokerId === MASTER_ID ? [] : [brokerId + 1]), ...addresses.keys()]
    for (const id of wanted) {
      const address = addresses.get(id)
      if (address !== undefined) return { address, slave: id !== MASTER_ID }
    }
    return undefined
  }

  /** One address of each broker of the topic, its master's if it has one (`BrokerData.java#selectBrokerAddr`). */
  brokersOf(topic: string): FoundBroker[] {
    return (this.#routes.get(topic)?.brokerDatas ?? []).flatMap(({ brokerAddrs }) => {
      const address = brokerAddrs.get(MASTER_ID) ?? brokerAddrs.values().next().value
      return address === undefined ? [] : { address, slave: !brokerAddrs.has(MASTER_ID) }
    })
  }

  /** The addresses of all brokers in use; only those of masters when `mastersOnly`. */
  addresses(mastersOnly: boolean): string[] {
    const found: string[] = []
    for (const addresses of this.#brokerAddrs.values()) {
      for (const [id, address] of addresses) if (!mastersOnly || id === MASTER_ID) found.push(address)
    }
    return found
  }

  /** Forgets addresses that are in no route any more (`impl/factory/MQClientInstance.java#cleanOfflineBroker`). */
  cleanOfflineBrokers(): void {
    const online = new Set<string>()
    for (const route of this.#routes.values()) {
      for (const broker of route.brokerDatas) for (const address of broker.brokerAddrs.values()) online.add(address)
    }
    for (const [brokerName, addresses] of this.#brokerAddrs) {
      const kept = new Map([...addresses].filter(([, address]) => online.has(address)))
      if (kept.size === 0) this.#brokerAddrs.delete(brokerName)
      else if (kept.size < addresses.size) this.#brokerAddrs.set(brokerName, kept)
      if (kept.size < addresses.size) this.version++
    }
  }
}

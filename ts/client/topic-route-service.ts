import type { TopicRouteData } from '../route/topic-route-data.js'
import { clipQueueNums, hasMaster } from '../route/topic-route-data.js'
import type { AbsentMasters, Finding } from './absent-masters.js'
import type { ConsumerInner, ProducerInner, TopicTemplate } from './client-instance.js'
import type { MasterWatch } from './master-watch.js'
import type { NameServerApi, WaitOptions } from './name-server-api.js'
import { mapPaced } from './paced.js'
import type { RouteTable } from './route-table.js'

/** The clients that use routes, and the callbacks for changes. */
export interface TopicRouteContext {
  readonly nameServerApi: NameServerApi
  readonly routes: RouteTable
  readonly masters: MasterWatch
  readonly absentMasters: AbsentMasters
  waitOptions(): WaitOptions
  /** Whether the master of this broker is connected and responds. */
  isAlive(brokerName: string): boolean
  producers(): Iterable<ProducerInner>
  consumers(): Iterable<Pick<ConsumerInner, 'subscribedTopics' | 'updateTopicRoute'>>
  /** A route was discovered or changed. */
  changed(topic: string, route: TopicRouteData): void
  /** A regular refresh failed. */
  failed(error: unknown, doing: string): void
}

/**
 * Fetches routes and passes them to the clients that need them
 * (`impl/factory/MQClientInstance.java#updateTopicRouteInfoFromNameServer`).
 */
export class TopicRouteService {
  readonly #context: TopicRouteContext
  readonly #lookups = new Map<string, Promise<TopicRouteData | undefined>>()
  readonly #oneOffLookups = new Map<string, Promise<TopicRouteData | undefined>>()
  /** The topics that have a route here, and whose last lookup has found none. */
  readonly #missing = new Set<string>()

  constructor(context: TopicRouteContext) {
    this.#context = context
  }

  /** See `ClientInstance.updateTopicRoute`. */
  update(topic: string, template?: TopicTemplate): Promise<TopicRouteData | undefined> {
    const key = template === undefined ? topic : `${topic} ${template.createTopicKey}`
    return shared(this.#lookups, key, () => this.#lookUp(topic, template))
  }

  /**
   * Fetches the broker addresses of a topic. Unless a member uses the topic, its route is not kept: a heartbeat would make
   * the consumers members on those brokers.
   */
  locate(topic: string): Promise<unknown> {
    const { nameServerApi, routes, producers, waitOptions } = this.#context
    const isAwaited = [...producers()].some(producer => producer.isPublishTopicNeedUpdate(topic))
    if (isAwaited || this.#isUsed(topic)) return this.update(topic)
    return shared(this.#oneOffLookups, topic, async () => {
      const route = await nameServerApi.getTopicRoute(topic, waitOptions())
      if (route !== undefined) routes.putUnused(topic, route)
      return route
    })
  }

  /** Forgets the routes that no member uses any more. */
  forgetUnused(): void {
    const { routes } = this.#context
    routes.keepOnly(this.#wanted())
    for (const topic of this.#missing) if (routes.get(topic) === undefined) this.#missing.delete(topic)
  }

  /** Lets the producers forget the topics that they no longer use, so that those are not looked up for ever. */
  forgetIdle(): void {
    for (const producer of this.#context.producers()) producer.forgetIdleTopics?.(topic => this.#missing.has(topic))
  }

  /** Refreshes the topics of all members, except those with a lookup in flight. Never rejects. */
  async refreshAll(): Promise<void> {
    const wanted = [...this.#wanted()].filter(topic => !this.#lookups.has(topic))
    await mapPaced(wanted, topic => this.#refresh(topic))
  }

  /** Fetches the route of a topic, if a member uses it. Never rejects. */
  async refreshIfUsed(topic: string): Promise<void> {
    if (this.#isUsed(topic)) await this.#refresh(topic)
  }

  /** Puts newly elected masters into the known routes, without a lookup. */
  applyMasters(): void {
    for (const [topic, route] of this.#context.routes.entries()) this.#publish(topic, route)
  }

  /** Brings the route of a topic up to the present time, without a lookup. */
  publishAgain(topic: string): void {
    const route = this.#context.routes.get(topic)
    if (route !== undefined) this.#publish(topic, route)
  }

  /** The table has only routes in use, and asking it spares a pass over all topics. */
  #isUsed(topic: string): boolean {
    return this.#context.routes.get(topic) !== undefined || this.#wanted().has(topic)
  }

  /** The topics of all members. */
  #wanted(): Set<string> {
    const { producers, consumers } = this.#context
    const topics = new Set<string>()
    for (const producer of producers()) for (const topic of producer.publishTopics()) topics.add(topic)
    for (const consumer of consumers()) for (const topic of consumer.subscribedTopics()) topics.add(topic)
    return topics
  }

  async #refresh(topic: string): Promise<void> {
    await this.update(topic).catch((error: unknown) => this.#context.failed(error, 'refreshing topic routes'))
  }

  async #lookUp(topic: string, template: TopicTemplate | undefined): Promise<TopicRouteData | undefined> {
    const { nameServerApi, waitOptions } = this.#context
    const isKnown = template === undefined && this.#context.routes.get(topic) !== undefined
    const found = await nameServerApi.getTopicRoute(template?.createTopicKey ?? topic, waitOptions(), isKnown)
    if (found === undefined) {
      if (this.#context.routes.get(topic) !== undefined) this.#missing.add(topic)
      return undefined
    }
    this.#missing.delete(topic)
    if (template !== undefined) return this.#accept(topic, clipQueueNums(found, template.defaultTopicQueueNums))
    const missing = this.#context.absentMasters.missingFrom(topic, found, this.#context.routes.get(topic))
    return missing.length === 0 ? this.#accept(topic, found) : this.#examine(topic, found, missing)
  }

  /**
   * Finds out why a route lacks these masters. After a restart, a name server knows only the brokers that have
   * registered since, which takes Apache's up to 30 seconds.
   */
  async #examine(
    topic: string,
    found: TopicRouteData,
    missing: readonly string[]
  ): Promise<TopicRouteData | undefined> {
    const { nameServerApi, absentMasters, masters, isAlive, waitOptions } = this.#context
    const overlooked = missing.filter(name => !masters.failsOver(name) && isAlive(name))
    const fuller = overlooked.length === 0 ? undefined : await nameServerApi.findRouteWith(topic, overlooked)
    if (fuller !== undefined) return this.#accept(topic, fuller)
    // Sends wait for the first lookup after a failure, so only a later one asks whether the master has returned.
    const unexplained = missing.filter(name => !isToldOf(found, name))
    const isInDoubt = overlooked.length > 0 || unexplained.some(name => absentMasters.has(topic, name))
    // A proxy gives no result. It responds in the name of every master, also of one that is down.
    const registered = isInDoubt ? await nameServerApi.registeredBrokers(waitOptions()) : undefined
    if (registered === undefined) return this.#accept(topic, found)
    const findings = new Map<string, Finding>(overlooked.map(name => [name, 'responds']))
    const withoutTopic = unexplained.filter(name => registered.withTopics.has(name))
    if (withoutTopic.length === 0) return this.#accept(topic, found, findings)
    // They may have registered only after the first lookup.
    const latest = await nameServerApi.getTopicRoute(topic, waitOptions(), true)
    if (latest === undefined) return undefined
    for (const name of withoutTopic)
      if (!hasMaster(latest, name) && !isToldOf(latest, name)) findings.set(name, 'lost the topic')
    return this.#accept(topic, latest, findings)
  }

  /** Takes the result of a lookup. */
  #accept(topic: string, found: TopicRouteData, findings?: ReadonlyMap<string, Finding>): TopicRouteData {
    const { absentMasters, masters, routes } = this.#context
    absentMasters.note(topic, masters.correct(found), routes.get(topic), findings)
    return this.#publish(topic, found)
  }

  #publish(topic: string, found: TopicRouteData): TopicRouteData {
    const { absentMasters, masters, routes, producers, consumers } = this.#context
    const route = absentMasters.complete(topic, masters.correct(found))
    const changed = routes.put(topic, route)
    for (const producer of producers()) {
      if (changed || producer.isPublishTopicNeedUpdate(topic)) producer.updateTopicRoute(topic, route)
    }
    for (const consumer of consumers()) consumer.updateTopicRoute(topic, route)
    if (changed) this.#context.changed(topic, route)
    return route
  }
}

function isToldOf({ absent = [] }: TopicRouteData, brokerName: string): boolean {
  return absent.some(({ queues }) => queues.brokerName === brokerName)
}

/** Concurrent calls with one key share one request. */
function shared<T>(inFlight: Map<string, Promise<T>>, key: string, request: () => Promise<T>): Promise<T> {
  let result = inFlight.get(key)
  if (result === undefined) {
    result = request().finally(() => inFlight.delete(key))
    inFlight.set(key, result)
  }
  return result
}

import { abortable } from '../abort-listeners.js'
import { RETIRED_AFTER_MS } from '../client/absent-masters.js'
import { encodeHeartbeat } from '../client/heartbeat.js'
import { mapPaced } from '../client/paced.js'
import type { BrokerHealth } from '../client/server-health.js'
import { ServiceState } from '../client/service-state.js'
import { BrokerError, ConnectionError, RouteError, doctorHint, hasCause, toError } from '../errors.js'
import { isError } from '../realm.js'
import { RequestCode } from '../remoting/request-code.js'
import { noQueueToWriteTo } from '../route/no-queue.js'
import { MASTER_ID, hasMaster, parseClusterInfo, writableBrokers } from '../route/topic-route-data.js'
import { wholeRoute } from '../route/whole-route.js'
import { pauseInBackground, timers, waitAtMost } from '../timers.js'
import type { ProducerContext } from './send/context.js'

/** Half of the time that Kubernetes gives a probe by default. */
const MAX_WAIT_MS = 500
const WATCH_INTERVAL_MS = 1_000
/** How long after a call the masters are watched. It outlasts the usual periods of readiness probes. */
const WATCH_MS = 120_000
/** A shorter time of refusals may be a change of master. */
const LASTING_REFUSAL_MS = 1_000

/** The result of a producer's `health()`. */
export interface ProducerHealth {
  /**
   * Whether the producer is running, and each of its topics has a working master. While it has no topic, any working
   * master of the cluster is enough.
   */
  readonly healthy: boolean
  readonly state: ServiceState
  /** Why it is not `healthy`. */
  readonly error?: Error
  /** The masters of its topics. One that is down stays for 35 seconds after it has left the routes. */
  readonly brokers: readonly BrokerHealth[]
  /** The topics of the option `topics`, and the others to which it has sent recently. */
  readonly topics: readonly TopicHealth[]
  /** Topics of the option `topics` that have no route. */
  readonly missingTopics: readonly string[]
  /** Set while no name server responds. The known routes stay in use, so this alone does not affect `healthy`. */
  readonly nameServerError?: Error
}

/** Whether a topic takes sends. */
export interface TopicHealth {
  readonly topic: string
  /** Why no master takes its sends. */
  readonly error: Error | undefined
  /**
   * The names of the brokers whose masters are away or in trouble. Sends wait if an ordering key, a lite topic or a
   * deduplication id ties them to one of these, while other sends go to the remaining masters.
   */
  readonly keysWaitFor: readonly string[]
}

/** The health of a producer that is not running. */
export function stoppedHealth(state: ServiceState, error: Error): ProducerHealth {
  return { healthy: false, state, error, brokers: [], topics: [], missingTopics: [] }
}

/**
 * Checks a running producer. A late response proves nothing, because the link may be slow or the event loop blocked. So
 * a server keeps its last result until its check ends, and the addon decides whether it is silent. That takes
 * seconds, so the masters are also probed between the calls.
 */
export class HealthCheck {
  readonly #context: ProducerContext
  readonly #inFlight = new Map<string, Promise<void>>()
  /** The last result of each master, by address. */
  readonly #probed = new Map<string, BrokerHealth>()
  /** By topic, why its last lookup has failed. */
  readonly #lookupErrors = new Map<string, Error>()
  /** Since when the name servers have lacked each topic that has no working master. */
  readonly #unknownSinceMs = new Map<string, number>()
  /** The topics that were deleted, of which the producer still has its last route. */
  readonly #deleted = new Set<string>()
  /** The cluster's masters, which stand in while there is no topic. A proxy lists none, and stands for them. */
  #cluster: readonly string[] | 'unlisted' | Error | undefined
  #watchUntilMs = -Infinity
  #isWatching = false

  constructor(context: ProducerContext) {
    this.#context = context
  }

  /** @throws AbortedError if the signal fires */
  async report(signal: AbortSignal | undefined): Promise<ProducerHealth> {
    this.#watchUntilMs = timers.now() + WATCH_MS
    if (!this.#isWatching) void this.#watch()
    await abortable('checking the health of the producer', waitAtMost(MAX_WAIT_MS, this.#check()), signal)

    const { instance, table } = this.#context
    const names = this.#topics()
    const topics = names.map(topic => this.#healthOfTopic(topic))
    const masters = this.#mastersOf(names)
    const probed = this.#withAbsent(masters, names).map(address => this.#healthOfBroker(address))
    // A master that has left a route and still responds has only lost that topic, or its role.
    const brokers = probed.filter(({ address, reached }) => !reached || masters.includes(address))
    const error = names.length > 0 ? topics.find(each => each.error)?.error : this.#clusterError(brokers)
    const nameServerError = instance.nameServerApi.outage
    return {
      healthy: error === undefined,
      state: ServiceState.RUNNING,
      ...(error && { error }),
      brokers,
      topics,
      missingTopics: names.filter(topic => table.last(topic) === undefined || this.#deleted.has(topic)),
      ...(nameServerError && { nameServerError })
    }
  }

  /** Ends the probes between the calls. */
  stop(): void {
    this.#watchUntilMs = -Infinity
  }

  async #watch(): Promise<void> {
    const { instance } = this.#context
    this.#isWatching = true
    while (timers.now() < this.#watchUntilMs) {
      const addresses = [...this.#probed.keys()].flatMap(address => [address, instance.sendAddress(address)])
      for (const address of addresses) instance.health.watch(address, instance.config.mqClientApiTimeout)
      await pauseInBackground(WATCH_INTERVAL_MS)
    }
    this.#isWatching = false
    // Nothing would show that these results have become wrong.
    this.#probed.clear()
  }

  /** Never rejects. */
  async #check(): Promise<void> {
    const used = this.#usedTopics()
    const before = this.#addresses()
    keepOnly(this.#probed, before)
    const required = this.#requiredTopics()
    const doubtful = used.filter(topic => required.has(topic) || this.#healthOfTopic(topic).error !== undefined)
    keepOnly(this.#lookupErrors, doubtful)
    keepOnly(this.#unknownSinceMs, doubtful)
    const probe = (address: string): Promise<void> => this.#shared(`broker ${address}`, () => this.#probe(address))
    const lookUp = (topic: string): Promise<void> => this.#shared(`topic ${topic}`, () => this.#lookUp(topic))
    const probes = before.map(probe)
    await Promise.all([this.#shared('name servers', () => this.#askNameServers()), mapPaced(doubtful, lookUp)])
    const found = this.#addresses().filter(address => !before.includes(address))
    await Promise.all([...probes, ...found.map(probe)])
  }

  #shared(key: string, check: () => Promise<void>): Promise<void> {
    const running = this.#inFlight.get(key) ?? check().finally(() => this.#inFlight.delete(key))
    this.#inFlight.set(key, running)
    return running
  }

  /** A heartbeat without groups changes nothing, and needs valid credentials but no permission. */
  async #probe(address: string): Promise<void> {
    const { instance } = this.#context
    try {
      instance.health.requireHealthy(address)
      await instance.brokerApi.heartbeat(address, encodeHeartbeat(instance.clientId, [], []), instance.waitOptions())
      this.#probed.set(address, { address, reached: true, error: undefined })
    } catch (error) {
      this.#probed.set(address, { address, reached: error instanceof BrokerError, error: toError(error) })
    }
  }

  /** Only a topic of the option `topics` is looked up as by a send, which would keep another from becoming idle. */
  async #lookUp(topic: string): Promise<void> {
    const { table } = this.#context
    try {
      if (table.last(topic) === undefined) await table.find(topic)
      else await this.#refresh(topic)
      this.#lookupErrors.delete(topic)
    } catch (error) {
      this.#lookupErrors.set(topic, toError(error))
    }
  }

  async #refresh(topic: string): Promise<void> {
    const { instance, table } = this.#context
    const isKnown = (await instance.updateTopicRoute(table.wireTopic(topic))) !== undefined
    if (isKnown) this.#unknownSinceMs.delete(topic)
    else this.#unknownSinceMs.getOrInsert(topic, timers.now())
    if (!isKnown && this.#requiredTopics().has(topic) && (await this.#isGone(topic))) this.#deleted.add(topic)
    else this.#deleted.delete(topic)
  }

  /** A name server that has restarted lacks the topic's brokers too, and a template lets a send create the topic. */
  async #isGone(topic: string): Promise<boolean> {
    const { instance, config } = this.#context
    if (await instance.nameServerApi.getTopicRoute(config.createTopicKey, instance.waitOptions())) return false
    const listed = new Set((await this.#listBrokers()).map(({ brokerName }) => brokerName))
    return this.#brokersOf(topic).every(name => listed.has(name))
  }

  async #listBrokers(): Promise<ReturnType<typeof parseClusterInfo>> {
    const { instance } = this.#context
    const response = await instance.nameServerApi.invoke(
      RequestCode.GET_BROKER_CLUSTER_INFO,
      {},
      instance.waitOptions()
    )
    return parseClusterInfo(response.body)
  }

  async #askNameServers(): Promise<void> {
    const { instance, table } = this.#context
    const { nameServerApi } = instance
    const [topic] = this.#topics()
    if (topic !== undefined) {
      // A failure of all name servers is kept as their `outage`.
      await nameServerApi.getTopicRoute(table.wireTopic(topic), instance.waitOptions()).catch(() => undefined)
      return
    }
    try {
      this.#cluster = (await this.#listBrokers()).flatMap(({ brokerAddrs }) => brokerAddrs.get(MASTER_ID) ?? [])
    } catch (error) {
      this.#cluster = error instanceof BrokerError ? 'unlisted' : toError(error)
    }
  }

  /** A send to a topic that has never had a route does not count. Its name may come from one bad request. */
  #usedTopics(): string[] {
    const { config, table } = this.#context
    const routed = [...table.publishTopics()].filter(topic => table.last(topic) !== undefined)
    return [...new Set([...config.topics, ...routed].map(topic => table.userTopic(topic)))]
  }

  #requiredTopics(): Set<string> {
    const { config, table } = this.#context
    return new Set(config.topics.map(topic => table.userTopic(topic)))
  }

  /** The producer keeps one topic of each broker for ever, but a retired broker must not keep it unhealthy. */
  #topics(): string[] {
    const required = this.#requiredTopics()
    const isRetired = (topic: string): boolean =>
      timers.now() - (this.#unknownSinceMs.get(topic) ?? Infinity) >= RETIRED_AFTER_MS
    return this.#usedTopics().filter(topic => !isRetired(topic) || required.has(topic))
  }

  #addresses(): string[] {
    const topics = this.#topics()
    return this.#withAbsent(this.#mastersOf(topics), topics)
  }

  #mastersOf(topics: readonly string[]): readonly string[] {
    if (topics.length === 0) return Array.isArray(this.#cluster) ? this.#cluster : []
    const names = new Set(topics.flatMap(topic => this.#brokersOf(topic)))
    return [...names].flatMap(name => this.#context.instance.routes.masterAddress(name) ?? [])
  }

  #withAbsent(masters: readonly string[], topics: readonly string[]): string[] {
    const { instance, table } = this.#context
    return [...new Set([...masters, ...instance.absentMasters.expectedFor(topics.map(each => table.wireTopic(each)))])]
  }

  #brokersOf(topic: string): string[] {
    const { table } = this.#context
    return [...new Set(table.last(topic)?.messageQueues.map(mq => table.brokerNameOf(mq)))]
  }

  #healthOfBroker(address: string): BrokerHealth {
    const { instance } = this.#context
    const sickness = instance.health.errorOf(address) ?? instance.health.errorOf(instance.sendAddress(address))
    if (sickness !== undefined) return { address, reached: false, error: sickness }
    // Only a send shows that a stuck master has recovered. So it counts only while its failed trials are recent.
    if (instance.sendHealth.isHeld(address)) {
      return { address, reached: true, error: new ConnectionError(`${address} lets its sends time out`, address) }
    }
    const refusal = this.#lastingRefusalAt(address)
    if (refusal !== undefined) return { address, reached: true, error: refusal }
    const probed = this.#probed.get(address)
    return probed ?? { address, reached: false, error: new ConnectionError(`no response from ${address} yet`, address) }
  }

  /** Only the sends that wait for the master show this. A quota or a busy broker only slows them. */
  #lastingRefusalAt(address: string): BrokerError | undefined {
    for (const { master, queue } of this.#context.sender.lanes.all) {
      const { outage, outageSinceMs } = queue
      if (!(outage instanceof BrokerError) || master.address !== address || queue.isIdle) continue
      const isPace = outage.quota !== undefined || hasCause(outage, 'overloaded')
      if (!isPace && timers.now() - outageSinceMs >= LASTING_REFUSAL_MS) return outage
    }
    return undefined
  }

  #healthOfTopic(topic: string): TopicHealth {
    const { instance, table } = this.#context
    const names = this.#brokersOf(topic)
    const faults = new Map<string, Error>()
    for (const name of names) {
      const address = instance.routes.masterAddress(name)
      const fault = address === undefined ? instance.brokerNotExist(name) : this.#healthOfBroker(address).error
      if (fault !== undefined) faults.set(name, fault)
    }
    const keysWaitFor = [...new Set([...faults.keys(), ...this.#awaitedBy(table.wireTopic(topic))])].sort()
    if (names.length === 0) return { topic, error: this.#routeError(topic), keysWaitFor }
    if (this.#deleted.has(topic)) return { topic, error: deletedError(topic), keysWaitFor }
    const error = faults.size === names.length ? noWorkingMaster(`topic ${topic}`, [...faults.values()]) : undefined
    return { topic, error, keysWaitFor }
  }

  /** The brokers that have no master in a topic's route, and keep their keys. */
  #awaitedBy(wireTopic: string): string[] {
    const found = this.#context.instance.routes.get(wireTopic)
    if (found === undefined) return []
    const { route, awaited } = wholeRoute(wireTopic, found)
    return writableBrokers(wireTopic, route).filter(name => awaited.has(name) && !hasMaster(found, name))
  }

  #routeError(topic: string): Error {
    const { instance, config, table } = this.#context
    const wireTopic = table.wireTopic(topic)
    const route = table.last(topic) && instance.routes.get(wireTopic)
    if (route !== undefined) return noQueueToWriteTo(wireTopic, route, config.createTopicKey)
    return this.#lookupErrors.get(topic) ?? new RouteError(instance.nameServerApi.awaited)
  }

  #clusterError(brokers: readonly BrokerHealth[]): Error | undefined {
    const cluster = this.#cluster ?? new RouteError(this.#context.instance.nameServerApi.awaited)
    if (isError(cluster)) return cluster
    const faults = brokers.flatMap(({ error }) => error ?? [])
    if (cluster === 'unlisted' || faults.length < brokers.length) return undefined
    return noWorkingMaster('the cluster', faults)
  }
}

function noWorkingMaster(owner: string, faults: readonly Error[]): RouteError {
  const why = faults.map(({ message }) => message).join('; ') || 'none is registered with the name server'
  return new RouteError(`${owner} has no working master: ${why}${doctorHint()}`, { cause: faults[0] })
}

function deletedError(topic: string): RouteError {
  const text = `topic ${topic} no longer exists, and no broker creates topics; create it again`
  return new RouteError(text, { reason: 'notFound' })
}

function keepOnly(map: Map<string, unknown>, keys: readonly string[]): void {
  const kept = new Set(keys)
  for (const key of map.keys()) if (!kept.has(key)) map.delete(key)
}

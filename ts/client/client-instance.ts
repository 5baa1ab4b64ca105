import { checkedSignal } from '../abort-listeners.js'
import { type ClientEvent, type ErrorReporter, guarded } from '../diagnostics.js'
import { ClientErrorCode, RouteError, TimeoutError, doctorHint, toError } from '../errors.js'
import type { MessageQueue } from '../message/message-queue.js'
import type { TopicRouteData } from '../route/topic-route-data.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import { AbsentMasters } from './absent-masters.js'
import type { GiveUpOutcome } from './blocking.js'
import { BrokerApi } from './broker-api.js'
import { BrokerFeatures } from './broker-features.js'
import type { ClientConfig } from './client-config.js'
import { ClientRemotingProcessor } from './client-remoting-processor.js'
import { ClientStatus } from './client-status.js'
import type { ConsumeMessageDirectlyResult, ConsumerRunningInfo, QueueOffset } from './consumer-info.js'
import type { ConsumerData } from './heartbeat.js'
import { HeartbeatService } from './heartbeat-service.js'
import { CLIENT_INNER_PRODUCER_GROUP, InnerProducer } from './inner-producer.js'
import { MasterWatch } from './master-watch.js'
import { NameServerApi } from './name-server-api.js'
import type { WaitOptions } from './name-server-api.js'
import type { NameServerSource } from './name-server-source.js'
import { NameServers } from './name-servers.js'

import { Reads } from './reads.js'
import type { ReplyWaiter } from './reply-receiver.js'
import { RebalanceService } from './rebalance-service.js'
import type { Remoting } from './remoting.js'
import { TunneledNameServers } from './tunneled-name-servers.js'
import { RouteTable } from './route-table.js'
import { ScheduledTasks } from './scheduled-tasks.js'
import { Windows } from './send/flow/window.js'
import { SendHealth, ServerHealth } from './server-health.js'
import { ServiceState, notRunning } from './service-state.js'
import type { TransactionCheckHandler } from './transaction-check.js'
import { TopicRouteService } from './topic-route-service.js'
import { DuplicateIdDetector } from './duplicate-id-detector.js'
import { idleTimeout } from './idle-timeout.js'

/** The interface through which a client instance calls its producers (`impl/producer/MQProducerInner.java`). */
export interface ProducerInner {
  /** The topics it has sent to. */
  publishTopics(): Iterable<string>
  /**
   * Called before each periodic refresh of the routes.
   *
   * @param isMissing whether the name servers no longer know a topic
   */
  forgetIdleTopics?(isMissing: (topic: string) => boolean): void
  /** The name of a topic without its namespace. */
  userTopic?(topic: string): string
  /** Whether it waits for the route of this topic. */
  isPublishTopicNeedUpdate(topic: string): boolean
  /** A topic's route was discovered or changed. */
  updateTopicRoute(topic: string, route: TopicRouteData): void
  /** Receives the events of the instance. */
  readonly status?: ClientStatus | undefined
}

/** The interface through which a client instance calls its consumers (`impl/consumer/MQConsumerInner.java`). */
export interface ConsumerInner {
  /** Its heartbeat data; undefined if it is in no heartbeat. */
  consumerData(): ConsumerData | undefined
  /** The topics whose routes it needs: those it subscribes to, and those whose queues it has yet to release. */
  subscribedTopics(): Iterable<string>
  /** A topic's route was discovered or changed. */
  updateTopicRoute(topic: string, route: TopicRouteData): void
  /** Rebalances; returns whether the assignment is complete. Never rejects. */
  doRebalance(): Promise<boolean>
  /** A broker says that the group has changed. A rebalance follows. */
  notified?(address: string): void
  /** A broker's features are known, for the first time on its connection. */
  connected?(): void
  /** The connection to a broker has closed. */
  disconnected?(address: string): void
  /** A broker has accepted a heartbeat after a lost connection. */
  reconnected?(): void
  /** Another member of its exclusive group has taken a lite topic (request 200073). */
  liteTopicLost?(name: string): void
  /** Stores the offsets of all its queues. */
  persistConsumerOffset(): void
  /** Resets its assigned queues of a topic to these offsets (request 220); never rejects. */
  resetOffset(topic: string, offsets: readonly QueueOffset[]): Promise<void>
  /** The offsets of the queues of a topic (request 221). */
  offsetsOf(topic: string): readonly QueueOffset[]
  /** Its runtime state (request 307). */
  runningInfo(): Promise<ConsumerRunningInfo>
  /** Passes this stored message to its listener now (request 309). */
  consumeMessageDirectly(record: Buffer, brokerName: string): Promise<ConsumeMessageDirectlyResult>
  /** Makes the next attempt of a message that blocks it the last (request 309). Undefined if that message does not. */
  giveUp?(offsetMsgId: string): Promise<GiveUpOutcome | undefined>
  /** Receives the events of the instance. */
  readonly status?: ClientStatus | undefined
}

/** The interface through which a client instance calls its loops over `follow()`. */
export interface FollowersInner extends Pick<ConsumerInner, 'subscribedTopics' | 'updateTopicRoute'> {
  /** They receive the events of the instance. */
  statuses(): ClientStatus[]
  /** A connection has closed. */
  disconnected(address: string, reason: string): void
}

/** The template whose route is used for a topic that does not exist yet, and how many of its queues to use. */
export interface TopicTemplate {
  readonly createTopicKey: string
  readonly defaultTopicQueueNums: number
}

/** A producer's group, or a consumer's; both may have the same name. */
export interface ClientGroup {
  readonly producerGroup?: string
  readonly consumerGroup?: string
}

/** The initial delay of each task, and the refresh interval of the name server list (`#startScheduledTask`). */
const FIRST_NAME_SERVERS_MS = 10_000
const NAME_SERVERS_INTERVAL_MS = 120_000
const FIRST_ROUTES_MS = 10
const FIRST_HEARTBEAT_MS = 1_000
const FIRST_OFFSETS_MS = 10_000
/** How often a producer with an explicit instance name checks for a duplicate client id. Java has no such check. */
const DUPLICATE_ID_INTERVAL_MS = 60_000
/** The most checks that cover all clients of a broker, instead of only the producer's own group. */
const FULL_DUPLICATE_ID_CHECKS = 3

/**
 * What all producers and consumers with one client id share: connections, routes, heartbeats, scheduled tasks
 * (`impl/factory/MQClientInstance.java`).
 */
export class ClientInstance {
  /** `ip@instanceName[@unitName]`. */
  readonly clientId: string
  /** Options of the client that created it. */
  readonly config: ClientConfig
  /** The connections. */
  readonly remoting: Remoting
  /** Requests to brokers. */
  readonly brokerApi: BrokerApi
  /** Reads without a group. */
  readonly reads: Reads
  /** Requests to name servers. */
  readonly nameServerApi: NameServerApi
  /** Routes and broker addresses. */
  readonly routes = new RouteTable()
  /** What the connected brokers can do. */
  readonly features: BrokerFeatures
  /** How much each connection may have in flight. */
  readonly windows = new Windows()
  /** Which servers do not respond. */
  readonly health: ServerHealth
  /** Which masters get no sends. */
  readonly sendHealth: SendHealth
  /** Remembers the masters that have left the routes, and looks for them. */
  readonly absentMasters = new AbsentMasters({
    refresh: topic => this.#topicRoutes.refreshIfUsed(topic),
    publishAgain: topic => this.#topicRoutes.publishAgain(topic)
  })
  /** Follows failovers. */
  readonly masters: MasterWatch
  /** Sends the retry copies of consumers when a broker refuses a send-back. */
  readonly innerProducer: InnerProducer
  /** The handlers of transaction checks, by producer group. */
  readonly transactionChecks = new Map<string, TransactionCheckHandler>()
  /** Requests that wait for a reply, by correlation id. */
  readonly awaitedReplies = new Map<string, ReplyWaiter>()
  /** Reports a background failure to all members. */
  readonly report: ErrorReporter = (error, doing) => this.emit({ type: 'fault', error, doing })
  /** Set before the start, on an instance that has no other members. It then has no group, and sends no heartbeats. */
  followers: FollowersInner | undefined
  readonly #producers = new Map<string, ProducerInner>()
  /** The producers that wait for the responses to their unregistering, before which a broker sends its last notices. */
  readonly #leavingProducers = new Map<string, ProducerInner | undefined>()
  readonly #consumers = new Map<string, ConsumerInner>()
  /** The status objects of admin clients. They belong to no group, and send no heartbeats. */
  readonly #admins = new Set<ClientStatus>()
  readonly #rebalanceService = new RebalanceService(() => this.#doRebalance())
  readonly #heartbeats: HeartbeatService
  /** Receives events while the instance has no members. */
  readonly #ownStatus: ClientStatus
  readonly #onEnd: () => void
  readonly #tasks = new ScheduledTasks()
  readonly #topicRoutes: TopicRouteService
  /** Name servers that have responded on their current connection. */
  readonly #nameServersConnected = new Set<string>()
  readonly #duplicateIds: DuplicateIdDetector
  #fullChecksLeft = FULL_DUPLICATE_ID_CHECKS
  #starting: Promise<void> | undefined
  #state: ServiceState = ServiceState.CREATE_JUST

  /** @param onEnd called when the instance shuts down, or could not be started */
  constructor(
    clientId: string,
    config: ClientConfig,
    nameServerSource: NameServerSource,
    createRemoting: () => Remoting,
    onEnd: () => void
  ) {
    this.clientId = clientId
    this.config = config
    this.remoting = createRemoting()
    this.health = new ServerHealth(this.remoting, config.mqClientApiTimeout)
    this.brokerApi = new BrokerApi(this.remoting)
    this.reads = new Reads(this.remoting, config.mqClientApiTimeout)
    this.features = new BrokerFeatures(this.remoting, clientId, (address, { compresses }) => {
      for (const consumer of this.#consumers.values()) consumer.connected?.()
      if (!config.wireCompression || compresses) return
      const remedy = "that needs this package's broker, with the setting wireCompression=true"
      guarded(() => config.logger?.warn({ address }, `the connection to ${address} is not compressed; ${remedy}`))
    })
    const source = config.tunnel ? new TunneledNameServers(nameServerSource, this.remoting) : nameServerSource
    const nameServers = new NameServers(source, (addresses, before) => {
      this.emit({ type: 'nameServerChange', addresses, before })
      for (const address of before) if (!addresses.includes(address)) this.remoting.leave(address)
    })
    this.nameServerApi = new NameServerApi(this.remoting, nameServers, address => this.#nameServerResponded(address))
    this.innerProducer = new InnerProducer(this)
    this.#ownStatus = new ClientStatus(config)
    const consequence = 'replies and transaction checks may reach the wrong one'
    this.#duplicateIds = new DuplicateIdDetector(clientId, consequence, this.report)
    this.#heartbeats = this.#heartbeatService()
    this.sendHealth = new SendHealth(this, this.#heartbeats.greetings)
    this.masters = new MasterWatch({
      remoting: this.remoting,
      nameServers,
      isUsed: brokerName => this.routes.isUsed(brokerName),
      elected: brokerName => this.#followMaster(brokerName),
      outdated: () => void this.#topicRoutes.refreshAll()
    })
    this.#topicRoutes = this.#topicRouteService()
    this.#onEnd = onEnd
  }

  /** Its state. */
  get state(): ServiceState {
    return this.#state
  }

  /** Whether it has released its resources. The registry then creates a new one for its client id. */
  get ended(): boolean {
    return this.#state === ServiceState.SHUTDOWN_ALREADY || this.#state === ServiceState.START_FAILED
  }

  /**
   * The default timeout and signal for a request that is neither a send nor a pull. @throws InvalidArgumentError if the
   * signal is not an AbortSignal
   */
  waitOptions(signal?: AbortSignal): WaitOptions {
    return idleTimeout(this.config.mqClientApiTimeout, checkedSignal(signal))
  }

  /** Asks the name servers for a route. While a master is being replaced, it waits a few seconds for the new one. */
  fetchRouteWithMasters(topic: string, limits: WaitOptions): Promise<TopicRouteData | undefined> {
    const lookUp = (): Promise<TopicRouteData | undefined> => this.nameServerApi.getTopicRoute(topic, limits)
    return this.masters.withMasters(lookUp, found => found?.brokerDatas ?? [], limits)
  }

  /**
   * Resolves the name servers and starts the scheduled tasks (`#start`). It runs once; later callers share the result.
   * After a failure the instance is unusable, and is removed from the registry.
   *
   * @throws RouteError when no name server can be found
   */
  start(): Promise<void> {
    this.#starting ??= this.#start().catch(async (error: unknown) => {
      if (!this.ended) await this.#end(ServiceState.START_FAILED)
      throw error
    })
    return this.#starting
  }

  /** Adds a producer; false when its group is taken. */
  registerProducer(group: string, producer: ProducerInner): boolean {
    if (this.#producers.has(group)) return false
    this.#producers.set(group, producer)
    return true
  }

  /** Adds a consumer; false when its group is taken. From now on the process stays alive. */
  registerConsumer(group: string, consumer: ConsumerInner): boolean {
    if (this.#consumers.has(group)) return false
    this.#consumers.set(group, consumer)
    this.#rebalanceService.start()
    return true
  }

  /**
   * Removes a producer, and unregisters it from the brokers unless the signal fires. Shuts down after the last member.
   *
   * @param needed the addresses for sends whose responses are awaited in any case
   * @returns the timeouts of those
   */
  async unregisterProducer(group: string, signal?: AbortSignal, needed?: ReadonlySet<string>): Promise<TimeoutError[]> {
    this.#leavingProducers.set(group, this.#producers.get(group))
    this.#producers.delete(group)
    try {
      return await this.#leave({ producerGroup: group }, this.routes.addresses(false), signal, needed)
    } finally {
      this.#leavingProducers.delete(group)
    }
  }

  /** The producer of a group, also while it shuts down. */
  producerOf(producerGroup: string): ProducerInner | undefined {
    return this.#leavingProducers.get(producerGroup) ?? this.#producers.get(producerGroup)
  }

  /** Removes a consumer, and unregisters it from the brokers. Shuts down after the last member. */
  async unregisterConsumer(group: string): Promise<void> {
    // Read first: a rebalance that ends meanwhile forgets this consumer's routes.
    const addresses = this.routes.addresses(false)
    this.#consumers.delete(group)
    if (this.#consumers.size === 0) await this.#rebalanceService.stop()
    await this.#leave({ consumerGroup: group }, addresses)
  }

  /** Takes a consumer off the brokers' lists of members. It has to be absent from the heartbeats already. */
  async withdrawConsumer(consumerGroup: string): Promise<void> {
    // A heartbeat that is on its way could list it again.
    await this.#heartbeats.roundEnded
    // `unregisterConsumer()` repeats these requests.
    await this.health.withoutStragglers(this.#unregister([{ consumerGroup }], this.routes.addresses(false)))
  }

  /** Adds an admin client. */
  registerAdmin(status: ClientStatus): void {
    this.#admins.add(status)
  }

  /** Removes an admin client, and shuts down with the last member. */
  async unregisterAdmin(status: ClientStatus): Promise<void> {
    this.#admins.delete(status)
    await this.#memberLeft()
  }

  /** Undoes a registration that no broker has seen. */
  async discard({ producerGroup, consumerGroup }: ClientGroup): Promise<void> {
    if (producerGroup !== undefined) this.#producers.delete(producerGroup)
    if (consumerGroup !== undefined) this.#consumers.delete(consumerGroup)
    if (this.#consumers.size === 0) await this.#rebalanceService.stop()
    await this.shutdownIfUnused()
  }

  /**
   * Fetches a topic's route and notifies the members that need it. Calls for one topic share one lookup.
   *
   * @param template used when the topic does not exist
   * @returns undefined when neither the topic nor the template exists
   * @throws RouteError, BrokerError, ProtocolError
   */
  updateTopicRoute(topic: string, template?: TopicTemplate): Promise<TopicRouteData | undefined> {
    return this.#topicRoutes.update(topic, template)
  }

  /** Fetches a topic's route in the background. `report` gets a failure, unless the shutdown has cut the lookup off. */
  refreshRoute(topic: string, report: ErrorReporter): void {
    this.updateTopicRoute(topic).catch((error: unknown) => this.#failed(error, 'refreshing topic routes', report))
  }

  /** Fetches a topic's route if a member needs it. A failure is reported. */
  refreshRouteIfUsed(topic: string): Promise<void> {
    return this.#topicRoutes.refreshIfUsed(topic)
  }

  /**
   * The master of the broker that has this queue; fetches the route unless the broker is in use.
   *
   * @throws RouteError when there is none
   */
  async masterAddress(mq: MessageQueue): Promise<string> {
    const known = this.routes.masterAddress(this.routes.brokerNameOf(mq))
    if (known !== undefined) return known
    await this.#topicRoutes.locate(mq.topic)
    return this.requireMaster(this.routes.brokerNameOf(mq))
  }

  /**
   * The last known address of a broker's master, without a lookup.
   *
   * @throws RouteError when there is none
   */
  requireMaster(brokerName: string): string {
    const found = this.routes.findBroker(brokerName, MASTER_ID)
    if (found === undefined || found.slave) throw this.brokerNotExist(brokerName)
    return found.address
  }

  /** The address of any broker of a topic, a healthy one if possible. */
  anyBrokerAddress(topic: string): string | undefined {
    const brokers = this.health.preferred(this.routes.brokersOf(topic))
    return brokers[Math.floor(Math.random() * brokers.length)]?.address
  }

  /** Whether this broker's master does not respond at all. */
  isMasterSick(brokerName: string): boolean {
    const address = this.routes.masterAddress(brokerName)
    return address !== undefined && (this.health.isSick(address) || this.health.isSick(this.sendAddress(address)))
  }

  /** Whether this broker's master is sick, or in no route. */
  isMasterAway(brokerName: string): boolean {
    return this.routes.masterAddress(brokerName) === undefined || this.isMasterSick(brokerName)
  }

  /** The address for sends to a broker: its VIP channel, if enabled (`common/MixAll.java#brokerVIPChannel`). */
  sendAddress(address: string): string {
    if (!this.config.vipChannelEnabled) return address
    const colon = address.lastIndexOf(':')
    return `${address.slice(0, colon)}:${Number(address.slice(colon + 1)) - 2}`
  }

  /** The error for a broker that is in no route. */
  brokerNotExist(brokerName: string): RouteError {
    const text = `the broker ${brokerName} has no master in any known route: it is down, or not registered with the name server${doctorHint()}`
    return new RouteError(text, {
      clientErrorCode: ClientErrorCode.BROKER_NOT_EXIST_EXCEPTION,
      outage: true
    })
  }

  /**
   * Sends a heartbeat to all brokers; see {@link HeartbeatService.toAll}.
   *
   * @returns false if there was no broker or no group
   */
  sendHeartbeatToAllBrokers(onAccepted?: (address: string) => void): Promise<boolean> {
    return this.#heartbeats.toAll(onAccepted)
  }

  /** Whether every broker of a route has accepted a heartbeat on its current connection. */
  isKnownToBrokersOf({ brokerDatas }: TopicRouteData): boolean {
    const addresses = brokerDatas.flatMap(({ brokerAddrs }) => [...brokerAddrs.values()])
    return addresses.every(address => this.#heartbeats.isConnected(address))
  }

  /** Sends heartbeats to a broker that no longer knows this client, until it accepts one. */
  registerAgain(address: string): void {
    this.#heartbeats.forgotten(address)
  }

  /** Schedules a rebalance. */
  rebalanceImmediately(): void {
    this.#rebalanceService.wakeup()
  }

  /** Unregisters a group from the brokers, and with the last one also the inner producer's group. */
  async #leave(
    group: ClientGroup,
    addresses: readonly string[],
    signal?: AbortSignal,
    needed?: ReadonlySet<string>
  ): Promise<TimeoutError[]> {
    const last = this.#unused && this.#state === ServiceState.RUNNING
    const groups = last ? [group, { producerGroup: CLIENT_INNER_PRODUCER_GROUP }] : [group]
    // A VIP channel is a connection of its own, and only a response on it follows its one-way sends.
    const awaited = addresses.map(address => this.sendAddress(address)).filter(address => needed?.has(address))
    const requests = this.#unregister(groups, [...new Set([...addresses, ...awaited])], signal)
    // A broker that misses the request notices when the connection closes.
    await this.health.withoutStragglers(requests)
    const results = await Promise.all(awaited.map(address => requests.get(address)!))
    // Another client may have joined meanwhile.
    await this.#memberLeft()
    return results
      .flat()
      .flatMap(each => (each.status === 'rejected' && each.reason instanceof TimeoutError ? [each.reason] : []))
  }

  /** Returns the outcomes by address. */
  #unregister(
    groups: readonly ClientGroup[],
    addresses: readonly string[],
    signal?: AbortSignal
  ): Map<string, Promise<PromiseSettledResult<void>[]>> {
    const { brokerApi, clientId } = this
    const from = (address: string): Promise<void>[] =>
      groups.map(group => brokerApi.unregisterClient(address, clientId, group, this.waitOptions(signal)))
    return new Map(addresses.map(address => [address, Promise.allSettled(from(address))]))
  }

  #memberLeft(): Promise<void> {
    this.innerProducer.forgetTopics()
    this.#forgetUnusedRoutes()
    return this.shutdownIfUnused()
  }

  /**
   * A group's retry topic is in use like any other. So a consumer stays with a broker that has its retries until the name
   * servers drop that broker, even if it subscribes to nothing else there.
   */
  #forgetUnusedRoutes(): void {
    if (this.#unused || this.#state !== ServiceState.RUNNING) return
    this.#topicRoutes.forgetUnused()
    this.#heartbeats.leaveUnused()
  }

  /** Shuts the instance down if it has no members. */
  async shutdownIfUnused(): Promise<void> {
    if (this.#unused && !this.ended) await this.#end(ServiceState.SHUTDOWN_ALREADY)
  }

  /** The consumer of this group. */
  selectConsumer(group: string): ConsumerInner | undefined {
    return this.#consumers.get(group)
  }

  /** Emits an event to every member. */
  emit(event: ClientEvent): void {
    const recipients = new Set([...this.#admins, ...(this.followers?.statuses() ?? [])])
    for (const member of [...this.#producers.values(), ...this.#consumers.values()]) {
      if (member !== this.innerProducer) recipients.add(member.status ?? this.#ownStatus)
    }
    if (recipients.size === 0) recipients.add(this.#ownStatus)
    for (const status of recipients) status.emit(event)
  }

  get #unused(): boolean {
    const own = this.#producers.has(CLIENT_INNER_PRODUCER_GROUP) ? 1 : 0
    return this.#producers.size - own + this.#consumers.size + this.#admins.size === 0 && this.followers === undefined
  }

  async #start(): Promise<void> {
    await this.nameServerApi.nameServers.refresh()
    if (this.#state !== ServiceState.CREATE_JUST) throw notRunning('client instance', this.#state)
    const processor = new ClientRemotingProcessor(this)
    this.remoting.setRequestHandler((address, request) => processor.processRequest(address, request))
    this.remoting.setCloseHandler((address, reason) => this.#closed(address, reason))
    this.remoting.setHealthHandler((address, fault, isSilent) => this.health.note(address, fault, isSilent))
    this.remoting.setFaultHandler(this.report)
    this.#schedule()
    if (this.followers === undefined) this.#producers.set(CLIENT_INNER_PRODUCER_GROUP, this.innerProducer)
    this.#state = ServiceState.RUNNING
  }

  /** Releases all resources, in any state. */
  async #end(state: ServiceState): Promise<void> {
    this.#state = state
    this.#onEnd()
    this.#tasks.stop()
    this.#heartbeats.stop()
    this.masters.stop()
    this.absentMasters.stop()
    this.innerProducer.stop()
    await this.remoting.close()
  }

  /** `#startScheduledTask` */
  #schedule(): void {
    const { pollNameServerInterval, heartbeatBrokerInterval, persistConsumerOffsetInterval } = this.config
    const { nameServers } = this.nameServerApi
    if (nameServers.source.mayChange) {
      this.#tasks.every(FIRST_NAME_SERVERS_MS, NAME_SERVERS_INTERVAL_MS, () => {
        nameServers.refresh().catch((error: unknown) => this.#failed(error, 'finding the name servers'))
      })
    }
    this.#tasks.every(FIRST_ROUTES_MS, pollNameServerInterval, () => {
      this.#topicRoutes.forgetIdle()
      void this.#topicRoutes.refreshAll()
    })
    this.#tasks.every(FIRST_HEARTBEAT_MS, heartbeatBrokerInterval, () => {
      this.routes.cleanOfflineBrokers()
      this.#forgetUnusedRoutes()
      void this.#heartbeats.toAll()
    })
    // Java always waits for the first delay, so a crash in that time would repeat more than one interval's messages.
    const firstOffsetsMs = Math.min(FIRST_OFFSETS_MS, persistConsumerOffsetInterval)
    this.#tasks.every(firstOffsetsMs, persistConsumerOffsetInterval, () => this.#persistAllConsumerOffsets())
    // A generated name is unique. Consumers detect duplicate ids at each rebalance.
    if (this.config.instanceName !== 'DEFAULT') {
      this.#tasks.every(DUPLICATE_ID_INTERVAL_MS, DUPLICATE_ID_INTERVAL_MS, () => void this.#checkDuplicateIds())
    }
  }

  async #checkDuplicateIds(): Promise<void> {
    // All clients are in the inner producer's group, so that list is long and is fetched only until it shows no
    // duplicate. One that starts later checks it itself.
    const isNew = this.#fullChecksLeft-- > 0 || this.#duplicateIds.isUndecided
    const own = [...this.#producers.keys()].find(name => name !== CLIENT_INNER_PRODUCER_GROUP)
    const group = isNew ? CLIENT_INNER_PRODUCER_GROUP : own
    const [address] = this.routes.addresses(true)
    if (group === undefined || address === undefined) return
    try {
      const clientIds = await this.brokerApi.getProducerIdList(address, group, this.waitOptions())
      this.#duplicateIds.check(group, clientIds)
      if (clientIds.filter(id => id === this.clientId).length === 1) this.#fullChecksLeft = 0
    } catch {
      // A failed or refused request is ignored: nothing depends on it.
    }
  }

  #topicRouteService(): TopicRouteService {
    return new TopicRouteService({
      nameServerApi: this.nameServerApi,
      routes: this.routes,
      masters: this.masters,
      absentMasters: this.absentMasters,
      waitOptions: () => this.waitOptions(),
      isAlive: name =>
        this.features.of(this.routes.masterAddress(name) ?? '') !== undefined && !this.isMasterSick(name),
      producers: () => this.#producers.values(),
      consumers: () => (this.followers === undefined ? this.#consumers.values() : [this.followers]),
      changed: (topic, route) => {
        const brokers = route.brokerDatas.map(data => [data.brokerName, data.brokerAddrs.get(MASTER_ID) ?? ''])
        this.emit({ type: 'routeChange', topic, brokers: Object.fromEntries(brokers) as Record<string, string> })
        this.#heartbeats.toNew()
      },
      failed: (error, doing) => this.#failed(error, doing)
    })
  }

  #heartbeatService(): HeartbeatService {
    const { clientId, routes, brokerApi, features, report } = this
    return new HeartbeatService({
      clientId,
      routes,
      brokerApi,
      features,
      report,
      health: this.health,
      v2: this.config.useHeartbeatV2,
      producerGroups: () => [...this.#producers.keys()],
      consumers: () => [...this.#consumers.values()].flatMap(consumer => consumer.consumerData() ?? []),
      waitOptions: () => this.waitOptions(),
      isForeign: address => this.remoting.isForeign(address),
      isRunning: () => this.#state === ServiceState.RUNNING,
      emit: event => this.emit(event),
      reconnected: () => {
        this.absentMasters.searchSoon()
        this.rebalanceImmediately()
        for (const consumer of this.#consumers.values()) consumer.reconnected?.()
      },
      // At the first, second, fourth, eighth ... attempt: the broker may have been removed or moved.
      unreachable: tries => {
        if ((tries & (tries - 1)) === 0) void this.#topicRoutes.refreshAll()
      }
    })
  }

  #failed(error: unknown, doing: string, report = this.report): void {
    if (this.#state === ServiceState.RUNNING) report(toError(error), doing)
  }

  #nameServerResponded(address: string): void {
    if (this.#nameServersConnected.has(address)) return
    this.#nameServersConnected.add(address)
    this.emit({ type: 'connect', peer: 'nameServer', address })
  }

  #closed(address: string, reason: string): void {
    this.features.forget(address)
    this.windows.closed(address)
    this.reads.closed(address)
    if (this.#state !== ServiceState.RUNNING) return
    if (this.#nameServersConnected.delete(address)) {
      this.emit({ type: 'disconnect', peer: 'nameServer', address, reason })
    }
    // Not by the routes: a master that stops may have left them already, and its successor may lack the latest commits.
    if (!this.nameServerApi.nameServers.addresses.includes(address)) {
      for (const consumer of this.#consumers.values()) consumer.disconnected?.(address)
      this.#duplicateIds.connectionLost()
    }
    this.followers?.disconnected(address, reason)
    this.#heartbeats.closed(address, reason)
    this.masters.suspect(address)
  }

  #followMaster(brokerName: string): void {
    const former = this.routes.masterAddress(brokerName)
    if (former !== undefined) {
      // It may be frozen, and would hold sends and pulls until they time out.
      this.remoting.disconnect(former, `it is no longer the master of ${brokerName}`)
      for (const consumer of this.#consumers.values()) consumer.disconnected?.(former)
    }
    this.#topicRoutes.applyMasters()
    const master = this.routes.masterAddress(brokerName)
    if (master !== undefined) void this.#heartbeats.promoted(master)
  }

  #persistAllConsumerOffsets(): void {
    for (const consumer of this.#consumers.values()) consumer.persistConsumerOffset()
  }

  async #doRebalance(): Promise<boolean> {
    const results = await Promise.all([...this.#consumers.values()].map(consumer => consumer.doRebalance()))
    this.#forgetUnusedRoutes()
    return results.every(balanced => balanced)
  }
}

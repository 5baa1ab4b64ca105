import { checkedSignal } from '../../abort-listeners.js'
import type { ClientInstance } from '../../client/client-instance.js'
import type { WaitOptions } from '../../client/name-server-api.js'
import { idleTimeout } from '../../client/idle-timeout.js'
import type { ErrorReporter } from '../../diagnostics.js'
import {
  BrokerError,
  ClientErrorCode,
  InvalidArgumentError,
  NotSupportedError,
  ProtocolError,
  RouteError,
  excerpt,
  quoted
} from '../../errors.js'
import type { Responses } from '../../remoting/bodies.js'
import { type Operation, RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { ExtField, RemotingCommand } from '../../remoting/types.js'
import { parseBody } from '../../route/fast-json.js'
import type { BrokerData, TopicRouteData } from '../../route/topic-route-data.js'
import { MASTER_ID, PermName, byBrokerName, subscribeQueues } from '../../route/topic-route-data.js'
import { retryTopicOf } from '../../message/topics.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { capabilitiesOf } from '../../remoting/capabilities.js'
import { isAnsweredByConsumer } from '../../remoting/old-servers.js'
import { whileMasterMoves } from './moving-master.js'
import { ResponseBody } from './response-body.js'
import {
  AbsentBrokerError,
  type Attendance,
  Roster,
  errorFor,
  isRegistered,
  requireAll,
  withoutReplicas
} from './roster.js'
import { pause, timers } from '../../timers.js'
import type { RuntimeInfo } from '../servers/runtime-info.js'
import { isLogical, realBroker } from '../../route/logical-queues.js'

/** Options of every admin call. */
export interface AdminCallOptions {
  /** Aborts the wait. A request that was already sent still takes effect. */
  readonly signal?: AbortSignal | undefined
}

/** Selects the brokers of a call. */
export interface BrokerChoice extends AdminCallOptions {
  /** All masters of this cluster. @default the only cluster */
  readonly cluster?: string | undefined
  /** Only these brokers, by name or address (`host:port`). */
  readonly brokers?: readonly string[] | undefined
}

/** A broker to send requests to. */
export interface BrokerAt {
  /** Its name, or its address if only that was given. */
  readonly brokerName: string
  /** `host:port` */
  readonly address: string
}

/** The header fields and body of a request. */
export interface RequestParts {
  readonly fields?: Readonly<Record<string, ExtField>>
  /** Sent as JSON, or unchanged if it is a string. */
  readonly body?: unknown
}

/**
 * Which masters a call needs. `'each'` needs every master. `'shared'` is for the topics, groups and users that the replica groups of a
 * node share, so the masters that are up are enough.
 */
export type Reach = 'each' | 'shared'

/** A generated type as the body of a request. JSON leaves out an undefined member, which the server takes for null. */
export type Sent<Body> = Body extends object
  ? { [Key in keyof Body]: Sent<Body[Key]> }
  : Body extends null
    ? null | undefined
    : Body

/** A member of {@link Operation}. */
export type AnyOperation = (typeof Operation)[keyof typeof Operation]

/** A topic's route, and all brokers that have the topic. An absent one has no addresses, and is not in the route. */
export interface Placement {
  readonly route: TopicRouteData | undefined
  readonly brokers: readonly BrokerData[]
  /** All registered brokers, also those without the topic. A proxy lists none. */
  readonly registered: readonly BrokerData[]
}

const ROUTE_POLL_MS = 50
const ADDRESS = /^[^\s;,/@]+:\d{1,5}$/

/** Finds brokers and sends requests for the parts of `Admin`. */
export class AdminRequests {
  /** Passes a failure that ends no call to the client's `onError`. */
  readonly report: ErrorReporter
  readonly #running: () => ClientInstance
  readonly #timeoutMs: number
  readonly #roster = new Roster()
  /** The version in the last response of each server, by address. */
  readonly #versions = new Map<string, number>()

  /** @param running throws if the client is not running */
  constructor(running: () => ClientInstance, timeoutMs: number, report: ErrorReporter) {
    this.report = report
    this.#running = running
    this.#timeoutMs = timeoutMs
  }

  /** The shared client instance. @throws ClientStateError unless the client is running */
  get instance(): ClientInstance {
    return this.#running()
  }

  /** @throws InvalidArgumentError if the signal is not an AbortSignal */
  limits({ signal }: AdminCallOptions): WaitOptions {
    return idleTimeout(this.#timeoutMs, checkedSignal(signal))
  }

  /**
   * Sends a request to a broker or a specific name server.
   *
   * @throws NotSupportedError if the server does not implement the request
   * @throws BrokerError for any other error response; ConnectionError, TimeoutError, AbortedError
   */
  async invoke(
    address: string,
    code: number,
    { fields, body }: RequestParts,
    options: AdminCallOptions
  ): Promise<RemotingCommand> {
    const bytes = body === undefined ? undefined : Buffer.from(typeof body === 'string' ? body : JSON.stringify(body))
    const request = this.instance.brokerApi.invokeWhenAvailable(
      address,
      code,
      { ...fields },
      this.limits(options),
      bytes
    )
    const response = await supported(address, request)
    if (!isAnsweredByConsumer(code)) this.#versions.set(address, response.version)
    return response
  }

  /** As {@link invoke}, for a request of this package's own. It returns the body of the response. */
  async call<Code extends keyof Responses>(
    address: string,
    code: Code,
    request: RequestParts,
    options: AdminCallOptions
  ): Promise<Responses[Code]> {
    const { body } = await this.invoke(address, code, request, options)
    return parseBody(body, `the response of ${address} to request ${code}`)
  }

  /** As {@link invoke}, for an operation that shares its request code. */
  perform(
    address: string,
    operation: AnyOperation,
    request: RequestParts,
    options: AdminCallOptions
  ): Promise<RemotingCommand> {
    return this.invoke(
      address,
      operation.code,
      { ...request, fields: { ...operation.fields, ...request.fields } },
      options
    )
  }

  /**
   * Does something that is safe to repeat on a broker's master, and follows the master if it moves meanwhile. A broker
   * that was given by its address stays the same process.
   */
  onMaster<T>(
    broker: BrokerAt,
    options: AdminCallOptions,
    attempt: (master: BrokerAt, isRepeat: boolean) => Promise<T>
  ): Promise<T> {
    return whileMasterMoves(this.limits(options), async isRepeat =>
      attempt(isRepeat ? await this.broker(broker.brokerName, options) : broker, isRepeat)
    )
  }

  /** As {@link invoke}, for a request that is safe to repeat; see {@link onMaster}. */
  invokeMaster(
    broker: BrokerAt,
    code: number,
    request: RequestParts,
    options: AdminCallOptions
  ): Promise<RemotingCommand> {
    return this.onMaster(broker, options, ({ address }) => this.invoke(address, code, request, options))
  }

  /**
   * Refuses settings that a 4.x broker would accept and ignore. Call it after a request to each of the brokers.
   *
   * @throws NotSupportedError
   */
  require5x(brokers: readonly BrokerAt[], feature: string): void {
    const old = brokers.find(({ address }) => !capabilitiesOf(this.#versions.get(address) ?? 0).hasAttributes)
    if (old !== undefined)
      throw new NotSupportedError(`broker ${old.brokerName} is older than 5.0 and has no ${feature}`)
  }

  /** Sends a request to any one name server. @throws as {@link invoke}, and RouteError if none responds */
  async invokeNameServer(
    code: number,
    fields: Record<string, string>,
    options: AdminCallOptions
  ): Promise<RemotingCommand> {
    return supported('the name server', this.instance.nameServerApi.invoke(code, fields, this.limits(options)))
  }

  /** Sends a request to every name server, because they do not replicate. */
  async invokeAllNameServers(
    code: number,
    request: RequestParts,
    options: AdminCallOptions
  ): Promise<RemotingCommand[]> {
    return Promise.all(this.nameServers.map(address => this.invoke(address, code, request, options)))
  }

  /** The name servers, `host:port`. */
  get nameServers(): readonly string[] {
    return this.instance.nameServerApi.nameServers.addresses
  }

  /** The registered brokers, and the absent ones. @param topic leaves out absent ones that did not have it */
  async attendance(options: AdminCallOptions, topic?: string): Promise<Attendance> {
    const fields = { withDepartures: 'true', ...(topic !== undefined && { topic }) }
    const { body } = await this.invokeNameServer(RequestCode.GET_BROKER_CLUSTER_INFO, fields, options)
    const attendance = this.#roster.take(body)
    const names = attendance.registered.flatMap(({ brokerName, brokerAddrs }) =>
      Array.from(brokerAddrs.values(), address => [address, brokerName] as const)
    )
    this.instance.remoting.setBrokerNames(new Map(names))
    return attendance
  }

  /** Stops counting a broker as absent only because this client has seen it. */
  forgetBroker(brokerName: string): void {
    this.#roster.forget(brokerName)
  }

  /** The registered brokers, with the addresses of masters and slaves. An answer needs {@link expected} instead. */
  async allBrokers(options: AdminCallOptions): Promise<BrokerData[]> {
    return (await this.expected(options)).filter(isRegistered)
  }

  /** The brokers of all clusters, sorted by name. An absent one has no addresses. */
  async expected(options: AdminCallOptions): Promise<BrokerData[]> {
    const { registered, absent } = await this.instance.masters.withMasters(
      () => this.attendance(options),
      found => found.registered,
      this.limits(options)
    )
    return [...registered, ...absent.map(withoutReplicas)].sort(byBrokerName)
  }

  /** The brokers of a cluster or of all, with or without a master. @throws RouteError if one is absent */
  async everyBroker(
    options: AdminCallOptions & { readonly cluster?: string | undefined }
  ): Promise<readonly BrokerData[]> {
    const brokers = await this.expected(options)
    return this.#require(
      brokers.filter(({ cluster }) => cluster === (options.cluster ?? cluster)),
      isRegistered
    )
  }

  /**
   * The selected brokers; for a cluster, its masters.
   *
   * @throws RouteError if a cluster or broker does not exist or has no master, InvalidArgumentError if the cluster is ambiguous
   */
  async chosen(choice: BrokerChoice, reach: Reach = 'each'): Promise<BrokerAt[]> {
    if (choice.brokers !== undefined) return Promise.all(choice.brokers.map(broker => this.broker(broker, choice)))
    return this.mastersAmong(await this.cluster(choice), reach, choice)
  }

  /** The masters of these brokers. @throws RouteError if one that the call needs has none */
  async mastersAmong(brokers: readonly BrokerData[], reach: Reach, options: AdminCallOptions): Promise<BrokerAt[]> {
    const led = brokers.filter(hasMaster)
    const mayBeCovered = reach === 'shared' && led.length < brokers.length
    // A broker that does not respond shares nothing, and the missing master is the error to report.
    const sharing = await Promise.all(
      (mayBeCovered ? led : []).map(broker => this.replicaGroupsOf(masterOf(broker).address, options).catch(() => []))
    )
    const needed = brokers.filter(broker => hasMaster(broker) || !sharing.flat().includes(broker.brokerName))
    return this.#require(needed, hasMaster).map(masterOf)
  }

  #require(needed: readonly BrokerData[], canServe: (broker: BrokerData) => boolean): readonly BrokerData[] {
    return requireAll(needed, canServe, broker =>
      anyOf(broker).some(({ address }) => this.instance.health.isSick(address))
    )
  }

  /** A broker's runtime information. */
  async runtimeOf(address: string, options: AdminCallOptions): Promise<RuntimeInfo> {
    const { body } = await this.invoke(address, RequestCode.GET_BROKER_RUNTIME_INFO, {}, options)
    return ResponseBody.parse('the runtime information', body).textEntries('table')
  }

  /** The names of the brokers in a broker's process, which share their topics and groups. Empty for Apache's. */
  async replicaGroupsOf(address: string, options: AdminCallOptions): Promise<string[]> {
    return (await this.runtimeOf(address, options)).replicaGroups?.split(';') ?? []
  }

  /** The brokers of the chosen cluster, also those that are absent or have no master. @throws as {@link chosen} */
  async cluster(choice: BrokerChoice): Promise<BrokerData[]> {
    const brokers = await this.expected(choice)
    // The last broker of another cluster may have left for good, which must not make every call ambiguous.
    const telling = brokers.some(isRegistered) ? brokers.filter(isRegistered) : brokers
    const clusters = [...new Set(telling.map(({ cluster }) => cluster))]
    const { cluster = clusters[0] } = choice
    if (choice.cluster === undefined && clusters.length > 1) {
      throw new InvalidArgumentError(`there are several clusters (${clusters.join(', ')}); name one of them`)
    }
    const found = brokers.filter(each => each.cluster === cluster)
    if (found.length > 0) return found
    const known = clusters.length === 0 ? 'no broker is registered' : `the clusters are ${clusters.join(', ')}`
    throw new RouteError(
      cluster === undefined ? known : `no master of a cluster ${quoted(cluster)} is registered; ${known}`
    )
  }

  /** The selected brokers, or the masters of all clusters. @throws as {@link chosen} */
  async chosenOrAll(choice: BrokerChoice, reach: Reach = 'each'): Promise<BrokerAt[]> {
    if (isChosen(choice)) return this.chosen(choice, reach)
    return this.mastersAmong(await this.expected(choice), reach, choice)
  }

  /**
   * As {@link chosenOrAll}, for lists of names: a slave adds what it knows while its master is down. Its copy can be a minute
   * old, or still empty, so at least one master has to be up.
   */
  async chosenForListing(choice: BrokerChoice): Promise<BrokerAt[]> {
    if (choice.brokers !== undefined) return this.chosen(choice)
    const brokers = await (choice.cluster === undefined ? this.expected(choice) : this.cluster(choice))
    return this.#require(brokers, brokers.some(hasMaster) ? isRegistered : hasMaster).flatMap(anyOf)
  }

  /**
   * A broker by its name (its master) or its address.
   *
   * @throws RouteError when no name server knows that name
   */
  async broker(given: string, options: AdminCallOptions): Promise<BrokerAt> {
    if (typeof given !== 'string')
      throw new InvalidArgumentError(`a broker must be its name or address, not ${quoted(given)}`)
    if (ADDRESS.test(given)) return { brokerName: given, address: given }
    const brokers = await this.expected(options)
    const found = brokers.find(each => each.brokerName === given)
    if (found !== undefined) return masterOf(found)
    throw new RouteError(
      `no master of a broker ${quoted(given)} is registered; registered brokers: ${
        brokers
          .filter(isRegistered)
          .map(each => each.brokerName)
          .join(', ') || 'none'
      }`,
      { clientErrorCode: ClientErrorCode.BROKER_NOT_EXIST_EXCEPTION }
    )
  }

  /** @throws RouteError if the topic does not exist, or a broker that has it is absent */
  async route(topic: string, options: AdminCallOptions): Promise<TopicRouteData> {
    return this.#wholeRoute(await this.#placeExisting(topic, options))!
  }

  /**
   * As {@link route}, and undefined if the name servers have none. It asks no broker, so it may miss a topic that has
   * just been created.
   */
  async listedRoute(topic: string, options: AdminCallOptions): Promise<TopicRouteData | undefined> {
    return this.#wholeRoute(await this.place(topic, options))
  }

  #wholeRoute({ route, brokers }: Placement): TopicRouteData | undefined {
    const asked = new Set(this.#require(brokers, isRegistered).map(({ brokerName }) => brokerName))
    const isAsked = ({ brokerName }: { brokerName: string }): boolean => asked.has(brokerName)
    return (
      route && {
        ...route,
        brokerDatas: route.brokerDatas.filter(isAsked),
        queueDatas: route.queueDatas.filter(isAsked)
      }
    )
  }

  /** Where the name servers say that a topic is. It requires no broker to be there. */
  async place(topic: string, options: AdminCallOptions): Promise<Placement> {
    const { instance } = this
    const limits = this.limits(options)
    // In this order: a broker that returns in between is in the route, and our route reports one that leaves.
    const [attendance, route] = await Promise.all([
      unlessRefused(this.attendance(options, topic)),
      instance.fetchRouteWithMasters(topic, limits)
    ])
    const { registered = [], absent = [], retired, onlySeen } = attendance ?? {}
    const brokers = new Map(route?.brokerDatas.map(broker => [broker.brokerName, broker]))
    const clusters = new Set(route?.brokerDatas.map(({ cluster }) => cluster))
    for (const broker of absent) {
      // Name servers often serve many clusters, and few topics span them.
      const isElsewhere = route !== undefined && onlySeen!.has(broker.brokerName) && !clusters.has(broker.cluster)
      if (!isElsewhere) brokers.getOrInsert(broker.brokerName, withoutReplicas(broker))
    }
    for (const { brokerName } of route?.absent?.map(({ queues }) => queues) ?? [])
      if (!retired?.has(brokerName)) brokers.getOrInsert(brokerName, withoutReplicas({ brokerName, cluster: '' }))
    // With `enableSlaveActingMaster` a route lists a slave as the master of read-only queues. The cluster information
    // has the real ids (`namesrv/routeinfo/RouteInfoManager.java#pickupTopicRouteData`).
    const mayBeActing = route?.queueDatas.some(({ perm }) => (perm & PermName.WRITE) === 0) === true
    for (const broker of mayBeActing ? registered : [])
      if (route!.brokerDatas.some(each => each.brokerName === broker.brokerName)) brokers.set(broker.brokerName, broker)
    return { route, brokers: [...brokers.values()].sort(byBrokerName), registered }
  }

  /**
   * Routes follow the brokers with a delay, so a topic is missing only if the masters say so too.
   *
   * @returns at least one broker. Without a route, all of them are absent
   */
  async #placeExisting(topic: string, options: AdminCallOptions): Promise<Placement> {
    const deadlineMs = timers.now() + this.#timeoutMs
    for (;;) {
      const placement = await this.place(topic, options)
      if (placement.brokers.length > 0) return placement
      const masters = this.#require(placement.registered.filter(hasMaster), hasMaster).map(masterOf)
      const request = { fields: { topic } }
      const configs = await Promise.all(
        masters.map(({ address }) =>
          unlessRefused(this.invoke(address, RequestCode.GET_TOPIC_CONFIG, request, options))
        )
      )
      const having = masters.find((_master, at) => configs[at] !== undefined)
      if (having === undefined) throw noSuchTopic(topic)
      if (timers.now() >= deadlineMs) {
        throw new RouteError(
          `broker ${having.brokerName} has topic ${topic}, but the name servers have no route for it yet; try again, or run rocketmq-native doctor`
        )
      }
      await pause(ROUTE_POLL_MS)
    }
  }

  /**
   * One address of each running broker of a topic, a slave's while the master is down: for requests about connected
   * clients, of which an absent broker has none. Sick ones come last, because the first response is often enough.
   */
  async brokersOf(topic: string, options: AdminCallOptions): Promise<BrokerAt[]> {
    return this.#healthyFirst((await this.#placeExisting(topic, options)).brokers)
  }

  #healthyFirst(brokers: readonly BrokerData[]): BrokerAt[] {
    const running = brokers.some(isRegistered) ? brokers.filter(isRegistered) : brokers
    const all = this.#require(running, isRegistered).flatMap(anyOf)
    return [...new Set([...this.instance.health.preferred(all), ...all])]
  }

  /** The masters of a topic: for changes and offsets. @throws RouteError when the topic is unknown, or a master is down */
  async mastersOf(topic: string, options: AdminCallOptions, reach: Reach = 'each'): Promise<BrokerAt[]> {
    return this.mastersAmong((await this.#placeExisting(topic, options)).brokers, reach, options)
  }

  /** Whether a queue can be read. @throws RouteError if its topic does not exist, or its own broker is absent */
  async hasQueue({ topic, brokerName, key }: MessageQueue, options: AdminCallOptions): Promise<boolean> {
    const { route, brokers } = await this.#placeExisting(topic, options)
    const absent = brokers.filter(broker => !isRegistered(broker) && (!route || broker.brokerName === brokerName))
    if (absent.length > 0) throw errorFor(absent)
    return subscribeQueues(topic, route!).some(queue => queue.key === key)
  }

  /** The address of a queue's master. It is not cached: after a failover the old address is a slave's. @throws RouteError */
  async masterAddress(queue: MessageQueue, options: AdminCallOptions): Promise<string> {
    const { route, brokers } = await this.#placeExisting(queue.topic, options)
    if (route === undefined) throw errorFor(brokers)
    const name = isLogical(queue.brokerName) ? realBroker(route.logicalQueues, queue) : queue.brokerName
    const broker = brokers.find(({ brokerName }) => brokerName === name)
    if (broker === undefined) throw this.instance.brokerNotExist(name)
    return masterOf(broker).address
  }

  /** As {@link brokersOf}, for the brokers that a group has used. */
  async brokersOfGroup(group: string, options: AdminCallOptions): Promise<BrokerAt[]> {
    return orIfUnsupported(
      this.#usedBy(group, options).then(brokers => this.#healthyFirst(brokers)),
      // A proxy lists no brokers, and knows the members itself.
      async () => this.nameServers.map(address => ({ brokerName: address, address }))
    )
  }

  /** As {@link mastersOf}, for the brokers that a group has used. */
  async mastersOfGroup(group: string, options: AdminCallOptions): Promise<BrokerAt[]> {
    return this.mastersAmong(await this.#usedBy(group, options), 'each', options)
  }

  /** The brokers with the group's retry topic; all if no running broker has it. */
  async #usedBy(group: string, options: AdminCallOptions): Promise<readonly BrokerData[]> {
    const { route, brokers } = await this.place(retryTopicOf(group), options)
    return route === undefined ? this.expected(options) : brokers
  }
}

/** The error for a topic that no broker has. */
export function noSuchTopic(topic: string): RouteError {
  return new RouteError(`topic ${excerpt(topic)} does not exist: the name servers have no route for it`, {
    clientErrorCode: ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION,
    reason: 'notFound'
  })
}

/** The result of a request, or that of `fallback` if the server does not know the request. */
export async function orIfUnsupported<T>(request: Promise<T>, fallback: () => Promise<T>): Promise<T> {
  try {
    return await request
  } catch (error) {
    if (error instanceof NotSupportedError) return fallback()
    throw error
  }
}

/** For details that need further requests and permissions: one that is refused stays unknown, and does not hide the rest. */
export async function unlessRefused<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request
  } catch (error) {
    if (error instanceof AbsentBrokerError) throw error
    if ([BrokerError, NotSupportedError, ProtocolError, RouteError].some(kind => error instanceof kind))
      return undefined
    throw error
  }
}

/** Whether brokers or a cluster are named. */
export function isChosen({ brokers, cluster }: BrokerChoice): boolean {
  return brokers !== undefined || cluster !== undefined
}

/** Whether an error is a broker's response with one of these codes. */
export function hasResponseCode(error: unknown, ...codes: number[]): boolean {
  return error instanceof BrokerError && codes.includes(error.responseCode)
}

async function supported(who: string, response: Promise<RemotingCommand>): Promise<RemotingCommand> {
  try {
    return await response
  } catch (error) {
    if (!hasResponseCode(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) throw error
    const { requestCode } = error as BrokerError
    const name = Object.entries(RequestCode).find(([, code]) => code === requestCode)?.[0]
    throw new NotSupportedError(
      `${who} does not support request ${requestCode} (${name}): it is too old, or it is a proxy, which does not forward admin requests`,
      { cause: error }
    )
  }
}

function hasMaster({ brokerAddrs }: BrokerData): boolean {
  return brokerAddrs.has(MASTER_ID)
}

function masterOf(broker: BrokerData): BrokerAt {
  const address = broker.brokerAddrs.get(MASTER_ID)
  if (address === undefined) throw errorFor([broker])
  return { brokerName: broker.brokerName, address }
}

function anyOf(data: BrokerData): BrokerAt[] {
  if (hasMaster(data)) return [masterOf(data)]
  return Array.from(data.brokerAddrs.values(), address => ({ brokerName: data.brokerName, address })).slice(0, 1)
}

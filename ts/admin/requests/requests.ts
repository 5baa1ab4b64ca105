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
import { MASTER_ID, PermName, parseClusterInfo } from '../../route/topic-route-data.js'
import { retryTopicOf } from '../../message/topics.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { capabilitiesOf } from '../../remoting/capabilities.js'
import { isAnsweredByConsumer } from '../../remoting/old-servers.js'
import { whileMasterMoves } from './moving-master.js'
import { ResponseBody } from './response-body.js'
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

const ADDRESS = /^[^\s;,/@]+:\d{1,5}$/

/** Finds brokers and sends requests for the parts of `Admin`. */
export class AdminRequests {
  /** Passes a failure that ends no call to the client's `onError`. */
  readonly report: ErrorReporter
  readonly #running: () => ClientInstance
  readonly #timeoutMs: number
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

  /** All brokers, with the addresses of masters and slaves. */
  async allBrokers(options: AdminCallOptions): Promise<BrokerData[]> {
    const lookUp = async (): Promise<BrokerData[]> =>
      parseClusterInfo((await this.invokeNameServer(RequestCode.GET_BROKER_CLUSTER_INFO, {}, options)).body)
    return this.instance.masters.withMasters(lookUp, brokers => brokers, this.limits(options))
  }

  /**
   * The selected brokers; for a cluster, its masters.
   *
   * @throws RouteError if a cluster or broker does not exist or has no master, InvalidArgumentError if the cluster is ambiguous
   */
  async chosen(choice: BrokerChoice, reach: Reach = 'each'): Promise<BrokerAt[]> {
    if (choice.brokers !== undefined) return Promise.all(choice.brokers.map(broker => this.broker(broker, choice)))
    return this.#masters(await this.cluster(choice), reach, choice)
  }

  /** One of the selected brokers, a healthy one if possible, for what they all know. @throws as {@link chosen} */
  async anyChosen(choice: BrokerChoice): Promise<BrokerAt> {
    const brokers = await this.chosen(choice, 'shared')
    return this.instance.health.preferred(brokers)[0]!
  }

  async #masters(brokers: readonly BrokerData[], reach: Reach, options: AdminCallOptions): Promise<BrokerAt[]> {
    const led = brokers.filter(({ brokerAddrs }) => brokerAddrs.has(MASTER_ID)).map(requireMaster)
    if (reach === 'each' || led.length === 0 || led.length === brokers.length) return brokers.map(requireMaster)
    // A broker that does not respond shares nothing, and the missing master is the error to report.
    const sharing = await Promise.all(led.map(({ address }) => this.replicaGroupsOf(address, options).catch(() => [])))
    const isCovered = ({ brokerName, brokerAddrs }: BrokerData): boolean =>
      !brokerAddrs.has(MASTER_ID) && sharing.flat().includes(brokerName)
    return brokers.filter(broker => !isCovered(broker)).map(requireMaster)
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

  /** The brokers of the chosen cluster, also those without a master. @throws as {@link chosen} */
  async cluster(choice: BrokerChoice): Promise<BrokerData[]> {
    const brokers = await this.allBrokers(choice)
    const clusters = [...new Set(brokers.map(({ cluster }) => cluster))]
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
    return this.#masters(await this.allBrokers(choice), reach, choice)
  }

  /**
   * As {@link chosenOrAll}, for lists of names: a slave adds what it knows while its master is down. Its copy can be a minute
   * old, or still empty, so at least one master has to be up.
   */
  async chosenForListing(choice: BrokerChoice): Promise<BrokerAt[]> {
    if (choice.brokers !== undefined) return this.chosen(choice)
    const brokers = await (choice.cluster === undefined ? this.allBrokers(choice) : this.cluster(choice))
    return brokers.some(({ brokerAddrs }) => brokerAddrs.has(MASTER_ID))
      ? brokers.flatMap(anyOf)
      : brokers.map(requireMaster)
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
    const brokers = await this.allBrokers(options)
    const found = brokers.find(each => each.brokerName === given)
    if (found !== undefined) return requireMaster(found)
    throw new RouteError(
      `no master of a broker ${quoted(given)} is registered; registered brokers: ${brokers.map(each => each.brokerName).join(', ') || 'none'}`,
      { clientErrorCode: ClientErrorCode.BROKER_NOT_EXIST_EXCEPTION }
    )
  }

  /** @throws RouteError when no name server knows the topic */
  async route(topic: string, options: AdminCallOptions): Promise<TopicRouteData> {
    const route = await this.instance.fetchRouteWithMasters(topic, this.limits(options))
    if (route !== undefined) return route
    throw new RouteError(`topic ${excerpt(topic)} does not exist: the name servers have no route for it`, {
      clientErrorCode: ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION,
      reason: 'notFound'
    })
  }

  /**
   * One address of each broker of a topic, a slave's while the master is down: for requests about connected clients.
   * Sick ones come last, because the first response is often enough.
   */
  async brokersOf(topic: string, options: AdminCallOptions): Promise<BrokerAt[]> {
    return this.#healthyFirst((await this.route(topic, options)).brokerDatas)
  }

  #healthyFirst(brokers: readonly BrokerData[]): BrokerAt[] {
    const all = brokers.flatMap(anyOf)
    return [...new Set([...this.instance.health.preferred(all), ...all])]
  }

  /** The masters of a topic: for changes and offsets. @throws RouteError when the topic is unknown, or a master is down */
  async mastersOf(topic: string, options: AdminCallOptions, reach: Reach = 'each'): Promise<BrokerAt[]> {
    return this.#masters(await this.#brokersIn(await this.route(topic, options), options), reach, options)
  }

  /** The address of a queue's master. It is not cached: after a failover the old address is a slave's. @throws RouteError */
  async masterAddress(queue: MessageQueue, options: AdminCallOptions): Promise<string> {
    const route = await this.route(queue.topic, options)
    const name = isLogical(queue.brokerName) ? realBroker(route.logicalQueues, queue) : queue.brokerName
    const broker = (await this.#brokersIn(route, options)).find(({ brokerName }) => brokerName === name)
    if (broker === undefined) throw this.instance.brokerNotExist(name)
    return requireMaster(broker).address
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
    return (await this.#usedBy(group, options)).map(requireMaster)
  }

  /** The brokers with the group's retry topic; all if it has none. */
  async #usedBy(group: string, options: AdminCallOptions): Promise<readonly BrokerData[]> {
    const route = await this.instance.fetchRouteWithMasters(retryTopicOf(group), this.limits(options))
    return route === undefined ? this.allBrokers(options) : this.#brokersIn(route, options)
  }

  /**
   * With `enableSlaveActingMaster` a route lists a slave as the master of read-only queues. The cluster information has the
   * real ids (`namesrv/routeinfo/RouteInfoManager.java#pickupTopicRouteData`).
   */
  async #brokersIn(
    { brokerDatas, queueDatas }: TopicRouteData,
    options: AdminCallOptions
  ): Promise<readonly BrokerData[]> {
    if (queueDatas.every(({ perm }) => (perm & PermName.WRITE) !== 0)) return brokerDatas
    const registered = await orIfUnsupported(this.allBrokers(options), async () => [])
    return brokerDatas.map(data => registered.find(({ brokerName }) => brokerName === data.brokerName) ?? data)
  }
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

function requireMaster({ brokerName, brokerAddrs }: BrokerData): BrokerAt {
  const address = brokerAddrs.get(MASTER_ID)
  if (address !== undefined) return { brokerName, address }
  throw new RouteError(
    `broker ${brokerName} has no master, and its slave may be out of date: start the master, or choose other brokers`,
    { clientErrorCode: ClientErrorCode.BROKER_NOT_EXIST_EXCEPTION }
  )
}

function anyOf(data: BrokerData): BrokerAt[] {
  if (data.brokerAddrs.has(MASTER_ID)) return [requireMaster(data)]
  return Array.from(data.brokerAddrs.values(), address => ({ brokerName: data.brokerName, address })).slice(0, 1)
}

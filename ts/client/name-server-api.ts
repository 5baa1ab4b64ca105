import {
  AbortedError,
  BrokerError,
  ClientErrorCode,
  ConnectionError,
  ProtocolError,
  RouteError,
  TimeoutError,
  doctorHint,
  toError
} from '../errors.js'
import { asArgument } from '../format.js'
import { DEFAULT_TOPIC } from '../message/topics.js'
import type { RemotingCommand } from '../remoting/types.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import type { TopicRouteData } from '../route/topic-route-data.js'
import { hasMaster, parseTopicRouteData } from '../route/topic-route-data.js'
import { abortable } from '../abort-listeners.js'
import { NameServerViews, type RegisteredBrokers, brokersIn } from './name-server-views.js'
import type { NameServers } from './name-servers.js'
import type { Remoting } from './remoting.js'

/** The requests that list what brokers have registered. */
const LISTS: ReadonlySet<number> = new Set([
  RequestCode.GET_BROKER_CLUSTER_INFO,
  RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER,
  RequestCode.GET_TOPICS_BY_CLUSTER,
  RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_NS
])

/** A route is at hand already, so a name server that hangs must not hold it up for long. */
const SECOND_OPINION_MS = 1_000

/** A timeout and an abort signal. */
export interface WaitOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

/** A response, and the server that sent it. */
interface AddressedResponse {
  readonly address: string
  readonly response: RemotingCommand
}

/**
 * Requests to name servers. One server is used until it is unreachable or turns out to be a broker, then the next in
 * the list. The timeout is divided among the remaining servers, so that one that hangs does not use it up and fail the
 * waiting send. A server is believed only if no other knows more brokers.
 */
export class NameServerApi {
  /** The servers, and the one in use. */
  readonly nameServers: NameServers
  readonly #remoting: Remoting
  readonly #views: NameServerViews
  readonly #onResponse: (address: string) => void

  /** @param onResponse called with the address of the server that responded */
  constructor(remoting: Remoting, nameServers: NameServers, onResponse: (address: string) => void = () => undefined) {
    this.#remoting = remoting
    this.#views = new NameServerViews(remoting)
    this.nameServers = nameServers
    this.#onResponse = onResponse
  }

  /**
   * The route of a topic; undefined when the name server does not know the topic.
   *
   * @param isKnown whether the caller compares it with an earlier route. Sends wait for such a lookup after a failure,
   *   so it asks other name servers only if it finds no route
   * @throws RouteError when no name server responds, or one refuses access
   * @throws BrokerError when one responds with another error
   * @throws ProtocolError if the route is malformed
   */
  async getTopicRoute(topic: string, options: WaitOptions, isKnown = false): Promise<TopicRouteData | undefined> {
    const code = RequestCode.GET_ROUTEINFO_BY_TOPIC
    // Our name server sends a notification when an unknown topic appears (`TopicRouteService.refreshIfUsed`); Apache's
    // ignores the field.
    const fields = { topic, tellWhenKnown: 'true' }
    const quick = isKnown ? await this.#invokeAny(code, fields, options) : undefined
    const isDenied = quick?.response.code === ResponseCode.TOPIC_NOT_EXIST && this.nameServers.addresses.length > 1
    const { address, response } = quick && !isDenied ? quick : await this.#invokeFullest(code, fields, options)
    if (response.code === ResponseCode.TOPIC_NOT_EXIST) return undefined
    if (response.code === ResponseCode.SUCCESS) return readRoute(topic, address, response.body)
    const error = new BrokerError(response.code, response.remark, address, code, response.extFields)
    if (response.code !== ResponseCode.NO_PERMISSION) throw error
    throw new RouteError(
      `no route info of topic ${topic}: name server ${address} refuses access (${response.remark ?? 'no remark'}); ` +
        'check the client credentials and their permissions on the topic',
      { cause: error }
    )
  }

  /**
   * The route of another name server that has the masters of all these brokers, if there is one. That server is used
   * from then on. Never rejects.
   */
  async findRouteWith(topic: string, brokerNames: readonly string[]): Promise<TopicRouteData | undefined> {
    const { addresses, chosen } = this.nameServers
    const request = { code: RequestCode.GET_ROUTEINFO_BY_TOPIC, extFields: { topic } }
    const ask = async (address: string): Promise<{ address: string; route: TopicRouteData }> => {
      const { code, body } = await this.#remoting.invoke(address, request, { timeoutMs: SECOND_OPINION_MS })
      const route = code === ResponseCode.SUCCESS ? parseTopicRouteData(body) : undefined
      if (route !== undefined && brokerNames.every(name => hasMaster(route, name))) return { address, route }
      throw new RouteError(`${address} lacks them too`)
    }
    const found = await Promise.any(addresses.filter(address => address !== chosen).map(ask)).catch(() => undefined)
    if (found !== undefined) this.nameServers.prefer(found.address)
    return found?.route
  }

  /** Set if no server responded in the last round. */
  #outage: RouteError | undefined

  /** Whether no broker is registered; false when the name server gives no result. Never rejects. */
  async knowsNoBroker(options: WaitOptions): Promise<boolean> {
    return (await this.registeredBrokers(options))?.count === 0
  }

  /** Undefined when the name server gives no result, as a proxy does. Never rejects. */
  async registeredBrokers(options: WaitOptions): Promise<RegisteredBrokers | undefined> {
    try {
      const { response } = await this.#invokeFullest(RequestCode.GET_BROKER_CLUSTER_INFO, {}, options)
      return brokersIn(response)
    } catch {
      return undefined
    }
  }

  /** The error, with its causes, while no server responds; undefined if the last one queried did. */
  get outage(): RouteError | undefined {
    return this.#outage
  }

  /** Describes the pending request and a remedy, for the message of a timeout error. */
  get awaited(): string {
    if (this.#outage !== undefined) return this.#outage.message
    const { addresses, chosen } = this.nameServers
    const waiting = chosen === undefined ? '' : `; waiting for ${chosen}`
    return `no name server has responded yet (${addresses.join(', ')}${waiting}); ${this.#advice}`
  }

  /**
   * Sends a request that any one server can serve.
   *
   * @throws RouteError when no name server responds, BrokerError for any unsuccessful response
   */
  async invoke(code: number, extFields: Record<string, string>, options: WaitOptions): Promise<RemotingCommand> {
    const { address, response } = await (LISTS.has(code)
      ? this.#invokeFullest(code, extFields, options)
      : this.#invokeAny(code, extFields, options))
    if (response.code !== ResponseCode.SUCCESS)
      throw new BrokerError(response.code, response.remark, address, code, response.extFields)
    return response
  }

  /** Whether a server handles route requests. Name servers and proxies do, brokers do not. */
  async servesRoutes(address: string, options: WaitOptions): Promise<boolean> {
    const request = { code: RequestCode.GET_ROUTEINFO_BY_TOPIC, extFields: { topic: DEFAULT_TOPIC } }
    return (await this.#remoting.invoke(address, request, options)).code !== ResponseCode.REQUEST_CODE_NOT_SUPPORTED
  }

  /** Repeats a request on another server if that knows more brokers than the one that has responded. */
  async #invokeFullest(
    code: number,
    extFields: Record<string, string>,
    options: WaitOptions
  ): Promise<AddressedResponse> {
    const deadlineMs = Date.now() + options.timeoutMs
    const remainingMs = (): number => Math.max(deadlineMs - Date.now(), 1)
    this.#views.refresh(this.nameServers.addresses, options.timeoutMs)
    const first = await this.#invokeAny(code, extFields, options)
    // The repeated request and the caller need time too.
    const search = this.#views.findFuller(first.address, Math.ceil(remainingMs() / 3))
    const replacement = await abortable('the request to a name server', search, options.signal)
    if (replacement === undefined) return first
    this.nameServers.prefer(replacement)
    return this.#invokeAny(code, extFields, { ...options, timeoutMs: remainingMs() })
  }

  /** Tries each server in turn. If none responds, refreshes the list and tries any new ones. */
  async #invokeAny(code: number, extFields: Record<string, string>, options: WaitOptions): Promise<AddressedResponse> {
    const failures = new Map<string, Error>()
    const first = await this.#tryEach(code, extFields, options, failures)
    if (first !== undefined) return first
    if (await this.nameServers.refreshAfterFailure()) {
      const second = await this.#tryEach(code, extFields, options, failures)
      if (second !== undefined) return second
    }
    throw this.#unreachable(failures)
  }

  async #tryEach(
    code: number,
    extFields: Record<string, string>,
    options: WaitOptions,
    failures: Map<string, Error>
  ): Promise<AddressedResponse | undefined> {
    const deadlineMs = Date.now() + options.timeoutMs
    for (let tries = this.nameServers.addresses.length; tries > 0; tries--) {
      const address = this.nameServers.choose()
      if (address === undefined) return undefined
      if (failures.has(address)) {
        this.nameServers.failed(address)
        continue
      }
      const timeoutMs = Math.max(Math.ceil((deadlineMs - Date.now()) / tries), 1)
      try {
        const response = await this.#remoting.invoke(address, { code, extFields }, { ...options, timeoutMs })
        const isBroker =
          response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED &&
          (code === RequestCode.GET_ROUTEINFO_BY_TOPIC ||
            !(await this.servesRoutes(address, { ...options, timeoutMs })))
        if (!isBroker) {
          this.#onResponse(address)
          this.#outage = undefined
          return { address, response }
        }
        failures.set(address, new BrokerError(response.code, response.remark, address, code, response.extFields))
        this.nameServers.failed(address)
      } catch (error) {
        if (!(error instanceof ConnectionError || error instanceof TimeoutError)) throw error
        if (options.signal?.aborted === true) throw new AbortedError('the request to a name server', options.signal)
        failures.set(address, error)
        this.nameServers.failed(address)
      }
    }
    return undefined
  }

  #unreachable(failures: ReadonlyMap<string, Error>): RouteError {
    const reasons = [...failures].map(([address, error]) => `${address}: ${reasonOf(error)}`).join('; ')
    const errors = [...failures.values()]
    const text = `no name server responds (${reasons === '' ? 'none is known' : reasons}); ${this.#advice}`
    const error = new RouteError(text, {
      cause: errors.at(-1),
      clientErrorCode: ClientErrorCode.NO_NAME_SERVER_EXCEPTION,
      outage: errors.length === 0 || errors.some(each => !(each instanceof BrokerError))
    })
    if (reasons !== '') this.#outage = error
    return error
  }

  get #advice(): string {
    const { description } = this.nameServers.source
    return `their addresses are from ${description}: check that they are correct and that the servers are running${doctorHint()}`
  }
}

/** A server that does not support route requests is not a name server. */
function reasonOf(error: Error): string {
  return error instanceof BrokerError
    ? 'this is a broker, not a name server; use the address of the name server that it registers with, which is ' +
        'namesrvAddr in its broker.conf and has port 9876 by default'
    : error.message
}

function readRoute(topic: string, address: string, body: Buffer): TopicRouteData {
  try {
    return parseTopicRouteData(body)
  } catch (error) {
    throw new ProtocolError(
      `name server ${address} returned no usable route for topic ${topic}: ${toError(error).message}; check that it is a name ` +
        `server, and what brokers have registered for the topic (mqadmin topicRoute -n ${address} -t ${asArgument(topic)})`,
      { cause: error }
    )
  }
}

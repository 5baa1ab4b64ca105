import { NotSupportedError, toError } from '../../errors.js'
import { ResponseCode, RequestCode } from '../../remoting/request-code.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { parseClusterInfo } from '../../route/topic-route-data.js'
import { ResponseBody } from '../requests/response-body.js'
import { changeSettings, parseProperties } from '../requests/properties.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'

/** The address is a proxy's: it serves routes, but knows no cluster. */
export class ProxyAddressError extends NotSupportedError {}

/** Name servers; `admin.nameServers`. They do not replicate, so every change is sent to each of them. */
export class NameServerAdmin {
  readonly #requests: AdminRequests

  constructor(requests: AdminRequests) {
    this.#requests = requests
  }

  /** Their addresses, `host:port`. @throws ClientStateError if the client is not running */
  get addresses(): readonly string[] {
    return this.#requests.nameServers
  }

  /** The brokers registered with each name server, by its address; an error for one that does not respond. */
  async brokers(options: AdminCallOptions = {}): Promise<ReadonlyMap<string, readonly BrokerData[] | Error>> {
    const views = this.addresses.map(async address => {
      try {
        return [address, await this.#brokersAt(address, options)] as const
      } catch (error) {
        return [address, toError(error)] as const
      }
    })
    return new Map<string, readonly BrokerData[] | Error>(await Promise.all(views))
  }

  /** The settings of each, by address. */
  async config(options: AdminCallOptions = {}): Promise<ReadonlyMap<string, Readonly<Record<string, string>>>> {
    const responses = await this.#requests.invokeAllNameServers(RequestCode.GET_NAMESRV_CONFIG, {}, options)
    return new Map(responses.map(({ body }, at) => [this.addresses[at]!, parseProperties(body.toString())]))
  }

  /** Changes settings on all of them. @throws InvalidArgumentError for a name or value that they do not accept */
  async updateConfig(changes: Readonly<Record<string, string>>, options: AdminCallOptions = {}): Promise<void> {
    await changeSettings(
      'the name server',
      changes,
      async () => [...(await this.config(options)).values()][0] ?? {},
      body => this.#requests.invokeAllNameServers(RequestCode.UPDATE_NAMESRV_CONFIG, { body }, options)
    )
  }

  /** A value of the key-value configuration; undefined when there is none. */
  async value(namespace: string, key: string, options: AdminCallOptions = {}): Promise<string | undefined> {
    try {
      return (await this.#requests.invokeNameServer(RequestCode.GET_KV_CONFIG, { namespace, key }, options)).extFields[
        'value'
      ]
    } catch (error) {
      if (hasResponseCode(error, ResponseCode.QUERY_NOT_FOUND)) return undefined
      throw error
    }
  }

  /** All values of a namespace of the key-value configuration, such as `ORDER_TOPIC_CONFIG`. */
  async values(namespace: string, options: AdminCallOptions = {}): Promise<Readonly<Record<string, string>>> {
    try {
      const { body } = await this.#requests.invokeNameServer(
        RequestCode.GET_KVLIST_BY_NAMESPACE,
        { namespace },
        options
      )
      return ResponseBody.parse('the values', body).textEntries('table')
    } catch (error) {
      if (hasResponseCode(error, ResponseCode.QUERY_NOT_FOUND)) return {}
      throw error
    }
  }

  /** Sets a value of the key-value configuration. */
  async setValue(namespace: string, key: string, value: string, options: AdminCallOptions = {}): Promise<void> {
    await this.#requests.invokeAllNameServers(RequestCode.PUT_KV_CONFIG, { fields: { namespace, key, value } }, options)
  }

  /** Deletes a value of the key-value configuration. */
  async deleteValue(namespace: string, key: string, options: AdminCallOptions = {}): Promise<void> {
    await this.#requests.invokeAllNameServers(RequestCode.DELETE_KV_CONFIG, { fields: { namespace, key } }, options)
  }

  async #brokersAt(address: string, options: AdminCallOptions): Promise<BrokerData[]> {
    try {
      return parseClusterInfo(
        (await this.#requests.invoke(address, RequestCode.GET_BROKER_CLUSTER_INFO, {}, options)).body
      )
    } catch (error) {
      const { nameServerApi } = this.#requests.instance
      if (
        error instanceof NotSupportedError &&
        (await nameServerApi.servesRoutes(address, this.#requests.limits(options)))
      ) {
        throw new ProxyAddressError(`${address} is a proxy, which does not list brokers`, { cause: error })
      }
      throw error
    }
  }
}

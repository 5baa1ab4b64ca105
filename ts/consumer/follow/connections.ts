import type { ClientConfig } from '../../client/client-config.js'
import { nameServerSource } from '../../client/client-config.js'
import { ClientStatus } from '../../client/client-status.js'
import { MasterWatch } from '../../client/master-watch.js'
import { NameServerApi } from '../../client/name-server-api.js'
import type { NameServerSource } from '../../client/name-server-source.js'
import { NameServers } from '../../client/name-servers.js'
import { patient } from '../../client/patient.js'
import { TunneledNameServers } from '../../client/tunneled-name-servers.js'
import { RemotingClient } from '../../remoting/remoting-client.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { TopicRouteData } from '../../route/topic-route-data.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { timers } from '../../timers.js'
import { Reads } from '../../client/reads.js'
import type { RouteListener } from './route-watch.js'
import { RouteWatch } from './route-watch.js'

/** A reader has a request for each queue, and one that has ended leaves its requests held for some seconds. */
const MAX_PENDING_REQUESTS = 1_000_000
const NAME_SERVERS_INTERVAL_MS = 120_000
const SHARED_OPTIONS = [
  'tunnel',
  'wireCompression',
  'serializeType',
  'namespaceV2',
  'mqClientApiTimeout',
  'pollNameServerInterval'
] as const

const open = new Set<Connections>()

/**
 * What the readers of one cluster share: connections, routes and the watch for failovers. It is no `ClientInstance`, because that
 * sends heartbeats. It closes with its last reader.
 */
export class Connections {
  readonly reads: Reads
  readonly #config: ClientConfig
  readonly #remoting: RemotingClient
  readonly #api: NameServerApi
  readonly #masters: MasterWatch
  readonly #watches = new Map<string, RouteWatch>()
  #nameServers: { readonly found: Promise<unknown>; readonly untilMs: number } | undefined
  #last: { readonly config: ClientConfig; readonly status: ClientStatus } | undefined
  /** Who was notified of a failure, by address. */
  readonly #notified = new Map<string, Set<ClientStatus>>()

  private constructor(config: ClientConfig, source: NameServerSource) {
    const { serializeType, rpcHook: rpcHooks, tunnel, wireCompression, tls, credentials, namespaceV2 } = config
    const maxPendingRequests = MAX_PENDING_REQUESTS
    const remoting = new RemotingClient({
      serializeType,
      rpcHooks,
      tunnel,
      wireCompression,
      tls,
      credentials,
      namespaceV2,
      maxPendingRequests
    })
    const found = tunnel ? new TunneledNameServers(source, remoting) : source
    const nameServers = new NameServers(found, (addresses, before) => {
      for (const address of before) if (!addresses.includes(address)) remoting.leave(address)
    })
    this.#config = config
    this.#remoting = remoting
    this.reads = new Reads(remoting, config.mqClientApiTimeout)
    this.#api = new NameServerApi(remoting, nameServers, () => undefined)
    this.#masters = new MasterWatch({
      remoting,
      nameServers,
      isUsed: brokerName => this.#brokers(brokerName).length > 0,
      elected: brokerName => this.#followMaster(brokerName),
      outdated: () => this.#watches.forEach(watch => void watch.refresh())
    })
    remoting.setCloseHandler(address => this.reads.closed(address))
    remoting.setFaultHandler((error, doing) => this.#statuses().forEach(status => status.report(error, doing)))
    // Our name server announces a topic that was asked for in vain.
    remoting.setRequestHandler((_address, { code, extFields }) => {
      if (code !== RequestCode.GET_ROUTEINFO_BY_TOPIC) return undefined
      void this.#watches.get(extFields['topic'] ?? '')?.refresh()
      return { code: ResponseCode.SUCCESS }
    })
  }

  /** The connections for these options. Call {@link watch} at once. @throws ConfigError */
  static of(config: ClientConfig): Connections {
    const source = nameServerSource(config)
    for (const known of open) if (known.#fits(config, source)) return known
    const created = new Connections(config, source)
    open.add(created)
    return created
  }

  watch(topic: string, listener: RouteListener): RouteWatch {
    const watch =
      this.#watches.get(topic) ?? new RouteWatch(topic, this.#config.pollNameServerInterval, () => this.#lookUp(topic))
    this.#watches.set(topic, watch)
    watch.listeners.add(listener)
    return watch
  }

  async leave(topic: string, listener: RouteListener): Promise<void> {
    const watch = this.#watches.get(topic)
    if (watch?.listeners.delete(listener) !== true || watch.listeners.size > 0) return
    watch.stop()
    this.#watches.delete(topic)
    if (this.#watches.size > 0) return
    open.delete(this)
    this.#masters.stop()
    await this.#remoting.close()
  }

  /** Readers with the same `onError` and `logger` share one, so that an outage is not logged for each. */
  statusOf(config: ClientConfig): ClientStatus {
    const last = this.#last
    if (last !== undefined && last.config.onError === config.onError && last.config.logger === config.logger)
      return last.status
    return (this.#last = { config, status: new ClientStatus(config) }).status
  }

  failed(address: string, status: ClientStatus): void {
    this.#masters.suspect(address)
    this.#notified.set(address, (this.#notified.get(address) ?? new Set<ClientStatus>()).add(status))
  }

  /** Ends the outage of a broker. */
  responded(address: string): void {
    for (const status of this.#notified.get(address) ?? []) status.emit({ type: 'connect', peer: 'broker', address })
    this.#notified.delete(address)
  }

  #statuses(): Set<ClientStatus> {
    return new Set([...this.#watches.values()].flatMap(({ listeners }) => [...listeners].map(({ status }) => status)))
  }

  #fits(config: ClientConfig, source: NameServerSource): boolean {
    const own = this.#config
    return (
      this.#api.nameServers.source.identity === source.identity &&
      SHARED_OPTIONS.every(name => own[name] === config[name]) &&
      isSame(own.tls, config.tls) &&
      isSame(own.credentials, config.credentials) &&
      own.rpcHook.length === config.rpcHook.length &&
      own.rpcHook.every((hook, at) => hook === config.rpcHook[at])
    )
  }

  async #lookUp(topic: string): Promise<TopicRouteData | undefined> {
    if (this.#nameServers === undefined || timers.now() >= this.#nameServers.untilMs) {
      this.#nameServers = { found: this.#api.nameServers.refresh(), untilMs: timers.now() + NAME_SERVERS_INTERVAL_MS }
    }
    try {
      await this.#nameServers.found
    } catch (error) {
      // Until the next refresh, lookups use the addresses that are known.
      const isKnown = this.#api.nameServers.addresses.length > 0
      this.#nameServers = isKnown
        ? { found: Promise.resolve(), untilMs: timers.now() + NAME_SERVERS_INTERVAL_MS }
        : undefined
      throw error
    }
    const route = await this.#api.getTopicRoute(topic, patient(this.#config.mqClientApiTimeout))
    return route && this.#masters.correct(route)
  }

  #brokers(brokerName: string): TopicRouteData['brokerDatas'] {
    const all = [...this.#watches.values()].flatMap(({ route }) => route?.brokerDatas ?? [])
    return all.filter(data => data.brokerName === brokerName)
  }

  #followMaster(brokerName: string): void {
    const former = this.#brokers(brokerName)[0]?.brokerAddrs.get(MASTER_ID)
    // It may be frozen, and would hold the reads until they time out.
    if (former !== undefined) this.#remoting.disconnect(former, `it is no longer the master of ${brokerName}`)
    for (const watch of this.#watches.values()) if (watch.route) watch.put(this.#masters.correct(watch.route))
  }
}

function isSame<T extends { equals(other: T): boolean }>(a: T | undefined, b: T | undefined): boolean {
  return a === b || (a !== undefined && b !== undefined && a.equals(b))
}

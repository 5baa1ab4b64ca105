import {
  AbortedError,
  InvalidArgumentError,
  NotSupportedError,
  RouteError,
  TimeoutError,
  quoted,
  toError
} from '../../errors.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { MASTER_ID } from '../../route/topic-route-data.js'
import { pause, timers } from '../../timers.js'
import { groupNames, surveyControllers } from './controllers.js'
import { type DrainOptions, type DrainResult, drain } from './drain.js'
import type { ControllerStatus, ReplicaGroup } from './failover-state.js'
import { NameServerAdmin } from '../servers/name-servers.js'
import { parseGroups } from './replica-groups.js'
import { ResponseBody } from '../requests/response-body.js'
import type { AdminCallOptions, AdminRequests, RequestParts } from '../requests/requests.js'
import { hasResponseCode } from '../requests/requests.js'
import { retireBroker } from '../servers/retirement.js'

const HAND_OVER_TIMEOUT_MS = 30_000
const POLL_MS = 50
/** How long a hand-over waits for a name server to list the new master. A name server that is cut off from the master never does. */
const ROUTE_TIMEOUT_MS = 2_000

/** Options of calls to the controller. */
export interface ControllerCallOptions extends AdminCallOptions {
  /** `host:port` of all controllers. Apache's have ports of their own. @default the name servers */
  readonly controllers?: readonly string[] | undefined
}

/** Whether a node is in sync, and the next one may be stopped. */
export interface Readiness {
  readonly ready: boolean
  /** Why the node is not ready; `undefined` if it is. */
  readonly reason: string | undefined
}

/**
 * Replication and failover; `admin.replicas`. Calls to the controller reject with NotSupportedError if there is none, and with
 * RouteError while the controllers have no leader.
 */
export class ReplicaAdmin {
  readonly #requests: AdminRequests
  readonly #nameServers: NameServerAdmin

  constructor(requests: AdminRequests) {
    this.#nameServers = new NameServerAdmin(requests)
    this.#requests = requests
  }

  /** `host:port` of the leading controller. */
  async leader(options: ControllerCallOptions = {}): Promise<string> {
    const { controllers = this.#requests.nameServers } = options
    const responses = controllers.map(async address => {
      const { extFields } = await this.#requests.invoke(address, RequestCode.CONTROLLER_GET_METADATA_INFO, {}, options)
      return { address, isLeader: extFields['isLeader'] === 'true', named: extFields['controllerLeaderAddress'] }
    })
    // A frozen controller must not delay this.
    const claims = responses.map(async response =>
      (await response).isLeader ? (await response).address : Promise.reject()
    )
    const leader = await Promise.any(claims).catch(() => undefined)
    if (leader !== undefined) return leader
    const errors: Error[] = []
    for (const result of await Promise.allSettled(responses)) {
      if (result.status === 'rejected') errors.push(toError(result.reason))
      else if (result.value.named && !controllers.includes(result.value.named)) return result.value.named
    }
    // The aborted request may have been the one to the leader.
    const aborted = errors.find(error => error instanceof AbortedError)
    if (aborted !== undefined) throw aborted
    if (errors.length < controllers.length) {
      throw new RouteError(
        `the controllers (${controllers.join(', ')}) have no leader: a majority of them must run and reach each other`,
        { cause: errors[0] }
      )
    }
    if (errors.length > 0 && !errors.some(error => error instanceof NotSupportedError)) throw errors[0]!
    throw new NotSupportedError(
      `no controller runs at ${controllers.join(', ')}: start the nodes with --peers, or pass the addresses of Apache's controllers`
    )
  }

  /** The state of each controller, including peers that were not given. Empty if no responding server runs a controller. */
  controllers(options: ControllerCallOptions = {}): Promise<ControllerStatus[]> {
    return surveyControllers(this.#requests, options.controllers ?? this.#requests.nameServers, options)
  }

  /**
   * Asks one broker process whether it is in sync, and any one other node may be stopped. Without a controller, a master is ready
   * while it acknowledges sends, and a slave once it has caught up.
   *
   * @param address `host:port` of the broker
   * @throws NotSupportedError if the broker does not support the request, as Apache's does not
   */
  async readiness(address: string, options: AdminCallOptions = {}): Promise<Readiness> {
    const { extFields } = await this.#requests.invoke(address, RequestCode.GET_BROKER_READINESS, {}, options)
    return { ready: extFields['ready'] === 'true', reason: extFields['reason'] }
  }

  /**
   * Prepares a node for its stop, and resolves when no client would notice the stop. Its masters move to other nodes, and it goes on forwarding
   * until Apache's clients have refreshed their routes, which takes them 32 s. It also waits for a node that is needed
   * but still catching up. It resolves at once if no replica can take over. The node takes masters again after its
   * restart, or after ten minutes.
   *
   * @param address `host:port` of any broker of the node
   * @throws TimeoutError, which says what it was waiting for; the node stays drained
   */
  drain(address: string, options: DrainOptions = {}): Promise<DrainResult> {
    return drain(this.#requests, this, address, options)
  }

  /** Lets a drained node take masters again without a restart. @throws NotSupportedError for Apache's broker */
  async cancelDrain(address: string, options: AdminCallOptions = {}): Promise<void> {
    await this.#requests.invoke(address, RequestCode.DRAIN_NODE, { fields: { cancel: true } }, options)
  }

  /**
   * The replica groups that the controller manages, also those whose replicas are all down. Apache's controller cannot
   * list its groups, so there a group is left out if none of its brokers is registered with a name server.
   */
  async list(options: ControllerCallOptions = {}): Promise<ReplicaGroup[]> {
    const names = await this.#groupNames(options)
    return this.groups(names.length > 0 ? names : await this.#registeredNames(options), options)
  }

  /** The replica groups that the name servers have forgotten, because all their replicas are down. @internal */
  async unregistered(options: ControllerCallOptions = {}): Promise<string[]> {
    const [names, registered] = await Promise.all([this.#groupNames(options), this.#registeredNames(options)])
    return names.filter(name => !registered.includes(name))
  }

  /** The replica group with this broker name. @throws RouteError if the controller does not know the name */
  async get(brokerName: string, options: ControllerCallOptions = {}): Promise<ReplicaGroup> {
    const [group] = await this.groups([brokerName], options)
    if (group === undefined) throw new RouteError(`the controller knows no broker ${quoted(brokerName)}`)
    return group
  }

  /**
   * The replication lag of each slave in bytes, by address. It needs no controller. A slave is left out if it or its master does not
   * report its position.
   */
  async lag(options: AdminCallOptions = {}): Promise<Map<string, number>> {
    const brokers = await this.#requests.allBrokers(options)
    return new Map((await Promise.all(brokers.map(broker => this.#lagOf(broker, options)))).flat())
  }

  /**
   * Moves the master role to an in-sync slave. Resolves once the former master is in sync with the new one, and the name servers
   * list the new roles or have had 2 s to do so.
   *
   * @param options `to` is the id or address of the new master; by default an in-sync slave, if possible one that is not `impaired`
   * @throws InvalidArgumentError if there is no such in-sync slave
   * @throws TimeoutError if the role has moved, but the replicas are not in sync after 30 s
   */
  async handOver(
    brokerName: string,
    options: ControllerCallOptions & { readonly to?: number | string | undefined } = {}
  ): Promise<ReplicaGroup> {
    const { to } = options
    const before = await this.get(brokerName, options)
    const eligible = before.replicas.filter(({ alive, inSync }) => alive && inSync)
    const targets = eligible.filter(each =>
      to === undefined ? each !== before.master : each.id === to || each.address === to
    )
    const target = targets.find(({ impaired }) => !impaired) ?? targets[0]
    if (target === undefined) {
      const wanted = to === undefined ? 'slave' : `replica ${quoted(to)}`
      throw new InvalidArgumentError(
        `broker ${brokerName} has no ${wanted} that is alive and in sync; in sync: ${eligible.map(({ id, address }) => `${id} (${address})`).join(', ') || 'none'}`
      )
    }
    if (target === before.master) return before
    await this.#request(
      RequestCode.CONTROLLER_ELECT_MASTER,
      { fields: { brokerName, brokerId: target.id, designateElect: true } },
      options
    )
    for (const deadlineMs = timers.now() + HAND_OVER_TIMEOUT_MS; timers.now() < deadlineMs;) {
      const group = await this.get(brokerName, options)
      if (group.replicas.every(({ id, alive, inSync }) => inSync || !alive || !eligible.some(each => each.id === id))) {
        await this.#untilRouted(group, options)
        return group
      }
      await pause(POLL_MS)
    }
    throw new TimeoutError(
      `${target.address} is now the master of ${brokerName}, but its slaves are not in sync yet: see their logs before you stop a node`,
      HAND_OVER_TIMEOUT_MS
    )
  }

  /**
   * Hands each master role over to the preferred replica of its group, one after the other. This undoes earlier manual
   * hand-overs, so the role again returns to that replica after a failure. Resolves with the groups whose master has moved.
   *
   * @throws as {@link handOver}, and InvalidArgumentError if a preferred replica is not in sync
   */
  async balance(options: ControllerCallOptions = {}): Promise<ReplicaGroup[]> {
    const moved = []
    for (const { brokerName, master, replicas } of await this.list(options)) {
      const to = replicas.find(({ preferred }) => preferred)?.id
      if (to !== undefined && !master?.preferred) moved.push(await this.handOver(brokerName, { ...options, to }))
    }
    return moved
  }

  /**
   * Makes the controller forget a replica whose data is gone for good. If it was the last eligible replica, another is elected,
   * and the messages that the new master lacks are lost. With the last replica of an absent broker, it retires that
   * broker.
   *
   * @throws BrokerError if the replica is alive or unknown
   */
  async remove(brokerName: string, id: number, options: ControllerCallOptions = {}): Promise<void> {
    // Without an id the request would remove the whole group.
    if (!Number.isSafeInteger(id)) throw new InvalidArgumentError(`a replica id must be an integer, not ${quoted(id)}`)
    // Apache's controller looks up heartbeats by cluster.
    const clusterName =
      (await this.#requests.allBrokers(options)).find(each => each.brokerName === brokerName)?.cluster ?? ''
    await this.#request(
      RequestCode.CLEAN_BROKER_DATA,
      { fields: { clusterName, brokerName, brokerControllerIdsToClean: id } },
      options
    )
    const { absent } = await this.#requests.attendance(options)
    if (!absent.some(broker => broker.brokerName === brokerName)) return
    const [rest] = await this.groups([brokerName], options)
    if (!rest?.replicas.length) await retireBroker(this.#requests, brokerName, options)
  }

  #groupNames(options: ControllerCallOptions): Promise<string[]> {
    return groupNames(this.#requests, options.controllers ?? this.#requests.nameServers, options)
  }

  async #registeredNames(options: AdminCallOptions): Promise<string[]> {
    return (await this.#requests.allBrokers(options)).map(({ brokerName }) => brokerName)
  }

  /** Sends a request to the leader, and waits out an election among the controllers. */
  async #request(code: number, request: RequestParts, options: ControllerCallOptions): Promise<Buffer> {
    const deadlineMs = timers.now() + this.#requests.limits(options).timeoutMs
    for (;;) {
      try {
        return (await this.#requests.invoke(await this.leader(options), code, request, options)).body
      } catch (error) {
        const isLeaderless = error instanceof RouteError || hasResponseCode(error, ResponseCode.CONTROLLER_NOT_LEADER)
        if (!isLeaderless || timers.now() > deadlineMs) throw error
      }
      await pause(POLL_MS)
    }
  }

  /** The groups of these names that the controller knows. @internal */
  async groups(names: readonly string[], options: ControllerCallOptions): Promise<ReplicaGroup[]> {
    // Apache's controller sends no body for an empty list.
    if (names.length === 0) return this.leader(options).then(() => [])
    const body = await this.#request(RequestCode.CONTROLLER_GET_SYNC_STATE_DATA, { body: names }, options)
    return parseGroups(ResponseBody.parse('the in-sync sets', body))
  }

  async #untilRouted({ brokerName, master, replicas }: ReplicaGroup, options: AdminCallOptions): Promise<void> {
    const isCurrent = ({ brokerName: name, brokerAddrs }: BrokerData): boolean =>
      name === brokerName &&
      brokerAddrs.get(MASTER_ID) === master?.address &&
      replicas.every(({ address, alive, inSync }) => !alive || !inSync || [...brokerAddrs.values()].includes(address))
    const limit = AbortSignal.timeout(ROUTE_TIMEOUT_MS)
    for (; !limit.aborted && !options.signal?.aborted; await pause(POLL_MS)) {
      const views = await this.#nameServers.brokers({ signal: limit })
      if ([...views.values()].every(view => !('length' in view) || view.some(isCurrent))) return
    }
  }

  async #lagOf({ brokerAddrs }: BrokerData, options: AdminCallOptions): Promise<[string, number][]> {
    const master = brokerAddrs.get(MASTER_ID)
    if (master === undefined || brokerAddrs.size === 1) return []
    // The master first, so that what is written between the requests does not count as lag.
    const end = await this.#logEnd(master, options)
    const slaves = [...brokerAddrs.values()].filter(address => address !== master)
    const lags = slaves.map(async (address): Promise<[string, number]> => [
      address,
      Math.max(0, end - (await this.#logEnd(address, options)))
    ])
    return (await Promise.all(lags)).filter(([, bytes]) => !Number.isNaN(bytes))
  }

  /** NaN if the broker does not report it. */
  async #logEnd(address: string, options: AdminCallOptions): Promise<number> {
    try {
      const { body } = await this.#requests.invoke(address, RequestCode.GET_BROKER_RUNTIME_INFO, {}, options)
      return Number(ResponseBody.parse('the runtime information', body).textEntries('table')['commitLogMaxOffset'])
    } catch (error) {
      if (options.signal?.aborted === true) throw error
      return NaN
    }
  }
}

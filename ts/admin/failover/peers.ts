import { abortable } from '../../abort-listeners.js'
import {
  ConnectionError,
  InvalidArgumentError,
  NotSupportedError,
  RouteError,
  TimeoutError,
  quoted,
  toError
} from '../../errors.js'
import type { PeerChange, RecoveryRequest } from '../../remoting/bodies.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { pause } from '../../timers.js'
import { controllerAt, problemUnder } from './controllers.js'
import type { ControllerStatus } from './failover-state.js'
import { type ClusterView, type PeerProgress, logOf, progressOf, waitingFor } from './peer-progress.js'
import { type RecoveryPlan, planRecovery } from './peer-recovery.js'
import type { ControllerCallOptions, ReplicaAdmin } from './replicas.js'
import { type AdminCallOptions, type AdminRequests, hasResponseCode } from '../requests/requests.js'

/** A long wait polls less often, because each request for a change is a line in the audit log. */
const POLL_MS = { first: 100, last: 1_000 }
const DEFAULT_PORT = 9876
/** `minInSyncReplicas` of a cluster. */
const MIN_IN_SYNC = 2

/** Options of a change of the peers. It has no timeout, because copying a log may take hours: pass a `signal`. */
export interface PeerChangeOptions extends ControllerCallOptions {
  /** Called about once a second, or more often, while the change waits. */
  readonly onProgress?: ((progress: PeerProgress) => void) | undefined
}

/** Lets `peers remove` skip a node that an interrupted run has already removed. @internal */
export class UnknownPeerError extends InvalidArgumentError {}

/**
 * The nodes of a cluster that was started with `--peers`; `admin.peers`. A node is named by `host` or `host:port` of its name server,
 * and the port is 9876 by default.
 *
 * A change waits while nodes have to be started or stopped, and through elections. If it is aborted, the cluster stays valid, and
 * calling it again continues it. It rejects with BrokerError if the controllers refuse it, with ConnectionError if no controller can be
 * reached at the start, and with NotSupportedError if the controllers cannot change their peers, as Apache's cannot.
 */
export class PeerAdmin {
  readonly #requests: AdminRequests
  readonly #replicas: ReplicaAdmin

  constructor(requests: AdminRequests, replicas: ReplicaAdmin) {
    this.#requests = requests
    this.#replicas = replicas
  }

  /** The state of each peer's controller, as the leader sees it. While there is no leader, each node reports its own state. */
  async list(options: ControllerCallOptions = {}): Promise<ControllerStatus[]> {
    try {
      const { leader, peers } = await this.#view(options)
      return [...peers.values()].map(peer => ({
        ...peer,
        state: peer.state === 'follower' && leader.joining?.includes(peer.address) ? 'learner' : peer.state,
        problem: leader.hasQuorum ? problemUnder(leader, peer) : peer.problem
      }))
    } catch (error) {
      const controllers = isTemporary(error) ? await this.#replicas.controllers(options) : []
      if (controllers.length === 0) throw error
      return controllers
    }
  }

  /** Adds nodes, which have to be started with empty directories. Resolves once they vote, are in sync and serve routes. */
  async add(addresses: readonly string[], options: PeerChangeOptions = {}): Promise<void> {
    const added = addresses.map(peerAddress)
    await this.#firstView(options)
    await Promise.all(added.map(address => this.#refuseBrokerPort(address, options)))
    for (const add of added) await this.#until(options, () => this.#change({ add }, options))
    await this.#untilSettled(added, options)
  }

  /**
   * Removes a node. If it runs, this hands over its master roles and waits until it is stopped. Its replicas are forgotten once the
   * others are in sync without them. At least three nodes must remain.
   *
   * @throws InvalidArgumentError if it is not a peer, and has left no replica
   */
  async remove(address: string, options: PeerChangeOptions = {}): Promise<void> {
    const remove = peerAddress(address)
    const before = await this.#firstView(options)
    if (!before.peers.has(remove) && leftBehind(before, remove, []).length === 0)
      throw new UnknownPeerError(`${remove} is not a peer; the peers are ${[...before.peers.keys()].join(',')}`)
    await this.#until(options, () => this.#vacate(remove, { remove }, options))
    await this.#forgetReplicas(remove, before, options)
  }

  /**
   * Gives a peer a new address. If it runs, this hands over its master roles and waits until it is stopped. It then waits for a node at
   * the new address, with the peer's directory or an empty one, until that node votes and is in sync.
   *
   * @returns false if nothing had to be moved, because only the new address was a peer
   */
  async move(address: string, newAddress: string, options: PeerChangeOptions = {}): Promise<boolean> {
    const [from, to] = [peerAddress(address), peerAddress(newAddress)]
    const before = await this.#firstView(options)
    await this.#refuseBrokerPort(to, options)
    await this.#until(options, () => this.#vacate(from, { move: { from, to } }, options))
    await this.#untilSettled([to], options)
    await this.#forgetReplicas(from, before, options)
    return before.peers.has(from)
  }

  /** Resolves once every peer votes, is in sync and serves routes. It also waits for a cluster that is being founded. */
  wait(options: PeerChangeOptions = {}): Promise<void> {
    return this.#untilSettled(undefined, options)
  }

  /**
   * What {@link recover} would keep and give up, if the node at `address` became the only source of the cluster. It changes nothing.
   *
   * @throws BrokerError if that node is part of a majority, or has no data
   * @throws InvalidArgumentError if its controller is too far behind its store
   */
  async previewRecovery(address: string, options: AdminCallOptions = {}): Promise<RecoveryPlan> {
    return planRecovery(this.#requests, peerAddress(address), options)
  }

  /**
   * Continues a cluster from one node, after the data of a majority was lost. It waits until all other peers run with empty
   * directories, and resolves once they are in sync. Messages that the survivor lacks are lost.
   *
   * @param plan from {@link previewRecovery}
   */
  async recover(plan: RecoveryPlan, given: Omit<PeerChangeOptions, 'controllers'> = {}): Promise<void> {
    const { address, clusterId } = plan
    const options = { ...given, controllers: [address] }
    await this.#until(options, async () => {
      const survivor = await controllerAt(this.#requests, address, options)
      // An earlier request may have succeeded without a response.
      if (survivor?.clusterId !== undefined && survivor.clusterId !== clusterId) return undefined
      return this.#send(address, RequestCode.CONTROLLER_RECOVER, { clusterId }, options)
    })
    for (const { brokerName, id, lostReplicas } of plan.replicas) {
      await this.#until(options, async () => {
        const { replicas } = await this.#replicas.get(brokerName, options)
        // Until the survivor has registered, removing the lost replicas would let an empty one win the election.
        if (!replicas.some(each => each.id === id && each.alive))
          return waitingFor(`replica ${id} of ${brokerName} to register`)
        for (const lost of replicas.filter(each => !each.alive && lostReplicas.some(other => other.id === each.id)))
          await this.#replicas.remove(brokerName, lost.id, options)
        return undefined
      })
    }
    await this.#untilSettled(undefined, options)
  }

  /** Rejects a broker's address, because the change would wait for ever for a name server on that port. */
  async #refuseBrokerPort(address: string, options: AdminCallOptions): Promise<void> {
    if ((await controllerAt(this.#requests, address, options)) !== undefined) return
    if ((await logOf(this.#requests, address, options).catch(() => undefined)) === undefined) return
    throw new InvalidArgumentError(
      `${address} is a broker's port, not a name server's; name a node as in --peers (port ${DEFAULT_PORT} by default)`
    )
  }

  /** Waits through an election, but fails at once if no controller can be reached, as with a wrong address. */
  async #firstView(options: PeerChangeOptions): Promise<ClusterView> {
    let view = await this.#view(options).catch((error: unknown) => {
      if (error instanceof ConnectionError || !isTemporary(error)) throw error
    })
    await this.#until(options, async () => void (view ??= await this.#view(options)))
    return view!
  }

  async #view(options: ControllerCallOptions): Promise<ClusterView> {
    const address = await this.#replicas.leader(options)
    const leader = await controllerAt(this.#requests, address, options)
    if (leader === undefined || leader.state === 'unreachable')
      throw new RouteError(`the leader at ${address} has stopped`)
    if (leader.peers === undefined) {
      throw new NotSupportedError(
        `the controller at ${address} is Apache's or of an earlier release, and cannot change its peers; every node has to run this package's current release`
      )
    }
    const statuses = await Promise.all(leader.peers.map(peer => controllerAt(this.#requests, peer, options)))
    const absent = {
      state: 'unreachable',
      hasQuorum: false,
      clusterId: undefined,
      problem: 'it runs no controller'
    } as const
    return {
      leader,
      peers: new Map(leader.peers.map((peer, at) => [peer, statuses[at] ?? { ...absent, address: peer }])),
      groups: await this.#replicas.groups(leader.brokerNames ?? [], { ...options, controllers: [address] })
    }
  }

  async #change(body: PeerChange, options: ControllerCallOptions): Promise<PeerProgress | undefined> {
    return this.#send(await this.#replicas.leader(options), RequestCode.CONTROLLER_CHANGE_PEERS, body, options)
  }

  async #send(
    address: string,
    code: typeof RequestCode.CONTROLLER_CHANGE_PEERS | typeof RequestCode.CONTROLLER_RECOVER,
    body: PeerChange | RecoveryRequest,
    options: AdminCallOptions
  ): Promise<PeerProgress | undefined> {
    const { waitingFor: what } = await this.#requests.call(address, code, { body }, options)
    return what === null ? undefined : waitingFor(what)
  }

  /** Requests a change that needs a node to be stopped. It asks for the stop only once that would fail no send. */
  async #vacate(
    address: string,
    change: PeerChange,
    options: ControllerCallOptions
  ): Promise<PeerProgress | undefined> {
    const progress = await this.#change(change, options)
    if (progress === undefined) return undefined
    const { peers, groups } = await this.#view(options)
    const brokers = peers.get(address)?.brokers ?? []
    for (const { brokerName, master, replicas } of groups) {
      const inSync = replicas.filter(each => each.alive && each.inSync)
      const others = inSync.filter(each => !brokers.includes(each.address))
      if (others.length === inSync.length) continue
      if (others.length < MIN_IN_SYNC) return waitingFor(`${MIN_IN_SYNC} other replicas of ${brokerName} to be in sync`)
      if (master !== undefined && brokers.includes(master.address)) await this.#replicas.handOver(brokerName, options)
    }
    return progress
  }

  #forgetReplicas(address: string, before: ClusterView, options: PeerChangeOptions): Promise<void> {
    return this.#until(options, async () => {
      const view = await this.#view(options)
      for (const { brokerName, id, eligible } of leftBehind(view, address, before.peers.get(address)?.brokers ?? [])) {
        if (eligible) return waitingFor(`${brokerName} to have enough in-sync replicas without replica ${id}`)
        await this.#replicas.remove(brokerName, id, options)
      }
      return undefined
    })
  }

  /** @param addresses `undefined` for all peers */
  #untilSettled(addresses: readonly string[] | undefined, options: PeerChangeOptions): Promise<void> {
    return this.#until(options, async () => {
      const view = await this.#view(options)
      return progressOf(this.#requests, view, addresses ?? [...view.peers.keys()], options)
    })
  }

  /** Repeats `step` until it waits for nothing. */
  async #until(options: PeerChangeOptions, step: () => Promise<PeerProgress | undefined>): Promise<void> {
    for (let pauseMs = POLL_MS.first; ; pauseMs = Math.min(pauseMs * 1.2, POLL_MS.last)) {
      const progress = await step().catch((error: unknown) => {
        if (!isTemporary(error)) throw error
        return waitingFor(`the cluster (${toError(error).message})`)
      })
      if (progress === undefined) return
      // An aborted step would report healthy nodes as unreachable.
      if (options.signal?.aborted !== true) options.onProgress?.(progress)
      await abortable('changing the peers', pause(pauseMs), options.signal)
    }
  }
}

function isTemporary(error: unknown): boolean {
  return (
    [RouteError, ConnectionError, TimeoutError].some(type => error instanceof type) ||
    hasResponseCode(
      error,
      ResponseCode.CONTROLLER_NOT_LEADER,
      ResponseCode.SYSTEM_BUSY,
      ResponseCode.CONTROLLER_INVALID_CLEAN_BROKER_METADATA
    )
  )
}

/**
 * The replicas of a node that has left: those that it listed while it ran, and dead replicas on its host. Dead replicas count only if
 * every remaining peer on that host lists its own brokers, so that no replica of another peer is removed by mistake.
 */
function leftBehind(
  { peers, groups }: ClusterView,
  address: string,
  named: readonly string[]
): { brokerName: string; id: number; eligible: boolean }[] {
  const host = hostOf(address)
  const isCertain = [...peers.values()].every(peer => hostOf(peer.address) !== host || peer.brokers !== undefined)
  const current = new Set([...peers.values()].flatMap(peer => peer.brokers ?? []))
  return groups
    .filter(({ replicas }) => replicas.some(each => current.has(each.address)))
    .flatMap(({ brokerName, replicas }) =>
      replicas
        .filter(each => named.includes(each.address) || (isCertain && !each.alive && hostOf(each.address) === host))
        // An empty node may have taken over the broker's address, with a later id.
        .filter(
          each => !current.has(each.address) || each !== replicas.findLast(other => other.address === each.address)
        )
        .map(({ id, eligible }) => ({ brokerName, id, eligible }))
    )
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':'))
}

function peerAddress(given: string): string {
  if (typeof given !== 'string' || !/^[^\s;,]+$/.test(given))
    throw new InvalidArgumentError(`a peer is one host or host:port, not ${quoted(given)}`)
  return /:\d+$/.test(given) ? given : `${given}:${DEFAULT_PORT}`
}

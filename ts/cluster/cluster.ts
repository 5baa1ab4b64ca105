import { randomUUID } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Admin } from '../admin/admin.js'
import type { ReplicaGroup } from '../admin/failover/failover-state.js'
import { MAX_REPLICA_GROUPS } from '../data-directory/groups.js'
import { InvalidArgumentError, ServerError, quoted, toError } from '../errors.js'
import { type OptionsInput, type OptionsOf, int, optionalInt, readOptions } from '../options.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import { SERVER_OPTIONS } from '../server/options.js'
import { MIN_NODES } from '../server/peers.js'
import { FIRST_GROUP, groupName } from '../native.js'
import { makeTemporaryDirectory, removeTemporaryDirectory } from '../server/temporary-directory.js'
import { pause, timers } from '../timers.js'
import { Network } from './network.js'
import { ClusterNode } from './node.js'

/** In the nodes' running time. */
const READY_TIMEOUT_MS = 20_000
const POLL_MS = 25
const MAX_POLL_MS = 1_000

/** Options of {@link startCluster}. */
export const CLUSTER_OPTIONS = {
  /** The number of nodes, from 3 to 7. @default 3 */
  replicas: int(MIN_NODES, MIN_NODES, 7),
  /** The number of replica groups, from 1 to 8. Every node runs a replica of each. @default 1 */
  replicaGroups: int(1, 1, MAX_REPLICA_GROUPS),
  /**
   * Gives every node a gRPC port: 0 takes free ones; any other port is the first node's, and the others count up from it.
   * @default none: gRPC is off
   */
  grpcPort: optionalInt(0, 65_529),
  /** Settings of every broker, by their names in a broker.conf. @default {} */
  config: SERVER_OPTIONS.config,
  /** Receives a line for each election, role change and failure, prefixed with the node's index. @default none */
  onEvent: SERVER_OPTIONS.onEvent
}

/** Options of {@link startCluster}. @interface */
export type ClusterOptions = OptionsInput<typeof CLUSTER_OPTIONS>

/**
 * A replicated broker with automatic failover in this process, for tests.
 *
 * ```ts
 * await using cluster = await startCluster({ replicas: 3 })
 * const master = await cluster.master()
 * await master.stop()
 * ```
 */
export class Cluster {
  /** `host:port` of all name servers, separated by `;`. It is the `namesrvAddr` of clients. */
  readonly nameServerAddress: string
  /** `host:port` of all gRPC ports, separated by `;`: the `endpoints` of Apache's 5.x SDKs. `undefined` without `grpcPort`. */
  readonly grpcAddress: string | undefined
  /** The broker name of each replica group. */
  readonly brokerNames: readonly string[]
  /** All nodes, running or not. */
  readonly nodes: readonly ClusterNode[]
  readonly #network: Network
  readonly #directory: string
  readonly #admin: Admin

  private constructor(
    network: Network,
    directory: string,
    { replicaGroups, grpcPort, config, onEvent }: OptionsOf<typeof CLUSTER_OPTIONS>
  ) {
    this.#network = network
    this.#directory = directory
    this.nameServerAddress = network.nameServerAddress
    const first = String(config['brokerName'] ?? FIRST_GROUP)
    this.brokerNames = Array.from({ length: replicaGroups }, (_, index) => groupName(first, index))
    // Stopped nodes are expected to fail requests.
    this.#admin = new Admin({ namesrvAddr: this.nameServerAddress, onError: () => undefined })
    const cut = (): void => network.cut((...ends) => ends.some(index => this.nodes[index]?.isIsolated))
    this.nodes = network.nodes.map(
      (plan, index) =>
        new ClusterNode(
          network,
          plan,
          {
            replicaGroups,
            grpcPort: grpcPort && grpcPort + index,
            config,
            onEvent: line => onEvent?.(`node ${index}: ${line}`)
          },
          cut
        )
    )
    this.grpcAddress = grpcPort === undefined ? undefined : this.nodes.map(node => node.grpcAddress).join(';')
  }

  /** See {@link startCluster}. */
  static async start(given: ClusterOptions): Promise<Cluster> {
    const options = readOptions('startCluster', CLUSTER_OPTIONS, given)
    const directory = join(tmpdir(), `rocketmq-native-${randomUUID()}`)
    const cluster = new Cluster(
      await Network.open(options.replicas, directory, options.replicaGroups),
      directory,
      options
    )
    try {
      await makeTemporaryDirectory(directory)
      await Promise.all([cluster.#admin.start(), ...cluster.nodes.map(node => node.restart())])
      await cluster.ready()
      // Also wait until each master is on its preferred node, so that none moves when the test has just begun.
      await cluster.#masters(true)
    } catch (error) {
      await cluster.shutdown()
      throw error
    }
    return cluster
  }

  /**
   * Waits until the cluster has settled: the running nodes that are not isolated have a master, form the in-sync set, and all vote.
   * With `replicaGroups` this holds for each group. It does not wait for masters to move back, which they do about 15 s later.
   *
   * @throws ServerError after 20 s (later on a busy machine), for example if those nodes are not a majority
   */
  async ready(): Promise<void> {
    await this.#masters(false)
  }

  /**
   * The master of a replica group, once the cluster is {@link ready}.
   *
   * @param brokerName @default the first of {@link brokerNames}
   * @throws InvalidArgumentError if there is no such group
   */
  async master(brokerName: string = this.brokerNames[0]!): Promise<ClusterNode> {
    const index = this.brokerNames.indexOf(brokerName)
    if (index < 0) {
      throw new InvalidArgumentError(
        `the cluster has no broker ${quoted(brokerName)}, only ${this.brokerNames.join(', ')}`
      )
    }
    return (await this.#masters(false))[index]!
  }

  async #masters(mustBeSpread: boolean): Promise<ClusterNode[]> {
    const { runningTime } = this.#network
    // If another replica won the first election, the controller waits about 15 s before it moves the master.
    const deadlineMs = runningTime.elapsedMs + (mustBeSpread ? 3 : 1) * READY_TIMEOUT_MS
    for (;;) {
      const beganMs = timers.now()
      try {
        return await this.#settledMasters(mustBeSpread)
      } catch (cause) {
        if (runningTime.elapsedMs > deadlineMs)
          throw new ServerError(`the cluster is not ready: ${toError(cause).message}`, { cause })
      }
      // On a busy machine, asking at once again would take the CPU time that the nodes need to get ready.
      const pauseMs = Math.min(POLL_MS + 4 * (timers.now() - beganMs), MAX_POLL_MS)
      await pause(pauseMs)
    }
  }

  /** Stops all nodes and removes their data. @throws ServerError if a store could not be flushed */
  async shutdown(): Promise<void> {
    // Close the relays first, so that no node waits for a link that is cut.
    this.#network.close()
    const stopped = [this.#admin.shutdown(), ...this.nodes.map(node => node.stop())]
    await Promise.allSettled(stopped)
    await removeTemporaryDirectory(this.#directory)
    await Promise.all(stopped)
  }

  /** `shutdown()`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.shutdown()
  }

  async #settledMasters(mustBeSpread: boolean): Promise<ClusterNode[]> {
    const up = this.nodes.filter(node => node.isRunning && !node.isIsolated)
    const groups = await this.#admin.replicas.list()
    const views = await this.#admin.nameServers.brokers()
    const masters = this.brokerNames.map((name, index) => {
      const group = groups.find(({ brokerName }) => brokerName === name)
      const master = settledMaster(name, group, new Map(up.map(node => [node.brokerAddresses[index]!, node])))
      if (mustBeSpread && group?.replicas.some(({ preferred }) => preferred) && !group.master?.preferred) {
        throw new ServerError(`the master of ${name} is not the preferred one yet`)
      }
      for (const { nameServerAddress } of up) {
        const view = views.get(nameServerAddress)
        const brokers = view !== undefined && 'length' in view ? view : []
        const addresses = brokers.find(({ brokerName }) => brokerName === name)?.brokerAddrs
        if (
          addresses === undefined ||
          addresses.get(MASTER_ID) !== group?.master?.address ||
          addresses.size < up.length
        ) {
          throw new ServerError(`not all replicas of ${name} have registered with ${nameServerAddress}`)
        }
      }
      return master
    })
    for (const { address, state, problem } of await this.#admin.replicas.controllers()) {
      if ((state === 'waiting' || state === 'learner') && up.some(node => node.nameServerAddress === address)) {
        throw new ServerError(`the controller at ${address} does not vote yet: ${problem ?? 'it is catching up'}`)
      }
    }
    return masters
  }
}

/** `up` has the nodes that should be in sync, by the address of their replica. @throws ServerError */
function settledMaster(name: string, group: ReplicaGroup | undefined, up: Map<string, ClusterNode>): ClusterNode {
  const master = up.get(group?.master?.address ?? '')
  if (group === undefined || master === undefined) throw new ServerError(`no reachable node is the master of ${name}`)
  const inSync = group.replicas.filter(replica => replica.inSync)
  if (inSync.length !== up.size || !inSync.every(({ address, alive }) => alive && up.has(address))) {
    throw new ServerError(`the in-sync set of ${name} is ${inSync.map(({ address }) => address).join(', ')}`)
  }
  return master
}

/**
 * Starts the cluster of `rocketmq-native broker --peers` in this process, on free loopback ports and with temporary data.
 * Resolves once all replicas are in sync.
 *
 * @throws ConfigError for an option that is unknown or invalid
 * @throws ServerError if a node does not start
 */
export function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  return Cluster.start(options)
}

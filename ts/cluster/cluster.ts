import { randomUUID } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Admin } from '../admin/admin.js'
import { ServerError, toError } from '../errors.js'
import { type OptionsInput, int, optionalInt, readOptions } from '../options.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import { SERVER_OPTIONS } from '../server/options.js'
import { MIN_NODES } from '../server/peers.js'
import { makeTemporaryDirectory, removeTemporaryDirectory } from '../server/temporary-directory.js'
import { timers } from '../timers.js'
import { Network } from './network.js'
import { ClusterNode } from './node.js'

const READY_TIMEOUT_MS = 20_000
const POLL_MS = 25

/** Options of {@link startCluster}. */
export const CLUSTER_OPTIONS = {
  /** The number of nodes, from 3 to 7. @default 3 */
  replicas: int(MIN_NODES, MIN_NODES, 7),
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
  /** All nodes, running or not. */
  readonly nodes: readonly ClusterNode[]
  readonly #network: Network
  readonly #directory: string
  readonly #admin: Admin

  private constructor(network: Network, directory: string, { grpcPort, config, onEvent }: ClusterOptions) {
    this.#network = network
    this.#directory = directory
    this.nameServerAddress = network.nameServerAddress
    // Stopped nodes are expected to fail requests.
    this.#admin = new Admin({ namesrvAddr: this.nameServerAddress, onError: () => undefined })
    const cut = (): void => network.cut((...ends) => ends.some(index => this.nodes[index]?.isIsolated))
    this.nodes = network.nodes.map(
      (plan, index) =>
        new ClusterNode(
          plan,
          { grpcPort: grpcPort && grpcPort + index, config, onEvent: line => onEvent?.(`node ${index}: ${line}`) },
          cut
        )
    )
    this.grpcAddress = grpcPort === undefined ? undefined : this.nodes.map(node => node.grpcAddress).join(';')
  }

  /** See {@link startCluster}. */
  static async start(given: ClusterOptions): Promise<Cluster> {
    const options = readOptions('startCluster', CLUSTER_OPTIONS, given)
    const directory = join(tmpdir(), `rocketmq-native-${randomUUID()}`)
    const cluster = new Cluster(await Network.open(options.replicas, directory), directory, options)
    try {
      await makeTemporaryDirectory(directory)
      await Promise.all([cluster.#admin.start(), ...cluster.nodes.map(node => node.restart())])
      await cluster.ready()
    } catch (error) {
      await cluster.shutdown()
      throw error
    }
    return cluster
  }

  /**
   * Waits until the nodes that run and are not isolated have a master, are exactly the in-sync set, and all vote.
   *
   * @throws ServerError after 20 s, as when they are not a majority
   */
  async ready(): Promise<void> {
    await this.master()
  }

  /** The master, once the cluster is {@link ready}. */
  async master(): Promise<ClusterNode> {
    const deadlineMs = timers.now() + READY_TIMEOUT_MS
    for (;;) {
      try {
        return await this.#settledMaster()
      } catch (cause) {
        if (timers.now() > deadlineMs)
          throw new ServerError(`the cluster is not ready: ${toError(cause).message}`, { cause })
      }
      await new Promise(resolve => timers.setTimeout(resolve, POLL_MS))
    }
  }

  /** Stops all nodes and removes their data. @throws ServerError if a store could not be flushed */
  async shutdown(): Promise<void> {
    // First, so that no node waits for a link that is cut.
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

  async #settledMaster(): Promise<ClusterNode> {
    const up = this.nodes.filter(node => node.isRunning && !node.isIsolated)
    const [group] = await this.#admin.replicas.list()
    const master = up.find(node => node.brokerAddress === group?.master?.address)
    if (group === undefined || master === undefined) throw new ServerError('no reachable node is the master')
    const inSync = group.replicas.filter(replica => replica.inSync)
    if (
      inSync.length !== up.length ||
      !up.every(node => inSync.some(({ address, alive }) => alive && address === node.brokerAddress))
    ) {
      throw new ServerError(`the in-sync set is ${inSync.map(({ address }) => address).join(', ')}`)
    }
    const views = await this.#admin.nameServers.brokers()
    for (const { nameServerAddress } of up) {
      const view = views.get(nameServerAddress)
      const addresses = view !== undefined && 'length' in view ? view[0]?.brokerAddrs : undefined
      if (addresses?.get(MASTER_ID) !== master.brokerAddress || addresses.size < up.length) {
        throw new ServerError(`not all brokers have registered with ${nameServerAddress}`)
      }
    }
    for (const { address, state, problem } of await this.#admin.replicas.controllers()) {
      if ((state === 'waiting' || state === 'learner') && up.some(node => node.nameServerAddress === address)) {
        throw new ServerError(`the controller at ${address} does not vote yet: ${problem ?? 'it is catching up'}`)
      }
    }
    return master
  }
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

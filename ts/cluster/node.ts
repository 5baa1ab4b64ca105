import type { ServerOptions } from '../server/options.js'
import { PORT_STRIDE } from '../native.js'
import type { Server } from '../server/server.js'
import type { Network, NodePlan } from './network.js'
import { LOOPBACK } from './relay.js'

/** A name server, a controller and a broker of a {@link Cluster}. Its addresses and data survive restarts. */
export class ClusterNode {
  /** `host:port` of its broker; with `replicaGroups`, of its replica of the first group. */
  readonly brokerAddress: string
  /** `host:port` of its replica of each group, in the order of `cluster.brokerNames`. */
  readonly brokerAddresses: readonly string[]
  /** `host:port` of its name server. */
  readonly nameServerAddress: string
  /** `host:port` of its gRPC port; `undefined` without `grpcPort`. */
  readonly grpcAddress: string | undefined
  /** The directory of its data. */
  readonly dataDir: string
  readonly #network: Network
  readonly #options: ServerOptions
  readonly #onIsolation: () => void
  #server: Server | undefined
  #isIsolated = false
  /** Stops and restarts run one after the other. */
  #last: Promise<unknown> = Promise.resolve()

  /** @internal */
  constructor(network: Network, plan: NodePlan, options: ServerOptions, onIsolation: () => void) {
    this.brokerAddress = `${LOOPBACK}:${plan.port}`
    this.brokerAddresses = Array.from(
      { length: options.replicaGroups ?? 1 },
      (_, group) => `${LOOPBACK}:${plan.port + group * PORT_STRIDE}`
    )
    this.nameServerAddress = `${LOOPBACK}:${plan.nameServerPort}`
    this.dataDir = plan.dataDir
    // Use the reserved port, because a port that the system picks for 0 would change with each restart.
    const grpcPort = options.grpcPort === 0 ? plan.grpcPort : options.grpcPort
    this.grpcAddress = grpcPort === undefined ? undefined : `${LOOPBACK}:${grpcPort}`
    this.#options = { ...options, ...plan, grpcPort, config: { ...options.config, ...plan.config } }
    this.#network = network
    this.#onIsolation = onIsolation
  }

  /** Whether it runs. False after `stop()`, and after a panic. */
  get isRunning(): boolean {
    return this.#server !== undefined
  }

  /** Whether it is cut off from the other nodes. */
  get isIsolated(): boolean {
    return this.#isIsolated
  }

  /** Shuts it down, if it runs. @throws ServerError if its store could not be flushed */
  stop(): Promise<void> {
    return this.#inTurn(() => this.#stop())
  }

  /** Starts it, after stopping it if it runs. `cluster.ready()` waits until it has caught up. @throws ServerError */
  restart(): Promise<void> {
    return this.#inTurn(async () => {
      await this.#stop()
      const server = (this.#server = await this.#network.startNode(this.#options))
      // The server has reported the reason as an event, and its shutdown only repeats it.
      void server.panicked.then(() =>
        this.#inTurn(async () => (this.#server === server ? this.#stop().catch(() => undefined) : undefined))
      )
    })
  }

  /** Silently cuts replication, heartbeats and elections between it and the other nodes. Clients still reach it. */
  isolate(): void {
    this.#isIsolated = true
    this.#onIsolation()
  }

  /** Ends {@link isolate}. */
  reconnect(): void {
    this.#isIsolated = false
    this.#onIsolation()
  }

  async #stop(): Promise<void> {
    const server = this.#server
    this.#server = undefined
    await server?.shutdown()
  }

  #inTurn(step: () => Promise<void>): Promise<void> {
    const done = this.#last.then(step, step)
    this.#last = done
    return done
  }
}

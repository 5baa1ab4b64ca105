import type { NativeBroker, NativeNameServer } from '../native.js'
import { Broker, type ShutdownSummary } from './broker.js'
import type { BrokerOptions } from './options.js'
import type { GroupPlan } from './replica-groups.js'
import { stopBeforeRemoval } from './temporary-directory.js'

/** A server's broker, or its replica of one of several groups. */
export interface ServerBroker {
  /** The name that the replicas of its group share. */
  readonly brokerName: string
  /** Its `host:port`. */
  readonly address: string
  /** `host:port` of its gRPC port; `undefined` without `grpcPort`. */
  readonly grpcAddress: string | undefined
  /** Its `host:port` for clients in another network; absent without `outsideAddress`. */
  readonly outsideAddress?: string
  /** The directory of its store. */
  readonly dataDir: string
}

/** A node's position among its peers. */
export interface Position {
  readonly index: number
  readonly of: number
  /**
   * Whether the node belongs to a set that has joined an existing cluster. Such a set has no controllers of its own, so its
   * brokers have to wait for each other at the first start.
   */
  readonly isFurtherSet?: boolean
}

/** The brokers of one process: a replica of each group. */
export class NodeBrokers {
  readonly #brokers: Broker[] = []
  readonly described: ServerBroker[] = []

  /** Starts the brokers one after the other. If one fails, it stops those that have started. @throws as {@link Broker.start} */
  static async start(
    plans: readonly GroupPlan[],
    position: Position,
    options: BrokerOptions,
    nameServer: NativeNameServer | undefined
  ): Promise<NodeBrokers> {
    const node = new NodeBrokers()
    const groups = plans.map(({ brokerName }) => brokerName)
    const nodeDir = plans[0]!.dataDir
    try {
      for (const [index, { brokerName, dataDir, config }] of plans.entries()) {
        const first = node.#brokers[0]?.native
        const founders = position.isFurtherSet ? position.of : 0
        const placement = { groups, isPreferred: index % position.of === position.index, founders }
        const onEvent = (line: string): void => options.onEvent?.(`${brokerName}: ${line}`)
        const broker = await (plans.length === 1
          ? Broker.startWith(options, nameServer, {
              placement: { groups: [], isPreferred: false, founders },
              first,
              nodeDir
            })
          : Broker.startWith({ ...options, config: { ...options.config, ...config }, onEvent }, nameServer, {
              placement,
              first,
              nodeDir
            }))
        stopBeforeRemoval(dataDir, broker.native)
        node.#brokers.push(broker)
        const { address, grpcAddress } = broker
        const { outsideAddress } = broker.native
        node.described.push({ brokerName, address, grpcAddress, dataDir, ...(outsideAddress && { outsideAddress }) })
      }
    } catch (error) {
      // Report the first error. A store that fails to flush now recovers from its log at the next start.
      await node.shutdown().catch(() => undefined)
      throw error
    }
    return node
  }

  /** The broker of the first group, which has the node's users and serves its metrics. */
  get first(): Broker {
    return this.#brokers[0]!
  }

  get natives(): NativeBroker[] {
    return this.#brokers.map(({ native }) => native)
  }

  get warnings(): string[] {
    return this.#brokers.flatMap(({ warnings }) => warnings)
  }

  /** Begins or renews the drain of the node, and resolves to the state of that, as JSON. */
  drain(): Promise<Buffer> {
    return this.first.native.drain()
  }

  /** Has the replica with the id `to` elected as the master of one of the node's groups. */
  handOver(brokerName: string, to: number): Promise<void> {
    const index = this.described.findIndex(each => each.brokerName === brokerName)
    return this.#brokers[index]!.native.handOver(to)
  }

  /** Stops all at once, and adds up their summaries. @throws ServerError, when all have stopped, if a store could not be flushed */
  async shutdown(): Promise<ShutdownSummary> {
    const stopping = this.#brokers.map(broker => broker.shutdown())
    await Promise.allSettled(stopping)
    const summaries = await Promise.all(stopping)
    const all = (key: keyof ShutdownSummary): number[] => summaries.map(summary => summary[key])
    const sum = (key: keyof ShutdownSummary): number => all(key).reduce((total, value) => total + value, 0)
    return {
      messagesPut: sum('messagesPut'),
      messagesGot: sum('messagesGot'),
      heldPullsAnswered: sum('heldPullsAnswered'),
      connectionsClosed: sum('connectionsClosed'),
      nameServersTold: Math.min(...all('nameServersTold')),
      commitLogEnd: sum('commitLogEnd'),
      tookMs: Math.max(...all('tookMs'))
    }
  }
}

import { groupName } from '../../../ts/native.js'
import type { Timeline } from '../model/time.js'
import { ControlledCluster, type ReplicaLinks, linksOf } from './controlled-cluster.js'
import { Link } from './link.js'
import { Machine } from './machine.js'
import type { ServerEvent } from './server-process.js'
import type { Settings } from './settings.js'

/**
 * Longer than the jumps with which the oracle waits, or each of them would make some group elect, and a slow machine would never
 * see all at rest. The faults here close connections, which is noticed at once.
 */
const TIMEOUTS = { controllerHeartBeatTimeoutMills: 20_000, haMaxTimeSlaveNotCatchup: 20_000 }

type OnEvent = (source: string, event: ServerEvent) => void

/** A machine whose process runs a replica of every group. */
export class Node extends Machine {
  /** By broker name. */
  readonly replicas = new Map<string, ReplicaLinks>()

  constructor(name: string, onEvent: OnEvent, brokers: readonly string[]) {
    super(name, onEvent)
    for (const [at, broker] of brokers.entries()) {
      const link = at === 0 ? this.link : new Link()
      this.replicas.set(broker, { link, replicationLink: new Link(), controllerLink: new Link() })
    }
  }

  get links(): Link[] {
    return [...this.replicas.values()].flatMap(linksOf)
  }

  addressOf(broker: string): string {
    return this.replicas.get(broker)!.link.address
  }

  override markStopped(): void {
    super.markStopped()
    for (const { link } of this.replicas.values()) link.refuse()
  }
}

/** Three nodes, as with `--replica-groups`. */
export class SeveralGroups extends ControlledCluster {
  override readonly brokers: readonly string[]
  readonly machines: readonly Node[]
  /** By broker name, as the controller last reported them. */
  readonly masters = new Map<string, { readonly node: Node; readonly epoch: number }>()
  #away: string | undefined

  constructor(settings: Settings, time: Timeline, onEvent: OnEvent, directory: string, count: number) {
    super(settings, time, onEvent, directory)
    this.brokers = Array.from({ length: count }, (_, index) => groupName('broker', index))
    this.machines = ['x', 'y', 'z'].map(name => new Node(`node ${name}`, onEvent, this.brokers))
  }

  /** That of the first group. */
  get master(): Node {
    return this.masters.get('broker')?.node ?? this.machines[0]!
  }

  override get serving(): readonly string[] {
    return this.brokers.filter(broker => broker !== this.#away)
  }

  override get links(): Link[] {
    return [...this.nameServers, ...this.machines.flatMap(({ links }) => links)]
  }

  nodeAt(broker: string, address: string | undefined): Node | undefined {
    return this.machines.find(node => node.addressOf(broker) === address)
  }

  async startBroker(node: Node): Promise<void> {
    const plans = [...node.replicas].map(async ([brokerName, replica], at) => ({
      link: replica.link,
      settings: await this.prepare(replica, { ...TIMEOUTS, brokerName, namesrvAddr: this.namesrvAddr }),
      isPreferred: this.machines[at] === node
    }))
    this.#connect(node)
    await node.startBroker(await Promise.all(plans), { hasOneClock: true })
  }

  /** Cuts a group off from the controller, so that it gets no new master. `undefined` ends it. */
  preventElections(broker: string | undefined): void {
    this.#away = broker
    for (const node of this.machines) this.#connect(node)
  }

  #connect({ replicas }: Node): void {
    for (const [broker, { controllerLink }] of replicas) {
      if (broker === this.#away) controllerLink.cut()
      else controllerLink.forwardTo(this.controllerPort)
    }
  }
}

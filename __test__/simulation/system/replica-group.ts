import type { Timeline } from '../model/time.js'
import { ControlledCluster, linksOf } from './controlled-cluster.js'
import type { Link } from './link.js'
import { CONTROLLER, Replica } from './replica.js'
import type { ServerEvent } from './server-process.js'
import type { Settings } from './settings.js'

/** Which directions between a replica and the others are cut. Clients always reach it. */
export const ISOLATIONS = {
  all: () => true,
  incoming: (_other, isIncoming) => isIncoming,
  outgoing: (_other, isIncoming) => !isIncoming,
  replicas: other => other !== CONTROLLER,
  controller: other => other === CONTROLLER
} satisfies Record<string, (other: string, isIncoming: boolean) => boolean>

/** One group of three replicas, each on a machine of its own. */
export class ReplicaGroup extends ControlledCluster {
  readonly machines: Replica[]
  master: Replica
  epoch = 0
  /** Whether the replicas have been seen to agree since the last fault. */
  isWhole = false
  /** The replica that may have lost data since then. */
  incomplete: Replica | undefined
  readonly #isolations = new Map<string, keyof typeof ISOLATIONS>()
  readonly #create: (name: string) => Replica
  /** Their links keep their ports. */
  readonly #removed: Replica[] = []
  #added = 0

  constructor(
    settings: Settings,
    time: Timeline,
    onEvent: (source: string, event: ServerEvent) => void,
    directory: string
  ) {
    super(settings, time, onEvent, directory)
    const network = {
      isCut: (from: string, to: string) => this.#isCut(from, to, false) || this.#isCut(to, from, true),
      nameOf: (id: number) => this.machines.find(replica => replica.id === id)?.name
    }
    this.#create = name => new Replica(`node ${name}`, onEvent, network)
    this.machines = ['x', 'y', 'z'].map(this.#create)
    this.master = this.machines[0]!
  }

  override get links(): Link[] {
    return [...super.links, ...this.machines.flatMap(each => [each.replicationLink, each.controllerLink])]
  }

  get slaves(): Replica[] {
    return this.machines.filter(replica => replica !== this.master)
  }

  isHealthy({ name, isRunning, diskFaults }: Replica): boolean {
    return isRunning && diskFaults.length === 0 && !this.#isolations.has(name)
  }

  async startBroker(replica: Replica): Promise<void> {
    const { link, controllerLink } = replica
    const namesrvAddr = `${controllerLink.address};${this.nameServers[1].address}`
    controllerLink.forwardTo(this.controllerPort)
    await replica.startBroker([{ link, settings: await this.prepare(replica, { namesrvAddr }) }], { hasOneClock: true })
  }

  /** Starts a further replica with an empty disk. */
  async add(): Promise<void> {
    const replica = this.#create(`node ${++this.#added}`)
    await Promise.all(linksOf(replica).map(link => link.listen()))
    // In one tick, so that it misses no movement of the clocks.
    this.machines.push(replica)
    await replica.process.request({ command: 'setWallClock', ms: this.time.now.wall })
    await this.startBroker(replica)
  }

  /** Takes a stopped replica out of the group. Its process stays until the end, because it may be moving its clock. */
  remove(replica: Replica): void {
    this.#removed.push(...this.machines.splice(this.machines.indexOf(replica), 1))
    for (const link of linksOf(replica)) link.cut()
  }

  /** Nothing is lost: what is sent meanwhile arrives after {@link reconnect}. */
  isolate({ name }: Replica, isolation: keyof typeof ISOLATIONS): void {
    this.#isolations.set(name, isolation)
  }

  /** The connections of a replica that has died meanwhile are reset instead. */
  reconnect({ name, isRunning }: Replica): void {
    if (!isRunning) for (const link of this.links) link.dropConnections(name)
    this.#isolations.delete(name)
    for (const link of this.links) link.release()
  }

  override close(): void {
    super.close()
    for (const link of this.#removed.flatMap(linksOf)) link.close()
    for (const { process } of this.#removed) process.kill()
  }

  #isCut(replica: string, other: string, isIncoming: boolean): boolean {
    const isolation = this.#isolations.get(replica)
    return isolation !== undefined && other !== 'client' && ISOLATIONS[isolation](other, isIncoming)
  }
}

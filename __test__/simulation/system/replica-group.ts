import { type PortReservation, reservePorts } from '../../../ts/cluster/ports.js'
import { FAILOVER_DEFAULTS } from '../../../ts/server/peers.js'
import { DAY, type Timeline } from '../model/time.js'
import { Cluster } from './cluster.js'
import type { Link } from './link.js'
import { CONTROLLER, Replica } from './replica.js'
import { type ServerEvent, ServerProcess } from './server-process.js'
import { type Settings, brokerConf } from './settings.js'

const FLOW_MS = 20

/** Which directions between a replica and the others are cut. Clients always reach it. */
export const ISOLATIONS = {
  all: () => true,
  incoming: (_other, isIncoming) => isIncoming,
  outgoing: (_other, isIncoming) => !isIncoming,
  replicas: other => other !== CONTROLLER,
  controller: other => other === CONTROLLER
} satisfies Record<string, (other: string, isIncoming: boolean) => boolean>

/**
 * Three replicas, and a machine with the name servers and one controller, which is never disturbed.
 *
 * The controller runs on real time, so the replicas' clocks flow with real time besides the jumps that steps make.
 * Heartbeats therefore keep coming, and to a replica a jump is a pause of its machine, in which its timeouts expire.
 */
export class ReplicaGroup extends Cluster {
  readonly machines: Replica[]
  readonly idleTickMs = 0
  master: Replica
  epoch = 0
  /** Whether the replicas have been seen to agree since the last fault. */
  isWhole = false
  /** The replica that may have lost data since then. */
  incomplete: Replica | undefined
  readonly #controller: ServerProcess
  readonly #isolations = new Map<string, keyof typeof ISOLATIONS>()
  readonly #create: (name: string) => Replica
  /** Their links keep their ports. */
  readonly #removed: Replica[] = []
  /** Released with the group, because a soak would use up the ports. */
  readonly #reservations: PortReservation[] = []
  #controllerPort = 0
  #added = 0
  #flow: NodeJS.Timeout | undefined

  /** @param directory for the controller's files */
  constructor(
    settings: Settings,
    time: Timeline,
    onEvent: (source: string, event: ServerEvent) => void,
    private readonly directory: string
  ) {
    super(settings, time)
    const network = {
      isCut: (from: string, to: string) => this.#isCut(from, to, false) || this.#isCut(to, from, true),
      nameOf: (id: number) => this.machines.find(replica => replica.id === id)?.name
    }
    this.#create = name => new Replica(`node ${name}`, onEvent, network)
    this.machines = ['x', 'y', 'z'].map(this.#create)
    this.master = this.machines[0]!
    this.#controller = new ServerProcess(event => onEvent(CONTROLLER, event))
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

  override async start(): Promise<void> {
    await super.start()
    let last = Math.floor(performance.now())
    this.#flow = setInterval(() => {
      const ms = Math.floor(performance.now()) - last
      last += ms
      // A server that has ended fails the next step too.
      this.advance(ms).catch(() => undefined)
    }, FLOW_MS)
  }

  protected async startNameServers(): Promise<void> {
    const [first, second] = this.nameServers
    const start = { command: 'startNameServer' } as const
    const controller = { address: first.address, directory: this.directory }
    const { port } = await this.#controller.request({ ...start, controller })
    for (const link of [first, ...this.machines.map(each => each.controllerLink)]) link.forwardTo(port)
    this.#controllerPort = port
    second.forwardTo((await this.#controller.request(start)).port)
  }

  async startBroker(replica: Replica): Promise<void> {
    const { controllerLink, replicationLink } = replica
    // A broker does not report its replication port if it advertises another.
    const reservation = await reservePorts()
    this.#reservations.push(reservation)
    const haListenPort = reservation.first + 1
    const settings = brokerConf(this.settings, {
      ...FAILOVER_DEFAULTS,
      enableControllerMode: true,
      controllerAddr: controllerLink.address,
      namesrvAddr: `${controllerLink.address};${this.nameServers[1].address}`,
      haListenPort,
      haAdvertisedPort: replicationLink.port,
      // Otherwise every long jump of the clock would end all replication links at once.
      haHousekeepingInterval: 20 * DAY,
      // The model expects a message to stay until it expires, also on a full disk.
      cleanFileForciblyEnable: false
    })
    await replica.startBroker(settings, { hasOneClock: true })
    replicationLink.forwardTo(haListenPort)
  }

  /** Starts a further replica with an empty disk. */
  async add(): Promise<void> {
    const replica = this.#create(`node ${++this.#added}`)
    await Promise.all(linksOf(replica).map(link => link.listen()))
    replica.controllerLink.forwardTo(this.#controllerPort)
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
    clearInterval(this.#flow)
    super.close()
    for (const link of this.#removed.flatMap(linksOf)) link.close()
    for (const { process } of this.#removed) process.kill()
    this.#controller.kill()
    for (const reservation of this.#reservations) reservation.close()
  }

  #isCut(replica: string, other: string, isIncoming: boolean): boolean {
    const isolation = this.#isolations.get(replica)
    return isolation !== undefined && other !== 'client' && ISOLATIONS[isolation](other, isIncoming)
  }
}

function linksOf({ link, replicationLink, controllerLink }: Replica): Link[] {
  return [link, replicationLink, controllerLink]
}

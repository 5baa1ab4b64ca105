import type { Timeline } from '../model/time.js'
import type { Trace } from '../trace.js'
import { ApacheFront } from './apache-front.js'
import { Cluster } from './cluster.js'
import type { Link } from './link.js'
import { Machine } from './machine.js'
import { type ServerEvent, ServerProcess } from './server-process.js'
import { type Settings, brokerConf } from './settings.js'

const FLOW_MS = 50
/** A send with a retry passes between the processes about ten times, so such delays add up to its timeout. */
const STANDSTILL_MS = 250

export const MASTER_NAMES = ['broker-a', 'broker-b', 'broker-c']

/**
 * The masters that look like Apache's to the clients, the second of them like an old one, and the seed of their delays
 * and refusals.
 */
export interface ApacheSpec {
  readonly masters: readonly string[]
  readonly seed: number
}

/** Three masters without replicas and two name servers, each in its own process. The clocks flow with real time. */
export class PlainMasters extends Cluster {
  override readonly brokers = MASTER_NAMES
  readonly machines: readonly Machine[]
  readonly master: Machine
  readonly idleTickMs = 0
  readonly apacheFronts: ApacheFront[] = []
  readonly #nameServerProcesses = new Map<Link, ServerProcess>()
  #flow: NodeJS.Timeout | undefined
  #respondedAt = 0
  #stoodStillAt = 0

  constructor(
    settings: Settings,
    time: Timeline,
    private readonly onEvent: (source: string, event: ServerEvent) => void
  ) {
    super(settings, time)
    this.machines = this.brokers.map(name => new Machine(name, onEvent))
    this.master = this.machines[0]!
  }

  override async start(): Promise<void> {
    await super.start()
    let last = Math.floor(performance.now())
    this.#flow = setInterval(() => {
      const ms = Math.floor(performance.now()) - last
      last += ms
      // A server that has ended fails the next step too.
      this.#tick(ms).catch(() => undefined)
    }, FLOW_MS)
  }

  /** It applies only to later connections. */
  imitateApache({ masters, seed }: ApacheSpec, trace: Trace): void {
    for (const { name, link } of this.machines.filter(machine => masters.includes(machine.name))) {
      const front = new ApacheFront(name, name === masters[1], seed, trace)
      link.onConnection = connection => front.intercept(connection)
      this.apacheFronts.push(front)
    }
  }

  override get likeApache(): readonly string[] {
    return this.apacheFronts.map(({ name }) => name)
  }

  /** Whether load has stopped this process or a master's, which clients cannot tell from a hang. */
  stoodStillSince(ms: number): boolean {
    return this.#stoodStillAt > ms || performance.now() - this.#respondedAt > STANDSTILL_MS
  }

  protected async startNameServers(): Promise<void> {
    await Promise.all(this.nameServers.map(link => this.startNameServer(link)))
  }

  async startNameServer(link: Link): Promise<void> {
    const process = new ServerProcess(event => this.onEvent('name server', event))
    this.#nameServerProcesses.set(link, process)
    link.forwardTo((await process.request({ command: 'startNameServer' })).ports[0]!)
  }

  killNameServer(link: Link): void {
    link.cut()
    this.#nameServerProcesses.get(link)?.kill()
  }

  startBroker(machine: Machine): Promise<void> {
    const settings = brokerConf(this.settings, { brokerName: machine.name, namesrvAddr: this.namesrvAddr })
    return machine.startBroker([{ settings, link: machine.link }])
  }

  override close(): void {
    clearInterval(this.#flow)
    for (const link of this.nameServers) this.killNameServer(link)
    super.close()
  }

  async #tick(ms: number): Promise<void> {
    await this.advance(ms)
    const now = performance.now()
    if (now - this.#respondedAt > STANDSTILL_MS) this.#stoodStillAt = now
    this.#respondedAt = now
  }
}

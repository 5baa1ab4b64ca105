import { type PortReservation, reservePorts } from '../../../ts/cluster/ports.js'
import { FAILOVER_DEFAULTS } from '../../support/servers/failover-defaults.js'
import { DAY, type Timeline } from '../model/time.js'
import { Cluster } from './cluster.js'
import type { Link } from './link.js'
import { CONTROLLER } from './replica.js'
import { type ServerEvent, ServerProcess } from './server-process.js'
import { type Settings, brokerConf } from './settings.js'

const FLOW_MS = 20

export interface ReplicaLinks {
  readonly link: Link
  readonly replicationLink: Link
  readonly controllerLink: Link
}

export function linksOf({ link, replicationLink, controllerLink }: ReplicaLinks): Link[] {
  return [link, replicationLink, controllerLink]
}

/**
 * Replicas, and a machine with the name servers and one controller, which is never disturbed.
 *
 * The controller runs on real time, so the replicas' clocks flow with real time besides the jumps that steps make.
 * Heartbeats therefore keep coming, and to a replica a jump is a pause of its machine, in which its timeouts expire.
 */
export abstract class ControlledCluster extends Cluster {
  readonly idleTickMs = 0
  protected controllerPort = 0
  readonly #controller: ServerProcess
  /** Released with the cluster, because a soak would use up the ports. */
  readonly #reservations: PortReservation[] = []
  #flow: NodeJS.Timeout | undefined
  #isHeld = false

  /** @param directory for the controller's files */
  constructor(
    settings: Settings,
    time: Timeline,
    onEvent: (source: string, event: ServerEvent) => void,
    private readonly directory: string
  ) {
    super(settings, time)
    this.#controller = new ServerProcess(event => onEvent(CONTROLLER, event))
  }

  override async start(): Promise<void> {
    await super.start()
    let last = Math.floor(performance.now())
    this.#flow = setInterval(() => {
      if (this.#isHeld) return
      const ms = Math.floor(performance.now()) - last
      last += ms
      // A server that has ended fails the next step too.
      this.advance(ms).catch(() => undefined)
    }, FLOW_MS)
  }

  override withoutFlow<T>(action: () => Promise<T>): Promise<T> {
    this.#isHeld = true
    return action().finally(() => (this.#isHeld = false))
  }

  protected async startNameServers(): Promise<void> {
    const [first, second] = this.nameServers
    const start = { command: 'startNameServer' } as const
    const controller = { address: first.address, directory: this.directory }
    this.controllerPort = (await this.#controller.request({ ...start, controller })).ports[0]!
    first.forwardTo(this.controllerPort)
    second.forwardTo((await this.#controller.request(start)).ports[0]!)
  }

  /** Reserves a replication port for a replica that is about to start, and returns its broker.conf. */
  protected async prepare({ controllerLink, replicationLink }: ReplicaLinks, own: object): Promise<string> {
    // A broker does not report its replication port if it advertises another.
    const reservation = await reservePorts()
    this.#reservations.push(reservation)
    const haListenPort = reservation.first + 1
    replicationLink.forwardTo(haListenPort)
    return brokerConf(this.settings, {
      ...FAILOVER_DEFAULTS,
      ...own,
      enableControllerMode: true,
      controllerAddr: controllerLink.address,
      haListenPort,
      haAdvertisedPort: replicationLink.port,
      // Otherwise every long jump of the clock would end all replication links at once.
      haHousekeepingInterval: 20 * DAY,
      // The model expects a message to stay until it expires, also on a full disk.
      cleanFileForciblyEnable: false
    })
  }

  override close(): void {
    clearInterval(this.#flow)
    super.close()
    this.#controller.kill()
    for (const reservation of this.#reservations) reservation.close()
  }
}

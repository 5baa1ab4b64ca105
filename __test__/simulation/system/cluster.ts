import type { Timeline } from '../model/time.js'
import { Link } from './link.js'
import { type DiskFault, type ServerEvent, ServerProcess } from './server-process.js'
import { type Settings, brokerConf } from './settings.js'

/** A broker and two name servers, each behind a link. Only the second name server is ever disturbed. */
export class Cluster {
  readonly broker = new Link()
  readonly nameServers = [new Link(), new Link()] as const
  readonly diskFaults: DiskFault[] = []
  /** Whether this run of the broker has met a failing disk, which its shutdown may report even after a repair. */
  hadDiskFault = false
  readonly process: ServerProcess

  constructor(
    public settings: Settings,
    private readonly time: Timeline,
    onEvent: (event: ServerEvent) => void
  ) {
    this.process = new ServerProcess(onEvent)
  }

  get namesrvAddr(): string {
    return this.nameServers.map(link => link.address).join(';')
  }

  async start(): Promise<void> {
    await this.stepClock(0)
    await this.broker.listen()
    for (const link of this.nameServers) {
      await link.listen()
      link.forwardTo((await this.process.request({ command: 'startNameServer' })).port)
    }
    await this.startBroker()
  }

  async startBroker(): Promise<void> {
    this.hadDiskFault = false
    const settings = brokerConf(this.settings, this.namesrvAddr)
    const { port } = await this.process.request({ command: 'startBroker', settings, advertisedPort: this.broker.port })
    this.broker.forwardTo(port)
  }

  async advance(ms: number): Promise<void> {
    this.time.advance(ms)
    await this.process.request({ command: 'advance', ms })
  }

  async stepClock(ms: number): Promise<void> {
    this.time.step(ms)
    await this.process.request({ command: 'setWallClock', ms: this.time.now.wall })
  }

  async failDisk(fault: DiskFault): Promise<void> {
    this.diskFaults.push(fault)
    this.hadDiskFault = true
    await this.process.request({ command: 'failDisk', ...fault })
  }

  async healDisk(): Promise<void> {
    this.diskFaults.length = 0
    await this.process.request({ command: 'healDisk' })
  }

  close(): void {
    for (const link of [this.broker, ...this.nameServers]) link.close()
    this.process.kill()
  }
}

import { constants } from 'node:os'
import { Link } from './link.js'
import { type DiskFault, type ServerEvent, ServerProcess } from './server-process.js'

/** A disk, a clock and, while it runs, a process whose brokers are each behind a link. */
export class Machine {
  readonly process: ServerProcess
  readonly diskFaults: DiskFault[] = []
  /** Whether this run of the broker has met a failing disk, which its shutdown may report even after a repair. */
  hadDiskFault = false
  /** Whether a call has ever been made to fail for lack of space. */
  hadFullDisk = false
  /**
   * Whether its disk has failed while it truncated its log as a slave, after which it copies nothing until a restart.
   */
  isPartlyCut = false
  isRunning = false

  constructor(
    readonly name: string,
    onEvent: (source: string, event: ServerEvent) => void,
    readonly link = new Link()
  ) {
    this.process = new ServerProcess(event => {
      this.isPartlyCut ||= this.hadDiskFault && /cannot copy from .* refused until restart/.test(event.text)
      onEvent(name, event)
    })
  }

  async startBroker(
    plans: readonly { settings: string; link: Link; isPreferred?: boolean }[],
    { hasOneClock = false } = {}
  ): Promise<void> {
    this.hadDiskFault = this.isPartlyCut = false
    const brokers = plans.map(({ link, ...plan }) => ({ ...plan, advertisedPort: link.port }))
    const { ports } = await this.process.request({ command: 'startBroker', brokers, hasOneClock })
    for (const [at, { link }] of plans.entries()) link.forwardTo(ports[at]!)
    this.isRunning = true
  }

  /** Its ports may go to another process from now on. */
  markStopped(): void {
    this.link.refuse()
    this.isRunning = false
  }

  async failDisk(fault: DiskFault | 'full'): Promise<void> {
    this.diskFaults.push(fault === 'full' ? { operation: 'write', path: '', errno: constants.errno.ENOSPC } : fault)
    this.hadDiskFault = true
    this.hadFullDisk ||= fault === 'full' || fault.errno === constants.errno.ENOSPC
    await this.process.request(fault === 'full' ? { command: 'fillDisk' } : { command: 'failDisk', ...fault })
  }

  async healDisk(): Promise<void> {
    this.diskFaults.length = 0
    await this.process.request({ command: 'healDisk' })
  }

  toString(): string {
    return this.name
  }
}

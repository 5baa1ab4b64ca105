import type { Timeline } from '../model/time.js'
import { Link } from './link.js'
import type { Machine } from './machine.js'
import type { DiskFault, ServerProcess } from './server-process.js'
import type { Settings } from './settings.js'

/** The servers of a run. Clients reach two name servers, each behind a link. */
export abstract class Cluster {
  readonly nameServers = [new Link(), new Link()] as const
  /** The names of the brokers, or of the replica groups. */
  readonly brokers: readonly string[] = ['broker']
  /** Those that run a broker. */
  abstract readonly machines: readonly Machine[]
  /** The one that clients use, as far as it is known. */
  abstract readonly master: Machine
  /** How far the clock is advanced between two polls while a call is awaited. */
  abstract readonly idleTickMs: number

  constructor(
    public settings: Settings,
    protected readonly time: Timeline
  ) {}

  get namesrvAddr(): string {
    return this.nameServers.map(link => link.address).join(';')
  }

  /** The brokers that have a master, or will soon. */
  get serving(): readonly string[] {
    return this.brokers
  }

  get diskFaults(): readonly DiskFault[] {
    return this.master.diskFaults
  }

  get links(): Link[] {
    return [...this.nameServers, ...this.machines.map(({ link }) => link)]
  }

  async start(): Promise<void> {
    await this.stepClock(0)
    for (const link of this.links) await link.listen()
    await this.startNameServers()
    await Promise.all(this.machines.map(machine => this.startBroker(machine)))
  }

  /** The names of the brokers that look like Apache's to the clients. */
  get likeApache(): readonly string[] {
    return []
  }

  /** The second of those looks like 4.8.0, which has neither timers nor POP. */
  get hasOldMaster(): boolean {
    return this.likeApache.length > 1
  }

  protected abstract startNameServers(): Promise<void>

  abstract startBroker(machine: Machine): Promise<void>

  advance(ms: number): Promise<void> {
    this.time.advance(ms)
    return this.#moveClocks({ command: 'advance', ms })
  }

  /** Runs a short action while the clocks move only if it advances them. */
  withoutFlow<T>(action: () => Promise<T>): Promise<T> {
    return action()
  }

  /** Lets time pass for the connections that `advance` does not affect. */
  async ageConnections(ms: number): Promise<void> {
    await Promise.all(this.machines.map(({ process }) => process.request({ command: 'ageConnections', ms })))
  }

  stepClock(ms: number): Promise<void> {
    this.time.step(ms)
    return this.#moveClocks({ command: 'setWallClock', ms: this.time.now.wall })
  }

  close(): void {
    for (const link of this.links) link.close()
    for (const { process } of this.machines) process.kill()
  }

  async #moveClocks(command: Parameters<ServerProcess['request']>[0]): Promise<void> {
    const { now } = this.time
    await Promise.all(this.machines.map(({ process }) => process.request(command)))
    this.time.reached = now
  }
}

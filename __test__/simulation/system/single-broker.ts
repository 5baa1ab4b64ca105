import type { Timeline } from '../model/time.js'
import { Cluster } from './cluster.js'
import { Machine } from './machine.js'
import type { ServerEvent } from './server-process.js'
import { type Settings, brokerConf } from './settings.js'

/**
 * One machine runs the broker and the name servers. As in an embedded server, the time of messages stands still between
 * steps, and connections run on real time.
 */
export class SingleBroker extends Cluster {
  readonly master: Machine
  readonly machines: readonly Machine[]
  readonly idleTickMs = 1000

  constructor(settings: Settings, time: Timeline, onEvent: (source: string, event: ServerEvent) => void) {
    super(settings, time)
    this.master = new Machine('node', onEvent)
    this.machines = [this.master]
  }

  protected async startNameServers(): Promise<void> {
    for (const link of this.nameServers) {
      link.forwardTo((await this.master.process.request({ command: 'startNameServer' })).ports[0]!)
    }
  }

  startBroker(machine: Machine): Promise<void> {
    // The shortest period, because a name server that has hung waits for the next registration in real time.
    const settings = brokerConf(this.settings, { namesrvAddr: this.namesrvAddr, registerNameServerPeriod: 10_000 })
    return machine.startBroker([{ settings, link: machine.link }])
  }
}

import type { Timeline } from '../model/time.js'
import { Cluster } from './cluster.js'
import { Machine } from './machine.js'
import type { ServerEvent } from './server-process.js'
import { type Settings, brokerConf } from './settings.js'

/** One machine runs the broker and the name servers. Its clock stands still between steps. */
export class SingleBroker extends Cluster {
  readonly master: Machine
  readonly machines: readonly Machine[]
  readonly idleTickMs = 1000

  constructor(settings: Settings, time: Timeline, onEvent: (source: string, event: ServerEvent) => void) {
    super(settings, time)
    this.master = new Machine('broker', onEvent)
    this.machines = [this.master]
  }

  protected async startNameServers(): Promise<void> {
    for (const link of this.nameServers) {
      link.forwardTo((await this.master.process.request({ command: 'startNameServer', isRealTime: false })).port)
    }
  }

  startBroker(machine: Machine): Promise<void> {
    return machine.startBroker(brokerConf(this.settings, { namesrvAddr: this.namesrvAddr }))
  }
}

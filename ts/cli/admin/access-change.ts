import type { AccessChange } from '../../admin/cluster-state/access.js'
import type { Terminal } from '../terminal.js'

/** Warns of each broker at which a change of the cluster's users, quotas or settings is not in force yet. */
export function warnOfOutdated(terminal: Terminal, { outdatedBrokers }: Pick<AccessChange, 'outdatedBrokers'>): void {
  for (const { brokerName, address, error } of outdatedBrokers) {
    const state =
      error === undefined ? 'lacks the change until a link to its node works' : `may lack the change: ${error}`
    terminal.printError(`warning: broker ${brokerName} at ${address} ${state}`)
  }
}

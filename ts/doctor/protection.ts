/** Compares what the nodes of a cluster demand of their clients. */
import type { RuntimeInfo } from '../admin/servers/runtime-info.js'
import { type Finding, fault, warning } from './finding.js'

interface Responding {
  readonly address: string
  readonly runtime: RuntimeInfo
}

/** By their names in a broker's statistics. */
const DESCRIPTIONS: Readonly<Record<string, string>> = { tls: 'TLS', clientCertificates: 'client certificates' }

/** Names the nodes that are kept out, and those that serve although others have stricter security settings. */
export function unequalProtection(brokers: readonly Responding[]): Finding[] {
  return brokers.flatMap(({ address, runtime }) => {
    const { keptOut, ownChecks, stateKeeper } = runtime
    if (keptOut !== undefined) return [fault(`${address} has weaker security settings than its cluster`, keptOut)]
    if (ownChecks === undefined) return []
    const ofCluster = brokers.filter(other => other.runtime.stateKeeper === stateKeeper).flatMap(checksOf)
    const own = checksOf({ address, runtime })
    const lacking = [...new Set(ofCluster)].filter(check => !own.includes(check))
    if (lacking.length === 0) return []
    const names = new Intl.ListFormat('en-GB').format(lacking.map(check => DESCRIPTIONS[check] ?? check))
    return [
      warning(
        `${address} does not require ${names}, although other nodes of its cluster do`,
        'restart it with their flags; until then, clients can use it to get around them'
      )
    ]
  })
}

function checksOf({ runtime }: Responding): string[] {
  return runtime.ownChecks?.split(',').filter(check => check !== '') ?? []
}

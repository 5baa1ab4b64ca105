import type { RuntimeInfo } from '../admin/servers/runtime-info.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'

/** A broker that has reported its runtime information. */
interface Responding {
  readonly address: string
  readonly runtime: RuntimeInfo
}

/**
 * If one broker has an outside address, each needs its own. They are not dialed, because they belong to another
 * network.
 */
export function outsideAddresses(brokers: readonly Responding[]): Finding[] {
  const having = (outside: string | undefined): string[] =>
    brokers.filter(({ runtime }) => runtime.outsideAddress === outside).map(({ address }) => address)
  const all = [...new Set(brokers.flatMap(({ runtime }) => runtime.outsideAddress ?? []))]
  if (all.length === 0) return []
  const findings = all
    .filter(outside => having(outside).length > 1)
    .map(outside =>
      fault(
        `the brokers at ${having(outside).join(', ')} have the same outside address ${outside}`,
        'give each node its own host or port in --outside-address'
      )
    )
  const without = having(undefined)
  if (without.length > 0) {
    findings.push(
      warning(
        `no outside address is set at ${without.join(', ')}: outside clients get no routes to a master there`,
        'start every node with --outside-address'
      )
    )
  }
  if (findings.length > 0) return findings
  if (brokers.every(({ address }) => all.includes(address)))
    return [ok("the brokers respond at their outside addresses; only a name server's main port shows the controllers")]
  return [ok(`the outside addresses of the brokers are ${all.join(', ')}`)]
}

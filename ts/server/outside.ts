import { isIPv6 } from 'node:net'
import { ConfigError, quoted } from '../errors.js'
import { type NativeBrokerConf, readBrokerConf } from '../native.js'

/** Validates the option `outsideAddress` by the rules of the setting. */
export function outsideAddress(key: string, given: string): string {
  const problem =
    `option ${key} (--outside-address) must be one host or host:port that clients can connect to, ` +
    `such as mq.example:30911 or [2001:db8::1]:30911, not ${quoted(given)}`
  // These characters have a meaning in a broker.conf.
  if (typeof given !== 'string' || !/^[^\s\\]+$/.test(given)) throw new ConfigError(problem)
  try {
    readBrokerConf(`outsideAddress=${given}`)
  } catch (cause) {
    throw new ConfigError(problem, { cause })
  }
  return given
}

/** The setting `outsideAddress` with a port that is `distance` higher. One without a port follows the listening port by itself. */
export function shiftedOutsideAddress(
  { outsideHost: host, outsidePort: port }: NativeBrokerConf,
  distance: number
): { outsideAddress?: string } {
  if (host === undefined || port === undefined) return {}
  return { outsideAddress: `${isIPv6(host) ? `[${host}]` : host}:${port + distance}` }
}

/** @throws ConfigError if a node has an outside port that could not serve its routes */
export function checkOutsidePort(port: number | undefined, conf: NativeBrokerConf, hasNameServer: boolean): void {
  if (port === undefined) return
  const option = 'option outsideNameServerPort (--outside-name-server-port)'
  if (!hasNameServer) {
    throw new ConfigError(`${option} needs a name server on this node: open that port where the name servers run`)
  }
  if (conf.outsideHost === undefined) throw new ConfigError(`${option} needs outsideAddress (--outside-address)`)
}

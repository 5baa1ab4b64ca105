import { isIP } from 'node:net'

/**
 * Whether the Host header names this server. An attacker's DNS name can resolve to this machine, which would give their
 * page the server's origin. The port may differ, because tunnels and containers map it.
 *
 * @param address the IP address that the server listens on
 */
export function isServed(host: string, address: string): boolean {
  const given = hostName(host)
  if (given === address) return true
  const isForAll = address === '0.0.0.0' || address === '::'
  if (isForAll && isIP(given) !== 0) return true
  return given === 'localhost' && (isForAll || address === '::1' || address.startsWith('127.'))
}

/** A Host header without its port; empty if it is malformed. */
export function hostName(host: string): string {
  const name = /^(?:\[([^\]]+)\]|([^:]+))(?::\d+)?$/.exec(host)
  return name?.[1] ?? name?.[2] ?? ''
}

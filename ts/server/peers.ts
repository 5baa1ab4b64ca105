import { lookup } from 'node:dns/promises'
import { networkInterfaces } from 'node:os'
import { parseNameServerList } from '../client/name-server-source.js'
import { ConfigError, quoted } from '../errors.js'
import { custom } from '../options.js'

const DEFAULT_PORT = 9876
/** With fewer nodes, one failure leaves neither a majority nor a second copy. */
export const MIN_NODES = 3

/** The option `peers`, as a list of `host:port`. */
export const peers = custom<readonly string[]>([], (key, given) => {
  if (!Array.isArray(given) || !given.every(each => typeof each === 'string')) {
    throw new ConfigError(`option ${key} must be a list of host or host:port, not ${quoted(given)}`)
  }
  if (given.length === 0) return []
  if (given.some(each => /[,;]/.test(each))) {
    throw new ConfigError(`option ${key} needs an entry of its own for each node, as in ['a', 'b', 'c']`)
  }
  const addresses = parseNameServerList(`option ${key}`, given.map(withDefaultPort))
  if (new Set(addresses).size < addresses.length) throw new ConfigError(`option ${key} names a node twice`)
  if (addresses.map(parsePeer).some(({ port }) => port < 1 || port > 65_535))
    throw new ConfigError(`option ${key} needs ports from 1 to 65535`)
  return addresses
})

/** An entry of `peers` as `host:port`. */
export function withDefaultPort(peer: string): string {
  return /:\d+$/.test(peer) ? peer : `${peer}:${DEFAULT_PORT}`
}

/** An entry of `peers`. */
export interface Peer {
  readonly index: number
  readonly host: string
  readonly port: number
}

/** Splits the entry at `index`. */
export function parsePeer(address: string, index: number): Peer {
  const colon = address.lastIndexOf(':')
  return { index, host: address.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(address.slice(colon + 1)) }
}

/**
 * Finds this node's entry: the one whose host is in `names`, or else the one that resolves to this machine. If several
 * match, `port` decides.
 *
 * @throws ConfigError unless exactly one entry matches
 */
export async function findSelf(
  addresses: readonly string[],
  names: readonly (string | undefined)[],
  port: number
): Promise<Peer> {
  const all = addresses.map(parsePeer)
  let found = all.filter(({ host }) => names.includes(host))
  if (found.length === 0) {
    const areLocal = await Promise.all(all.map(({ host }) => isLocal(host)))
    found = all.filter(({ index }) => areLocal[index])
  }
  if (found.length === 0) {
    throw new ConfigError(
      `none of the peers ${addresses.join(', ')} is an address of this machine: name this node's host with advertise (--advertise)`
    )
  }
  if (found.length > 1) found = found.filter(peer => peer.port === port)
  if (found.length === 1) return found[0]!
  throw new ConfigError(
    `several of the peers ${addresses.join(', ')} are on this machine: set the name server's port (with join, the broker's) to that of this node`
  )
}

async function isLocal(host: string): Promise<boolean> {
  const own = new Set(Object.values(networkInterfaces()).flatMap(each => each?.map(({ address }) => address) ?? []))
  // The name of a peer that is down may not resolve.
  const resolved = await lookup(host, { all: true }).catch(() => [])
  return resolved.some(({ address }) => own.has(address) || address.startsWith('127.'))
}

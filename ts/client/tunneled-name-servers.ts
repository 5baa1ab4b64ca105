import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import type { NameServerSource } from './name-server-source.js'
import type { Remoting } from './remoting.js'

const TIMEOUT_MS = 3_000

/**
 * The name servers of a client with the option `tunnel`. The addresses that it was given are only the entries, and a
 * balancer leads each connection to another node. But a failover is found by comparing all name servers, and an
 * administrator's change has to reach each. So the client asks an entry for its peers.
 */
export class TunneledNameServers implements NameServerSource {
  readonly description: string
  readonly identity: unknown
  readonly mayChange = true
  readonly #entries: NameServerSource
  readonly #remoting: Remoting
  #peers: readonly string[] = []

  constructor(entries: NameServerSource, remoting: Remoting) {
    this.description = entries.description
    this.identity = entries.identity
    this.#entries = entries
    this.#remoting = remoting
  }

  async fetch(): Promise<readonly string[]> {
    const entries = await this.#entries.fetch()
    this.#remoting.setTunnelEntries(entries)
    // If no entry responds, the next lookup fails in the same way, and reports why.
    this.#peers = await Promise.any(entries.map(entry => this.#peersOf(entry))).catch(() => this.#peers)
    if (this.#peers.length === 0) return entries
    for (const entry of entries) if (!this.#peers.includes(entry)) this.#remoting.leave(entry)
    return this.#peers
  }

  /** A name server without a controller has none. */
  async #peersOf(entry: string): Promise<readonly string[]> {
    const request = { code: RequestCode.CONTROLLER_GET_METADATA_INFO }
    const { code, extFields } = await this.#remoting.invoke(entry, request, { timeoutMs: TIMEOUT_MS })
    if (code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) return []
    const listed = extFields['peers']
    // A controller that is overloaded or stopping does not tell.
    if (listed === undefined) return this.#peers
    // Each is `id:host:port`.
    return listed.split(';').map(peer => peer.slice(peer.indexOf(':') + 1))
  }
}

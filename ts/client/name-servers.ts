import type { NameServerSource } from './name-server-source.js'

/** The minimum interval between refreshes of the list while no name server responds. */
const RETRY_MS = 1_000

/** A client's current name servers, and the one in use. */
export class NameServers {
  readonly source: NameServerSource
  readonly #onChange: (addresses: readonly string[], before: readonly string[]) => void
  #addresses: readonly string[] = []
  #chosen: string | undefined
  #index = Math.floor(Math.random() * 1_000)
  #refreshing: Promise<boolean> | undefined
  #refreshedMs = -Infinity

  /** @param onChange called with each list after the first */
  constructor(
    source: NameServerSource,
    onChange: (addresses: readonly string[], before: readonly string[]) => void = () => undefined
  ) {
    this.source = source
    this.#onChange = onChange
  }

  /** All of them, `host:port`. */
  get addresses(): readonly string[] {
    return this.#addresses
  }

  /** The server in use; undefined before the first request, and after it has failed. */
  get chosen(): string | undefined {
    return this.#chosen
  }

  /**
   * Refreshes the list from its source. A changed list applies from the next request; the chosen server stays chosen if
   * it is still listed (`remoting/netty/NettyRemotingClient.java#updateNameServerAddressList`). Requests in flight to a
   * removed server complete, and then its connection closes.
   *
   * @returns whether the list has changed
   * @throws RouteError, ConfigError when the source returns none; the list is then unchanged
   */
  refresh(): Promise<boolean> {
    this.#refreshing ??= this.#refresh().finally(() => (this.#refreshing = undefined))
    return this.#refreshing
  }

  /** Called when no server responds: refreshes the list if it may have changed. Never rejects. */
  async refreshAfterFailure(): Promise<boolean> {
    if (!this.source.mayChange) return false
    if (this.#refreshing === undefined && Date.now() - this.#refreshedMs < RETRY_MS) return false
    return this.refresh().catch(() => false)
  }

  /**
   * The server to use: the current one until it fails, then the next in the list
   * (`remoting/netty/NettyRemotingClient.java#getAndCreateNameserverChannelAsync`).
   */
  choose(): string | undefined {
    if (this.#chosen === undefined && this.#addresses.length > 0) {
      this.#index = (this.#index + 1) & 0x7fffffff
      this.#chosen = this.#addresses[this.#index % this.#addresses.length]
    }
    return this.#chosen
  }

  /** Chooses a server that is known to be up to date. */
  prefer(address: string): void {
    if (this.#addresses.includes(address)) this.#chosen = address
  }

  /** Marks a server as failed, so that the next is chosen, unless that has already happened. */
  failed(address: string): void {
    if (this.#chosen === address) this.#chosen = undefined
  }

  async #refresh(): Promise<boolean> {
    this.#refreshedMs = Date.now()
    const addresses = await this.source.fetch()
    const before = this.#addresses
    if (addresses.length === before.length && addresses.every(address => before.includes(address))) return false
    this.#addresses = addresses
    if (this.#chosen !== undefined && !addresses.includes(this.#chosen)) this.#chosen = undefined
    if (before.length > 0) this.#onChange(addresses, before)
    return true
  }
}

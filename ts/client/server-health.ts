import { ConnectionError } from '../errors.js'
import { BROKER_PROBE } from '../remoting/old-servers.js'
import { timers } from '../timers.js'
import { idleTimeout } from './idle-timeout.js'
import type { Remoting } from './remoting.js'

const PROBE_INTERVAL_MS = 1_000

interface Probed {
  probeAtMs: number
}

interface Sickness extends Probed {
  readonly fault: string
}

/**
 * The servers that are sick: silent, or taking no connection. The addon decides that, because it sees bytes move on a
 * slow link, and runs while the event loop is blocked. The first bytes from a server make it healthy again.
 */
export class ServerHealth {
  readonly #remoting: Remoting
  readonly #probeTimeoutMs: number
  /** By address. */
  readonly #sick = new Map<string, Sickness>()
  /** By address, when {@link watch} may probe a server again. */
  readonly #watched = new Map<string, Probed>()

  constructor(remoting: Remoting, probeTimeoutMs: number) {
    this.#remoting = remoting
    this.#probeTimeoutMs = probeTimeoutMs
  }

  get areAllHealthy(): boolean {
    return this.#sick.size === 0
  }

  /** @param fault undefined if the server responds again */
  note(address: string, fault: string | undefined): void {
    if (fault === undefined) this.#sick.delete(address)
    else this.#sick.set(address, { fault, probeAtMs: timers.now() + PROBE_INTERVAL_MS })
  }

  /** A server that is avoided has nothing to respond to, so it is probed for as long as somebody asks about it. */
  isSick(address: string): boolean {
    const sickness = this.#sick.get(address)
    if (sickness === undefined) return false
    if (timers.now() >= sickness.probeAtMs) void this.#probe(address, sickness, this.#probeTimeoutMs)
    return true
  }

  /** A server has got one-way sends, which cannot show that it hangs. While they go on, it is probed. */
  watch(address: string, timeoutMs: number): void {
    const watched = this.#watched.get(address)
    if (watched === undefined) this.#watched.set(address, { probeAtMs: timers.now() + PROBE_INTERVAL_MS })
    else if (timers.now() >= watched.probeAtMs) void this.#probe(address, watched, timeoutMs)
  }

  /** @throws ConnectionError if the server is sick, for a caller that should not wait for it */
  requireHealthy(address: string): void {
    if (this.isSick(address)) throw new ConnectionError(this.#sick.get(address)!.fault, address, { outage: true })
  }

  /** The healthy ones, or all if none is. */
  preferred<Server extends { readonly address: string }>(servers: readonly Server[]): readonly Server[] {
    const healthy = servers.filter(({ address }) => !this.isSick(address))
    return healthy.length > 0 ? healthy : servers
  }

  async #probe(address: string, server: Probed, timeoutMs: number): Promise<void> {
    server.probeAtMs = Infinity
    await this.#remoting.invoke(address, BROKER_PROBE, idleTimeout(timeoutMs, undefined)).catch(() => undefined)
    server.probeAtMs = timers.now() + PROBE_INTERVAL_MS
  }
}

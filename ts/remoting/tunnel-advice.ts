import { type Failure, FailureKind } from './completion-reader.js'
import { RequestCode } from './request-code.js'

const ADVICE =
  '; if only the name server can be reached from here, set the option tunnel, and start the servers with --allow-tunnels'

/**
 * Suggests the option `tunnel` to a client that gets addresses from a name server, and has never reached anything else.
 * Once it has, an address that cannot be reached is an ordinary outage.
 */
export class TunnelAdvice {
  readonly #nameServers = new Set<string>()
  #hasReachedBroker = false

  requested(address: string, code: number): void {
    const isLookup = code === RequestCode.GET_ROUTEINFO_BY_TOPIC || code === RequestCode.GET_BROKER_CLUSTER_INFO
    if (isLookup) this.#nameServers.add(address)
  }

  /** The client has had a connection to this address. */
  reached(address: string): void {
    if (this.#nameServers.size > 0 && !this.#nameServers.has(address)) this.#hasReachedBroker = true
  }

  addTo(failure: Failure): Failure {
    const { kind, address, message } = failure
    if (kind !== FailureKind.ConnectFailed && kind !== FailureKind.ConnectTimedOut) return failure
    const isFromRoute = this.#nameServers.size > 0 && !this.#nameServers.has(address)
    return isFromRoute && !this.#hasReachedBroker ? { ...failure, message: message + ADVICE } : failure
  }
}

import { capabilitiesOf } from './capabilities.js'
import { RequestCode } from './request-code.js'

/** A proxy responds to these itself. To most others it passes on a broker's response, with that broker's version. */
const NEVER_FORWARDED: ReadonlySet<number> = new Set([RequestCode.GET_ROUTEINFO_BY_TOPIC, RequestCode.HEART_BEAT])

/**
 * The servers to which requests name the language `OTHER` instead of `NODE_JS`. Apache's servers up to 5.3.1 read
 * `NODE_JS` as null. Their proxy then closes the connection to the broker that all its clients share, and their broker
 * can neither list nor count its clients.
 *
 * This package's servers recognize this client by `NODE_JS` from its first request on, and Apache's broker keeps the
 * language of a connection's first heartbeat. So a server that has not responded yet is judged by those that have. A
 * name server or proxy is always among them, because its route comes first.
 */
export class ForeignServers {
  /** Whether each server that has responded knows `NODE_JS`. */
  readonly #knows = new Map<string, boolean>()

  has(address: string): boolean {
    const knows = this.#knows.get(address)
    return knows === undefined ? [...this.#knows.values()].includes(false) : !knows
  }

  /** Notes the version of a response. Returns whether that may have changed a result of {@link has}. */
  note(address: string, requestCode: number, version: number): boolean {
    if (!NEVER_FORWARDED.has(requestCode)) return false
    const before = this.#knows.get(address)
    const knows = capabilitiesOf(version).knowsNodeJs
    this.#knows.set(address, knows)
    return knows !== before
  }
}

import { timers } from '../../timers.js'

/** How long members have to register again. Ours try to reconnect every second, and Java's every three. */
const GRACE_MS = 4_000

/**
 * A broker that has restarted lists only the members that have reconnected so far. The first of them would take all queues,
 * consume them beside their owners, and then commit older offsets over theirs. So known members keep their share for a while.
 */
export class ReturningMembers {
  /** Whether the last list was completed with members that may not return. */
  isWaiting = false
  #known: readonly string[] = []
  /** The brokers whose list has been complete on their present connection. */
  readonly #trusted = new Set<string>()
  /** The end of the grace period of each broker that was disconnected. It starts with the broker's first list. */
  readonly #graceEndsMs = new Map<string, number | undefined>()

  /**
   * The connection to a broker has closed, or the broker is no longer the master. A running grace period is not
   * extended, so a dead member cannot stay forever.
   */
  distrustList(address: string): void {
    this.#trusted.delete(address)
    if (!this.#graceEndsMs.has(address)) this.#graceEndsMs.set(address, undefined)
  }

  /** The members that this broker lacks are not worth waiting for. */
  trustList(address: string): void {
    this.#trusted.add(address)
  }

  /** Whether a broker that is new, or has returned, lacks a known member. Java's can take half a minute to find it. */
  mayLackMembers(address: string, listed: readonly string[]): boolean {
    return !this.#trusted.has(address) && this.#known.some(member => !listed.includes(member))
  }

  /** A broker's list of members, and those that may still return to it. */
  complete(address: string, listed: readonly string[]): readonly string[] {
    const nowMs = timers.now()
    const endMs = this.#graceEndsMs.has(address) ? (this.#graceEndsMs.get(address) ?? nowMs + GRACE_MS) : nowMs
    const awaited = nowMs < endMs ? this.#known.filter(member => !listed.includes(member)) : []
    this.isWaiting = awaited.length > 0
    if (this.isWaiting) this.#graceEndsMs.set(address, endMs)
    else this.#graceEndsMs.delete(address)
    if (!this.isWaiting) this.#trusted.add(address)
    return (this.#known = [...listed, ...awaited])
  }
}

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
  /** Those that have been distrusted since their last complete list. */
  readonly #doubted = new Set<string>()
  /** When the grace period of each member ends that a doubted list of this round lacks. Undefined before any list. */
  #graceEndsMs: Map<string, number> | undefined
  /** The same for the last round that had a list. */
  #earlierEndsMs = new Map<string, number>()

  /**
   * A member's grace period lasts until a whole round has not missed it. So a dead member cannot stay forever, even if
   * another broker still lists it, and one that was found at the next master gets a new period when it is missed again.
   */
  startRound(): void {
    this.#earlierEndsMs = this.#graceEndsMs ?? this.#earlierEndsMs
    this.#graceEndsMs = undefined
  }

  /** The connection to a broker has closed, or the broker is no longer the master. */
  distrustList(address: string): void {
    this.#trusted.delete(address)
    this.#doubted.add(address)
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
    const endsMs = (this.#graceEndsMs ??= new Map())
    const missing = this.#doubted.has(address) ? this.#known.filter(member => !listed.includes(member)) : []
    for (const member of missing) endsMs.set(member, this.#earlierEndsMs.get(member) ?? nowMs + GRACE_MS)
    const awaited = missing.filter(member => nowMs < endsMs.get(member)!)
    this.isWaiting = awaited.length > 0
    if (!this.isWaiting) {
      this.#doubted.delete(address)
      this.#trusted.add(address)
    }
    return (this.#known = [...listed, ...awaited])
  }
}

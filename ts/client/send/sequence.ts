import type { Features } from '../broker-features.js'

/** The bits of the field `series` (`crates/codec/src/message/sends.rs`). */
const IS_SEQUENCE = 1 << 31
const FOLLOWS = 1 << 30
const NUMBER_MASK = FOLLOWS - 1

/**
 * Numbers the attempts of a send queue. Our broker stores one only if it has stored no later number, and one that
 * follows another in flight only if it has stored that one.
 */
export class Sequence {
  #number = 1
  #follows = false

  /** The field for the next attempt; 0 for a broker that is known to check no number. */
  next(broker: Features | undefined): number {
    return broker?.checksOrder === false ? 0 : IS_SEQUENCE | (this.#follows ? FOLLOWS : 0) | this.#number
  }

  /** A request has taken the number. */
  advance(): void {
    this.#number = (this.#number + 1) & NUMBER_MASK
    this.#follows = true
  }

  /** As {@link next}, for a request that is certain to take it. */
  take(broker: Features | undefined): number {
    const field = this.next(broker)
    this.advance()
    return field
  }

  /** No attempt is in flight, so the next depends on none. */
  restart(): void {
    this.#follows = false
  }
}

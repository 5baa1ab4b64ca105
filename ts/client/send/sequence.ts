import type { Features } from '../broker-features.js'

/** The bits of the field `series` (`crates/codec/src/message/sends.rs`). */
const IS_SEQUENCE = 1 << 31
const FOLLOWS = 1 << 30
const NUMBER_MASK = FOLLOWS - 1

/** Unique in this process, whose producers may share a connection. */
let lastSeries = 0

/**
 * Numbers the attempts of a send queue. Our broker stores one only if it has stored no later number, and one that
 * follows another in flight only if it has stored that one.
 */
export class Sequence {
  #number = 1
  #follows = false
  #series: number | undefined

  /**
   * The field for the next attempt. Our broker 0.6.0 checks no number, but once a quota has refused a send, it refuses
   * all others with the same positive value. That keeps the order of bulk sends, which are repeated.
   */
  next(broker: Features | undefined, isBulk: boolean): number {
    if (broker?.checksOrder !== false) return IS_SEQUENCE | (this.#follows ? FOLLOWS : 0) | this.#number
    return isBulk ? (this.#series ??= lastSeries = (lastSeries % NUMBER_MASK) + 1) : 0
  }

  /** A request has taken the number. */
  advance(): void {
    this.#number = (this.#number + 1) & NUMBER_MASK
    this.#follows = true
  }

  /** As {@link next}, for a request that is certain to take it. */
  take(broker: Features | undefined, isBulk: boolean): number {
    const field = this.next(broker, isBulk)
    this.advance()
    return field
  }

  /** No attempt is in flight, so the next depends on none. */
  restart(): void {
    this.#follows = false
    this.#series = undefined
  }
}

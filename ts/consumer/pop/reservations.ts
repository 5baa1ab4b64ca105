import type { Source } from './sources.js'

/** `FetchLimit` keeps a response well below this, also on a slow link. */
const OVERDUE_MS = 1_500

/** The messages that one request expects. */
export interface Reservation {
  readonly source: Source
  readonly count: number
  readonly sinceMs: number
}

/**
 * The messages that were requested from sources with a backlog, for which workers are kept free. A broker that hangs
 * must not keep them from the other brokers, so its reservations count only until one of them is overdue.
 */
export class Reservations {
  readonly #all = new Set<Reservation>()
  #overdueAt: readonly string[] = []

  get isEmpty(): boolean {
    return this.#all.size === 0
  }

  add(reservation: Reservation): void {
    if (reservation.count > 0) this.#all.add(reservation)
  }

  delete(reservation: Reservation): void {
    this.#all.delete(reservation)
  }

  /** Finds the brokers that are overdue. The other methods go by the last call. */
  check(nowMs: number): void {
    const overdue = [...this.#all].filter(({ sinceMs }) => nowMs - sinceMs >= OVERDUE_MS)
    this.#overdueAt = overdue.map(({ source }) => source.brokerName)
  }

  isOverdue({ brokerName }: Source): boolean {
    return this.#overdueAt.includes(brokerName)
  }

  /** How many messages are expected, in all or of one topic. */
  count(topic?: string): number {
    let sum = 0
    for (const { source, count } of this.#all) {
      if (!this.isOverdue(source) && (topic === undefined || topic === source.subscription.topic)) sum += count
    }
    return sum
  }
}

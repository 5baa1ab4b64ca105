import type { Pop, Source } from './source.js'

/** `FetchLimit` keeps a response well below this, also on a slow link. */
const OVERDUE_MS = 1_500

/**
 * The pops that were sent to sources with a backlog, for which workers are kept free. A broker that hangs must not keep
 * them from the other brokers, so its reservations count only until one of them is overdue.
 */
export class Reservations {
  /** Oldest first. */
  readonly #pops = new Set<Pop>()
  readonly #overdueAt: string[] = []
  /** With the overdue ones. */
  #total = 0

  add(pop: Pop): void {
    this.#pops.add(pop)
    this.#total += pop.count
  }

  delete(pop: Pop): void {
    if (this.#pops.delete(pop)) this.#total -= pop.count
  }

  /** Finds the brokers that are overdue. The other methods go by the last call. */
  check(nowMs: number): void {
    this.#overdueAt.length = 0
    for (const { source, sentMs } of this.#pops) {
      if (nowMs - sentMs < OVERDUE_MS) return
      this.#overdueAt.push(source.brokerName)
    }
  }

  isOverdue({ brokerName }: Source): boolean {
    return this.#overdueAt.includes(brokerName)
  }

  /** How many messages are expected, in all or of one topic. */
  count(topic?: string): number {
    if (topic === undefined && this.#overdueAt.length === 0) return this.#total
    let sum = 0
    for (const { source, count } of this.#pops) {
      if (!this.isOverdue(source) && (topic === undefined || topic === source.subscription.topic)) sum += count
    }
    return sum
  }

  /** Whether it reserves exactly what some of these pops have asked for. */
  isCoveredBy(pops: readonly Pop[]): boolean {
    return pops.reduce((sum, pop) => sum + (this.#pops.has(pop) ? pop.count : 0), 0) === this.#total
  }
}

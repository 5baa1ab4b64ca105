import type { Source } from './source.js'

/**
 * Compares the brokers of each topic, so that free workers go to the broker with the most urgent jobs. This package's
 * brokers state the highest priority in their backlog. A source that has a backlog and no offer simply takes its turn.
 */
export class Ranking {
  static readonly #withoutOffers = new Ranking([], 0)
  /** The sources that compete with an offer of another broker, each with the best such offer. */
  readonly #rivalOffers = new Map<Source, number>()
  readonly #nowMs: number
  /** Whether an offer is on its way, which may change the order. */
  #awaitsOffer = false

  private constructor(sources: readonly Source[], nowMs: number) {
    this.#nowMs = nowMs
    for (const rival of sources) {
      const { offer, subscription } = rival
      if (offer === undefined || !rival.isResponsive(nowMs)) continue
      for (const source of sources) {
        if (source === rival || source.subscription.topic !== subscription.topic) continue
        this.#rivalOffers.set(source, Math.max(offer, this.#rivalOffer(source)))
        this.#awaitsOffer ||= source.isProbed && source.isResponsive(nowMs)
      }
    }
  }

  static of(sources: readonly Source[], nowMs: number): Ranking {
    return sources.some(hasOffer) ? new Ranking(sources, nowMs) : Ranking.#withoutOffers
  }

  get awaitsOffer(): boolean {
    return this.#awaitsOffer
  }

  /**
   * The sources to ask first, because a job that has arrived there since their last response could be the most urgent.
   */
  outdated(): Source[] {
    if (this.#awaitsOffer || this.#rivalOffers.size === 0) return []
    return [...this.#rivalOffers.keys()].filter(source => {
      if (!source.isReady) return false
      // A long poll would take a job of any priority, and asking ends it.
      if (source.isHeld) return this.isOutranked(source)
      const isStale = source.pops.length === 0 && this.#nowMs >= source.freshUntilMs
      return isStale && rankOf(source) <= this.#rivalOffer(source)
    })
  }

  isOutranked(source: Source): boolean {
    return rankOf(source) < this.#rivalOffer(source)
  }

  /** Below this, a pop would take jobs from a source while another has more urgent ones. */
  minPriority(source: Source): number {
    return source.offer === undefined ? 0 : this.#rivalOffer(source)
  }

  #rivalOffer(source: Source): number {
    return this.#rivalOffers.get(source) ?? 0
  }
}

function hasOffer({ offer }: Source): boolean {
  return offer !== undefined
}

function rankOf({ hasBacklog, offer }: Source): number {
  return hasBacklog ? (offer ?? Infinity) : 0
}

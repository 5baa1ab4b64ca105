import { type Backlog, Bulk } from '../../client/send/flow/bulk.js'
import type { ProducerContext } from '../send/context.js'

/**
 * What the destinations of one `sendBatch()` need to know of each other. Each has a bulk of its own, so a request that
 * is refused and sent again in another form stops no other destination. Only a failure for good stops them all.
 */
export class ListProgress {
  /** The first failure for good. No request begins after it. */
  failure: { readonly cause: unknown } | undefined = undefined
  /** Whether any request that has failed may be stored. */
  mayHaveStoredFailed = false
  readonly #context: ProducerContext
  /** The bulks of the destinations that are being sent. */
  readonly #bulks = new Set<Bulk>()
  /** A quota may refuse a whole list, as it does any send. Once a request is stored, it only slows the list down. */
  #waitsForQuota: boolean
  #isRefusedByQuota = false
  #openRequests = 0
  readonly #waiting: (() => void)[] = []

  constructor(context: ProducerContext, waitsForQuota: boolean) {
    this.#context = context
    this.#waitsForQuota = waitsForQuota
  }

  /** Stops the list, unless it has failed before. */
  fail(cause: unknown): void {
    this.failure ??= { cause }
    this.wake()
  }

  /** Lends `send` the bulk of one destination. @returns whether its error has become the list's {@link failure} */
  async run(backlog: Backlog, send: (bulk: Bulk) => Promise<void>): Promise<boolean> {
    const bulk = new Bulk({ waitsForQuota: this.#waitsForQuota, backlog })
    bulk.onRoom = this.wake
    this.#bulks.add(bulk)
    let isFirstFailure = false
    try {
      await send(bulk)
    } catch (cause) {
      // Otherwise each later request would wait out its own five timeouts for a broker that hangs.
      for (const other of this.#bulks) other.failWith(bulk)
      isFirstFailure = this.failure === undefined
      this.fail(cause)
    }
    this.#bulks.delete(bulk)
    this.mayHaveStoredFailed ||= bulk.mayHaveStoredFailed
    return isFirstFailure
  }

  /** Whether the next request of this bulk has to wait until something has {@link changed}. */
  holds(bulk: Bulk): boolean {
    if (!bulk.hasRoom || (this.#isRefusedByQuota && !this.#waitsForQuota)) return true
    // A request must not fail because the list's own earlier ones have filled the producer.
    const { config, sender } = this.#context
    return config.onBackPressure === 'fail' && this.#openRequests > 0 && sender.backPressure.isHalfFull
  }

  changed(): Promise<void> {
    return new Promise(resolve => this.#waiting.push(resolve))
  }

  /** A request has begun. */
  follow(sent: Promise<unknown>): void {
    this.#openRequests++
    void sent.then(this.#onStored, this.#onEnded)
  }

  /**
   * A rate has refused one of the first requests. Resolves with whether it has taken another, which may still be in
   * flight. No request begins until that is known.
   */
  async isTakenByQuota(): Promise<boolean> {
    this.#isRefusedByQuota = true
    while (!this.#waitsForQuota && this.#openRequests > 0) await this.changed()
    return this.#waitsForQuota
  }

  /** From now on, a quota refuses nothing of the list. */
  onlySlowDown(): void {
    if (!this.#waitsForQuota) for (const bulk of this.#bulks) bulk.waitsForQuota = true
    this.#waitsForQuota = true
  }

  readonly #onStored = (): void => {
    this.onlySlowDown()
    this.#onEnded()
  }

  readonly #onEnded = (): void => {
    this.#openRequests--
    this.wake()
  }

  /** Resolves the promises of {@link changed}. */
  readonly wake = (): void => {
    for (const resolve of this.#waiting.splice(0)) resolve()
  }
}

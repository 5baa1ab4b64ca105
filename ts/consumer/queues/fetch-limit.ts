/** How long a response should take. Well above a round trip, so that distance alone limits nothing. */
const TARGET_MS = 1_000
/** A smaller response is not worth its request. */
export const MIN_RESPONSE_BYTES = 16 * 1024

/**
 * How many messages of a topic one pull or pop may request from a broker. Locks and invisible times run out while their
 * responses queue behind messages, so that queue has to stay short. A response's duration includes its wait behind all
 * others, so the limits that share a link add up to what it delivers in {@link TARGET_MS}.
 *
 * It counts messages, because a pop has no limit in bytes and only Apache's broker obeys that of a pull.
 */
export class FetchLimit {
  count = Infinity

  /** Notes a response of so many messages and bytes, which arrived `elapsedMs` after its request. */
  record(messages: number, bytes: number, elapsedMs: number): void {
    if (messages === 0) return
    const fitting = Math.ceil(messages * Math.max(TARGET_MS / elapsedMs, MIN_RESPONSE_BYTES / bytes))
    // A quick response may be small only because its queue had no more.
    this.count = elapsedMs > TARGET_MS ? fitting : Math.max(this.count, fitting)
  }
}

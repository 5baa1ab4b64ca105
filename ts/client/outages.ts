import { BrokerError, ConnectionError, RouteError, SendError, TimeoutError } from '../errors.js'
import { ResponseCode } from '../remoting/request-code.js'

/** The maximum number of tracked outages, since some peers never come back. */
const MAX_OUTAGES = 256
/** For this long after it returns, a broker may not have heartbeats from all its clients. */
const RECOVERY_MS = 5_000

/** The operations that report lost one-way sends. Nothing else reports them, so they are never suppressed. */
export const ONEWAY_LOSS = { dropped: 'sending one-way', unread: 'shutting down the producer' }

/** A period in which a peer is unreachable. */
export interface Outage {
  readonly sinceMs: number
  /** Whether the disconnect was already reported. */
  readonly known: boolean
  /** The number of failures that it caused. */
  failures: number
}

/**
 * Tracks unreachable brokers and name servers, and the failures they cause: heartbeats, pulls, offsets and routes, for
 * each queue and topic, every second. These are reported as one outage instead of hundreds of errors.
 */
export class Outages {
  /** By `host:port`. */
  readonly #outages = new Map<string, Outage>()
  /** Brokers that are in no route, keyed by error message. */
  readonly #unrouted = new Map<string, Outage>()
  #last: Outage | undefined
  #lastEndMs = -Infinity

  /** A connection has ended. */
  begin(address: string, known: boolean): void {
    begin(this.#outages, address, known)
  }

  /** Routes have changed, so missing brokers may be back. */
  routed(): void {
    this.#unrouted.clear()
  }

  /** A peer has responded. Returns the outage that this ends, if any. */
  end(address: string): Outage | undefined {
    const outage = this.#outages.get(address)
    if (outage === undefined) return undefined
    this.#outages.delete(address)
    this.#last = outage
    this.#lastEndMs = Date.now()
    return outage
  }

  /**
   * Counts a failure. Returns the outage that caused it, or undefined. User code may fail on peers of other clients,
   * whose recovery is not seen here, so only an error that names one of our peers starts an outage.
   */
  recordFailure(error: Error, doing: string): Outage | undefined {
    if (Object.values(ONEWAY_LOSS).includes(doing)) return undefined
    const outage = this.#outageOf(error, doing)
    if (outage !== undefined) outage.failures++
    return outage
  }

  #outageOf(error: unknown, doing: string): Outage | undefined {
    if (error instanceof BrokerError) {
      // A restarted broker does not know a consumer until its heartbeat. Pull errors contain the broker's name.
      const forgotten = error.responseCode === ResponseCode.SUBSCRIPTION_NOT_EXIST
      const over = forgotten && Date.now() - this.#lastEndMs < RECOVERY_MS ? this.#last : undefined
      return this.#outages.get(error.brokerAddr) ?? over
    }
    if (error instanceof SendError) return this.#outageOf(error.cause, doing)
    const failure = error instanceof RouteError ? (error.cause ?? error) : error
    if (failure instanceof RouteError) return failure.outage ? begin(this.#unrouted, failure.message, false) : undefined
    if (!(failure instanceof ConnectionError || failure instanceof TimeoutError)) return undefined
    const { address } = failure
    if (address === undefined) return undefined
    // A single late response is not an outage.
    const isGone = failure instanceof ConnectionError || failure.outage
    const isOurs = failure !== error || doing.endsWith(address)
    return this.#outages.get(address) ?? (isGone && isOurs ? begin(this.#outages, address, false) : undefined)
  }
}

function begin(outages: Map<string, Outage>, peer: string, known: boolean): Outage {
  let outage = outages.get(peer)
  if (outage !== undefined) return outage
  if (outages.size >= MAX_OUTAGES) outages.delete(outages.keys().next().value!)
  outage = { sinceMs: Date.now(), known, failures: 0 }
  outages.set(peer, outage)
  return outage
}

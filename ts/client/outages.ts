import { BrokerError, ConnectionError, RouteError, SendError, TimeoutError } from '../errors.js'
import { ResponseCode } from '../remoting/request-code.js'

/** Outages remembered: some peers never come back. */
const MAX_OUTAGES = 256
/** For so long after its return a broker may not have heard of all who ask it. */
const RECOVERY_MS = 5_000

/** The time in which a peer cannot be reached. */
export interface Outage {
  readonly sinceMs: number
  /** Whether the user was told that the connection has ended. */
  readonly known: boolean
  /** What has failed because of it. */
  failures: number
}

/**
 * Which brokers and name servers a client cannot reach, and what fails because of it: heartbeats, pulls, offsets and routes, of each
 * queue and topic, every second. That is one thing to tell, not hundreds.
 */
export class Outages {
  /** By `host:port`. */
  readonly #outages = new Map<string, Outage>()
  /** Brokers that are in no route, by what errors say of them. */
  readonly #unrouted = new Map<string, Outage>()
  #last: Outage | undefined
  #lastEndMs = -Infinity

  /** A connection has ended. */
  begin(address: string, known: boolean): void {
    begin(this.#outages, address, known)
  }

  /** Routes have changed: who was missing in them may be there. */
  routed(): void {
    this.#unrouted.clear()
  }

  /** A peer answers. The outage that is over, if there was one. */
  end(address: string): Outage | undefined {
    const outage = this.#outages.get(address)
    if (outage === undefined) return undefined
    this.#outages.delete(address)
    this.#last = outage
    this.#lastEndMs = Date.now()
    return outage
  }

  /**
   * Counts a failure. The outage that it comes from; undefined when it has other causes. Code of the user's may fail at peers of other
   * clients, whose return is not heard of here: so an outage begins only with what names a peer of ours.
   */
  recordFailure(error: Error, doing: string): Outage | undefined {
    const outage = this.#outageOf(error, doing)
    if (outage !== undefined) outage.failures++
    return outage
  }

  #outageOf(error: unknown, doing: string): Outage | undefined {
    if (error instanceof BrokerError) {
      // A broker that is back knows no consumer before its heartbeat. Errors of pulls have the name of the broker.
      const forgotten = error.responseCode === ResponseCode.SUBSCRIPTION_NOT_EXIST
      const over = forgotten && Date.now() - this.#lastEndMs < RECOVERY_MS ? this.#last : undefined
      return this.#outages.get(error.brokerAddr) ?? over
    }
    if (error instanceof SendError) return this.#outageOf(error.cause, doing)
    const failure = error instanceof RouteError ? (error.cause ?? error) : error
    if (failure instanceof RouteError) return failure.outage ? begin(this.#unrouted, failure.message, false) : undefined
    const address = addressOf(failure)
    if (address === undefined) return undefined
    // One late response is no outage yet.
    const isGone = failure instanceof ConnectionError || (failure as TimeoutError).outage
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

/** The peer that did not take a request, or did not answer it. */
function addressOf(error: unknown): string | undefined {
  if (error instanceof ConnectionError) return error.address
  return error instanceof TimeoutError ? /(\S+:\d+) within/.exec(error.message)?.[1] : undefined
}

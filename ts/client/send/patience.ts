import { BrokerError, type RocketMQError, TimeoutError, hasCause } from '../../errors.js'
import type { Deadline } from './deadline.js'
import { waitsForBroker } from './failover.js'
import type { Line } from './line.js'
import type { Window } from './window.js'

/** Finding out that a connection is dead takes a whole timeout. A send outlasts so many of those in a row. */
const MAX_SILENCES = 2

/**
 * Renews the timeout of a bulk or one-way send. Its waits and attempts can take any time on a slow link, so the timeout
 * limits only how long its broker may be unavailable.
 */
export class Patience {
  readonly #deadline: Deadline
  #lastError: RocketMQError | undefined
  #silences = 0
  /** How often its time has run out while its line did not flow, and the cause of that at the last renewal. */
  #expiries = 0
  #probedCause: RocketMQError | undefined

  constructor(deadline: Deadline) {
    this.#deadline = deadline
  }

  /**
   * How many of its failures were silences that it outlasts. These use up no retry, because a retry may be lost with
   * the same connection, before that is closed.
   */
  get excusedFailures(): number {
    return Math.min(this.#silences, MAX_SILENCES)
  }

  /** @param isOwnBroker whether the broker recognizes a retry */
  attemptFailed(error: RocketMQError, tookMs: number, isOwnBroker: boolean, window: Window | undefined): void {
    const isSameOutage = this.#lastError !== undefined && waitsForBroker(this.#lastError) && waitsForBroker(error)
    this.#lastError = error
    // After a timeout, as when a NAT has dropped the connection, a new one may work. That is tried only if it is safe.
    if (error instanceof TimeoutError && !error.outage && !isOwnBroker) return
    // A broker that is down refuses at once, whereas a dead connection may also be found by a shorter request.
    const wasSilent = isOwnBroker && !(error instanceof BrokerError) && tookMs >= this.#deadline.timeoutMs / 4
    const isExcused = wasSilent && ++this.#silences <= MAX_SILENCES
    if (!isSameOutage || isExcused) this.#deadline.renew()
    else if (concernsAllSends(error)) this.#deadline.renew(window?.servedAtMs ?? 0)
  }

  /** Its time has run out while it waited. @param hasPeer whether it knows the server that it waits for */
  waitEnded(line: Line | undefined, hasPeer: boolean, window: Window | undefined): void {
    if (this.#waitsForTurn(line, hasPeer)) this.#deadline.renew()
    else this.#deadline.renew(window?.servedAtMs ?? 0)
  }

  #waitsForTurn(line: Line | undefined, hasPeer: boolean): boolean {
    const cause = line?.cause
    if (cause === undefined || (cause instanceof BrokerError && !waitsForBroker(cause))) {
      this.#expiries = 0
      return hasPeer
    }
    // The failure may be only a moment old, and the first of the line may still outlast its silences.
    if (++this.#expiries <= 1 + MAX_SILENCES) {
      this.#probedCause = cause
      return true
    }
    // A probe may take long on a slow link. If it has failed, the line has a new cause.
    return line!.hasAttemptInFlight && cause === this.#probedCause
  }
}

/** Whether the error is of the whole broker, so that any send which it stores shows that this is over. */
function concernsAllSends(error: RocketMQError): boolean {
  return !(error instanceof BrokerError) || hasCause(error, 'overloaded')
}

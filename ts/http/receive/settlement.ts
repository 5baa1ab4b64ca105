/** Settles the deliveries of one request, and explains its failures to the caller. */
import { outcomeOfError } from '../../client/send/model/errors.js'
import { ExpiredError, Receipts, UnchangedError, UnconfirmedError } from '../../consumer/pop/receipts.js'
import type { Delivery } from '../../consumer/pop/receipts.js'
import { BrokerError, RocketMQError } from '../../errors.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { Brokers } from '../brokers.js'
import { Problem, problemOf } from '../problem.js'
import type { Place } from './handle.js'

/** What a caller says about a failed message. */
export interface Failure {
  readonly reason?: string
  readonly delayMs?: number
  readonly deadLetter?: boolean
}

export class Settlement {
  /** What its methods throw becomes a problem by {@link problemOf}. */
  readonly receipts: Receipts
  readonly #brokers: Brokers
  readonly #place: Place
  #isRefreshing = false

  constructor(brokers: Brokers, place: Place) {
    this.receipts = new Receipts(brokers.transportOf(place.group), place.topic)
    this.#brokers = brokers
    this.#place = place
  }

  fail(delivery: Delivery, { reason, delayMs, deadLetter = false }: Failure): Promise<'retrying' | 'dead'> {
    const { clientId } = this.#brokers.instance
    const failure =
      reason === undefined ? undefined : { name: 'Error', message: reason, timestamp: Date.now(), clientId }
    return this.receipts.fail(delivery, { failure, delayMs, deadLetter })
  }

  /** What to tell the caller about an error of one of the methods. */
  problemOf(error: unknown, subject: string): Problem {
    if (!(error instanceof RocketMQError)) return problemOf(error, subject)
    if (error instanceof ExpiredError) return expired()
    if (error instanceof UnchangedError) return problemOf(error.cause, 'the message')
    if (error instanceof UnconfirmedError) return unknown(error.cause)
    if (error instanceof BrokerError && error.responseCode === ResponseCode.NO_MESSAGE) return expired()
    if (error.retryable) this.#refreshRoute()
    return outcomeOfError(error) === 'unknown' ? unknown(error) : problemOf(error, subject)
  }

  #refreshRoute(): void {
    if (this.#isRefreshing) return
    this.#isRefreshing = true
    const { instance, status } = this.#brokers
    instance.refreshRoute(this.#place.topic, status.report)
  }
}

function expired(): Problem {
  const remedy = 'receive with a longer invisibleTimeMs, or extend it in time'
  return new Problem('handle-expired', `the handle came too late, so the message may be delivered again; ${remedy}`)
}

function unknown(cause: unknown): Problem {
  const detail = 'the broker has not confirmed it. An ack is safe to repeat; repeating others may duplicate the message'
  return new Problem('outcome-unknown', detail, { cause })
}

import { isLostForward } from '../../causes.js'
import {
  AbortedError,
  BrokerError,
  ClientStateError,
  ConnectionError,
  ProtocolError,
  RocketMQError,
  TimeoutError
} from '../../errors.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { Features } from '../broker-features.js'

/** The response codes of a send to a slave, or to a master with too few replicas. */
const NOT_WRITABLE = new Set<number>([ResponseCode.SYSTEM_BUSY, ResponseCode.SERVICE_NOT_AVAILABLE])

/** These are not marked as `outage`, which promises that the message was not stored. */
const duringFailover = new WeakSet<RocketMQError>()

/** Whether a send may have failed because the broker has a new master. */
export function suggestsFailover(error: RocketMQError): boolean {
  if (error instanceof BrokerError) return NOT_WRITABLE.has(error.responseCode) && error.quota === undefined
  return error instanceof ConnectionError || error instanceof TimeoutError
}

/** Makes a send that failed with this error wait for the next master. */
export function awaitFailover(error: RocketMQError): void {
  duringFailover.add(error)
}

/** The errors of attempts that the master has stored, although its replicas have not confirmed that. */
const unconfirmed = new WeakSet<RocketMQError>()

/** Notes that the attempt which failed with this error was stored. */
export function noteUnconfirmed(error: RocketMQError): void {
  unconfirmed.add(error)
}

/** Whether the attempt which failed with this error was stored. */
export function isUnconfirmed(error: RocketMQError): boolean {
  return unconfirmed.has(error)
}

/**
 * Whether a failed attempt was stored before any later send that was acknowledged, so that a retry only finds its
 * message. A broker that checks the order promises that. A released one serves a connection in order and refuses at
 * once, so there it holds for an attempt whose response is late. Apache's would store the retry in any case.
 *
 * @param then the broker of that attempt, and `now` that of the retry
 */
export function precedesLaterSends(
  error: RocketMQError,
  then: Features | undefined,
  now: Features | undefined
): boolean {
  if (now?.checksOrder === true && then?.checksOrder !== false) return true
  return unconfirmed.has(error) || (error instanceof TimeoutError && !error.outage && now?.isOwn === true)
}

/** Whether a send waits for the broker after this error, until its timeout and without using up its retries. */
export function waitsForBroker(error: RocketMQError): boolean {
  return error.outage || duringFailover.has(error)
}

/** The errors of sends with an attempt that may have been stored. */
const inDoubt = new WeakSet<RocketMQError>()

/** Notes that the send which ends with this error may have stored its message. */
export function noteOutcomeUnknown(error: RocketMQError): void {
  inDoubt.add(error)
}

/** Whether a send that has failed with this error may have stored its message all the same. */
export function isOutcomeUnknown(error: unknown): boolean {
  return error instanceof AbortedError || (error instanceof RocketMQError && inDoubt.has(error))
}

/**
 * Whether the failure of an attempt leaves open if it was stored, although it is no lost response. A proxy responds
 * with SYSTEM_ERROR also if the broker has not answered in time.
 */
export function leavesDoubt(error: RocketMQError): boolean {
  if (!(error instanceof BrokerError)) return error instanceof ProtocolError || error instanceof ClientStateError
  return (error.responseCode === ResponseCode.SYSTEM_ERROR && error.quota === undefined) || isLostForward(error.remark)
}

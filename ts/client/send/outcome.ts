/** What has become of the message of a failed attempt. */
import { isLostForward } from '../../causes.js'
import {
  BrokerError,
  ClientStateError,
  ConnectionError,
  ProtocolError,
  type RocketMQError,
  TimeoutError
} from '../../errors.js'
import { ResponseCode } from '../../remoting/request-code.js'

/**
 * - `notSent`: the request has not left this process.
 * - `refused`: the broker has responded, and has not stored the message.
 * - `unknown`: the request may have arrived, and no response says what the broker has done.
 * - `stored`: the master has the message, but its disk or its replicas have not confirmed that.
 */
export type Outcome = 'notSent' | 'refused' | 'unknown' | 'stored'

/** The outcome of a request that was given to its connection. Only the fields of a response can show `stored`. */
export function outcomeOfError(error: RocketMQError): Outcome {
  if (error instanceof BrokerError) {
    // A proxy responds with SYSTEM_ERROR also if the broker has not answered in time.
    const { responseCode, refusalCause } = error
    const isVague =
      responseCode === ResponseCode.SYSTEM_ERROR && refusalCause !== 'noQueue' && refusalCause !== 'tooLarge'
    return (isVague && error.quota === undefined) || isLostForward(error.remark) ? 'unknown' : 'refused'
  }
  if (error instanceof ConnectionError || error instanceof TimeoutError) return error.outage ? 'notSent' : 'unknown'
  return error instanceof ProtocolError || error instanceof ClientStateError ? 'unknown' : 'notSent'
}

export function mayBeStored(outcome: Outcome): boolean {
  return outcome === 'unknown' || outcome === 'stored'
}

/** Tells the caller of a failed send. Several sends can fail with one error, which then speaks for all of them. */
export function noteMayBeStored(error: { mayBeStored?: boolean }, isPossible: boolean): void {
  error.mayBeStored ||= isPossible
}

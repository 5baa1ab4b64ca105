import type { RocketMQError } from '../../errors.js'
import { BrokerError, ConnectionError, TimeoutError } from '../../errors.js'
import { ResponseCode } from '../../remoting/request-code.js'

/** The response codes of a send to a slave, or to a master with too few replicas. */
const NOT_WRITABLE = new Set<number>([ResponseCode.SYSTEM_BUSY, ResponseCode.SERVICE_NOT_AVAILABLE])

/** These are not marked as `outage`, which promises that the message was not stored. */
const duringFailover = new WeakSet<RocketMQError>()

/** Whether a send may have failed because the broker has a new master. */
export function suggestsFailover(error: RocketMQError): boolean {
  if (error instanceof BrokerError) return NOT_WRITABLE.has(error.responseCode)
  return error instanceof ConnectionError || error instanceof TimeoutError
}

/** Makes a send that failed with this error wait for the next master. */
export function awaitFailover(error: RocketMQError): void {
  duringFailover.add(error)
}

/** Whether a send waits for the broker after this error, until its timeout and without using up its retries. */
export function waitsForBroker(error: RocketMQError): boolean {
  return error.outage || duringFailover.has(error)
}

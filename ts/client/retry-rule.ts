import type { RocketMQError } from '../errors.js'
import { BrokerError, BusyError, ConnectionError, ProtocolError, RouteError, TimeoutError } from '../errors.js'

/** How often waiting sends check whether a broker or a route is back, until their timeout. */
export const RETRY_INTERVAL_MS = 100

/** Response codes after which another broker is tried (`client/producer/DefaultMQProducer.java#retryResponseCodes`). */
export const RETRY_RESPONSE_CODES: ReadonlySet<number> = new Set([1, 2, 14, 16, 17, 204, 205, 1500])

/**
 * Whether a send is worth retrying. One with a callback is retried only after a transport failure
 * (`impl/producer/DefaultMQProducerImpl.java#sendDefaultImpl`, `impl/MQClientAPIImpl.java#onExceptionImpl`).
 */
export function isRetryable(error: RocketMQError, responseCodes: ReadonlySet<number>, withCallback: boolean): boolean {
  if (error instanceof ConnectionError || error instanceof TimeoutError) return true
  if (withCallback) return false
  if (error instanceof BrokerError) return responseCodes.has(error.responseCode)
  return error instanceof BusyError || error instanceof ProtocolError || error instanceof RouteError
}

/**
 * Whether a connection to a broker or to a name server was lost or refused. Unlike a timeout, that is quick to try
 * again.
 */
export function isConnectionFailure(error: unknown): boolean {
  return (error instanceof RouteError ? error.cause : error) instanceof ConnectionError
}

/** Whether the broker may have stored a message although its attempt got no response. */
export function mayHaveArrived(error: RocketMQError): boolean {
  return !error.outage && (error instanceof ConnectionError || error instanceof TimeoutError)
}

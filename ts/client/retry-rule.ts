import { ConnectionError, RouteError } from '../errors.js'

/** How often waiting sends check whether a broker or a route is back, until their timeout. */
export const RETRY_INTERVAL_MS = 100

/** Response codes after which another broker is tried (`client/producer/DefaultMQProducer.java#retryResponseCodes`). */
export const RETRY_RESPONSE_CODES: ReadonlySet<number> = new Set([1, 2, 14, 16, 17, 204, 205, 1500])

/**
 * Whether a connection to a broker or to a name server was lost or refused. Unlike a timeout, that is quick to try
 * again.
 */
export function isConnectionFailure(error: unknown): boolean {
  return (error instanceof RouteError ? error.cause : error) instanceof ConnectionError
}

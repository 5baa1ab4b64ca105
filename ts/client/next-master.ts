/** Takes a request to the next master, if the role of the present one is passing to another replica. */
import { ConnectionError, RouteError, hasCause } from '../errors.js'
import type { ClientInstance } from './client-instance.js'
import { FAILOVER_MS } from './master-watch.js'
import { repeatWhile } from './wait-out.js'

/**
 * Repeats a request for as long as a failover takes, while it finds no master of a broker that is about to have one.
 * For any other broker it fails at once, so that a shutdown does not wait for a server that is down.
 */
export function atNextMaster<T>(
  { masters, routes }: ClientInstance,
  brokerNames: () => readonly string[],
  request: () => Promise<T>
): Promise<T> {
  const isPassing = (error: unknown): boolean => {
    if (!(error instanceof ConnectionError || error instanceof RouteError || hasCause(error, 'notMaster'))) return false
    const changing = brokerNames().filter(name => masters.expectsMaster(name))
    for (const name of changing) masters.suspect(routes.masterAddress(name) ?? '')
    return changing.length > 0
  }
  return repeatWhile(isPassing, FAILOVER_MS, request)
}

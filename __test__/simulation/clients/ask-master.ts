import { StaleClient } from '../../support/clients/stale-client.js'
import type { World } from '../world.js'

/** In real time. An isolated master responds only when it is reconnected. */
const TIMEOUT_MS = 3_000

export type Response = Awaited<ReturnType<StaleClient['request']>>

/** Makes one request on a new connection, and never repeats it. Undefined if there was no response. */
export async function askMaster(
  { cluster }: World,
  request: (client: StaleClient) => Promise<Response>
): Promise<Response | undefined> {
  using client = new StaleClient(cluster.master.link.address)
  // A deadline for a master that never responds.
  const timer = setTimeout(() => client[Symbol.dispose](), TIMEOUT_MS)
  return await request(client)
    .catch(() => undefined)
    .finally(() => clearTimeout(timer))
}

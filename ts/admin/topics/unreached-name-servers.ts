/** Name servers do not replicate their list of ordered topics, so one that `Admin` was not given lacks a change. */
import { RouteError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import { parseProperties } from '../requests/properties.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'

/** A change has been made, but some name servers lack it. It goes to `onError`, and commands print it as a warning. */
export class UnreachedNameServers extends RouteError {}

/**
 * Reports it if a broker registers with more name servers than have listed its topic as ordered. Only the numbers can
 * be compared, because the broker may know them by other addresses.
 */
export async function reportUnreached(
  requests: AdminRequests,
  { brokerName, address }: BrokerAt,
  topic: string,
  options: AdminCallOptions
): Promise<void> {
  // The topic is there, also for a user who may not read the broker's settings.
  const response = await requests.invoke(address, RequestCode.GET_BROKER_CONFIG, {}, options).catch(() => undefined)
  const namesrvAddr = response && parseProperties(response.body.toString())['namesrvAddr']
  const all = namesrvAddr?.match(/[^;\s]+/g)?.length ?? 0
  const reached = requests.nameServers.length
  if (all <= reached) return
  const error = new UnreachedNameServers(
    `only ${reached} of the ${all} name servers of broker ${brokerName} got topic ${topic} as an ordered one; update ` +
      'it as ordered again with the address of each name server, and not that of a balancer'
  )
  requests.report(error, `listing topic ${topic} as ordered`)
}

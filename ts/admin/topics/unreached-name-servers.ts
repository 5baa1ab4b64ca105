/** Name servers do not replicate, so one that is down, or that `Admin` was not given, lacks a change. */
import { ConnectionError, RouteError, TimeoutError } from '../../errors.js'
import { RequestCode } from '../../remoting/request-code.js'
import { parseProperties } from '../requests/properties.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'

/** A change has been made, but some name servers lack it. It goes to `onError`, and commands print it as a warning. */
export class UnreachedNameServers extends RouteError {}

/**
 * Has the name servers forget something that they keep only in memory. One that is down has forgotten it anyway, so
 * those that do not respond are only reported, unless none does.
 *
 * @param what such as `the deletion of topic Orders`
 */
export async function tellRunningNameServers(
  requests: AdminRequests,
  what: string,
  tell: (address: string) => Promise<unknown>
): Promise<void> {
  const { nameServers } = requests
  const results = await Promise.allSettled(nameServers.map(tell))
  const failures = results.flatMap((result): unknown[] => (result.status === 'rejected' ? [result.reason] : []))
  const refusal = failures.find(error => !(error instanceof ConnectionError || error instanceof TimeoutError))
  if (refusal !== undefined || failures.length === nameServers.length) throw refusal ?? failures[0]
  if (failures.length === 0) return
  const silent = nameServers.filter((_address, at) => results[at]!.status === 'rejected').join(', ')
  const text = `${what} has not reached name server ${silent}; repeat it if that comes back without a restart`
  requests.report(new UnreachedNameServers(text, { cause: failures[0] }), what)
}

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

import { RequestCode } from '../../remoting/request-code.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'
import { tellRunningNameServers } from '../topics/unreached-name-servers.js'

/** Has the name servers and this client stop counting an absent broker. */
export async function retireBroker(
  requests: AdminRequests,
  brokerName: string,
  options: AdminCallOptions
): Promise<void> {
  await tellRunningNameServers(requests, `the retirement of broker ${brokerName}`, address =>
    orIfUnsupported<unknown>(
      requests.invoke(address, RequestCode.RETIRE_BROKER, { fields: { brokerName } }, options),
      // A name server that does not know the request remembers no broker either.
      async () => undefined
    )
  )
  requests.forgetBroker(brokerName)
}

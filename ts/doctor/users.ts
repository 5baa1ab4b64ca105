import type { Admin } from '../admin/admin.js'
import type { Finding } from './finding.js'
import { warning } from './finding.js'

/** Names the brokers that lack a change of users or policies. One that cannot be asked has a finding of its own. */
export async function examineUsers(admin: Admin): Promise<Finding[]> {
  return (await admin.access.outdatedBrokers())
    .filter(({ error }) => error === undefined)
    .map(({ brokerName, address }) =>
      warning(
        `broker ${brokerName} at ${address} lacks a change of users or policies, and may accept what was revoked`,
        'restore a link from its node to any other, or stop it; all nodes need the same credentials for each other'
      )
    )
}

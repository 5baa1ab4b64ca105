import type { Admin } from '../admin/admin.js'
import { surveyState } from '../admin/cluster-state/state-changes.js'
import type { Difference, Keeper, OutdatedBroker } from '../admin/cluster-state/state-copies.js'
import type { Finding } from './finding.js'
import { warning } from './finding.js'

/** Names the brokers that lack a change of the cluster's state, and the entries in which sets of nodes differ. */
export async function examineClusterState(admin: Admin): Promise<Finding[]> {
  const { keepers, outdated } = await surveyState(admin.requests, {})
  // One that cannot be asked has a finding of its own.
  const lacking = (await outdated()).filter(({ error }) => error === undefined)
  const differing = keepers.flatMap(keeper => keeper.differences.map(each => findingOfDifference(each, keeper)))
  return [...lacking.map(findingOfOutdated), ...differing]
}

function findingOfOutdated({ brokerName, address }: OutdatedBroker): Finding {
  return warning(
    `broker ${brokerName} at ${address} lacks a change of users, quotas or settings, and may accept what was revoked`,
    'restore a link from its node to any other, or stop it; all nodes need --auth if one has it, and the same credentials for each other'
  )
}

function findingOfDifference({ entry, set }: Difference, keeper: Keeper): Finding {
  const listing = entry.startsWith('User:') ? 'users --broker and acl --broker' : 'quotas'
  return warning(
    `${entry} differs between ${keeper.name} and ${set}, and each keeps its own version`,
    `compare them with ${listing}, and run rocketmq-native choose ${entry} ${keeper.name}, or the same with ${set}`
  )
}

/** Reads the controller's description of replica groups. */
import type { Replica, ReplicaGroup } from './failover-state.js'
import type { ResponseBody } from '../requests/response-body.js'

/** The groups in the member `replicasInfoTable`. */
export function parseGroups(body: ResponseBody): ReplicaGroup[] {
  return body.entries('replicasInfoTable').map(([name, info]) => parseGroup(name, info))
}

function parseGroup(brokerName: string, info: ResponseBody): ReplicaGroup {
  const members = (name: string, inSync: boolean): Replica[] =>
    info.objects(name).map(each => ({
      id: each.number('brokerId'),
      address: each.text('brokerAddress'),
      alive: each.flag('alive'),
      inSync,
      eligible: 'eligible' in each.members ? each.flag('eligible') : inSync,
      ...(each.flag('impaired') && { impaired: true }),
      ...(each.flag('wrongClock') && { wrongClock: true }),
      ...(each.flag('preferred') && { preferred: true }),
      ...(each.flag('draining') && { draining: true }),
      ...(each.flag('standby') && { standby: true })
    }))
  const replicas = [...members('inSyncReplicas', true), ...members('notInSyncReplicas', false)].sort(
    (a, b) => a.id - b.id
  )
  const master = replicas.find(({ id }) => id === info.number('masterBrokerId'))
  return {
    brokerName,
    master,
    masterEpoch: info.number('masterEpoch'),
    replicas,
    noMasterCause: info.text('noMasterCause') || undefined,
    ...(info.flag('held') && { held: true }),
    ...(info.flag('awaitsFirstCopy') && { awaitsFirstCopy: true })
  }
}

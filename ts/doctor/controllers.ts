import { problemUnder } from '../admin/failover/controllers.js'
import type { ControllerStatus, ReplicaGroup } from '../admin/failover/failover-state.js'
import { crowdedMasters, groupGaps } from '../admin/failover/node-layout.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'

/** A finding for each controller and each broker that they refuse, and one if they belong to different clusters. */
export function judgeControllers(controllers: readonly ControllerStatus[]): Finding[] {
  const refusals = [...new Set(controllers.flatMap(controller => controller.refusals ?? []))]
  const leader = controllers.find(({ state, hasQuorum }) => state === 'leader' && hasQuorum)
  const findings = [
    ...controllers.map(each => judge(leader === undefined ? each : { ...each, problem: problemUnder(leader, each) })),
    ...judgePeers(controllers, leader),
    ...refusals.map(why => fault('a controller refuses a broker', why))
  ]
  const members = controllers.filter(({ clusterId }) => clusterId !== undefined)
  if (new Set(members.map(({ clusterId }) => clusterId)).size <= 1) return findings
  const list = members.map(({ address, clusterId }) => `${address} to ${clusterId}`).join(', ')
  return [
    ...findings,
    fault(`the controllers belong to different clusters: ${list}`, "check each node's data directory and --peers")
  ]
}

/** Nodes that lack replica groups, and masters that are not spread. Both are warnings, because a rolling restart passes through them. */
export function judgeLayout(controllers: readonly ControllerStatus[], groups: readonly ReplicaGroup[]): Finding[] {
  const gaps = groupGaps(controllers, groups).map(({ address, brokerNames, remedy }) =>
    warning(`node ${address} has no replica of ${brokerNames.join(', ')}, which other nodes run`, remedy)
  )
  const crowded = crowdedMasters(controllers, groups)
  return crowded === undefined ? gaps : [...gaps, warning(crowded.what, crowded.remedy)]
}

/** A change of the peers that has not ended, and nodes that were started with other peers. */
function judgePeers(controllers: readonly ControllerStatus[], leader: ControllerStatus | undefined): Finding[] {
  if (leader?.peers === undefined) return []
  const findings = (leader.joining ?? []).map(address =>
    warning(
      `a change of the peers is not complete: ${address} does not vote yet`,
      `if that lasts, check that it runs and the others reach it, or undo the change: rocketmq-native peers remove ${address}`
    )
  )
  const outdated = controllers.filter(({ hasQuorum, hasOutdatedPeers }) => hasQuorum && hasOutdatedPeers)
  if (outdated.length === 0) return findings
  return [
    ...findings,
    warning(
      `the cluster's peers differ from the --peers of ${outdated.map(({ address }) => address).join(', ')}`,
      `give them --peers ${leader.peers.join(',')} before their next start, or change the cluster with rocketmq-native peers`
    )
  ]
}

function judge({ address, state, hasQuorum, problem }: ControllerStatus): Finding {
  const who = `controller ${address}`
  switch (state) {
    case 'unreachable':
      return warning(`${who} does not respond: ${problem}`, 'start its node, and stop no other until it is ready')
    case 'failed':
      return fault(`${who} has failed`, problem ?? 'see its log')
    case 'waiting':
      return warning(`${who} has not joined a cluster`, problem ?? 'start the other nodes')
    case 'learner':
      return warning(`${who} is catching up, and does not vote yet`, problem ?? 'stop no other node until it is ready')
    default:
      if (!hasQuorum) return warning(`${who} has no majority`, problem ?? 'start or reconnect the other nodes')
      return ok(`${who} ${state === 'leader' ? 'is the leader' : 'follows the leader'}`)
  }
}

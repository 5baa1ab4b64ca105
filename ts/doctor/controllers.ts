import type { ControllerStatus } from '../admin/failover-state.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'

/** A finding for each controller and each broker that they refuse, and one if they belong to different clusters. */
export function judgeControllers(controllers: readonly ControllerStatus[]): Finding[] {
  const refusals = [...new Set(controllers.flatMap(controller => controller.refusals ?? []))]
  const findings = [...controllers.map(judge), ...refusals.map(why => fault('a controller refuses a broker', why))]
  const members = controllers.filter(({ clusterId }) => clusterId !== undefined)
  if (new Set(members.map(({ clusterId }) => clusterId)).size <= 1) return findings
  const list = members.map(({ address, clusterId }) => `${address} to ${clusterId}`).join(', ')
  return [
    ...findings,
    fault(`the controllers belong to different clusters: ${list}`, "check each node's data directory and --peers")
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

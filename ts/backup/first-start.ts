/**
 * Decides what a restore does that runs before every start of a node, as an init container does.
 *
 * A node restores only when all its peers have shown that they are empty too. Only the first gets the messages, so no
 * two can choose different snapshots. The others get the settings, and cannot found a cluster without the first.
 */
import { controllerAt } from '../admin/failover/controllers.js'
import type { AdminRequests } from '../admin/requests/requests.js'
import { UNFINISHED_RESTORE } from '../data-directory/files.js'
import { toError } from '../errors.js'
import { pause } from '../timers.js'
import { contentOf } from './restore.js'
import { EmptyNodeListener, isEmptyNode } from './empty-node.js'

const POLL_MS = 500

/** A node of a cluster. */
export interface Membership {
  /** `host:port` of all name servers, in the order in which the nodes are given them. */
  readonly peers: readonly string[]
  /** This node's entry. */
  readonly node: string
  readonly requests: AdminRequests
  /** Receives the reason when the decision has to wait, and again when that reason changes. */
  readonly onWaiting: (reason: string) => void
}

/** What a directory gets from the backup, or why it gets nothing. */
export type StartPlan = 'restoreAll' | 'restoreSettings' | 'hasData' | 'clusterExists'

/** Changes nothing. It waits as long as a peer may have data and does not respond. */
export async function planStart(dataDir: string, membership: Membership | undefined): Promise<StartPlan> {
  const entries = await contentOf(dataDir)
  const isInterrupted = entries.includes(UNFINISHED_RESTORE)
  if (entries.length > 0 && !isInterrupted) return 'hasData'
  if (membership === undefined) return 'restoreAll'
  const plan = membership.peers[0] === membership.node ? 'restoreAll' : 'restoreSettings'
  // The decision was made before the interruption, and no broker starts on the directory until the restore has ended.
  if (isInterrupted) return plan
  await using listener = new EmptyNodeListener(membership.node)
  for (let reported: string | undefined; ; await pause(POLL_MS)) {
    const ownProblem = await listener.announce().catch((error: unknown) => toError(error).message)
    const others = membership.peers.filter(peer => peer !== membership.node)
    const findings = await Promise.all(others.map(peer => ask(membership.requests, peer)))
    if (findings.some(({ hasCluster }) => hasCluster)) return 'clusterExists'
    const doubt = findings.find(finding => finding.doubt !== undefined)?.doubt
    if (doubt === undefined) return plan
    const reason = ownProblem === undefined ? doubt : `${doubt}; this node cannot say that it is empty: ${ownProblem}`
    if (reason !== reported) membership.onWaiting(reason)
    reported = reason
  }
}

/** `doubt` says why a peer has not shown that it is empty. */
async function ask(requests: AdminRequests, peer: string): Promise<{ hasCluster: boolean; doubt?: string }> {
  if (await isEmptyNode(peer)) return { hasCluster: false }
  const status = await controllerAt(requests, peer, {})
  if (status?.clusterId !== undefined || status?.hasQuorum === true) return { hasCluster: true }
  if (status?.state === 'waiting') return { hasCluster: false }
  const cause =
    status === undefined
      ? 'it refuses these credentials, or runs without --peers'
      : (status.problem ?? `its controller is a ${status.state}`)
  return { hasCluster: false, doubt: `${peer} may have newer data than the backup: ${cause}` }
}

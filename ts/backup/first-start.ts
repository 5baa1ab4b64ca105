/**
 * Decides what a restore does that runs before every start of a node, as an init container does.
 *
 * Of the nodes of a cluster only the first gets the messages, so no two can choose different snapshots. The others start
 * at once, and tell it whether a cluster exists. They cannot found one without it.
 */
import { controllerAt } from '../admin/controllers.js'
import type { AdminRequests } from '../admin/requests.js'
import { UNFINISHED_RESTORE } from '../data-directory/files.js'
import { pause } from '../timers.js'
import { contentOf } from './restore.js'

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

/** Changes nothing. For the first peer, it waits as long as another one may have data and does not respond. */
export async function planStart(dataDir: string, membership: Membership | undefined): Promise<StartPlan> {
  const entries = await contentOf(dataDir)
  const isInterrupted = entries.includes(UNFINISHED_RESTORE)
  if (entries.length > 0 && !isInterrupted) return 'hasData'
  if (membership === undefined) return 'restoreAll'
  const isFirst = membership.peers[0] === membership.node
  // The decision was made before the interruption, and no broker starts on the directory until the restore has ended.
  if (isInterrupted) return isFirst ? 'restoreAll' : 'restoreSettings'
  for (let reported: string | undefined; ; await pause(POLL_MS)) {
    const { hasCluster, doubt } = await askOthers(membership)
    if (hasCluster) return 'clusterExists'
    // Settings do no harm in a cluster that turns out to exist.
    if (!isFirst) return 'restoreSettings'
    if (doubt === undefined) return 'restoreAll'
    if (doubt !== reported) membership.onWaiting(doubt)
    reported = doubt
  }
}

/** `doubt` names a peer that has not shown that it is empty. */
async function askOthers({ peers, node, requests }: Membership): Promise<{ hasCluster: boolean; doubt?: string }> {
  const others = peers.filter(peer => peer !== node)
  const statuses = await Promise.all(others.map(peer => controllerAt(requests, peer, {})))
  if (statuses.some(status => status?.clusterId !== undefined || status?.hasQuorum)) return { hasCluster: true }
  const index = statuses.findIndex(status => status?.state !== 'waiting')
  if (index === -1) return { hasCluster: false }
  const status = statuses[index]
  const cause =
    status === undefined
      ? 'it refuses these credentials, or runs without --peers'
      : (status.problem ?? `its controller is a ${status.state}`)
  return { hasCluster: false, doubt: `${others[index]} may have newer data than the backup: ${cause}` }
}

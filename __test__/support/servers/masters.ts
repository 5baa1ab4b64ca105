/**
 * Hand-overs that allow for a loaded machine, on which a master can miss its heartbeats and a slave can leave the
 * in-sync set. They are repeated for these reasons only, and any other failure fails the test.
 */
import assert from 'node:assert/strict'
import { hasResponseCode } from '../../../ts/admin/requests/requests.js'
import {
  type Admin,
  type Cluster,
  type ClusterNode,
  InvalidArgumentError,
  ResponseCode,
  RouteError
} from '../../../ts/index.js'
import { until } from '../until.js'

/** An election has chosen the target since `admin` looked at the group. */
const CONTROLLER_MASTER_STILL_EXIST = 2011
/** The target has left the in-sync set since `admin` looked at the group, or the group has changed meanwhile. */
const CONTROLLER_ELECT_MASTER_FAILED = 2012

function isOutOfSyncOrElecting(error: unknown): boolean {
  const isOutOfSync = error instanceof InvalidArgumentError
  const hasNoLeader = error instanceof RouteError || hasResponseCode(error, ResponseCode.CONTROLLER_NOT_LEADER)
  const wasOvertaken = hasResponseCode(error, CONTROLLER_MASTER_STILL_EXIST, CONTROLLER_ELECT_MASTER_FAILED)
  return isOutOfSync || hasNoLeader || wasOvertaken
}

/** Hands over once the replica at `to` is in sync. Returns the master epoch in which it got the role. */
export function handOverWhenInSync(admin: Admin, brokerName: string, to: string): Promise<number> {
  const handOver = async (): Promise<number> => {
    const before = await admin.replicas.get(brokerName)
    await admin.replicas.handOver(brokerName, { to })
    // Not the epoch that handOver returns, which may already be that of a further election.
    return before.master?.address === to ? before.masterEpoch : before.masterEpoch + 1
  }
  return until(`${to} takes the master role`, handOver, { retryOn: isOutOfSyncOrElecting })
}

/** A new cluster with several replica groups moves its first masters to their nodes just after it is ready. */
export async function untilMastersAreSpread(admin: Admin): Promise<void> {
  await until('each master is on its preferred node', async () =>
    (await admin.replicas.list()).every(({ master }) => master?.preferred)
  )
}

/** Hands over until the cluster has settled with this master. */
export async function makeMaster(cluster: Cluster, admin: Admin, node: ClusterNode): Promise<void> {
  const brokerName = cluster.brokerNames[0]!
  const keepsRole = async (): Promise<boolean> => {
    const epoch = await handOverWhenInSync(admin, brokerName, node.brokerAddress)
    const master = await cluster.master()
    if (master === node) return true
    const { masterEpoch } = await admin.replicas.get(brokerName)
    assert.ok(masterEpoch > epoch, `${master.brokerAddress} is the master, although no election followed the hand-over`)
    return false
  }
  await cluster.ready()
  await until(`${node.brokerAddress} stays the master`, keepsRole, { retryOn: () => false })
}

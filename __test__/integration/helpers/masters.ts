/** On a loaded machine a master can miss its heartbeats, and a slave can leave the in-sync set. */
import type { Admin, Cluster, ClusterNode } from '../../../ts/index.js'
import { until } from '../../interop/helpers/until.js'

/** Hands over until the cluster has settled with this master. */
export async function makeMaster(cluster: Cluster, admin: Admin, node: ClusterNode): Promise<void> {
  await until(`${node.brokerAddress} is the master`, async () => {
    if ((await cluster.master()) === node) return true
    await admin.replicas.handOver(cluster.brokerNames[0]!, { to: node.brokerAddress })
    return (await cluster.master()) === node
  })
}

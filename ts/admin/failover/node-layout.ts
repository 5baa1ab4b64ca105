/** Which node runs which replicas. Standalone controllers, and brokers outside the peers' processes, are left out. */
import type { ControllerStatus, ReplicaGroup } from './failover-state.js'

/** A node that lacks replica groups which other nodes run. */
export interface GroupGap {
  readonly address: string
  readonly brokerNames: readonly string[]
  readonly remedy: string
}

/** The nodes that lack groups. One with a broker that has not registered is left out, because that broker's group is unknown. */
export function groupGaps(controllers: readonly ControllerStatus[], groups: readonly ReplicaGroup[]): GroupGap[] {
  const nodes = controllers.map(({ address, brokers = [] }) => {
    const own = groups.filter(({ replicas }) => replicas.some(each => each.alive && brokers.includes(each.address)))
    return { address, brokers, names: own.map(({ brokerName }) => brokerName) }
  })
  const all = [...new Set(nodes.flatMap(({ names }) => names))].toSorted()
  const known = nodes.filter(({ brokers, names }) => brokers.length > 0 && names.length >= brokers.length)
  return known
    .filter(({ names }) => names.length < all.length)
    .map(({ address, names }) => ({
      address,
      brokerNames: all.filter(name => !names.includes(name)),
      // Either of two names may be the right one, so this does not say which node to rename.
      remedy: known.some(other => !other.names.some(name => names.includes(name)))
        ? 'the nodes differ in brokerName: restart the new ones with a new directory and the name of the original broker'
        : 'restart it with the same --replica-groups as the others'
    }))
}

/** Returns a finding if one node has the masters of several groups and no other has one, although another could. */
export function crowdedMasters(
  controllers: readonly ControllerStatus[],
  all: readonly ReplicaGroup[]
): { what: string; remedy: string } | undefined {
  const own = new Set(controllers.flatMap(({ brokers = [] }) => brokers))
  const groups = all.filter(({ replicas }) => replicas.some(({ address }) => own.has(address)))
  const node = controllers.find(({ brokers }) =>
    groups.every(({ master }) => master?.alive === true && brokers?.includes(master.address))
  )
  const slaves = groups.flatMap(({ master, replicas }) =>
    replicas.filter(each => each.id !== master?.id && each.alive && each.inSync)
  )
  if (node === undefined || groups.length < 2 || slaves.length === 0) return undefined
  return {
    what: `the masters of all ${groups.length} replica groups are on ${node.address}, so it takes all writes`,
    remedy: slaves.some(({ preferred }) => preferred)
      ? 'run rocketmq-native replicas balance'
      : 'a node takes its position from its own --peers: run all nodes with the current list, in one order, restarting one at a time; then run rocketmq-native replicas balance'
  }
}

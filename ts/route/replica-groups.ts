import type { TopicRouteData } from './topic-route-data.js'
import { PermName } from './topic-route-data.js'

/**
 * Replica groups on the same nodes share their topics. So one of them tells the queues of another that is away, and keys and ids keep
 * their places. The gRPC port does the same (`cluster/replica_groups.rs`).
 *
 * @packageDocumentation
 */

/** A route as it is while all its replica groups are there. */
export interface WholeRoute {
  /** It has the queues of absent groups, but not their addresses. */
  readonly route: TopicRouteData
  /** The brokers that keep their keys and ids however long they are away. */
  readonly homes: ReadonlySet<string>
}

const NONE: ReadonlySet<string> = new Set()

/** Adds the queues of the replica groups that a route lacks. */
export function wholeRoute(topic: string, route: TopicRouteData): WholeRoute {
  const { replicaGroups } = route
  // Such topics belong to one broker.
  const isShared = route.logicalQueues === undefined && !topic.startsWith('%') && !topic.startsWith('rmq_sys_')
  if (replicaGroups === undefined || !isShared) return { route, homes: NONE }
  const queueDatas = new Map(route.queueDatas.map(data => [data.brokerName, data]))
  const homes = new Set<string>()
  for (const data of route.queueDatas) {
    const groups = replicaGroups.get(data.brokerName) ?? []
    if ((data.perm & PermName.WRITE) === 0 || groups.includes(topic)) continue
    for (const brokerName of groups) {
      homes.add(brokerName)
      if (!queueDatas.has(brokerName)) queueDatas.set(brokerName, { ...data, brokerName })
    }
  }
  const sorted = [...queueDatas.keys()].sort().map(brokerName => queueDatas.get(brokerName)!)
  return { route: { ...route, queueDatas: sorted }, homes }
}

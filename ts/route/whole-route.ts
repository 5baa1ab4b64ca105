/**
 * A place follows from the number of queues. So without the queues of a master that is away, most keys of the other
 * masters would move too. The gRPC port has the same rules (`grpc/directory.rs`).
 *
 * @packageDocumentation
 */
import type { TopicRouteData } from './topic-route-data.js'
import { PermName, byBrokerName } from './topic-route-data.js'

/** A route as it is while all its masters are there. */
export interface WholeRoute {
  /** It has the queues of absent masters, but not their addresses. */
  readonly route: TopicRouteData
  /** The brokers whose sends wait for them while they have no master. */
  readonly awaited: ReadonlySet<string>
}

/** Adds the queues of the masters that a route lacks. */
export function wholeRoute(topic: string, route: TopicRouteData): WholeRoute {
  const queueDatas = new Map(route.queueDatas.map(data => [data.brokerName, data]))
  const awaited = new Set<string>()
  // Replica groups on the same nodes share their topics, so one tells the queues of another however long that is away.
  for (const data of route.queueDatas) {
    if ((data.perm & PermName.WRITE) === 0) continue
    for (const brokerName of groupsThatShare(topic, route, data.brokerName)) {
      awaited.add(brokerName)
      if (!queueDatas.has(brokerName)) queueDatas.set(brokerName, { ...data, brokerName })
    }
  }
  for (const { queues, isOverdue } of route.absent ?? []) {
    if (!isOverdue) awaited.add(queues.brokerName)
    if (!queueDatas.has(queues.brokerName)) queueDatas.set(queues.brokerName, queues)
  }
  if (queueDatas.size === route.queueDatas.length) return { route, awaited }
  return { route: { ...route, queueDatas: [...queueDatas.values()].sort(byBrokerName) }, awaited }
}

/** The replica groups that have this topic because a broker on their nodes has it. */
function groupsThatShare(topic: string, route: TopicRouteData, brokerName: string): readonly string[] {
  const groups = route.replicaGroups?.get(brokerName) ?? []
  const belongsToOneBroker =
    route.logicalQueues !== undefined || topic.startsWith('%') || topic.startsWith('rmq_sys_') || groups.includes(topic)
  return belongsToOneBroker ? [] : groups
}

/**
 * Static topics have logical queues with their own ids, which can move between brokers
 * (`remoting/protocol/statictopic/`).
 *
 * @packageDocumentation
 */

/** The prefix of the broker names of logical queues (`common/MixAll.java#LOGICAL_QUEUE_MOCK_BROKER_PREFIX`). */
const PREFIX = '__syslo__'
/** The scope of a topic that names none (`MixAll.java#METADATA_SCOPE_GLOBAL`). */
export const GLOBAL_SCOPE = '__global__'
/** The broker of a logical queue that no broker reports (`MixAll.java#LOGICAL_QUEUE_MOCK_BROKER_NAME_NOT_EXIST`). */
export const NO_BROKER = `${PREFIX}none__`

/** One broker's part of a static topic (`TopicQueueMappingInfo.java`). */
export interface QueueMapping {
  /** The real name of the broker. */
  readonly bname: string
  readonly scope: string
  readonly totalQueues: number
  /** If two brokers claim a queue, the higher epoch wins. */
  readonly epoch: number
  /** The ids of the logical queues that it hosts. */
  readonly queueIds: readonly number[]
}

/**
 * The logical queues of a static topic, 0 to `count` − 1. Topics of several scopes have several of these.
 *
 * @group Supporting types, not for direct use
 */
export interface LogicalQueues {
  /** The placeholder broker name that the queues share. */
  readonly brokerName: string
  readonly count: number
  /** The real broker names, by queue id. */
  readonly brokers: ReadonlyMap<number, string>
}

/** Whether a broker name is that of logical queues. */
export function isLogical(brokerName: string): boolean {
  return brokerName.startsWith(PREFIX)
}

/** Merges the brokers' mappings (`remoting/rpc/ClientMetadata.java#topicRouteData2EndpointsForStaticTopic`). */
export function joinMappings(mappings: readonly QueueMapping[]): LogicalQueues[] {
  const scopes = [...new Set(mappings.map(mapping => mapping.scope))].sort()
  return scopes.map(scope => {
    const ofScope = mappings.filter(mapping => mapping.scope === scope).sort((a, b) => a.epoch - b.epoch)
    const brokers = new Map<number, string>()
    for (const { bname, queueIds } of ofScope) for (const id of queueIds) brokers.set(id, bname)
    const count = Math.max(...ofScope.map(mapping => mapping.totalQueues))
    return { brokerName: mockBrokerName(scope), count, brokers }
  })
}

/** The real broker of a logical queue; {@link NO_BROKER} if none reports the queue. */
export function realBroker(
  logical: readonly LogicalQueues[] | undefined,
  mq: { readonly brokerName: string; readonly queueId: number }
): string {
  const scope = logical?.find(({ brokerName }) => brokerName === mq.brokerName)
  return scope?.brokers.get(mq.queueId) ?? NO_BROKER
}

/** `TopicQueueMappingUtils.java#getMockBrokerName` */
function mockBrokerName(scope: string): string {
  return PREFIX + (scope === GLOBAL_SCOPE ? scope.slice(2) : scope)
}

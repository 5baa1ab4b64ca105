import { ProtocolError, RouteError } from '../errors.js'
import { MessageQueue, compareText } from '../message/message-queue.js'
import { parseFastJson } from './fast-json.js'
import type { LogicalQueues, QueueMapping } from './logical-queues.js'
import { GLOBAL_SCOPE, joinMappings } from './logical-queues.js'

/** Bits of a topic's permission (`common/constant/PermName.java`). */
export const PermName = { INHERIT: 1, WRITE: 2, READ: 4, PRIORITY: 8 } as const

/** Broker id of the master. */
export const MASTER_ID = 0

/** The queues of a topic on one broker (`remoting/protocol/route/QueueData.java`). */
export interface QueueData {
  readonly brokerName: string
  readonly readQueueNums: number
  readonly writeQueueNums: number
  /** Bits of {@link PermName}. */
  readonly perm: number
  /** Set if this package's broker says that the topic has priorities: the queue of the lowest. */
  readonly lowestQueueId?: number
  /** The number of queues by which the broker gets its share of the lite topics, if that is not `writeQueueNums`. */
  readonly liteShare?: number
}

/** A master and its slaves (`remoting/protocol/route/BrokerData.java`). */
export interface BrokerData {
  readonly cluster: string
  readonly brokerName: string
  /** `host:port` by broker id; 0 is the master. */
  readonly brokerAddrs: ReadonlyMap<number, string>
}

/**
 * How long the sends for a master that is away wait for it. That outlasts a restart, and the 30 seconds after which a
 * broker registers at a name server that has restarted. The gRPC port waits as long.
 */
export const MAX_ABSENCE_MS = 35_000

/** A master that had a topic a short time ago, and is now in no route. */
export interface AbsentMaster {
  /** Its queues when it left. */
  readonly queues: QueueData
  /** For how many milliseconds it had been away when the route was made. */
  readonly absentMs: number
  /** Whether that is 35 seconds or more, after which its ordering keys move to the other masters. */
  readonly isOverdue: boolean
}

/** The brokers and queues of a topic (`remoting/protocol/route/TopicRouteData.java`). */
export interface TopicRouteData {
  /** The fixed queue counts of an ordered topic, as `broker:n;broker:n`. */
  readonly orderTopicConf: string | undefined
  readonly queueDatas: readonly QueueData[]
  readonly brokerDatas: readonly BrokerData[]
  /** The queues of a static topic. They take precedence over `queueDatas`. */
  readonly logicalQueues?: readonly LogicalQueues[] | undefined
  /** For each broker whose nodes run several replica groups, the names of all those groups. */
  readonly replicaGroups?: ReadonlyMap<string, readonly string[]> | undefined
  /** By broker name, the id of its master's data. Only this package's brokers have one. */
  readonly storeIds?: ReadonlyMap<string, string> | undefined
  /** The masters that have left in the last ten minutes, sorted by name; undefined if there are none. */
  readonly absent?: readonly AbsentMaster[] | undefined
}

/**
 * Parses the body of a GET_ROUTEINFO_BY_TOPIC response. Queues and brokers are sorted by broker name, so that equal
 * routes give equal values.
 *
 * @throws ProtocolError if it is malformed
 */
export function parseTopicRouteData(body: Buffer): TopicRouteData {
  const route = record(parseFastJson(body, 'the topic route'), 'the topic route')
  const orderTopicConf = route['orderTopicConf']
  const mappings = Object.values(record(route['topicQueueMappingByBroker'] ?? {}, 'topicQueueMappingByBroker'))
  const brokerDatas = list(route['brokerDatas'], 'brokerDatas').map(parseBrokerData).sort(byBrokerName)
  const filterServers = record(route['filterServerTable'] ?? {}, 'filterServerTable')
  const groups = brokerDatas
    .map(broker => [broker.brokerName, groupsBeside(broker, filterServers)] as const)
    .filter(([, names]) => names.length > 0)
  const storeIds = brokerDatas.flatMap(({ brokerName, brokerAddrs }) =>
    advertisedBy(brokerAddrs.get(MASTER_ID), filterServers, STORE_SCHEME).map(id => [brokerName, id] as const)
  )
  const absent = list(route['absentMasters'], 'absentMasters').map(parseAbsentMaster)
  return {
    orderTopicConf: typeof orderTopicConf === 'string' && orderTopicConf !== '' ? orderTopicConf : undefined,
    queueDatas: list(route['queueDatas'], 'queueDatas').map(parseQueueData).sort(byBrokerName),
    brokerDatas,
    ...(absent.length === 0 ? {} : { absent }),
    ...(groups.length === 0 ? {} : { replicaGroups: new Map(groups) }),
    ...(storeIds.length === 0 ? {} : { storeIds: new Map(storeIds) }),
    ...(mappings.length === 0 ? {} : { logicalQueues: joinMappings(mappings.map(parseMapping)) })
  }
}

/**
 * Parses the body of a GET_BROKER_CLUSTER_INFO response: every broker, sorted by name.
 *
 * @throws ProtocolError if it is malformed
 */
export function parseClusterInfo(body: Buffer): BrokerData[] {
  const info = record(parseFastJson(body, 'the cluster info'), 'the cluster info')
  const brokers = Object.values(record(info['brokerAddrTable'] ?? {}, 'brokerAddrTable'))
  return brokers.map(parseBrokerData).sort(byBrokerName)
}

/** Parses the body of a GET_BROKER_MEMBER_GROUP response. @throws ProtocolError if it is malformed */
export function parseMemberGroup(body: Buffer): BrokerData {
  return parseBrokerData(record(parseFastJson(body, 'the member group'), 'the member group')['brokerMemberGroup'])
}

/** Interns broker names across routes, so that lookups by name use a string that is already in the CPU cache. */
const brokerNames = new Map<string, string>()
const MAX_BROKER_NAMES = 1_024

function brokerNameOf(data: Record<string, unknown>): string {
  const name = text(data['brokerName'], 'brokerName')
  const known = brokerNames.get(name)
  if (known !== undefined) return known
  if (brokerNames.size >= MAX_BROKER_NAMES) brokerNames.clear()
  brokerNames.set(name, name)
  return name
}

/** The bits that this package's broker adds to `topicSysFlag` (`crates/broker-core/src/meta/topic.rs`). */
const SYS_FLAG = { extended: 1 << 30, priorities: 1 << 29, descending: 1 << 28, shareShift: 8, maxShare: 2 ** 20 - 1 }

function parseQueueData(value: unknown): QueueData {
  const data = record(value, 'queueDatas')
  const writeQueueNums = whole(data['writeQueueNums'], 'writeQueueNums')
  const given = Number(data['topicSysFlag'])
  const flags = (given & SYS_FLAG.extended) === 0 ? 0 : given
  const lowestQueueId = (flags & SYS_FLAG.descending) === 0 ? 0 : writeQueueNums - 1
  const liteShare = (flags >> SYS_FLAG.shareShift) & SYS_FLAG.maxShare
  return {
    brokerName: brokerNameOf(data),
    readQueueNums: whole(data['readQueueNums'], 'readQueueNums'),
    writeQueueNums,
    perm: whole(data['perm'], 'perm'),
    ...((flags & SYS_FLAG.priorities) !== 0 && { lowestQueueId }),
    ...(liteShare > 0 && liteShare !== writeQueueNums && { liteShare })
  }
}

function parseAbsentMaster(value: unknown): AbsentMaster {
  const data = record(value, 'absentMasters')
  const absentMs = whole(data['absentMs'], 'absentMs')
  return {
    queues: parseQueueData(data['queueData']),
    absentMs,
    isOverdue: absentMs >= MAX_ABSENCE_MS
  }
}

function parseBrokerData(value: unknown): BrokerData {
  const data = record(value, 'brokerDatas')
  const addresses = Object.entries(record(data['brokerAddrs'] ?? {}, 'brokerAddrs'))
  return {
    cluster: typeof data['cluster'] === 'string' ? data['cluster'] : '',
    brokerName: brokerNameOf(data),
    brokerAddrs: new Map(addresses.map(([id, address]) => [whole(id, 'brokerAddrs'), text(address, 'brokerAddrs')]))
  }
}

/** Each replica registers the names of all groups of its node as filter servers, which every name server passes on. */
const GROUP_SCHEME = 'group://'
/** In the same way it registers the id of its data. */
const STORE_SCHEME = 'store://'

/** The entries with a scheme among the filter servers of the broker at an address, without that scheme. */
function advertisedBy(
  address: string | undefined,
  filterServers: Readonly<Record<string, unknown>>,
  scheme: string
): string[] {
  const servers = address === undefined ? undefined : filterServers[address]
  const entries = Array.isArray(servers) ? servers.map(String) : []
  return entries.filter(each => each.startsWith(scheme)).map(each => each.slice(scheme.length))
}

/**
 * The groups that all replicas of a broker name. One that is being added counts only once it is on every node.
 *
 * @param filterServers the `filterServerTable` of a route
 */
function groupsBeside({ brokerAddrs }: BrokerData, filterServers: Readonly<Record<string, unknown>>): string[] {
  const [first = [], ...others] = [...brokerAddrs.values()].map(address =>
    advertisedBy(address, filterServers, GROUP_SCHEME)
  )
  return first.filter(each => others.every(named => named.includes(each)))
}

function parseMapping(value: unknown): QueueMapping {
  const what = 'topicQueueMappingByBroker'
  const mapping = record(value, what)
  return {
    bname: text(mapping['bname'], what),
    scope: text(mapping['scope'] ?? GLOBAL_SCOPE, what),
    totalQueues: whole(mapping['totalQueues'], what),
    epoch: whole(mapping['epoch'], what),
    queueIds: Object.keys(record(mapping['currIdMap'] ?? {}, what)).map(id => whole(id, what))
  }
}

export function byBrokerName(a: { brokerName: string }, b: { brokerName: string }): number {
  return compareText(a.brokerName, b.brokerName)
}

function record(value: unknown, what: string): Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return unreadable(what, value)
  return value as Record<string, unknown>
}

function list(value: unknown, what: string): unknown[] {
  if (value === undefined) return []
  return Array.isArray(value) ? value : unreadable(what, value)
}

function text(value: unknown, what: string): string {
  return typeof value === 'string' && value !== '' ? value : unreadable(what, value)
}

/** Numbers may be quoted. */
function whole(value: unknown, what: string): number {
  const number = typeof value === 'string' ? Number(value) : value
  return typeof number === 'number' && Number.isSafeInteger(number) ? number : unreadable(what, value)
}

function unreadable(what: string, value: unknown): never {
  throw new ProtocolError(`the topic route is not readable: ${what} is ${JSON.stringify(value) ?? 'missing'}`)
}

/** Whether two routes differ in anything a client acts on (`TopicRouteData.java#topicRouteDataChanged`). */
export function topicRouteChanged(old: TopicRouteData | undefined, now: TopicRouteData): boolean {
  return old === undefined || comparable(old) !== comparable(now)
}

function comparable(route: TopicRouteData): string {
  const brokers = route.brokerDatas.map(data => ({
    ...data,
    brokerAddrs: [...data.brokerAddrs].sort((a, b) => a[0] - b[0])
  }))
  const logical = route.logicalQueues?.map(queues => ({ ...queues, brokers: [...queues.brokers] }))
  const absent = route.absent?.map(({ queues, isOverdue }) => [queues, isOverdue])
  const groups = [...(route.replicaGroups ?? [])]
  const storeIds = [...(route.storeIds ?? [])]
  return JSON.stringify([route.orderTopicConf, route.queueDatas, brokers, logical, groups, absent, storeIds])
}

/** The maximum number of queues in a topic: far above real configurations, far below what would crash the process. */
export const MAX_TOPIC_QUEUES = 100_000

/**
 * The queues a producer may write to: those of the order configuration if there is one, else the logical ones of a static
 * topic, else queues 0..writeQueueNums−1 of every broker that allows writing and has a master
 * (`impl/factory/MQClientInstance.java#topicRouteData2TopicPublishInfo`).
 *
 * @param masterless brokers whose queues count without a master too
 * @throws RouteError if there are more than {@link MAX_TOPIC_QUEUES}
 * @throws ProtocolError if the order configuration is malformed
 */
export function publishQueues(topic: string, route: TopicRouteData, masterless?: ReadonlySet<string>): MessageQueue[] {
  if (route.orderTopicConf !== undefined) return listQueues(topic, orderedCounts(topic, route.orderTopicConf))
  if (route.logicalQueues !== undefined) return listQueues(topic, logicalCounts(route.logicalQueues))
  const brokers = new Map(route.brokerDatas.map(data => [data.brokerName, data.brokerAddrs]))
  const writable = route.queueDatas.filter(
    ({ perm, brokerName }) =>
      (perm & PermName.WRITE) !== 0 &&
      (brokers.get(brokerName)?.has(MASTER_ID) === true || masterless?.has(brokerName) === true)
  )
  return listQueues(
    topic,
    writable.map(data => [data.brokerName, data.writeQueueNums])
  )
}

export function hasMaster(route: TopicRouteData, name: string): boolean {
  return route.brokerDatas.some(({ brokerName, brokerAddrs }) => brokerName === name && brokerAddrs.has(MASTER_ID))
}

/** The brokers that take a topic's sends, also those that have no master at the moment. */
export function writableBrokers(topic: string, route: TopicRouteData): string[] {
  const writable = route.queueDatas.filter(({ perm }) => (perm & PermName.WRITE) !== 0)
  const counts =
    route.orderTopicConf === undefined
      ? writable.map((data): QueueCount => [data.brokerName, data.writeQueueNums])
      : orderedCounts(topic, route.orderTopicConf)
  return counts.filter(([, count]) => count > 0).map(([brokerName]) => brokerName)
}

/** The queues that lite topics are spread over. A broker without a master keeps its share, so that no name moves during a failover. */
export function liteQueues(topic: string, route: TopicRouteData): MessageQueue[] {
  if (route.orderTopicConf !== undefined || route.logicalQueues !== undefined) return publishQueues(topic, route)
  const writable = route.queueDatas.filter(({ perm }) => (perm & PermName.WRITE) !== 0)
  // A changed number of queues moves no name to another broker, where its order would begin again.
  return writable.flatMap(({ brokerName, writeQueueNums, liteShare = writeQueueNums }) =>
    listQueues(topic, [[brokerName, writeQueueNums > 0 ? liteShare : 0]]).map(mq =>
      mq.queueId < writeQueueNums ? mq : new MessageQueue(topic, brokerName, mq.queueId % writeQueueNums)
    )
  )
}

function orderedCounts(topic: string, orderTopicConf: string): QueueCount[] {
  const what = `orderTopicConf of topic ${topic} (broker:queues;broker:queues, set by mqadmin updateOrderConf)`
  return orderTopicConf.split(';').map(part => {
    const [brokerName = '', count] = part.split(':')
    return [brokerName, whole(count, what)]
  })
}

/**
 * The queues a consumer may read from: the logical ones of a static topic, else 0..readQueueNums−1 of every broker that allows reading
 * (`impl/factory/MQClientInstance.java#topicRouteData2TopicSubscribeInfo`).
 *
 * @throws RouteError if there are more than {@link MAX_TOPIC_QUEUES}
 */
export function subscribeQueues(topic: string, route: TopicRouteData): MessageQueue[] {
  if (route.logicalQueues !== undefined) return listQueues(topic, logicalCounts(route.logicalQueues))
  const readable = route.queueDatas.filter(data => (data.perm & PermName.READ) !== 0)
  return listQueues(
    topic,
    readable.map(data => [data.brokerName, data.readQueueNums])
  )
}

/** All queues that may hold messages, including those that consumers cannot read now. */
export function storedQueues(topic: string, route: TopicRouteData): MessageQueue[] {
  if (route.logicalQueues !== undefined) return listQueues(topic, logicalCounts(route.logicalQueues))
  return listQueues(
    topic,
    route.queueDatas.map(data => [data.brokerName, Math.max(data.readQueueNums, data.writeQueueNums)])
  )
}

/** A topic's queue count on one broker; negative means none. */
type QueueCount = readonly [brokerName: string, count: number]

function logicalCounts(logical: readonly LogicalQueues[]): QueueCount[] {
  return logical.map(({ brokerName, count }) => [brokerName, count])
}

function listQueues(topic: string, counts: readonly QueueCount[]): MessageQueue[] {
  const total = counts.reduce((sum, [, count]) => sum + Math.max(count, 0), 0)
  if (total > MAX_TOPIC_QUEUES) {
    const [brokerName, most] = counts.reduce((largest, each) => (each[1] > largest[1] ? each : largest))
    throw new RouteError(
      `the route of topic ${topic} has ${total} queues, ${most} of them on broker ${brokerName}, and a client supports at most ` +
        `${MAX_TOPIC_QUEUES}; reduce the count (mqadmin updateTopic -r -w, or updateOrderConf for an ordered topic)`
    )
  }
  return counts.flatMap(([brokerName, count]) =>
    Array.from({ length: count }, (_, id) => new MessageQueue(topic, brokerName, id))
  )
}

/**
 * The route of a topic that does not exist yet: that of the template topic, with at most `maxQueueNums` queues per
 * broker (`impl/factory/MQClientInstance.java#updateTopicRouteInfoFromNameServer`). An absent master has no part in it.
 */
export function clipQueueNums(route: TopicRouteData, maxQueueNums: number): TopicRouteData {
  return {
    ...route,
    absent: undefined,
    queueDatas: route.queueDatas.map(data => {
      const queueNums = Math.min(maxQueueNums, data.readQueueNums)
      return { ...data, readQueueNums: queueNums, writeQueueNums: queueNums }
    })
  }
}

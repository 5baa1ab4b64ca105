import { setTimeout as pause } from 'node:timers/promises'
import type { Admin } from '../admin/admin.js'
import type { BlockingMessages } from '../admin/groups/blocking.js'
import { blockingOfMembers } from '../admin/groups/blocking.js'
import { blockingLimit, isUnknownGroup } from '../admin/groups/lag-figures.js'
import type { GroupMembers, GroupSubscription } from '../admin/groups/group-members.js'
import type { MemberInfo } from '../admin/groups/member-infos.js'
import type { AdminCallOptions } from '../admin/requests/requests.js'
import type { ConsumeStatus } from '../client/consumer-info.js'
import { BrokerError, NotSupportedError, TimeoutError, toError } from '../errors.js'
import { subscribeQueues } from '../route/topic-route-data.js'
import { addressOf } from '../admin/servers/broker-address.js'
import { asArgument, counted } from '../format.js'
import { blockingFindings, fateOfFailures } from './blocking.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'
import type { Deliveries, Progress } from './progress.js'
import { backlogFindings, failureFindings, isLite, lossFindings, readProgress } from './progress.js'
import { retentionFindings, routeOf } from './topic.js'
import { hangingWorkers, unlimitedBrokers, unlimitedMembers } from './workers.js'
import { RETRY_PREFIX, deadLetterTopicOf, retryTopicOf } from '../message/topics.js'
import { isError } from '../realm.js'

/** The state of a group at one moment. */
export interface GroupSnapshot {
  readonly progress: Progress
  /** Undefined if no member is connected. */
  readonly members: GroupMembers | undefined
  readonly infos: readonly MemberInfo[]
  readonly blocking: BlockingMessages
}

/** What {@link judgeGroup} needs besides a snapshot. */
export interface GroupContext {
  /** Limits the checks to one topic. */
  readonly topic?: string | undefined
  /** An earlier sample. Without one, stuck queues and growing lag are not detected. */
  readonly before: Progress | undefined
  /** The brokers on which the group has `consumeEnable=false`. */
  readonly disabledAt: readonly string[]
}

/** Checks that a group consumes everything it should. @param watchMs the time between the two samples of its lag */
export async function examineGroup(
  admin: Admin,
  group: string,
  topic: string | undefined,
  watchMs: number
): Promise<Finding[]> {
  try {
    await admin.groups.lag(group)
  } catch (error) {
    if (!isUnknownGroup(error)) throw error
    return [
      fault(
        error.message,
        'check that its consumers are running, use this group name and these name servers, and subscribe to an existing topic'
      )
    ]
  }
  const before = await readProgress(admin, group, topic)
  const brokers = await admin.brokers.list()
  const configs = await Promise.all(brokers.map(broker => admin.groups.config(group, addressOf(broker))))
  const disabledAt = brokers.filter((_, at) => configs[at]?.consumeEnable === false).map(({ brokerName }) => brokerName)
  const present = brokers.flatMap(({ brokerName }, at) => (configs[at] ? { ...configs[at], brokerName } : []))
  await pause(watchMs)
  const findings = await judgeGroup(admin, group, await readGroup(admin, group, topic), { topic, before, disabledAt })
  const own = [deadLetterTopicOf(group), retryTopicOf(group)]
  return [
    ...findings,
    ...unlimitedBrokers(group, present),
    ...(await Promise.all(own.map(each => retentionFindings(admin, each)))).flat()
  ]
}

/** The processes that have timed out in a round. A frozen one would cost a timeout in each of its groups. */
export type SilentClients = Map<string, TimeoutError>

/** Reads the progress of a group, and the running info of each member. */
export async function readGroup(
  admin: Admin,
  group: string,
  topic: string | undefined,
  { silent, ...options }: AdminCallOptions & { readonly silent?: SilentClients } = {}
): Promise<GroupSnapshot> {
  const [progress, members] = await Promise.all([
    readProgress(admin, group, topic, options),
    admin.groups.members(group, options)
  ])
  const ask = async ({ clientId }: { readonly clientId: string }): Promise<MemberInfo> => {
    // The clients of one process differ only after the `#`.
    const process = clientId.split('#')[0]!
    const info = silent?.get(process) ?? (await admin.clients.consumer(group, clientId, options).catch(toError))
    if (info instanceof TimeoutError) silent?.set(process, info)
    return { clientId, info }
  }
  const infos = await Promise.all((members?.connections ?? []).map(ask))
  // Only gRPC consumers pop in order.
  const asksBroker =
    progress.lag > 0 && infos.some(({ info }) => !isError(info) && info.properties['protocol'] === 'GRPC_V2')
  const blocking = asksBroker ? await admin.groups.blocking(group, options) : blockingOfMembers(infos)
  return { progress, members, infos, blocking }
}

/** The findings for a snapshot; one `ok` if nothing is wrong. */
export async function judgeGroup(
  admin: Admin,
  group: string,
  snapshot: GroupSnapshot,
  { topic, before, disabledAt }: GroupContext
): Promise<Finding[]> {
  const { progress, members, infos } = snapshot
  const settings = disabledFindings(group, disabledAt)
  const waiting = `${counted(progress.lag, 'message')} waiting`
  // A LiteTopicConsumer sends no heartbeat, so only the lag shows whether it runs.
  if (members === undefined && isLite(progress)) {
    const found = [...settings, ...lossFindings(group, before, progress), ...backlogFindings(group, before, progress)]
    return found.length > 0 ? found : [ok(`lite group ${group} has ${waiting}; its members are unknown`)]
  }
  if (members === undefined) {
    return [
      ...settings,
      fault(
        `group ${group} has no connected members${progress.lag > 0 ? `, and ${waiting}` : ''}`,
        'start its consumers'
      ),
      ...lossFindings(group, before, progress)
    ]
  }
  const broadcasts = members.messageModel === 'BROADCASTING'
  const findings = [
    ...settings,
    ...subscriptionsOf(group, infos, members),
    ...(await unreadQueues(admin, group, members, infos, topic)),
    ...infos.flatMap(member => refusedPulls(group, member)),
    ...unlimitedMembers(group, snapshot),
    ...hangingWorkers(group, infos),
    ...blockingFindings(group, snapshot, topic),
    ...failureFindings(group, deliveriesOf(group, infos, topic), progress, fateOfFailures(snapshot)),
    ...(broadcasts ? [] : [...lossFindings(group, before, progress), ...backlogFindings(group, before, progress)])
  ]
  if (findings.length > 0) return findings
  const limit = blockingLimit(progress.reported)
  const state = broadcasts
    ? 'each keeps its own offsets'
    : limit === undefined
      ? waiting
      : `${waiting} at its limit of ${limit}`
  return [ok(`group ${group} has ${counted(members.connections.length, 'member')}, and ${state}`)]
}

/** Adds up the delivery counters of members, for one topic and its retries or for all topics. */
export function deliveriesOf(group: string, members: readonly MemberInfo[], only?: string): Deliveries {
  const counts = members
    .flatMap(({ info }) => (isError(info) ? [] : Object.entries(info.status)))
    .filter(([topic]) => only === undefined || topic === only || topic.startsWith(retryTopicOf(group)))
  const sum = (name: keyof ConsumeStatus): number => counts.reduce((all, [, status]) => all + status[name], 0)
  return { okTps: sum('consumeOKTPS'), failedTps: sum('consumeFailedTPS'), failedLastHour: sum('consumeFailedMsgs') }
}

/** Behind a proxy, only the members of a group can be checked. */
export async function examineGroupAtProxy(admin: Admin, group: string): Promise<Finding[]> {
  const members = await admin.groups.members(group)
  if (members === undefined)
    return [fault(`group ${group} has no members connected to the proxy`, 'start its consumers')]
  return [ok(`group ${group} has ${counted(members.connections.length, 'member')}; its lag is unknown`)]
}

function refusedPulls(group: string, { clientId, info }: MemberInfo): Finding[] {
  const cause = isError(info) ? undefined : info.properties['PROP_PULL_ERROR']
  if (!cause) return []
  return [
    fault(
      `pulls of member ${clientId} of group ${group} fail: ${cause}`,
      'check its filter expression and its permissions'
    )
  ]
}

function disabledFindings(group: string, where: readonly string[]): Finding[] {
  if (where.length === 0) return []
  return [
    fault(
      `group ${group} is disabled on ${where.join(', ')} (consumeEnable=false)`,
      `rocketmq-native groups update ${asArgument(group)} --enabled`
    )
  ]
}

/** Members that subscribe differently lose messages, unless their brokers defer those. */
function subscriptionsOf(group: string, members: readonly MemberInfo[], { defersMessages }: GroupMembers): Finding[] {
  const bySubscription = new Map<string, string[]>()
  for (const { clientId, info } of members) {
    if (isError(info)) continue
    const subscriptions = info.subscriptions.filter(({ topic }) => !topic.startsWith(RETRY_PREFIX))
    const text = subscriptions.map(describeSubscription).join(', ')
    bySubscription.set(text, [...(bySubscription.get(text) ?? []), clientId])
  }
  if (bySubscription.size < 2) return []
  const who = [...bySubscription].map(([text, clientIds]) => `${clientIds.join(', ')}: ${text || 'nothing'}`)
  const remedy = 'give all members the same subscriptions, or use a separate group for each'
  if (defersMessages !== true) {
    return [fault(`members of group ${group} subscribe differently, so messages are lost (${who.join('; ')})`, remedy)]
  }
  // Such brokers divide each topic among its subscribers.
  const all = members.flatMap(({ info }) => (isError(info) ? [] : info.subscriptions))
  if (new Set(all.map(describeSubscription)).size === new Set(all.map(({ topic }) => topic)).size) return []
  return [
    warning(
      `members of group ${group} have different filters, so some messages are delayed or become dead letters (${who.join('; ')})`,
      `finish the deployment, ${remedy}`
    )
  ]
}

/** The order of tags and the spaces between them do not matter. */
function describeSubscription({ topic, subString, tagsSet }: GroupSubscription): string {
  return `${topic} ${tagsSet.toSorted().join(' || ') || subString}`
}

async function unreadQueues(
  admin: Admin,
  group: string,
  { subscriptions, messageModel, consumeType }: GroupMembers,
  members: readonly MemberInfo[],
  only: string | undefined
): Promise<Finding[]> {
  // POP members are not assigned queues, and SDKs behind Apache's proxy do not report their state.
  const pops = consumeType === 'CONSUME_POP'
  const silent = members.filter(({ info }) => isError(info))
  // Their assigned queues are unknown.
  if (silent.length > 0 && !pops) {
    const who = silent.map(({ clientId, info }) => `${clientId}: ${(info as Error).message}`)
    return [
      warning(`members of group ${group} do not report their state (${who.join('; ')})`, 'check whether they hang')
    ]
  }
  if (messageModel === 'BROADCASTING') return []
  const infos = members.flatMap(({ info }) => (isError(info) ? [] : [info]))
  const read = new Set(infos.flatMap(({ queues }) => queues.map(({ queue }) => queue.key)))
  const popped = new Set(infos.flatMap(({ popQueues }) => popQueues.map(({ topic }) => topic)))
  const topics = subscriptions
    .map(({ topic }) => topic)
    .filter(topic => !topic.startsWith(RETRY_PREFIX) && (only ?? topic) === topic)
  if (only !== undefined && topics.length === 0) {
    return [
      fault(
        `group ${group} does not subscribe to topic ${only}`,
        `subscribe to it; the group subscribes to ${subscriptions
          .map(({ topic }) => topic)
          .filter(topic => !topic.startsWith(RETRY_PREFIX))
          .join(', ')}`
      )
    ]
  }
  const findings = await Promise.all(
    topics.map(async topic => {
      const route = await routeOf(admin, topic)
      if (route === undefined) {
        return [
          warning(
            `group ${group} subscribes to topic ${topic}, which does not exist`,
            'check the name, or create the topic'
          )
        ]
      }
      if (await isForbidden(admin, group, topic, route.brokerDatas.map(addressOf))) {
        return [
          fault(
            `group ${group} may not read topic ${topic}`,
            `admin.groups.readable('${group}', '${topic}', true) allows it`
          )
        ]
      }
      if (pops || popped.has(topic)) return []
      const unread = subscribeQueues(topic, route).filter(({ key }) => !read.has(key))
      if (unread.length === 0) return []
      const which = unread.map(queue => `${queue.brokerName}:${queue.queueId}`).join(', ')
      return [
        fault(
          `no member of group ${group} reads ${counted(unread.length, 'queue')} of topic ${topic} (${which})`,
          'check that all members use the same allocation strategy and have distinct client ids; this is normal for a few seconds during a rebalance'
        )
      ]
    })
  )
  return findings.flat()
}

async function isForbidden(admin: Admin, group: string, topic: string, brokers: string[]): Promise<boolean> {
  try {
    return !(await admin.groups.readable(group, topic, undefined, { brokers }))
  } catch (error) {
    // Old brokers lack this permission, and ACL may forbid reading it.
    if (error instanceof NotSupportedError || error instanceof BrokerError) return false
    throw error
  }
}

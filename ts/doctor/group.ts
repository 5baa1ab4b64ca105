import { setTimeout as pause } from 'node:timers/promises'
import type { Admin } from '../admin/admin.js'
import type { ConsumerInfo } from '../admin/clients.js'
import { isUnknownGroup } from '../admin/lag-figures.js'
import type { GroupMembers, GroupSubscription } from '../admin/group-members.js'
import { BrokerError, NotSupportedError, toError } from '../errors.js'
import { subscribeQueues } from '../route/topic-route-data.js'
import { addressOf } from '../admin/broker-address.js'
import { counted, grouped } from '../format.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'
import { backlogFindings, failureFindings, lossFindings, readProgress } from './progress.js'
import { routeOf } from './topic.js'
import { RETRY_PREFIX } from '../message/topics.js'

/** A member, and what it tells of itself. */
interface Member {
  readonly clientId: string
  readonly info: ConsumerInfo | Error
}

/** Whether a group consumes all that it should. @param watchMs how long its lag is looked at */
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
        'see that its consumers run, have this name, use these name servers, and subscribe to a topic that exists'
      )
    ]
  }
  const before = await readProgress(admin, group, topic)
  const settings = await disabledAt(admin, group)
  await pause(watchMs)
  const [after, members] = await Promise.all([readProgress(admin, group, topic), admin.groups.members(group)])
  if (members === undefined) {
    const waiting = after.lag > 0 ? `, and ${grouped(after.lag)} messages wait` : ''
    return [
      ...settings,
      fault(`group ${group} has no member that is connected${waiting}`, 'start its consumers'),
      ...lossFindings(group, before, after)
    ]
  }
  const infos = await Promise.all(
    members.connections.map(async ({ clientId }) => ({
      clientId,
      info: await admin.clients.consumer(group, clientId).catch(toError)
    }))
  )
  const broadcasts = members.messageModel === 'BROADCASTING'
  const findings = [
    ...settings,
    ...subscriptionsOf(group, infos),
    ...(await unreadQueues(admin, group, members, infos, topic)),
    ...infos.flatMap(member => refusedPulls(group, member)),
    ...failureFindings(
      group,
      infos.flatMap(({ info }) => (info instanceof Error ? [] : [info])),
      topic
    ),
    ...(broadcasts ? [] : [...lossFindings(group, before, after), ...backlogFindings(group, before, after, watchMs)])
  ]
  if (findings.length > 0) return findings
  const progress = broadcasts ? 'each keeps its own offsets' : `${grouped(after.lag)} messages wait`
  return [ok(`group ${group} has ${counted(members.connections.length, 'member')}, and ${progress}`)]
}

/** Of a group, a proxy knows only the members. */
export async function examineGroupAtProxy(admin: Admin, group: string): Promise<Finding[]> {
  const members = await admin.groups.members(group)
  if (members === undefined)
    return [fault(`group ${group} has no member that is connected to the proxy`, 'start its consumers')]
  return [ok(`group ${group} has ${counted(members.connections.length, 'member')}; its lag is unknown`)]
}

function refusedPulls(group: string, { clientId, info }: Member): Finding[] {
  const cause = info instanceof Error ? undefined : info.properties['PROP_PULL_ERROR']
  if (!cause) return []
  return [
    fault(
      `pulls of member ${clientId} of group ${group} fail: ${cause}`,
      'check its filter expression and its permissions'
    )
  ]
}

async function disabledAt(admin: Admin, group: string): Promise<Finding[]> {
  const brokers = await admin.brokers.list()
  const configs = await Promise.all(brokers.map(broker => admin.groups.config(group, addressOf(broker))))
  const where = brokers
    .filter((_broker, at) => configs[at]?.consumeEnable === false)
    .map(({ brokerName }) => brokerName)
  if (where.length === 0) return []
  return [
    fault(
      `group ${group} gets no messages at ${where.join(', ')} (consumeEnable=false)`,
      `rocketmq-native groups update ${group} --enabled`
    )
  ]
}

/** Brokers keep one subscription for a group, that of the last heartbeat: members that want others lose messages. */
function subscriptionsOf(group: string, members: readonly Member[]): Finding[] {
  const byWish = new Map<string, string[]>()
  for (const { clientId, info } of members) {
    if (info instanceof Error) continue
    const wishes = info.subscriptions.filter(({ topic }) => !topic.startsWith(RETRY_PREFIX))
    const wish = wishes.map(wishOf).join(', ')
    byWish.set(wish, [...(byWish.get(wish) ?? []), clientId])
  }
  if (byWish.size < 2) return []
  const who = [...byWish].map(([wish, clientIds]) => `${clientIds.join(', ')}: ${wish || 'nothing'}`)
  return [
    fault(
      `members of group ${group} subscribe differently, so that messages are lost (${who.join('; ')})`,
      'give all members the same subscriptions, or each kind a group of its own'
    )
  ]
}

/** The order of tags and the blanks between them mean nothing. */
function wishOf({ topic, subString, tagsSet }: GroupSubscription): string {
  return `${topic} ${tagsSet.toSorted().join(' || ') || subString}`
}

async function unreadQueues(
  admin: Admin,
  group: string,
  { subscriptions, messageModel, consumeType }: GroupMembers,
  members: readonly Member[],
  only: string | undefined
): Promise<Finding[]> {
  const silent = members.filter(({ info }) => info instanceof Error)
  // Of these nobody knows what they read.
  if (silent.length > 0) {
    const who = silent.map(({ clientId, info }) => `${clientId}: ${(info as Error).message}`)
    return [warning(`members of group ${group} do not tell what they do (${who.join('; ')})`, 'see whether they hang')]
  }
  if (messageModel === 'BROADCASTING') return []
  const read = new Set(members.flatMap(({ info }) => (info as ConsumerInfo).queues.map(({ queue }) => queue.key)))
  const topics = subscriptions
    .map(({ topic }) => topic)
    .filter(topic => !topic.startsWith(RETRY_PREFIX) && (only ?? topic) === topic)
  if (only !== undefined && topics.length === 0) {
    return [
      fault(
        `group ${group} does not subscribe to topic ${only}`,
        `subscribe to it; it wants ${subscriptions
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
      // POP consumers share all queues.
      if (consumeType === 'CONSUME_POP') return []
      const unread = subscribeQueues(topic, route).filter(({ key }) => !read.has(key))
      if (unread.length === 0) return []
      const which = unread.map(queue => `${queue.brokerName}:${queue.queueId}`).join(', ')
      return [
        fault(
          `no member of group ${group} reads ${counted(unread.length, 'queue')} of topic ${topic} (${which})`,
          'see that all members have the same allocation strategy and that no two have the same client id; after a change of members this may last a few seconds'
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
    // Old brokers have no such permission, and one with ACL may keep it to itself.
    if (error instanceof NotSupportedError || error instanceof BrokerError) return false
    throw error
  }
}

import type { Admin } from '../admin/admin.js'
import { ClientErrorCode, RouteError } from '../errors.js'
import { suggestion } from '../options.js'
import { whyNoQueue } from '../route/no-queue.js'
import type { AbsentMaster, TopicRouteData } from '../route/topic-route-data.js'
import { PermName, publishQueues, subscribeQueues } from '../route/topic-route-data.js'
import { asArgument, counted, exactSpan } from '../format.js'
import { examineInPart } from './absence.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'
import { DEFAULT_TOPIC } from '../message/topics.js'

/** The numbers of a topic's queues on one broker. */
interface QueueCounts {
  readonly brokerName: string
  readonly readQueueNums: number
  readonly writeQueueNums: number
}

/** Whether a topic can be sent to and read. */
export function examineTopic(admin: Admin, topic: string): Promise<Finding[]> {
  return examineInPart(() => findingsOf(admin, topic))
}

async function findingsOf(admin: Admin, topic: string): Promise<Finding[]> {
  const route = await routeOf(admin, topic)
  if (route === undefined) return [await unknown(admin, topic)]
  const findings: Finding[] = []
  const writable = publishQueues(topic, route)
  const readable = subscribeQueues(topic, route)
  if (writable.length === 0) {
    findings.push(fault(`topic ${topic} has no writable queues`, whyNoQueue(topic, route, DEFAULT_TOPIC)))
  }
  if (readable.length === 0) {
    findings.push(
      fault(`topic ${topic} has no readable queues`, `rocketmq-native topics update ${asArgument(topic)} --perm rw`)
    )
  }
  findings.push(...(route.absent ?? []).map(master => absentMaster(topic, master)))
  const halfOpen = route.queueDatas
    .filter(({ perm }) => (perm & PermName.WRITE) === 0)
    .map(({ brokerName }) => brokerName)
  if (writable.length > 0 && halfOpen.length > 0) {
    findings.push(
      warning(
        `topic ${topic} is not writable on ${halfOpen.join(', ')}`,
        `rocketmq-native topics update ${asArgument(topic)} --perm rw, unless this is intended`
      )
    )
  }
  findings.push(...unreadQueueFindings(topic, route.queueDatas))
  if (route.brokerDatas.length > 1) findings.push(...(await retentionFindings(admin, topic)))
  if (findings.length > 0) return findings
  return [ok(`topic ${topic} has ${counted(writable.length, 'queue')} to write to and ${readable.length} to read`)]
}

/** A fault if a broker has more queues for writing than for reading. */
function unreadQueueFindings(topic: string, brokers: readonly QueueCounts[]): Finding[] {
  const unread = brokers.filter(({ readQueueNums, writeQueueNums }) => readQueueNums < writeQueueNums)
  if (unread.length === 0) return []
  const where = unread.map(
    ({ brokerName, readQueueNums, writeQueueNums }) => `${brokerName}: ${writeQueueNums} written, ${readQueueNums} read`
  )
  const written = Math.max(...unread.map(({ writeQueueNums }) => writeQueueNums))
  return [
    fault(
      `queues of topic ${topic} are written to and never read (${where.join('; ')})`,
      `rocketmq-native topics update ${asArgument(topic)} --read-queues ${written}`
    )
  ]
}

function absentMaster(topic: string, { queues, absentMs, isOverdue }: AbsentMaster): Finding {
  const consequence = isOverdue ? 'its messages cannot be read' : 'sends with its ordering keys wait for it'
  const seconds = counted(Math.round(absentMs / 1000), 'second')
  return warning(
    `the master of ${queues.brokerName}, which has topic ${topic}, has been away for ${seconds}, so ${consequence}`,
    'start it, unless it is gone for good'
  )
}

/** A broker that was stopped during a change of retention, or got the topic later, has another one. */
export async function retentionFindings(admin: Admin, topic: string): Promise<Finding[]> {
  // The topic may not exist yet, Apache's brokers do not report this, and other checks report a broker that fails.
  const brokers = (await admin.topics.storage(topic).catch(() => undefined))?.brokers ?? []
  if (new Set(brokers.map(({ retentionMs }) => retentionMs)).size < 2) return []
  const each = brokers.map(({ brokerName, retentionMs }) => `${brokerName}: ${exactSpan(retentionMs)}`)
  return [
    warning(
      `the retention of topic ${topic} differs between brokers (${each.join('; ')})`,
      `rocketmq-native topics update ${asArgument(topic)} --retention <duration>, unless this is intended`
    )
  ]
}

/** Undefined if the topic does not exist. */
export async function routeOf(admin: Admin, topic: string): Promise<TopicRouteData | undefined> {
  try {
    return await admin.topics.wholeRoute(topic)
  } catch (error) {
    if (error instanceof RouteError && error.clientErrorCode === ClientErrorCode.NOT_FOUND_TOPIC_EXCEPTION)
      return undefined
    throw error
  }
}

/** Says that a topic does not exist, and names one that is spelt similarly. */
export async function missingTopicText(admin: Admin, topic: string): Promise<string> {
  // A proxy lists no topics, and a user may lack the permission.
  const topics = await admin.topics.list().catch(() => [])
  return `topic ${topic} does not exist${topics.length === 0 ? '' : suggestion(topic, topics)}`
}

async function unknown(admin: Admin, topic: string): Promise<Finding> {
  const [what, template] = await Promise.all([missingTopicText(admin, topic), routeOf(admin, DEFAULT_TOPIC)])
  const create = `rocketmq-native topics create ${asArgument(topic)}`
  return template === undefined ? fault(what, create) : warning(what, `the first message creates it, or ${create}`)
}

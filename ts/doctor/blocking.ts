/** Findings about the messages at which an orderly group is stuck. */
import type { BlockingMessage } from '../admin/groups/blocking.js'
import { blockedText } from '../admin/groups/blocking.js'
import { attemptsOf } from '../admin/groups/member-attempts.js'
import { asArgument, counted, grouped } from '../format.js'
import { excerpt } from '../errors.js'
import { isError } from '../realm.js'
import type { Finding } from './finding.js'
import { fault, warning } from './finding.js'
import type { GroupSnapshot } from './group.js'
import { lastError, positionFlags } from './progress.js'

/** A message that has failed less often may just have met a short outage. */
const STUCK_ATTEMPTS = 3
const MAX_NAMED = 3

/** What the members do with a message that keeps failing. */
export function fateOfFailures({ members, infos }: GroupSnapshot): string {
  if (members?.messageModel === 'BROADCASTING') return 'each member retries its failed messages itself'
  return retriesForever({ members, infos })
    ? 'an orderly listener without retry.attempts retries a failed message without end, and later ones wait behind it'
    : 'failed messages are retried, then become dead letters'
}

function retriesForever({ members, infos }: Pick<GroupSnapshot, 'members' | 'infos'>): boolean {
  return infos.some(({ info }) => !isError(info) && attemptsOf(members!, info.properties) === Infinity)
}

export function blockingFindings(group: string, snapshot: GroupSnapshot, topic: string | undefined): Finding[] {
  const { messages, total } = snapshot.blocking
  const stuck = messages.filter(
    each => each.attempts >= STUCK_ATTEMPTS && (topic ?? each.queue.topic) === each.queue.topic
  )
  const isEndless = retriesForever(snapshot)
  const named = stuck.slice(0, MAX_NAMED).map(message => {
    const flags = `-g ${asArgument(group)} ${positionFlags(message.queue, message.offset)}`
    const fate = isEndless ? 'it is retried without end' : 'it becomes a dead letter after its last attempt'
    const advice = `${fate}: fix the cause, or rocketmq-native messages give-up ${flags} makes it a dead letter now`
    return (isEndless ? fault : warning)(`group ${group} is stuck at ${describe(message)}`, advice)
  })
  if (stuck.length <= MAX_NAMED) return named
  const more = `${grouped(total - MAX_NAMED)} more failed messages block group ${group}`
  return [...named, warning(more, `rocketmq-native messages blocking -g ${asArgument(group)} lists them`)]
}

function describe(message: BlockingMessage): string {
  const { queue, offset, msgId, keys, attempts, failure } = message
  const name = keys === undefined ? msgId : `${msgId} (${excerpt(keys)})`
  const place = `offset ${offset} of ${queue.topic} ${queue.brokerName}:${queue.queueId}`
  return `message ${name} at ${place}, which has failed ${counted(attempts, 'time')} and blocks ${blockedText(message)}${lastError(failure)}`
}

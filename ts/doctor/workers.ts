/** Findings about the limits of a group, and about POP workers that hang. */
import type { GroupLimits } from '../admin/groups/group-limit-settings.js'
import type { MemberInfo } from '../admin/groups/member-infos.js'
import { limitsText } from '../client/group-limits.js'
import { LONGEST_CALL_PROPERTY, SLOW_CALLS_PROPERTY } from '../client/consumer-info.js'
import { asArgument, counted, span } from '../format.js'
import { RETRY_PREFIX } from '../message/topics.js'
import { isError } from '../realm.js'
import type { Finding } from './finding.js'
import { warning } from './finding.js'
import type { GroupSnapshot } from './group.js'

const LIMIT_FLAGS = [
  ['maxInFlight', '--max-in-flight'],
  ['rateLimit', '--rate-limit']
] as const

/** A broker that is added later creates the group without its limits. @param configs of the brokers that have the group */
export function unlimitedBrokers(
  group: string,
  configs: readonly (GroupLimits & { readonly brokerName: string })[]
): Finding[] {
  return LIMIT_FLAGS.flatMap(([name, flag]) => {
    const limited = configs.find(config => config[name] !== undefined)
    const lacking = configs.filter(config => config[name] === undefined).map(({ brokerName }) => brokerName)
    if (limited === undefined || lacking.length === 0) return []
    return [
      warning(
        `group ${group} has a limit of ${limitsText(limited, name)} on ${limited.brokerName}, but not on ${lacking.join(', ')}`,
        `rocketmq-native groups update ${asArgument(group)} ${flag} ${limited[name]}`
      )
    ]
  })
}

/** Members that pull although the group has limits, which apply only to pops. */
export function unlimitedMembers(group: string, { progress, members, infos }: GroupSnapshot): Finding[] {
  const { limits } = progress.reported
  if (limits === undefined) return []
  // Java's push consumer declares the same type for both, and pulls its retry topic even when it pops.
  const pulls = ({ info }: MemberInfo): boolean =>
    isError(info)
      ? members?.consumeType !== 'CONSUME_POP'
      : info.queues.some(({ queue }) => !queue.topic.startsWith(RETRY_PREFIX))
  const pulling = infos.filter(pulls).map(({ clientId }) => clientId)
  if (pulling.length === 0) return []
  return [
    warning(
      `the limits of group ${group} (${limitsText(limits)}) do not apply to its members in pull mode: ${pulling.join(', ')}`,
      "set consumeMode: 'POP' on them, or remove the limits and set rateLimit and consumeThreadMax on each"
    )
  ]
}

/** A POP member renews the invisible time for as long as a call runs, so neither lag nor retries show that it hangs. */
export function hangingWorkers(group: string, members: readonly MemberInfo[]): Finding[] {
  return members.flatMap(({ clientId, info }) => {
    if (isError(info)) return []
    const [slow, longestMs, workers] = [SLOW_CALLS_PROPERTY, LONGEST_CALL_PROPERTY, 'PROP_THREADPOOL_CORE_SIZE'].map(
      name => Number(info.properties[name] ?? 0)
    ) as [number, number, number]
    if (!(slow > 0)) return []
    const who = slow < workers ? `${slow} of ${counted(workers, 'worker')}` : 'all workers'
    return [
      warning(
        `${who} of member ${clientId} of group ${group} may hang: a listener call has run for ${span(longestMs)}`,
        'set consumeTimeoutMs to fail and retry such calls, or raise invisibleTimeMs if jobs take this long'
      )
    ]
  })
}

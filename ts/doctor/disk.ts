/** How full a broker's disk is, and which groups fill it. */
import type { RuntimeInfo } from '../admin/servers/runtime-info.js'
import { asArgument, size, span } from '../format.js'
import { deadLetterTopicOf } from '../message/topics.js'
import type { Finding } from './finding.js'
import { fault, warning } from './finding.js'

/** A group with unfinished messages in a topic, as `crates/broker-core/src/stats/holds.rs` describes it. */
interface Backlog {
  readonly group: string
  readonly topic: string
  readonly bytes: number
  readonly overdueAgeMs?: number
  readonly forgottenInMs?: number
}

/** The thresholds of `store/DefaultMessageStore.java`: delete expired files at any hour, delete unexpired ones too, refuse writes. */
export function diskOf(who: string, runtime: RuntimeInfo, config: Readonly<Record<string, string>>): Finding[] {
  const used = Math.max(Number(runtime.commitLogDiskRatio ?? 0), Number(runtime.consumeQueueDiskRatio ?? 0)) * 100
  const limit = (name: string, usual: number): number => Number(config[name] ?? usual)
  const full = limit('diskSpaceWarningLevelRatio', 90)
  const forced = limit('diskSpaceCleanForciblyRatio', 85)
  const what = `the disk of ${who} is ${Math.round(used)} % full`
  const advice = 'free space, add a disk, or give large topics a shorter retention'
  const refusal = `at ${full} % it refuses writes`
  if (used >= full) return [fault(`${what}: it refuses writes`, advice)]
  if (used < Math.min(forced, limit('diskMaxUsedSpaceRatio', 75))) return []
  if (runtime.removesUnread === 'false')
    return [(used >= forced ? fault : warning)(`${what}: it keeps unread messages, and ${refusal}`, advice)]
  if (used >= forced) return [fault(`${what}: it deletes its oldest files, consumed or not; ${refusal}`, advice)]
  return [warning(`${what}: it deletes expired files at any hour, and at ${forced} % unexpired ones too`, advice)]
}

/** The groups that take much space, keep messages beyond their retention, or are about to be forgotten. */
export function backlogsOf(who: string, { backlogs = '[]' }: RuntimeInfo): Finding[] {
  return (JSON.parse(backlogs) as Backlog[]).map(backlog => {
    const { group, topic, bytes, overdueAgeMs, forgottenInMs } = backlog
    const parts = [`${who} keeps ${bytes > 0 ? size(bytes) : 'messages'} of topic ${topic} for group ${group}`]
    if (overdueAgeMs !== undefined) parts.push(`the oldest unfinished message is ${span(overdueAgeMs)} old`)
    if (forgottenInMs !== undefined)
      parts.push(`no member reads them, so they may expire in ${span(forgottenInMs)} from now`)
    return warning(parts.join('; '), remedyOf(backlog))
  })
}

function remedyOf({ group, topic }: Backlog): string {
  const named = asArgument(group)
  if (topic === deadLetterTopicOf(group))
    return `rocketmq-native dlq -g ${named} lists its dead letters; replay or discard them`
  return `run its consumers; if nobody needs the messages, skip them with "offsets reset", or run rocketmq-native groups delete ${named}`
}

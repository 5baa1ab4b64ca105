import { InvalidArgumentError } from 'commander'
import type { Admin } from '../../admin/admin.js'
import { addressOf } from '../../admin/servers/broker-address.js'
import { isChosen } from '../../admin/requests/requests.js'
import type { QueueChangeOptions } from '../../admin/topics/key-order.js'
import { MAX_RETENTION_MS, MIN_RETENTION_MS, type TopicSettings } from '../../admin/topics/topic-settings.js'
import { toError } from '../../errors.js'
import { DEAD_LETTER_PREFIX, RETRY_PREFIX } from '../../message/topics.js'
import { spanMs } from '../arguments.js'
import type { Terminal } from '../terminal.js'
import { type AdminCommandOptions, confirm } from './command.js'
import { brokersText, messagesText } from './purge.js'

/** Parses `--retention`. */
export function retentionOf(text: string): number | 'default' {
  if (text === 'default') return text
  const ms = spanMs(text)
  if (ms !== undefined && ms >= MIN_RETENTION_MS && ms <= MAX_RETENTION_MS) return ms
  throw new InvalidArgumentError('It must be default, or a duration from 1s to 36500d, such as 30m, 6h or 90d.')
}

/** Changes settings that include the retention. It asks first if that drops messages. */
export async function changeRetention(
  terminal: Terminal,
  admin: Admin,
  topic: string,
  settings: TopicSettings & { readonly retentionMs: number | null },
  { force, ...where }: QueueChangeOptions,
  flags: AdminCommandOptions
): Promise<void> {
  const { retentionMs } = settings
  const preview = await admin.topics.previewRetention(topic, retentionMs, where)
  const reached = brokersText(preview.brokers)
  if (preview.messages > 0) {
    const messages = messagesText(preview, 'message', `topic ${topic}`)
    await confirm(
      terminal,
      `Change the retention, and drop ${retentionMs === null ? 'up to ' : ''}${messages}${reached}?`,
      flags
    )
  }
  await admin.topics.update(topic, settings, { ...where, force })
  terminal.printError(`topic ${topic} was changed${reached}`)
  if (retentionMs !== null && !isChosen(where))
    await createWithGroup(terminal, admin, topic, retentionMs, preview.brokers)
}

/** A broker creates a group's dead-letter or retry topic when it first needs it, and would give it the default retention. */
async function createWithGroup(
  terminal: Terminal,
  admin: Admin,
  topic: string,
  retentionMs: number,
  having: readonly string[]
): Promise<void> {
  const prefix = [DEAD_LETTER_PREFIX, RETRY_PREFIX].find(each => topic.startsWith(each))
  if (prefix === undefined) return
  const all = await admin.brokers.list()
  // A group of the same name in another cluster may belong to someone else.
  const clusters = new Set(all.filter(({ brokerName }) => having.includes(brokerName)).map(({ cluster }) => cluster))
  const failures: string[] = []
  for (const broker of all) {
    const { brokerName, cluster } = broker
    if (having.includes(brokerName) || !clusters.has(cluster)) continue
    try {
      const group = await admin.groups.config(topic.slice(prefix.length), addressOf(broker))
      const queues = prefix === RETRY_PREFIX ? group?.retryQueueNums : 1
      if (group === undefined || !queues) continue
      const settings = { readQueueNums: queues, writeQueueNums: queues, retentionMs }
      await admin.topics.create(topic, settings, { brokers: [brokerName] })
      terminal.printError(`topic ${topic} was created with this retention on broker ${brokerName}`)
    } catch (error) {
      failures.push(`the retention was not set on broker ${brokerName}: ${toError(error).message}`)
    }
  }
  if (failures.length > 0) throw new Error(failures.join('; '))
}

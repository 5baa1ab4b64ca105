import type { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { QueueStats } from '../../admin/topics/topics.js'
import { NotSupportedError } from '../../errors.js'
import { type MessageQueue, compareMessageQueues } from '../../message/message-queue.js'
import { storedQueues } from '../../route/topic-route-data.js'
import { time } from '../arguments.js'

/** The flags that {@link withTimeRange} adds, in milliseconds since the epoch. */
export interface TimeRange {
  readonly begin?: number
  readonly end?: number
}

/** Adds `--begin` and `--end`. */
export function withTimeRange(command: Command): Command {
  return command
    .option('--begin <time>', 'stored at or after this time: 10m (ago), 10:30, 2026-12-31T10:30', text => time(text))
    .option('--end <time>', 'stored before this time', text => time(text))
    .hook('preAction', () => {
      const { begin = -Infinity, end = Infinity } = command.opts<TimeRange>()
      if (begin >= end) throw new Error('--begin must be before --end')
    })
}

/** The offsets of the messages in a time range, for each queue of a topic. `to` is exclusive. */
export async function offsetRanges(
  admin: Admin,
  topic: string,
  { begin, end }: TimeRange,
  brokers?: readonly string[]
): Promise<{ queue: MessageQueue; from: number; to: number }[]> {
  const queues = await queueBounds(admin, topic, brokers)
  return Promise.all(
    queues.map(async ({ queue, minOffset, maxOffset }) => {
      const [from, to] = await Promise.all([
        begin === undefined ? minOffset : admin.offsets.search(queue, begin),
        end === undefined ? maxOffset : admin.offsets.search(queue, end)
      ])
      return { queue, from: from.toNumber(), to: Math.max(from.toNumber(), to.toNumber()) }
    })
  )
}

async function queueBounds(
  admin: Admin,
  topic: string,
  brokers: readonly string[] | undefined
): Promise<readonly Omit<QueueStats, 'lastUpdateTimestamp'>[]> {
  if (brokers?.length === 0) return []
  try {
    return (await admin.topics.stats(topic, { brokers })).queues
  } catch (error) {
    if (!(error instanceof NotSupportedError) || brokers !== undefined) throw error
  }
  // Apache's proxy serves no administration, but it does serve the requests of a consumer.
  const queues = storedQueues(topic, await admin.topics.wholeRoute(topic)).sort(compareMessageQueues)
  const bounds = []
  // One queue at a time, because the proxy refuses requests that wait too long for one of its threads.
  for (const queue of queues) {
    const [minOffset, maxOffset] = await Promise.all([admin.offsets.min(queue), admin.offsets.max(queue)])
    bounds.push({ queue, minOffset, maxOffset })
  }
  return bounds
}

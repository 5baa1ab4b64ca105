import type { MessageQueue, QueueStats } from '../../../ts/index.js'
import type { Subscriber } from '../model/subscriber.js'
import type { Entry, QueueLog, Topic } from '../model/topic.js'
import type { World } from '../world.js'
import { checkArrival } from './arrival.js'
import { checkPurges } from './retention.js'
import { Violation } from './violation.js'

/** Pairs each queue of a topic with its row in a report, which has to be complete. */
export function matchQueues<Row extends { queue: MessageQueue }>(
  topic: Topic,
  rows: readonly Row[],
  report: string
): [QueueLog, Row][] {
  return topic.queues.flatMap<[QueueLog, Row]>(log => {
    const row = rows.find(({ queue }) => queue.topic === topic.name && log.is(queue))
    if (row !== undefined) return [[log, row]]
    const text = `queue ${log} is missing from ${report}`
    if (topic.brokers.length === 1) throw new Violation('lag', text)
    // Each broker creates its own topics for retries and dead letters, when it needs them.
    if (topic.name.startsWith('%') && log.end === 0) return []
    // The route may lack a broker for a moment, so this is a violation only if it lasts.
    throw new Error(text)
  })
}

/** Copies a topic from the broker into the model. Its `readers` are excused from what has expired. */
export async function readTopic(world: World, topic: Topic, readers: readonly Subscriber[]): Promise<void> {
  const stats = await world.admin.topics.stats(topic.name)
  for (const [log, queue] of matchQueues(topic, stats.queues, 'the statistics')) {
    const min = queue.minOffset.toNumber()
    const expired = log.live.filter(({ offset }) => offset < min)
    expire(world, topic, log, expired, readers)
    // A power cut can bring deleted files back.
    log.min = min
    await readQueue(world, topic, log, queue, readers)
    await checkPurges(world, topic, log, queue.queue)
  }
}

function expire(world: World, topic: Topic, log: QueueLog, entries: Entry[], readers: readonly Subscriber[]): void {
  for (const entry of entries) {
    if (
      !topic.retention.mayHaveDropped(entry, world.model.time, world.hadFullDisk) ||
      outlivesRetry(world, topic, entry)
    ) {
      throw new Violation('stored', `${entry.message} left ${log} before it expired`)
    }
    world.trace.count('expired', `${entry.message.id} in ${log}`)
    topic.onceExpired.add(entry.message)
    for (const reader of readers) reader.expire(log, entry)
  }
}

/** Whether the topic of a retry's message still has to keep that. */
function outlivesRetry({ model, hadFullDisk }: World, { name }: Topic, entry: Entry): boolean {
  const origin = model.topics.get(entry.message.spec.topic)
  if (!name.startsWith('%RETRY%') || origin?.messages.includes(entry.message) !== true) return false
  return !origin.retention.mayHaveDropped({ ...entry, storedAt: Infinity }, model.time, hadFullDisk)
}

async function readQueue(
  world: World,
  topic: Topic,
  log: QueueLog,
  stats: QueueStats,
  readers: readonly Subscriber[]
): Promise<void> {
  const { admin, model, mode, hadFullDisk } = world
  // A log file that could not be copied leaves a gap between the archive and the log.
  const mayHaveGaps = hadFullDisk && topic.retention.hasOutlivedLog
  // Tools do not get the retries of a message that was purged or has expired.
  const hidesSpent = topic.name.startsWith('%RETRY%')
  const from = log.stale || mayHaveGaps ? log.min : Math.max(log.min, log.end)
  const end = stats.maxOffset.toNumber()
  const read: Entry[] = []
  for await (const message of admin.messages.readRange(stats.queue, from, end)) read.push(checkArrival(model, message))
  const missing = Array.from({ length: end - from }, (_, at) => from + at).filter(
    offset => !read.some(entry => entry.offset === offset)
  )
  // Retention may be at work, so this is a violation only if it lasts.
  if (read.length + (mayHaveGaps || hidesSpent ? missing.length : 0) !== end - from) {
    throw new Error(`${log} has ${read.length} messages from offset ${from} to ${end}`)
  }
  if (mode !== 'single') checkNothingTruncated(log, read, end)
  const isSpent = ({ message }: Entry): boolean =>
    hidesSpent &&
    (message.wasPurged ||
      !model.topics.get(message.spec.topic)?.queues.some(({ live }) => live.some(each => each.message === message)))
  const removed = log.live.filter(entry => missing.includes(entry.offset) && !isSpent(entry))
  expire(world, topic, log, removed, readers)
  // The broker reports a gap to the operator, and a member passes it like filtered messages.
  if (removed.length > 0) for (const reader of readers) reader.expiryReports.add(String(log))
  topic.unread += Math.max(0, from - log.end) + missing.filter(offset => offset >= log.end).length
  const unseen = log.entries.filter(({ offset }) => offset < from || missing.includes(offset))
  log.entries = [...unseen, ...read].sort((a, b) => a.offset - b.offset)
  log.gaps = new Set(missing)
  log.end = end
  log.stale = false
}

/** Replicas show only what no failover takes back, whether or not its send was acknowledged. */
function checkNothingTruncated(log: QueueLog, read: readonly Entry[], end: number): void {
  if (end < log.end) throw new Violation('stored', `${log} ended at ${log.end}, and now ends at ${end}`)
  for (const { message, offset } of read) {
    const former = log.entries.find(entry => entry.offset === offset)?.message ?? message
    if (former !== message) throw new Violation('stored', `${message} replaced ${former} at ${log}:${offset}`)
  }
}

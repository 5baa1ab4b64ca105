import type { QueueStats } from '../../../ts/index.js'
import type { Subscriber } from '../model/subscriber.js'
import type { Entry, QueueLog, Topic } from '../model/topic.js'
import { RETENTION_MS } from '../system/settings.js'
import type { World } from '../world.js'
import { checkArrival } from './arrival.js'
import { Violation } from './violation.js'

/** Copies a topic from the broker into the model. Its `readers` are excused from what has expired. */
export async function readTopic(world: World, topic: Topic, readers: readonly Subscriber[]): Promise<void> {
  const stats = await world.admin.topics.stats(topic.name)
  for (const log of topic.queues) {
    const queue = stats.queues.find(each => each.queue.queueId === log.id)
    if (queue === undefined) throw new Violation('lag', `the statistics leave out queue ${log}`)
    expire(world, log, queue.minOffset.toNumber(), readers)
    await readQueue(world, topic, log, queue)
  }
}

function expire({ model, trace }: World, log: QueueLog, min: number, readers: readonly Subscriber[]): void {
  for (const entry of log.live.filter(({ offset }) => offset < min)) {
    if (model.time.mostSince(entry.message.sentAt) < RETENTION_MS) {
      throw new Violation('stored', `${entry.message} left ${log} before it expired`)
    }
    trace.count('expired', `${entry.message.id} in ${log}`)
    for (const reader of readers) reader.expire(log, entry)
  }
  // A power cut can bring deleted files back.
  log.min = min
}

async function readQueue({ admin, model, mode }: World, topic: Topic, log: QueueLog, stats: QueueStats): Promise<void> {
  const from = log.stale ? log.min : Math.max(log.min, log.end)
  const end = stats.maxOffset.toNumber()
  const read = []
  for await (const message of admin.messages.readRange(stats.queue, from, end)) read.push(checkArrival(model, message))
  // Retention may be at work, so this is a violation only if it lasts.
  if (read.length !== end - from) throw new Error(`${log} has ${read.length} messages from offset ${from} to ${end}`)
  if (mode === 'replicated') checkNothingTruncated(log, read, end)
  topic.unread += Math.max(0, from - log.end)
  log.entries = [...log.entries.filter(({ offset }) => offset < from), ...read]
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

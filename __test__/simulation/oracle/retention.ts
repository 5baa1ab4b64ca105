/** The rule that nothing is served after its retention or a purge. */
import type { MessageQueue } from '../../../ts/index.js'
import type { Entry, QueueLog, Topic } from '../model/topic.js'
import type { World } from '../world.js'
import { checkArrival } from './arrival.js'
import { Violation } from './violation.js'

export function checkNotPurged(topic: Topic | undefined, entry: Entry): void {
  if (!topic?.retention.isPurged(entry)) return
  throw new Violation('late', `${entry.message} is served from ${topic.name} after a purge`)
}

/** A purge holds from its confirmation on, also for a reader that asks for an offset below the minimum. */
export async function checkPurges(world: World, topic: Topic, log: QueueLog, queue: MessageQueue): Promise<void> {
  if (!topic.retention.hasPurged) return
  let end = log.min
  for (const entry of log.live.filter(each => topic.retention.isPurged(each))) {
    // If its file was deleted just before the purge, the minimum follows only after a while.
    if (!topic.retention.mayHaveExpired(entry, world.model.time, world.hadFullDisk)) checkNotPurged(topic, entry)
    end = entry.offset + 1
  }
  for await (const message of world.admin.messages.readRange(queue, 0, end)) {
    checkNotPurged(topic, checkArrival(world.model, message))
  }
}

/** The entries that the last audit found although their topic's own retention had ended at the wall time `nowMs`. */
export function overdue({ model }: World, nowMs: number): string[] {
  return [...model.topics.values()].flatMap(({ queues, retention: { ownMs = Infinity } }) =>
    queues.flatMap(log =>
      log.live
        .filter(({ storedAt }) => storedAt + ownMs <= nowMs)
        .map(({ message }) => `${message} is still in ${log}, whose retention is ${ownMs} ms`)
    )
  )
}

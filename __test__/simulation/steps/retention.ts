import * as fc from 'fast-check'
import { DELIVERY_SLACK_MS, type SentMessage } from '../model/message.js'
import type { Model } from '../model/model.js'
import type { Topic } from '../model/topic.js'
import { DAY, HOUR, MINUTE, SECOND } from '../model/time.js'
import { audit } from '../oracle/audit.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { expireLogFile } from './disturbances.js'
import { confirm, repairDisk } from './recovery.js'
import { TOPIC, ensureTopic } from './topics.js'

/** A purge frees the id of a message that no group has received. */
function noteUnreceived({ subscribers }: Model, { queues }: Topic, reach: number): void {
  for (const queue of queues) {
    const passed = Math.max(0, ...subscribers.map(({ storedOffsets }) => storedOffsets.get(queue) ?? 0))
    for (const { message, offset, storedAt } of queue.live)
      if (storedAt < reach && offset >= passed) message.mayBeForgotten = true
  }
}

/** Excuses the delayed messages and retries that a purge may drop. Returns those that it must. */
function noteWaiting(model: Model, topic: Topic, before: number, reach: number): SentMessage[] {
  const isSteady = reach === before && model.time.setBack === 0
  const reached = model.messagesOf(topic).filter(({ sentAt }) => !isSteady || sentAt.wall < reach + MINUTE)
  const waiting = model.notStored(topic).filter(each => each.delay !== undefined && reached.includes(each))
  // A timer that was rolled counts from then.
  const certain = waiting.filter(
    ({ fate, acknowledgedAt, delay }) =>
      isSteady && fate === 'required' && acknowledgedAt.wall + MINUTE < before && delay!.maxMs < DAY
  )
  for (const message of reached) {
    message.wasPurged = true
    for (const subscriber of model.subscribers) subscriber.of(message).retryExcused = true
  }
  for (const message of waiting)
    if (message.fate === 'required' || message.fate === 'orphaned') message.fate = 'optional'
  return certain
}

/** Needs an audit just before. */
export async function purge(world: World, topic: Topic, before: number, includeWaiting: boolean): Promise<void> {
  const { admin, model, trace, wait } = world
  const live = topic.queues.flatMap(queue => queue.live)
  const { retention } = topic
  // While store times are far ahead of the clock, a purge up to now goes by when the messages really arrived.
  const { now, setBack } = model.time
  const reach = setBack > MINUTE / 2 && before <= now.wall + 2 * MINUTE ? now.wall + setBack + MINUTE : before
  retention.purgeRequestedTo = Math.max(retention.purgeRequestedTo, reach)
  noteUnreceived(model, topic, reach)
  const dropped = includeWaiting ? noteWaiting(model, topic, before, reach) : []
  const { messages } = await wait.retry('a purge', () => admin.topics.purge(topic.name, { before, includeWaiting }))
  for (const message of dropped.filter(({ earliestIn }) => earliestIn > DELIVERY_SLACK_MS)) {
    message.fate = 'cancelled'
    trace.count('purged while waiting', `${message.id}`)
  }
  trace.count('purged', `${messages} of ${topic.name}`)
  retention.purgeConfirmed(live.filter(({ storedAt }) => storedAt < before))
}

export const RETENTION_STEPS = {
  /** The log's retention is an hour. With `expireLog`, a longer one moves the topic's messages to the archive at once. */
  setRetention: step(
    5,
    fc.record({
      topic: TOPIC,
      ms: fc.constantFrom(100 * DAY, 100 * DAY, 5 * DAY, 3 * HOUR, 5 * MINUTE, 20 * SECOND, null),
      expireLog: fc.boolean()
    }),
    async (world, { topic: name, ms, expireLog }) => {
      const { admin, model } = world
      await repairDisk(world)
      const topic = await ensureTopic(world, name)
      await confirm(world, `setting the retention of ${name}`, () => admin.topics.update(name, { retentionMs: ms }))
      topic.retention.changed(ms ?? undefined, model.messagesOf(topic), model.time)
      if (expireLog) await expireLogFile(world)
    }
  ),

  /** Drops a stored message and all before it, from a topic or from the dead letters of a group. */
  purge: step(3, fc.record({ topic: INDEX, upTo: INDEX }), async (world, args) => {
    const { model } = world
    await repairDisk(world)
    await audit(world)
    const topics = [...model.topics.values(), ...model.subscribers.map(({ deadLetters }) => deadLetters)]
    const topic = pick(
      topics.filter(({ queues }) => queues.some(({ live }) => live.length > 0)),
      args.topic
    )
    if (topic === undefined) return
    const live = topic.queues.flatMap(queue => queue.live)
    const includeWaiting = args.upTo % 3 === 0 && !topic.name.startsWith('%')
    await purge(world, topic, pick(live, args.upTo)!.storedAt + 1, includeWaiting)
  })
}

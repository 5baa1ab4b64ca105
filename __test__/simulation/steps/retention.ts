import * as fc from 'fast-check'
import { DAY, HOUR, MINUTE, SECOND } from '../model/time.js'
import { audit } from '../oracle/audit.js'
import { INDEX, pick, step } from './define.js'
import { expireLogFile } from './disturbances.js'
import { confirm, repairDisk } from './recovery.js'
import { TOPIC, ensureTopic } from './topics.js'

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
    const { admin, model, trace, wait } = world
    await repairDisk(world)
    await audit(world)
    const topics = [...model.topics.values(), ...model.subscribers.map(({ deadLetters }) => deadLetters)]
    const topic = pick(
      topics.filter(({ queues }) => queues.some(({ live }) => live.length > 0)),
      args.topic
    )
    if (topic === undefined) return
    const live = topic.queues.flatMap(queue => queue.live)
    const before = pick(live, args.upTo)!.storedAt + 1
    const { retention } = topic
    // While store times are far ahead of the clock, a purge up to now goes by when the messages really arrived.
    const { now, setBack } = model.time
    const reach = setBack > MINUTE / 2 && before <= now.wall + 2 * MINUTE ? now.wall + setBack + MINUTE : before
    retention.purgeRequestedTo = Math.max(retention.purgeRequestedTo, reach)
    const { messages } = await wait.retry('a purge', () => admin.topics.purge(topic.name, { before }))
    trace.count('purged', `${messages} of ${topic.name}`)
    retention.purgeConfirmed(live.filter(({ storedAt }) => storedAt < before))
  })
}

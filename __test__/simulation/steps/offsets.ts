import * as fc from 'fast-check'
import { LitePullConsumer, MessageQueue } from '../../../ts/index.js'
import type { Member } from '../clients/member.js'
import { WORKERS } from '../clients/pop-worker.js'
import type { Topic } from '../model/topic.js'
import { audit } from '../oracle/audit.js'
import { queuesAreConsumed } from '../oracle/convergence.js'
import { readTopic } from '../oracle/read-topic.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { drain, repairDisk } from './recovery.js'
import { TOPIC, ensureTopic } from './topics.js'

/** A reset to the end drops the jobs that the worker holds. */
async function skipJobs(world: World, topic: Topic): Promise<void> {
  const { worker, admin, wait, model } = world
  if (!worker.jobs.some(job => job.topic === topic)) return
  const positions = await wait.retry("the worker's reset", () => admin.offsets.reset(WORKERS, topic.name, 'end'))
  await wait.retry('reading the skipped jobs', () => readTopic(world, topic, model.subscribers))
  worker.skipped(
    topic,
    positions.map(({ offset }) => offset.toNumber())
  )
}

export const OFFSET_STEPS = {
  /** `middle` sets the offset of one queue. */
  reset: step(
    4,
    fc.record({ group: INDEX, topic: TOPIC, to: fc.constantFrom('begin', 'end', 'middle') }),
    async (world, { to, ...args }) => {
      const { model, admin, wait } = world
      await repairDisk(world)
      const topic = await ensureTopic(world, args.topic)
      const { group, isBroadcast } = pick(model.subscribers, args.group)!
      const subscribers = model.subscribers.filter(each => each.group === group)
      const isRunning = (member: Member): boolean => member.isRunning && subscribers.includes(member.subscriber)
      // Broadcasting members keep their offsets themselves, so a reset reaches only those that are connected.
      if (isBroadcast) {
        await drain(world, subscribers)
        await wait.until('available', 100, async () => {
          const connected = (await admin.groups.members(group))?.connections.length ?? 0
          return connected >= world.members.filter(isRunning).length
            ? ''
            : `${connected} members of ${group} are connected`
        })
      }
      await audit(world)
      const at = model.next()
      const ends = topic.queues.map(({ end }) => end)
      const offsets = await wait.retry('a reset', async () => {
        if (to !== 'middle')
          return (await admin.offsets.reset(group, topic.name, to)).map(each => each.offset.toNumber())
        const queue = new MessageQueue(topic.name, 'broker', 0)
        const offset = Math.max((await admin.offsets.min(queue)).toNumber(), ends[0]! >> 1)
        await admin.offsets.set(group, queue, offset)
        return [offset]
      })
      world.trace.log(`group ${group} is reset to ${offsets.join()}`)
      const queues = to === 'middle' ? topic.queues.slice(0, 1) : topic.queues
      // Retention deletes a log file before it raises the minimum offsets of the queues.
      await wait.until('commit', 100, async () => {
        await readTopic(world, topic, model.subscribers)
        const wrong = queues.find(({ id, min }) => {
          const offset = offsets[id]
          return offset === undefined || (to === 'begin' && offset > min) || (to === 'end' && offset < ends[id]!)
        })
        return wrong ? `a reset to the ${to} of ${wrong} went to offset ${offsets[wrong.id]}` : ''
      })
      for (const queue of queues) {
        const offset = offsets[queue.id]!
        for (const subscriber of subscribers) subscriber.reset(queue, offset, at, to === 'end')
        // A commit of a running member may be in flight, and a single broker saves offsets only periodically.
        if (world.mode === 'replicated' && !isBroadcast && !world.members.some(isRunning))
          subscribers[0]!.resetOffsets.set(queue, offset)
        else subscribers[0]!.resetOffsets.delete(queue)
      }
      if (isBroadcast) await queuesAreConsumed(world, subscribers)
      if (to === 'end') await skipJobs(world, topic)
    }
  ),

  /** A seek is local to a member. So going back promises redelivery only while the member keeps the queue. */
  seek: step(
    3,
    fc.record({ member: INDEX, topic: TOPIC, queue: INDEX, to: fc.constantFrom('begin', 'end') }),
    async (world, args) => {
      const { model, wait } = world
      const alone = world.members.filter(
        each => each.client?.consumer instanceof LitePullConsumer && !each.peers.length
      )
      const member = pick(alone, args.member)
      if (member === undefined) return
      const { subscriber } = member
      const consumer = member.client!.consumer as LitePullConsumer
      const topic = await ensureTopic(world, args.topic)
      await (args.to === 'begin' ? drain(world, [subscriber]) : repairDisk(world))
      const log = pick(topic.queues, args.queue)!
      const queue = new MessageQueue(topic.name, 'broker', log.id)
      const at = model.next()
      subscriber.resetOffsets.delete(log)
      await wait.retry('a seek', () => (args.to === 'begin' ? consumer.seekToBegin(queue) : consumer.seekToEnd(queue)))
      await wait.until('commit', 100, async () => {
        await readTopic(world, topic, model.subscribers)
        if (args.to === 'end') subscriber.reset(log, log.end, at)
        const wanted = args.to === 'end' ? [] : log.live.filter(({ message }) => subscriber.wants(message))
        const missed = wanted.find(({ message }) => subscriber.of(message).lastHandledAt < at)
        return missed ? `${member.name} lacks ${missed.message} after a seek` : ''
      })
    }
  ),

  /** At any moment, so the audit sees commits with blocked messages too. */
  commit: step(3, fc.record({ member: INDEX }), async (world, args) => {
    const member = pick(
      world.members.filter(each => each.client?.commit),
      args.member
    )
    if (member === undefined) return
    const { onError } = member.options
    await world.wait.during('a commit', member.client!.commit!().catch(onError))
  })
}

import * as fc from 'fast-check'
import { RouteError } from '../../../ts/index.js'
import { PRIORITY_TOPIC, TOPICS } from '../model/model.js'
import { Topic } from '../model/topic.js'
import { dueMessagesAreStored } from '../oracle/convergence.js'
import { DEDUPLICATION_WINDOW_MS } from '../system/settings.js'
import type { World } from '../world.js'
import { step } from './define.js'
import { confirm, drain, repairDisk } from './recovery.js'

/** Mostly the same one, so that steps meet. */
export const TOPIC = fc.constantFrom<string>(TOPICS[0], TOPICS[0], ...TOPICS)
const QUEUES = fc.constantFrom(1, 2, 2, 3, 4)

/** Whether any broker that serves has the topic. */
export async function brokerHas({ admin, cluster }: World, name: string): Promise<boolean> {
  for (const broker of cluster.serving) {
    for await (const { topic } of admin.topics.configs(broker)) if (topic === name) return true
  }
  return false
}

export async function createTopic(world: World, name: string, queues: number): Promise<void> {
  await repairDisk(world)
  await confirm(world, `creating topic ${name}`, async () => {
    const { topics } = world.admin
    const attributes = {
      'deduplication.window.ms': String(DEDUPLICATION_WINDOW_MS),
      ...(name === PRIORITY_TOPIC && { 'message.type': 'PRIORITY' })
    }
    const settings = { readQueueNums: queues, writeQueueNums: queues, attributes }
    if (!(await brokerHas(world, name))) await topics.create(name, settings)
    await topics.route(name)
  })
  world.model.confirmed.set(`topic ${name}`, { readQueueNums: queues, writeQueueNums: queues })
}

export async function ensureTopic(world: World, name: string, queues = 3): Promise<Topic> {
  const { topics } = world.model
  if (!topics.has(name)) {
    await createTopic(world, name, queues)
    topics.set(name, new Topic(name, world.cluster.brokers, queues))
  }
  return topics.get(name)!
}

/** As an operator does it: until the call succeeds, or says that there is no such topic. */
export async function deleteUntilDone({ admin, wait }: World, name: string): Promise<void> {
  await wait.retry(`deleting topic ${name}`, () =>
    admin.topics.delete(name).catch((error: unknown) => {
      if (!(error instanceof RouteError && error.reason === 'notFound')) throw error
    })
  )
}

export async function deleteTopic(world: World, topic: Topic): Promise<void> {
  const { name } = topic
  world.model.rebalancedAt = world.model.next()
  await deleteUntilDone(world, name)
  world.model.topicDeleted(topic)
}

/** @param grows whether the read queues have to follow by themselves */
async function update(
  world: World,
  topic: Topic,
  readQueueNums: number,
  writeQueueNums: number,
  grows = false
): Promise<void> {
  world.model.rebalancedAt = world.model.next()
  const settings = grows ? { writeQueueNums } : { readQueueNums, writeQueueNums }
  const resize = (force: boolean): Promise<void> => world.admin.topics.update(topic.name, settings, { force })
  const overrule = (error: Error): Promise<void> => {
    if (error.message.includes('overtake')) world.trace.count('resize refused', error.message)
    return resize(true)
  }
  await world.wait.retry('resizing', () => resize(false).catch(overrule))
  world.model.confirmed.set(`topic ${topic.name}`, { readQueueNums, writeQueueNums })
}

export const TOPIC_STEPS = {
  /** Fewer queues are first closed for writing, and with `remove` then drained and removed. */
  resize: step(3, fc.record({ topic: TOPIC, queues: QUEUES, remove: fc.boolean() }), async (world, args) => {
    await repairDisk(world)
    const topic = await ensureTopic(world, args.topic)
    const grows = args.queues > topic.readQueues
    topic.readQueues = Math.max(topic.readQueues, args.queues)
    await update(world, topic, topic.readQueues, args.queues, grows)
    if (!args.remove || topic.readQueues === args.queues || args.queues === 1) return
    await drain(world)
    // With equal numbers the broker keeps queues until their messages have expired. Unequal ones need two queues.
    await update(world, topic, args.queues, args.queues - 1)
    world.model.queuesRemoved(topic, args.queues)
    await update(world, topic, args.queues, args.queues)
  }),

  /** Without `recreateWith` queues, the next step that needs the topic recreates it. */
  deleteTopic: step(
    2,
    fc.record({ topic: TOPIC, recreateWith: QUEUES }, { requiredKeys: ['topic'] }),
    async (world, { topic: name, recreateWith }) => {
      await repairDisk(world)
      const topic = await ensureTopic(world, name)
      await dueMessagesAreStored(world)
      await deleteTopic(world, topic)
      if (recreateWith !== undefined) await ensureTopic(world, name, recreateWith)
    }
  )
}

/** The ordinary life of a service: it is deployed for the first time, is killed, and loses its connections to a NAT. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { type MessageExt, PushConsumer, type PushConsumerInit } from '../../../ts/index.js'
import { KillableRegistry } from '../../support/clients/killable.js'
import type { Member } from '../clients/member.js'
import { clientOptions } from '../clients/options.js'
import { idOfBody } from '../model/body.js'
import { audit } from '../oracle/audit.js'
import { newGroupGets, queuesAreReadPromptly } from '../oracle/convergence.js'
import { sendsAreAccepted } from '../oracle/replicas.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { hasGroup } from './groups.js'
import { makeWhole } from './outages.js'
import { confirm, drain, repairDisk } from './recovery.js'
import { purge } from './retention.js'
import { send } from './sends.js'
import { TOPIC, ensureTopic } from './topics.js'

const NEW_KINDS = {
  concurrent: {},
  orderly: {},
  broadcast: { messageModel: 'BROADCASTING', retry: { backoff: 10 } },
  pop: { consumeMode: 'POP', invisibleTimeMs: 2000 }
} as const

/** The longest that the clocks stand still for a new subscription. */
const STILL_MS = 2_000

const NEW_GROUP = fc.record({
  topic: TOPIC,
  kind: fc.constantFrom(...(Object.keys(NEW_KINDS) as (keyof typeof NEW_KINDS)[])),
  // With `waits` and `declared`, the messages are sent before the first member starts. With `shares`, the group has
  // another member, for another topic.
  next: fc.constantFrom('sends', 'subscribes', 'dies', 'waits', 'declared', 'shares')
})

/** Nothing but the step itself may stand in the way of a consumer. */
export async function calm(world: World): Promise<void> {
  await repairDisk(world)
  world.cluster.nameServers[1].hang(false)
  if (world.mode === 'replicated') await makeWhole(world)
  await sendsAreAccepted(world)
}

/** A running member of a group that has caught up. */
async function caughtUp(world: World, index: number): Promise<Member | undefined> {
  const member = pick(world.members, index)
  if (member === undefined) return undefined
  await calm(world)
  await member.join()
  await drain(world, [member.subscriber])
  return member
}

async function sendToEveryQueue(world: World, name: string): Promise<void> {
  await send(world, 'plain', 2 * (await ensureTopic(world, name)).queues.length, { topic: name })
}

function startForOtherTopic(world: World, options: PushConsumerInit): Promise<PushConsumer> {
  return world.start(() => {
    const created = new PushConsumer({ ...options, instanceName: `${options.instanceName}-other` })
    created.subscribe('NeverCreated', '*', () => undefined)
    return created
  })
}

export const LIFE_STEPS = {
  /** A new group joins a topic whose first messages are gone. It is not part of the model. */
  newGroup: step(2, NEW_GROUP, async (world, { topic: name, kind, next }) => {
    const { cluster, model, trace, wait } = world
    await calm(world)
    await sendToEveryQueue(world, name)
    await audit(world)
    const topic = model.topics.get(name)!
    const storedAt = topic.queues.flatMap(({ live }) => live.slice(0, 1)).map(entry => entry.storedAt)
    if (storedAt.length > 0) await purge(world, topic, Math.max(...storedAt) + 1, false)

    const [group, got, registry] = [`new-${model.next()}`, new Set<number>(), new KillableRegistry()]
    const options = {
      ...clientOptions(cluster, trace, group),
      ...NEW_KINDS[kind],
      consumerGroup: group,
      localOffsetStoreDir: join(world.directory, group),
      pullTimeDelayMillsWhenException: 100
    }
    const note = ({ body, reconsumeTimes }: MessageExt): void => {
      if (kind === 'broadcast' && reconsumeTimes === 0) throw new Error('the first attempt fails')
      got.add(idOfBody(body))
    }
    const start = (): Promise<PushConsumer> =>
      world.start(() => {
        const created = new PushConsumer(options, registry)
        if (kind === 'orderly') created.eachMessage(note, { orderly: true })
        else created.eachMessage(note)
        if (next !== 'subscribes') created.subscribe(name)
        return created
      })
    const sendAll = () => send(world, 'plain', 2 * topic.queues.length, { topic: name })
    // A job queue needs no declaration, and no broker knows where a broadcasting member is.
    const isEarly = (next === 'waits' || next === 'declared') && kind !== 'broadcast'
    if (isEarly && (next === 'declared' || kind !== 'pop')) {
      await confirm(world, `declaring group ${group}`, async () => {
        if (!(await hasGroup(world, group)))
          await world.admin.groups.create(group, next === 'declared' ? { topics: [name] } : {})
      })
    }
    const early = isEarly ? await sendAll() : []
    const other = next === 'shares' ? await startForOtherTopic(world, options) : undefined
    let consumer = await start()
    if (next === 'dies') await registry.kill(consumer)
    // The broker's clock dates a later subscription. Unlike a real one it moves in jumps, which would misdate it.
    const subscribeAndSend = async () => {
      consumer.subscribe(name)
      const messages = await sendAll()
      const endMs = performance.now() + STILL_MS
      while (messages.some(({ id }) => !got.has(id)) && performance.now() < endMs) await sleep(10)
      return messages
    }
    const sent = await (next === 'subscribes' ? cluster.withoutFlow(subscribeAndSend) : sendAll())
    if (next === 'dies') consumer = await start()
    await newGroupGets(world, [...early, ...sent], got)
    await wait.during(`the shutdown of ${group}`, Promise.all([consumer.shutdown(), other?.shutdown()]))
    // Retention would keep later messages for it.
    await confirm(world, `deleting group ${group}`, async () => {
      if (await hasGroup(world, group)) await world.admin.groups.delete(group, { offsets: true })
    })
  }),

  /** A member dies, perhaps in the middle of a call. It is restarted with its id, or only its peer goes on. */
  killMember: step(
    2,
    fc.record({ member: INDEX, topic: TOPIC, isBusy: fc.boolean(), restarts: fc.boolean() }),
    async (world, { topic, isBusy, restarts, ...args }) => {
      const member = await caughtUp(world, args.member)
      if (member === undefined) return
      const { subscriber } = member
      if (isBusy) {
        await send(world, 'plain', 3, { topic, blocks: true })
        // Nothing has to happen here: the pause only makes it likely that a call is running.
        await sleep(100)
      }
      world.trace.count('killed', member.name)
      await member.kill()
      world.model.unblockedAt = world.model.next()
      const peer = world.members.find(other => other !== member && other.subscriber === subscriber)
      await (restarts ? member : (peer ?? member)).join()
      await sendToEveryQueue(world, topic)
      // A busy broker may give these to the dead member's held pop before it sees that connection end.
      subscriber.popLostAt = world.model.next()
      await queuesAreReadPromptly(world, subscriber)
    }
  ),

  /** The brokers never learn that a member's connections have ended. With `strand`, the member learns it at once. */
  dropMember: step(
    2,
    fc.record({ member: INDEX, topic: TOPIC, how: fc.constantFrom('silence', 'strand') }),
    async (world, { topic, how, ...args }) => {
      const member = await caughtUp(world, args.member)
      if (member === undefined) return
      const links = world.cluster.machines.map(({ link }) => link)
      const dropped = links.flatMap(link => link.connections(member.options.instanceName))
      world.trace.count('dropped silently', `${dropped.length} connections of ${member.name}`)
      for (const connection of dropped) connection[how]()
      await sendToEveryQueue(world, topic)
      member.subscriber.popLostAt = world.model.next()
      await queuesAreReadPromptly(world, member.subscriber)
      for (const link of links) link.repair()
    }
  )
}

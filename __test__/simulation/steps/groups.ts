import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { TOPICS } from '../model/model.js'
import type { Subscriber } from '../model/subscriber.js'
import { MINUTE } from '../model/time.js'
import { audit } from '../oracle/audit.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { confirm, passTime, repairDisk } from './recovery.js'
import { send } from './sends.js'
import { TOPIC, brokerHas } from './topics.js'

function pickGroup({ model }: World, index: number, applies: (each: Subscriber) => boolean): Subscriber | undefined {
  return pick(model.subscribers.filter(applies), index)
}

export async function hasGroup({ admin }: World, group: string): Promise<boolean> {
  return (await admin.groups.config(group, 'broker')) !== undefined
}

/** A topic stays if it is also the retry topic of a group. */
function popRetriesAreGone(world: World, group: string): Promise<void> {
  const shared = new Set(world.model.subscribers.map(({ retries }) => retries.name))
  const own = TOPICS.map(topic => `%RETRY%${group}_${topic}`).filter(name => !shared.has(name))
  return world.wait.until('cancelled', 100, async () => {
    for (const name of own) if (await brokerHas(world, name)) return `${name} outlives its group`
    return ''
  })
}

export const GROUP_STEPS = {
  /** The new group has no offsets, so it must get every message again. */
  recreateGroup: step(3, fc.record({ group: INDEX, withTopics: fc.boolean() }), async (world, args) => {
    const { model, admin } = world
    const subscriber = pickGroup(world, args.group, each => !each.isBroadcast)
    if (subscriber === undefined) return
    const { group } = subscriber
    await repairDisk(world)
    for (const member of world.membersOf(group)) await member.leave()
    await audit(world)
    await confirm(world, `deleting group ${group}`, async () => {
      const where = args.withTopics ? {} : { brokers: ['broker'] }
      if (await hasGroup(world, group)) await admin.groups.delete(group, { offsets: true, ...where })
    })
    await popRetriesAreGone(world, group)
    await confirm(world, `creating group ${group}`, async () => {
      // This creates it as a member would. A declared group would start at the end until its first member comes.
      const { link } = world.cluster.master
      await admin.requests.invoke(link.address, RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, { fields: { group } }, {})
    })
    model.groupDeleted(subscriber, args.withTopics)
  }),

  /** Running members subscribe to all messages, and then one is sent that the old filter excludes. */
  widenFilter: step(3, fc.record({ group: INDEX, topic: TOPIC }), async (world, args) => {
    const { model, admin } = world
    // The filter of assigned queues cannot change after the start.
    const group = pickGroup(world, args.group, ({ spec }) => spec.filter !== 'none' && spec.kind !== 'assign')?.group
    if (group === undefined) return
    world.trace.count('widened', group)
    await repairDisk(world)
    const members = world.membersOf(group)
    for (const { subscriber, client } of members) {
      subscriber.removeFilter(model.next())
      for (const topic of TOPICS) client?.consumer.subscribe(topic, '*')
    }
    await world.wait.until('available', 100, async () => {
      if (!members.some(({ isRunning }) => isRunning)) return ''
      const subscriptions = (await admin.groups.members(group))?.subscriptions
      return subscriptions?.every(({ subString }) => subString === '*') ? '' : `group ${group} has its old filter`
    })
    await send(world, 'plain', 1, { topic: args.topic, filtered: true })
  }),

  /** From POP to `pull`, or from pull to POP, after a failure. In `downMs` the retry becomes due. */
  switchMode: step(
    3,
    fc.record({
      group: INDEX,
      topic: TOPIC,
      pull: fc.constantFrom('concurrent', 'batch', 'poll'),
      downMs: fc.constantFrom(0, MINUTE)
    }),
    async (world, { topic, pull, downMs, ...args }) => {
      // POP does not keep order.
      const subscriber = pickGroup(world, args.group, each => each.canRetry && !each.isOrderly)
      if (subscriber === undefined) return
      const members = world.membersOf(subscriber.group)
      await repairDisk(world)
      await send(world, 'plain', 1, { topic, fails: 1 })
      // Nothing has to happen here: the pause only makes it likely that a retry waits during the switch.
      await sleep(100)
      for (const member of members) await member.leave()
      await passTime(world, downMs, 3)
      subscriber.changeKind(subscriber.isPop ? pull : 'pop', world.model.next())
      world.trace.count('switched', `${subscriber} to ${subscriber.spec.kind}`)
      await members[0]!.join()
    }
  )
}

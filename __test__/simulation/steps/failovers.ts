/** The disturbances of a replica group. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { TOPICS } from '../model/model.js'
import { SECOND } from '../model/time.js'
import { followElections, sendsAreAccepted } from '../oracle/replicas.js'
import { ISOLATIONS } from '../system/replica-group.js'
import type { Replica } from '../system/replica.js'
import type { World } from '../world.js'
import { INDEX, NO_ARGS, type StepDefinition, pick, step } from './define.js'
import { DISK_FAULT, DOWN_MS, SENDS, withSends } from './disturbances.js'
import { withStaleSends } from './forwarding.js'
import { type Outage, bringAllBack, bringBack, cutPower, kill, makeWhole, takeDown } from './outages.js'
import { drain, passTime } from './recovery.js'
import { send } from './sends.js'
import { ensureTopic } from './topics.js'

/** How long two faults last together, in real time: enough for an election. */
const OVERLAP_MS = 500

export const ROLE = fc.constantFrom('master', 'master', 'slave', 'otherSlave')
export const OUTAGE: fc.Arbitrary<Outage> = fc.record({
  how: fc.constantFrom('stop', 'kill', 'kill', 'powerCut', 'powerCut', 'silentPowerCut'),
  seed: fc.nat(999)
})
const FAILOVER = fc.oneof(fc.constant('handOver'), OUTAGE)

export function replicaIn({ replicas }: World, role: 'master' | 'slave' | 'otherSlave'): Replica {
  return role === 'master' ? replicas.master : replicas.slaves[role === 'slave' ? 0 : 1]!
}

function askController(world: World): Promise<Replica[]> {
  return world.wait.retry('asking the controller', () => followElections(world))
}

/**
 * A step that makes a fault while `sends` are in flight.
 *
 * A single fault lasts, and the group has to work in spite of it. With `atOnce` the step follows the one before it
 * without an audit, and without the end of an earlier fault. Two faults may stop the group, so then both end soon.
 *
 * @param mayOverlap false if it could destroy the last complete copy, or needs a working group
 */
export function fault<Args extends object>(
  weight: number,
  args: fc.Arbitrary<Args>,
  mayOverlap: boolean,
  inject: (world: World, args: Args, isSingle: boolean) => Promise<void> | void
): StepDefinition<Args & { atOnce: boolean; sends: number }> {
  const timing = fc.record({ atOnce: fc.constantFrom(true, true, false), sends: fc.oneof(fc.constant(0), SENDS) })
  const all = fc.tuple(args, timing).map(([own, common]) => ({ ...own, ...common }))
  return step(weight, all, async (world, chosen) => {
    const { replicas, model } = world
    await askController(world)
    if (!chosen.atOnce || !mayOverlap) await makeWhole(world)
    const isSingle = replicas.isWhole
    replicas.isWhole = false
    await withSends(world, chosen.sends, async () => {
      await withStaleSends(world, chosen.sends, () => inject(world, chosen, isSingle))
      if (isSingle) return
      await sleep(OVERLAP_MS)
      await bringAllBack(world)
    })
    model.masterChanged()
  })
}

export function handOver({ admin, wait }: World, { link }: Replica): Promise<unknown> {
  return wait.retry('a hand-over', () => admin.replicas.handOver('broker', { to: link.address }))
}

export const FAILOVER_STEPS = {
  handOver: fault(8, fc.record({ to: INDEX }), false, async (world, { to }) => {
    await handOver(world, pick(world.replicas.slaves, to)!)
  }),

  outage: fault(
    12,
    fc.record({ of: ROLE, outage: OUTAGE, returnsAtOnce: fc.boolean() }),
    true,
    async (world, { of, outage, returnsAtOnce }) => {
      const replica = replicaIn(world, of)
      await takeDown(world, replica, outage)
      if (returnsAtOnce) await bringBack(world, replica)
    }
  ),

  isolate: fault(
    8,
    fc.record({ of: ROLE, from: fc.constantFrom(...(Object.keys(ISOLATIONS) as (keyof typeof ISOLATIONS)[])) }),
    true,
    (world, { of, from }) => {
      const replica = replicaIn(world, of)
      world.trace.log(`${replica} is isolated`)
      if (replica.isRunning) world.replicas.isolate(replica, from)
    }
  ),

  failDisk: fault(
    6,
    fc.record({ of: ROLE, disk: fc.oneof(fc.constant('full'), DISK_FAULT) }),
    true,
    async (world, { of, disk }, isSingle) => {
      const replica = replicaIn(world, of)
      world.trace.log(`the disk of ${replica} fails`)
      await replica.failDisk(disk)
      await passTime(world, 12 * SECOND, 12)
      if (!isSingle) return
      await sendsAreAccepted(world)
      await askController(world)
    }
  ),

  /** One in-sync replica has just flushed its log. The `last` to return may be that one. */
  powerCutOfAll: fault(
    4,
    fc.record({ seed: fc.nat(999), flushed: INDEX, last: INDEX, downMs: DOWN_MS }),
    false,
    async (world, { seed, downMs, ...args }) => {
      const { replicas } = world
      const members = await askController(world)
      const [flushed, last] = [pick(members, args.flushed), pick(replicas.machines, args.last)!]
      await kill(world, ...replicas.machines)
      for (const replica of replicas.machines) await cutPower(world, replica, seed, replica === flushed)
      await replicas.advance(downMs)
      await Promise.all(replicas.machines.filter(each => each !== last).map(each => bringBack(world, each)))
      await sleep(OVERLAP_MS)
      await bringBack(world, last)
      // Until then only one copy is complete.
      await makeWhole(world)
    }
  ),

  /** One orderly member is in calls on all queues when the master changes, and then another joins. */
  joinAfterFailover: step(2, fc.record({ failover: FAILOVER }), async (world, { failover }) => {
    const { replicas, wait } = world
    const [first, second] = world.members.filter(({ subscriber }) => subscriber.spec.kind === 'orderly')
    if (first === undefined || second === undefined) return
    await makeWhole(world)
    // The oracle is sure of a lock only for a minute after its holder has joined.
    for (const member of [first, second]) await member.leave()
    await drain(world, [first.subscriber])
    const topic = await ensureTopic(world, TOPICS[0])
    for (let queue = 0; queue < topic.readQueues; queue++)
      await send(world, 'plain', 1, { topic: topic.name, blocks: true })
    await wait.until('delivered', 0, () => (first.listener.inFlight.size > 0 ? '' : `${first.name} gets no message`))
    await makeWhole(world)
    replicas.isWhole = false
    await (failover === 'handOver' ? handOver(world, replicas.slaves[0]!) : takeDown(world, replicas.master, failover))
    await second.join()
    await sendsAreAccepted(world)
    await sleep(SECOND)
  }),

  bringBack: step(6, NO_ARGS, bringAllBack)
}

import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { MINUTE, SECOND } from '../model/time.js'
import { audit } from '../oracle/audit.js'
import { queuesAreConsumed } from '../oracle/convergence.js'
import { Violation } from '../oracle/violation.js'
import { INDEX, pick, step } from './define.js'
import { drain, passTime } from './recovery.js'
import { send } from './sends.js'
import { TOPIC } from './topics.js'

/** Longer than the broker waits for a heartbeat, or keeps a lock. */
const EXPIRY_MS = 3 * MINUTE

export const STALL_STEPS = {
  /**
   * The connections of a member hang while it finishes messages, so its commits arrive late. Meanwhile its peer joins
   * and gets further: in its share of the queues, or in all of them if the broker `expires` the stalled member.
   */
  stall: step(2, fc.record({ member: INDEX, topic: TOPIC, expires: fc.boolean() }), async (world, args) => {
    const { model, cluster, trace } = world
    const sharing = world.members.filter(({ subscriber }) => subscriber.canRetry)
    const member = pick(sharing, args.member)
    if (member === undefined) return
    const { subscriber, options } = member
    const peer = world.membersOf(subscriber.group).find(other => other !== member)!
    await peer.leave()
    await member.join()
    member.resume()
    await drain(world, [subscriber])
    for (let sent = 0; sent < 3; sent++) await send(world, 'plain', 1, { topic: args.topic, blocks: true })
    // Nothing has to happen here: the pause only makes it likely that the member holds messages when it stalls.
    await sleep(100)

    const { masterChangedAt } = model
    trace.count('stalled', member.name)
    for (const { link } of cluster.machines) link.stall(options.instanceName)
    model.unblockedAt = model.next()
    await peer.join()
    await send(world, 'plain', 6, { topic: args.topic })
    // No error reports a response that hangs.
    subscriber.popLostAt = model.next()
    if (args.expires) {
      await cluster.ageConnections(EXPIRY_MS)
      await passTime(world, EXPIRY_MS, 6)
      await queuesAreConsumed(world, [subscriber])
    }
    // Clients commit by real time. Any offset reached by then will do as the one that must not move back.
    await sleep(args.expires ? 300 : SECOND)
    await audit(world)
    const reached = new Map(subscriber.storedOffsets)

    trace.log(`${member.name} continues`)
    for (const { link } of cluster.machines) link.stall(undefined)
    // The peer's next commit would hide an offset that has moved back.
    for (let look = 0; look < 10; look++, await sleep(40)) {
      await audit(world)
      if (subscriber.hasPopped || model.masterChangedAt !== masterChangedAt) return
      for (const [queue, offset] of reached) {
        const stored = subscriber.storedOffsets.get(queue)!
        if (stored < offset) throw new Violation('fenced', `${subscriber} went from ${offset} to ${stored} in ${queue}`)
      }
    }
  })
}

/**
 * Changes of the nodes, as docs/operate/membership.md describes them. The one controller stays; its explorer changes
 * controllers.
 */
import * as fc from 'fast-check'
import { followElections, replicasAgree, sendsAreAccepted } from '../oracle/replicas.js'
import { INDEX, pick } from './define.js'
import { OUTAGE, ROLE, fault, handOver, replicaIn } from './failovers.js'
import { bringAllBack, bringBack, takeDown } from './outages.js'
import { stopBroker } from './recovery.js'

export const PEER_STEPS = {
  /** It keeps its data. */
  moveNode: fault(4, fc.record({ of: ROLE, outage: OUTAGE }), false, async (world, { of, outage }) => {
    const replica = replicaIn(world, of)
    await takeDown(world, replica, outage)
    await Promise.all([replica.link.move(), replica.replicationLink.move()])
    world.trace.log(`${replica} moves to ${replica.link.address}`)
    await bringBack(world, replica)
    await replicasAgree(world)
  }),

  /** Three replicas become five, the master fails while the new ones copy or afterwards, and any two leave. */
  growAndShrink: fault(
    4,
    fc.record({ outage: OUTAGE, whileCopying: fc.boolean(), leaving: fc.tuple(INDEX, INDEX) }),
    false,
    async (world, { outage, whileCopying, leaving }) => {
      const { admin, replicas, trace, wait } = world
      await Promise.all([replicas.add(), replicas.add()])
      if (!whileCopying) await replicasAgree(world)
      await followElections(world)
      await takeDown(world, replicas.master, outage)
      await sendsAreAccepted(world)
      await bringAllBack(world)
      for (const index of leaving) {
        await replicasAgree(world)
        const replica = pick(replicas.machines, index)!
        if (replica === replicas.master) await handOver(world, replicas.slaves.at(-1)!)
        await stopBroker(world, replica)
        trace.log(`${replica} is removed`)
        await wait.retry('removing a replica', () => admin.replicas.remove('broker', replica.id!))
        replicas.remove(replica)
      }
      await replicasAgree(world)
    }
  )
}

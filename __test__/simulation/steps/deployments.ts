/** A rolling deployment on plain masters, while nothing fails. Its group and topic are not part of the model. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { Deployment, HANDLER_KINDS } from '../clients/deployment.js'
import { checkNoDuplicate, deploymentDelivers } from '../oracle/deployments.js'
import { routesAreWhole } from '../oracle/masters.js'
import { Violation } from '../oracle/violation.js'
import { step } from './define.js'

const PLAN = fc.record({
  kind: fc.constantFrom(...HANDLER_KINDS),
  members: fc.integer({ min: 1, max: 3 }),
  /** Whether a new member starts before the old one stops. */
  overlaps: fc.boolean(),
  change: fc.constantFrom('nothing', 'strategy', 'filter'),
  /** The time between two changes of the members. With 0 they meet the hand-overs before them. */
  pauseMs: fc.constantFrom(0, 300, 1_000)
})

export const DEPLOYMENT_STEPS = {
  deploy: step(8, PLAN, async (world, { kind, members, overlaps, change, pauseMs }) => {
    await routesAreWhole(world)
    const deployment = await Deployment.open(world, kind)
    const began = performance.now()
    const olds = []
    for (let count = 0; count < members; count++) olds.push(await deployment.startMember('nothing'))
    deployment.sender.start()
    try {
      await deployment.untilBusy()
      for (const old of olds) {
        if (overlaps) await deployment.startMember(change)
        await sleep(pauseMs)
        await world.wait.during('a shutdown', old.shutdown())
        if (!overlaps) await deployment.startMember(change)
        await sleep(pauseMs)
      }
    } finally {
      await deployment.sender.stop()
    }
    const failed = deployment.sender.sent.find(({ hasFailed }) => hasFailed)
    if (failed) throw new Violation('planned', `the send of ${failed.kind} message ${failed.id} has failed`)
    await deploymentDelivers(world, deployment)
    await deployment.close()
    // On Apache's broker a member has only half a second to claim a queue that it has lost.
    const { masters } = world
    checkNoDuplicate(world, deployment, broker => masters.likeApache.includes(broker) && masters.stoodStillSince(began))
  })
}

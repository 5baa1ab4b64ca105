/** Servers stop on purpose under a busy service, while nothing fails. Its group and topic are not part of the model. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { isFailure, loseResponses } from '../../support/lost-responses.js'
import { Deployment, HANDLER_KINDS, type HandlerKind } from '../clients/deployment.js'
import { checkNoDuplicate, deploymentDelivers } from '../oracle/deployments.js'
import { routesAreWhole } from '../oracle/masters.js'
import { followElections } from '../oracle/replicas.js'
import type { Machine } from '../system/machine.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { fault, handOver } from './failovers.js'
import { startBroker, stopBroker } from './recovery.js'

/** By then delayed messages and retries become due all the time. */
const RUN_MS = 2_000

/** Long enough for a few failures, and shorter than the timeout of their requests. */
const LOSS_MS = 1_500

const PLAN = fc.record({
  kind: fc.constantFrom(...HANDLER_KINDS),
  members: fc.integer({ min: 1, max: 3 }),
  first: INDEX,
  /** Whether every server has its turn, as in an upgrade. */
  rolls: fc.boolean(),
  /** The longest outlasts a request's timeout, and is far shorter than a lease. */
  downMs: fc.constantFrom(0, 1_000, 4_000)
})

async function underService(
  world: World,
  { kind, members }: { kind: HandlerKind; members: number },
  stops: (untilBusy: () => Promise<void>, service: Deployment) => Promise<void>
): Promise<Deployment> {
  const service = await Deployment.open(world, kind)
  for (let count = 0; count < members; count++) await service.startMember('nothing')
  service.sender.start()
  try {
    await stops(() => sleep(RUN_MS).then(() => service.untilBusy()), service)
  } finally {
    await service.sender.stop()
  }
  await deploymentDelivers(world, service)
  await service.close()
  return service
}

async function restart(world: World, machine: Machine, downMs: number): Promise<void> {
  await stopBroker(world, machine)
  await sleep(downMs)
  await startBroker(world, machine)
}

/** While a machine is in the returned set, the responses to failures are lost on its new connections. */
function lossyMachines({ cluster }: World, stack: DisposableStack): Set<Machine> {
  const lossy = new Set<Machine>()
  // Apache's broker recognizes no repeated request.
  for (const machine of cluster.likeApache.length === 0 ? cluster.machines : []) {
    const { link } = machine
    const { onConnection } = link
    link.onConnection = connection => {
      onConnection?.(connection)
      loseResponses(connection, request => lossy.has(machine) && isFailure(request))
    }
    stack.defer(() => void (link.onConnection = onConnection))
  }
  return lossy
}

function allAreInSync(world: World): Promise<void> {
  return world.wait.until('replicas', 0, async () => {
    const inSync = await followElections(world)
    return inSync.length === world.replicas.machines.length ? '' : `only ${inSync.join(', ')} are in sync`
  })
}

export const STOP_OF_MASTERS = step(8, PLAN, async (world, { first, rolls, downMs, ...plan }) => {
  const { cluster, model } = world
  await routesAreWhole(world)
  using stack = new DisposableStack()
  const lossy = lossyMachines(world, stack)
  const service = await underService(world, plan, async untilBusy => {
    for (let turn = 0; turn < (rolls ? cluster.machines.length : 1); turn++) {
      await untilBusy()
      const machine = pick(cluster.machines, first + turn)!
      lossy.add(machine)
      await sleep(LOSS_MS)
      lossy.delete(machine)
      await restart(world, machine, downMs)
      model.masterChanged()
      await routesAreWhole(world)
    }
  })
  // Apache's broker recognizes no repeated send, and cannot tell a member whether another has had its queue.
  checkNoDuplicate(world, service, broker => cluster.likeApache.includes(broker))
})

/**
 * The master hands over, and a member shuts down meanwhile. In a rolling restart the master then stops, and so does
 * each of its successors.
 */
export const STOP_OF_REPLICAS = fault(4, PLAN, false, async (world, { first, rolls, downMs, ...plan }) => {
  const { replicas } = world
  await allAreInSync(world)
  const turns = rolls ? replicas.machines.length : 1
  const plannedEpoch = replicas.epoch + turns
  const service = await underService(world, plan, async (untilBusy, deployment) => {
    for (let turn = 0; turn < turns; turn++) {
      const leaving = await deployment.startMember('nothing')
      await untilBusy()
      const former = replicas.master
      await Promise.all([
        handOver(world, pick(replicas.slaves, first)!),
        world.wait.during('a shutdown', leaving.shutdown())
      ])
      if (rolls) await restart(world, former, downMs)
      await allAreInSync(world)
    }
  })
  await allAreInSync(world)
  // Under load the controller may take a master for dead, which is a failure.
  checkNoDuplicate(world, service, () => replicas.epoch > plannedEpoch)
})

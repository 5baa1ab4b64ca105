import * as fc from 'fast-check'
import type { GroupLimitSettings } from '../../../ts/index.js'
import { WORKERS } from '../clients/pop-worker.js'
import { MINUTE, SECOND } from '../model/time.js'
import { audit } from '../oracle/audit.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { confirm, repairDisk } from './recovery.js'
import { send } from './sends.js'
import { TOPIC } from './topics.js'

const LONGEST_INVISIBLE_MS = 10 * MINUTE
const INVISIBLE_MS = fc.constantFrom(30 * SECOND, LONGEST_INVISIBLE_MS)

async function setLimits(world: World, limits: GroupLimitSettings): Promise<void> {
  const { groups } = world.admin
  await repairDisk(world)
  await confirm(world, `limiting group ${WORKERS}`, async () => {
    await groups[(await groups.config(WORKERS, 'broker')) === undefined ? 'create' : 'update'](WORKERS, limits)
  })
  world.worker.limits = limits
}

export const POP_STEPS = {
  /** More is then sent, and asked for, than the worker may hold. */
  limitWorker: step(
    4,
    fc.record({
      topic: TOPIC,
      maxInFlight: fc.constantFrom(1, 2, 5, null),
      rateLimit: fc.constantFrom(null, null, 3, 0.1)
    }),
    async (world, { topic, ...limits }) => {
      await setLimits(world, limits)
      await send(world, 'plain', 6, { topic })
      await world.worker.receive(32, LONGEST_INVISIBLE_MS)
    }
  ),

  /** Acknowledges the first `acks` messages at once, and keeps the others. */
  pop: step(
    8,
    fc.record({ count: fc.constantFrom(1, 4, 32), invisibleMs: INVISIBLE_MS, acks: fc.nat(3) }),
    async ({ worker }, { count, invisibleMs, acks }) => {
      for (const job of (await worker.receive(count, invisibleMs)).slice(0, acks)) await worker.ack(job)
    }
  ),

  /** The handle may be from before a restart, or expired. */
  settlePopped: step(
    5,
    fc.record({ job: INDEX, invisibleMs: fc.oneof(fc.constantFrom(null, 0), INVISIBLE_MS) }),
    async ({ worker }, { job: index, invisibleMs }) => {
      const job = pick(worker.jobs, index)
      if (job) await (invisibleMs === null ? worker.ack(job) : worker.changeInvisibleTime(job, invisibleMs))
    }
  )
}

/** Demands every stored message that the worker has not acknowledged. */
export async function drainWorker(world: World): Promise<void> {
  const { worker, model, cluster, wait } = world
  if (!worker.hasStarted) return
  if (Object.values(worker.limits).some(Boolean)) await setLimits(world, { maxInFlight: null, rateLimit: null })
  await cluster.advance(LONGEST_INVISIBLE_MS)
  await wait.until('delivered', SECOND, async () => {
    // A long backlog is no stall, however slow the machine is.
    for (let before = -1; worker.acked.size > before;) {
      before = worker.acked.size
      for (const job of await worker.receive(32, 30 * SECOND)) await worker.ack(job)
    }
    await audit(world)
    const live = [...model.topics.values()].flatMap(({ queues, onceExpired }) =>
      queues.flatMap(queue => queue.live).filter(({ message }) => !onceExpired.has(message))
    )
    const missing = live.find(
      ({ message }) => !worker.acked.has(message) && !model.lostRetries.get(WORKERS)?.has(message)
    )
    return missing ? `the worker lacks ${missing.message}` : ''
  })
}

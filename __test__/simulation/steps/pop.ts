import * as fc from 'fast-check'
import { WORKERS } from '../clients/pop-worker.js'
import { MINUTE, SECOND } from '../model/time.js'
import { audit } from '../oracle/audit.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'

const LONGEST_INVISIBLE_MS = 10 * MINUTE
const INVISIBLE_MS = fc.constantFrom(30 * SECOND, LONGEST_INVISIBLE_MS)

export const POP_STEPS = {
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
  await cluster.advance(LONGEST_INVISIBLE_MS)
  await wait.until('delivered', SECOND, async () => {
    for (const job of await worker.receive(32, 30 * SECOND)) await worker.ack(job)
    await audit(world)
    const live = [...model.topics.values()].flatMap(topic => topic.queues.flatMap(queue => queue.live))
    const missing = live.find(
      ({ message }) => !worker.acked.has(message) && !model.lostRetries.get(WORKERS)?.has(message)
    )
    return missing ? `the worker lacks ${missing.message}` : ''
  })
}

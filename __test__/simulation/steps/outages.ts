/** How a replica goes away and comes back. */
import { replicasAgree } from '../oracle/replicas.js'
import type { Replica } from '../system/replica.js'
import type { World } from '../world.js'
import { repairDiskOf, startBroker, stopBroker } from './recovery.js'

export interface Outage {
  /** After a silent power cut the others learn of it only by their timeouts. */
  readonly how: 'stop' | 'kill' | 'powerCut' | 'silentPowerCut'
  /** Chooses what a power cut leaves. */
  readonly seed: number
}

/** Kills these replicas at the same moment. They stay isolated. */
export async function kill({ replicas, wait, trace }: World, ...victims: readonly Replica[]): Promise<void> {
  // First, so that a dead broker acknowledges nothing.
  for (const replica of victims) {
    trace.log(`${replica} dies`)
    replicas.isolate(replica, 'all')
    replica.markStopped()
    replica.link.dropConnections('client')
  }
  await wait.during('a kill', Promise.all(victims.map(({ process }) => process.request({ command: 'killBroker' }))))
}

/** With `keepsLog` the power goes off just after a flush of the commit log. */
export async function cutPower(world: World, replica: Replica, seed: number, keepsLog: boolean): Promise<void> {
  const syncCommitLog = keepsLog && world.replicas.settings.flushDiskType === 'ASYNC_FLUSH'
  // A failing disk cannot promise that flush.
  if (syncCommitLog && replica.hadDiskFault) return
  world.trace.log(`${replica} loses power${syncCommitLog ? ' after a flush' : ''}`)
  await replica.process.request({ command: 'powerCut', seed, syncCommitLog })
}

export async function takeDown(world: World, replica: Replica, { how, seed }: Outage): Promise<void> {
  const { replicas } = world
  if (!replica.isRunning) return
  if (how === 'stop') return stopBroker(world, replica)
  await kill(world, replica)
  if (how !== 'silentPowerCut') replicas.reconnect(replica)
  if (how === 'kill') return
  // An acknowledged message has two copies, so only one replica may lose its unflushed tail until all agree again.
  await cutPower(world, replica, seed, (replicas.incomplete ??= replica) !== replica)
}

/** Ends its faults, and does not wait for it to catch up. */
export async function bringBack(world: World, replica: Replica): Promise<void> {
  if (world.replicas.isHealthy(replica)) return
  world.trace.log(`${replica} comes back`)
  world.replicas.reconnect(replica)
  await (replica.isRunning ? repairDiskOf(world, replica) : startBroker(world, replica))
}

export async function bringAllBack(world: World): Promise<void> {
  await Promise.all(world.replicas.machines.map(replica => bringBack(world, replica)))
}

/** Ends all faults, and waits until the replicas agree. */
export async function makeWhole(world: World): Promise<void> {
  if (world.replicas.isWhole) return
  await bringAllBack(world)
  await replicasAgree(world)
}

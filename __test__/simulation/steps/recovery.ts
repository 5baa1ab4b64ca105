/** What several steps need: a restart, the end of disturbances, and a system at rest. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Subscriber } from '../model/subscriber.js'
import { dueMessagesAreStored, lagMatches, queuesAreConsumed } from '../oracle/convergence.js'
import { sendsAreAccepted } from '../oracle/replicas.js'
import type { Machine } from '../system/machine.js'
import type { World } from '../world.js'

export async function stopBroker({ wait, trace }: World, machine: Machine): Promise<void> {
  trace.log(`${machine} stops`)
  machine.markStopped()
  const stopped = machine.process.request({ command: 'stopBroker' }).catch((error: Error) => {
    if (!machine.hadDiskFault) throw error
    trace.log(error.message)
  })
  await wait.during(`the shutdown of ${machine}`, stopped)
}

export async function startBroker({ cluster, model, mode }: World, machine: Machine): Promise<void> {
  await machine.healDisk()
  await cluster.startBroker(machine)
  if (mode === 'single') model.brokerStarted()
}

/** Restarts the broker only after the errors for which docs/operate/failures.md says that it refuses all messages. */
export async function repairDiskOf(world: World, machine: Machine): Promise<void> {
  const needsRestart = machine.diskFaults.some(
    ({ operation, path }) => operation === 'sync' && 'commitlog'.includes(path)
  )
  if (needsRestart || machine.isPartlyCut) {
    await stopBroker(world, machine)
    await startBroker(world, machine)
  } else await machine.healDisk()
}

/** For a step that needs the master's disk. */
export async function repairDisk(world: World): Promise<void> {
  if (world.cluster.diskFaults.length === 0) return
  await repairDiskOf(world, world.cluster.master)
  await dueMessagesAreStored(world)
}

/**
 * Repeats a change that first looks whether it is needed. An attempt that failed can leave a change that is visible on
 * the master but not replicated, so in a replica group the last look follows an acknowledged send.
 */
export async function confirm(world: World, what: string, change: () => Promise<void>): Promise<void> {
  let attempts = 0
  await world.wait.retry(what, () => {
    attempts++
    return change()
  })
  if (attempts === 1 || world.mode === 'single' || world.mode === 'masters') return
  await sendsAreAccepted(world)
  await confirm(world, what, change)
}

/** Lets time pass in slices, between which the system can react. */
export async function passTime({ cluster }: World, ms: number, slices: number): Promise<void> {
  for (let slice = 0; slice < slices; slice++) {
    await cluster.advance(Math.ceil(ms / slices))
    await sleep(10)
  }
}

/** Ends all disturbances, and waits until the groups that are running and not paused have caught up. */
export async function settle(world: World): Promise<void> {
  const { model, members, cluster } = world
  await repairDisk(world)
  cluster.nameServers[1].hang(false)
  model.unblockedAt = model.next()
  const active = model.subscribers.filter(subscriber => {
    const running = members.filter(member => member.subscriber === subscriber && member.isRunning)
    return running.length > 0 && running.every(member => !member.paused)
  })
  await dueMessagesAreStored(world)
  await queuesAreConsumed(world, active)
  await lagMatches(world, active)
}

/** Resumes these groups, starts a member of those that have none, and settles. */
export async function drain(world: World, subscribers: readonly Subscriber[] = world.model.subscribers): Promise<void> {
  await repairDisk(world)
  for (const member of world.members.filter(({ subscriber }) => subscribers.includes(subscriber))) {
    member.resume()
    if (member.peers.length === 0) await member.join()
  }
  await settle(world)
}

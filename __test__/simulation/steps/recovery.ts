/** What several steps need: a restart, the end of disturbances, and a system at rest. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Subscriber } from '../model/subscriber.js'
import { dueMessagesAreStored, lagMatches, queuesAreConsumed } from '../oracle/convergence.js'
import type { World } from '../world.js'

export async function stopBroker({ cluster, wait, trace }: World): Promise<void> {
  cluster.broker.refuse()
  const stopped = cluster.process.request({ command: 'stopBroker' }).catch((error: Error) => {
    if (!cluster.hadDiskFault) throw error
    trace.log(error.message)
  })
  await wait.during('the shutdown of the broker', stopped)
}

export async function startBroker({ cluster, model }: World): Promise<void> {
  await cluster.healDisk()
  await cluster.startBroker()
  model.brokerStarted()
}

/** Restarts the broker only after the errors for which docs/failures.md says that it refuses all messages. */
export async function repairDisk(world: World): Promise<void> {
  const { diskFaults } = world.cluster
  if (diskFaults.length === 0) return
  if (diskFaults.some(({ operation, path }) => operation === 'sync' && 'commitlog'.includes(path))) {
    await stopBroker(world)
    await startBroker(world)
  } else await world.cluster.healDisk()
  await dueMessagesAreStored(world)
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

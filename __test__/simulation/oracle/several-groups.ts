/** The rules of nodes that run several replica groups. */
import type { World } from '../world.js'
import { missingChange } from './replicas.js'

/** Asks the controller, and throws an ordinary error while the group has no master. */
async function followElections({ admin, model, nodes, trace }: World, broker: string) {
  const { master, masterEpoch: epoch, replicas } = await admin.replicas.get(broker)
  const node = nodes.nodeAt(broker, master?.address)
  if (node === undefined) throw new Error(`${broker} has no master`)
  if (epoch !== nodes.masters.get(broker)?.epoch) {
    trace.count('elected', `${node} for ${broker} in epoch ${epoch}`)
    nodes.masters.set(broker, { node, epoch })
    model.masterChanged()
  }
  return { node, inSync: replicas.filter(({ alive, inSync }) => alive && inSync).length }
}

/** The address that clients are given for a group's master. */
export async function routedMaster({ admin }: World, broker: string): Promise<string | undefined> {
  return (await admin.brokers.list()).find(({ brokerName }) => brokerName === broker)?.brokerAddrs.get(0)
}

/** Needs all nodes to run. */
export function groupsAreInSync(world: World): Promise<void> {
  const { nodes, wait } = world
  return wait.until('replicas', 0, async () => {
    for (const broker of nodes.serving) {
      const { inSync } = await followElections(world, broker)
      if (inSync < nodes.machines.length) return `${broker} has only ${inSync} replicas in sync`
    }
    return ''
  })
}

/** Every master comes to have the topics and consumer groups that any of them has confirmed. */
export function catalogsAgree(world: World): Promise<void> {
  return world.wait.until('shared', 0, async () => {
    for (const broker of world.nodes.serving) {
      const { node } = await followElections(world, broker)
      const address = node.addressOf(broker)
      if ((await routedMaster(world, broker)) !== address) return `the routes do not name ${node} for ${broker}`
      const problem = await missingChange(world, address)
      if (problem !== '') return `${broker} on ${node}: ${problem}`
    }
    return ''
  })
}

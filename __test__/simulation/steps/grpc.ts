import * as fc from 'fast-check'
import { GRPC_INVISIBLE_MS } from '../clients/grpc-reader.js'
import { SECOND } from '../model/time.js'
import type { Topic } from '../model/topic.js'
import { audit } from '../oracle/audit.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { repairDisk } from './recovery.js'

/** The topics, and the dead letters of the groups that have some. */
function sources({ model }: World): Topic[] {
  const deadLetters = model.subscribers.map(each => each.deadLetters).filter(({ messages }) => messages.length > 0)
  return [...deadLetters, ...model.topics.values()]
}

export const GRPC_STEPS = {
  receiveOverGrpc: step(
    6,
    fc.record({ source: fc.oneof(fc.constant(0), INDEX), count: fc.constantFrom(1, 4, 32), acks: fc.nat(3) }),
    async (world, { source, count, acks }) => {
      const topic = pick(sources(world), source)
      if (topic === undefined) return
      await repairDisk(world)
      await world.reader.start(topic)
      await world.reader.receive(topic, count, acks)
      await world.reader.checkDeadLetters()
    }
  )
}

/** Once the reader has been used, demands the stored messages of all sources. */
export async function drainReader(world: World): Promise<void> {
  const { reader, cluster, wait } = world
  if (reader.readings.size === 0) return
  await cluster.advance(GRPC_INVISIBLE_MS)
  for (const topic of sources(world)) {
    await reader.start(topic)
    await wait.until('delivered', SECOND, async () => {
      await reader.receive(topic, 32, Infinity)
      await audit(world)
      await reader.checkDeadLetters()
      const [missing] = reader.unfinished(topic)
      return missing ? `the reader lacks ${missing} of ${topic.name}` : ''
    })
  }
}

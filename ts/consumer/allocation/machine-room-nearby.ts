import { InvalidArgumentError, quoted } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareText } from '../../message/message-queue.js'
import type { AllocateMessageQueueStrategy } from './strategy.js'

/**
 * Maps brokers and consumers to machine rooms (`AllocateMachineRoomNearby.MachineRoomResolver`). It must resolve all of
 * them.
 */
export interface MachineRoomResolver {
  /** The machine room of the broker that has this queue. */
  brokerDeployIn(messageQueue: MessageQueue): string
  /** The machine room of a member, by its client id: `ip@instanceName`. */
  consumerDeployIn(clientID: string): string
}

/**
 * Assigns queues to members in the same machine room. All members share the queues of rooms that have no members
 * (`rebalance/AllocateMachineRoomNearby.java`).
 *
 * @param allocateMessageQueueStrategy divides the queues of each room
 * @throws InvalidArgumentError if an argument is missing; `allocate` throws it if a machine room is not known
 */
export function allocateMachineRoomNearby(
  allocateMessageQueueStrategy: AllocateMessageQueueStrategy,
  machineRoomResolver: MachineRoomResolver
): AllocateMessageQueueStrategy {
  const inner = allocateMessageQueueStrategy
  if (typeof inner?.allocate !== 'function') {
    throw new InvalidArgumentError('allocateMachineRoomNearby needs a strategy such as allocateMessageQueueAveragely')
  }
  const resolver: Partial<MachineRoomResolver> | undefined = machineRoomResolver
  if (typeof resolver?.brokerDeployIn !== 'function' || typeof resolver.consumerDeployIn !== 'function') {
    throw new InvalidArgumentError('a machine room resolver must have the methods brokerDeployIn and consumerDeployIn')
  }
  return {
    name: `MACHINE_ROOM_NEARBY-${inner.name}`,
    allocate(consumerGroup, currentCID, mqAll, cidAll) {
      if (!cidAll.includes(currentCID)) return []
      const queues = byRoom(mqAll, mq => machineRoomResolver.brokerDeployIn(mq))
      const members = byRoom(cidAll, clientID => machineRoomResolver.consumerDeployIn(clientID))
      const share = (of: MessageQueue[], among: readonly string[]): MessageQueue[] =>
        inner.allocate(consumerGroup, currentCID, of, among)
      const [room, neighbours] = [...members].find(([, cids]) => cids.includes(currentCID))!
      const near = queues.get(room)
      const orphans = [...queues].filter(([name]) => !members.has(name)).sort(([a], [b]) => compareText(a, b))
      return [
        ...(near === undefined ? [] : share(near, neighbours)),
        ...orphans.flatMap(([, theirs]) => share(theirs, cidAll))
      ]
    }
  }
}

function byRoom<T extends string | MessageQueue>(all: readonly T[], roomOf: (one: T) => string): Map<string, T[]> {
  const rooms = new Map<string, T[]>()
  for (const one of all) {
    const room = roomOf(one)
    if (typeof room !== 'string' || room === '') {
      throw new InvalidArgumentError(
        `the machine room resolver must return a machine room for ${String(one)}, not ${quoted(room)}`
      )
    }
    const others = rooms.get(room)
    if (others === undefined) rooms.set(room, [one])
    else others.push(one)
  }
  return rooms
}

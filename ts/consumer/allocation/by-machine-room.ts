import type { AllocateMessageQueueStrategy } from './strategy.js'

/**
 * Evenly divides the queues of the brokers in the given machine rooms
 * (`rebalance/AllocateMessageQueueByMachineRoom.java`). These brokers are named `room@broker`. Queues of other brokers
 * are not consumed, including retry queues.
 *
 * @param consumeridcs the machine rooms
 */
export function allocateMessageQueueByMachineRoom(consumeridcs: Iterable<string>): AllocateMessageQueueStrategy {
  const rooms = new Set(consumeridcs)
  return {
    name: 'MACHINE_ROOM',
    allocate(_consumerGroup, currentCID, mqAll, cidAll) {
      const index = cidAll.indexOf(currentCID)
      if (index < 0) return []
      const queues = mqAll.filter(({ brokerName }) => {
        // Java's `split` drops trailing empty strings.
        const [room, name, ...more] = brokerName.replace(/@+$/, '').split('@')
        return name !== undefined && more.length === 0 && rooms.has(room!)
      })
      const each = Math.floor(queues.length / cidAll.length)
      const rest = queues.length % cidAll.length
      const share = queues.slice(each * index, each * (index + 1))
      return index < rest ? [...share, queues[each * cidAll.length + index]!] : share
    }
  }
}

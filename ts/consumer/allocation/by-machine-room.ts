import type { AllocateMessageQueueStrategy } from './strategy.js'

/**
 * Shares the queues of the brokers in certain machine rooms evenly
 * (`rebalance/AllocateMessageQueueByMachineRoom.java`). Such a broker has the name `room@broker`. Nobody reads the
 * queues of other brokers, not even for messages that are redelivered.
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
        // Java's `split` leaves out the empty parts at the end.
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

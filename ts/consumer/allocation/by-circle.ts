import type { AllocateMessageQueueStrategy } from './strategy.js'

/**
 * Assigns queues to members round-robin (`rebalance/AllocateMessageQueueAveragelyByCircle.java`).
 */
export const allocateMessageQueueAveragelyByCircle: AllocateMessageQueueStrategy = {
  name: 'AVG_BY_CIRCLE',
  allocate(_consumerGroup, currentCID, mqAll, cidAll) {
    const index = cidAll.indexOf(currentCID)
    return index < 0 ? [] : mqAll.filter((_mq, i) => i % cidAll.length === index)
  }
}

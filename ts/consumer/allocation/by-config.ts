import { InvalidArgumentError } from '../../errors.js'
import { MessageQueue } from '../../message/message-queue.js'
import { allocateMessageQueueAveragely } from './averagely.js'
import type { AllocateMessageQueueStrategy } from './strategy.js'
import { RETRY_PREFIX } from '../../message/topics.js'

/**
 * Gives this member the queues that you name, whoever else is in the group
 * (`rebalance/AllocateMessageQueueByConfig.java`).
 *
 * Messages that are redelivered are in a topic of the group. If you name no queue of it, the members share its queues
 * evenly. In Java nobody gets these messages then.
 *
 * @param messageQueueList queues of all topics together
 * @throws InvalidArgumentError if it is not a list of queues
 */
export function allocateMessageQueueByConfig(messageQueueList: readonly MessageQueue[]): AllocateMessageQueueStrategy {
  if (!Array.isArray(messageQueueList) || !messageQueueList.every(mq => mq instanceof MessageQueue)) {
    throw new InvalidArgumentError('allocateMessageQueueByConfig needs a list of MessageQueue objects')
  }
  const queues = [...messageQueueList] as MessageQueue[]
  return {
    name: 'CONFIG',
    allocate(consumerGroup, currentCID, mqAll, cidAll) {
      const topic = mqAll[0]?.topic
      const comesAgain = topic?.startsWith(RETRY_PREFIX) === true && !queues.some(mq => mq.topic === topic)
      return comesAgain ? allocateMessageQueueAveragely.allocate(consumerGroup, currentCID, mqAll, cidAll) : [...queues]
    }
  }
}

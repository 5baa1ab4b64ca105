import { InvalidArgumentError } from '../../errors.js'
import { MessageQueue } from '../../message/message-queue.js'
import { allocateMessageQueueAveragely } from './averagely.js'
import type { AllocateMessageQueueStrategy } from './strategy.js'
import { RETRY_PREFIX } from '../../message/topics.js'

/**
 * Assigns the given queues to this member, regardless of the other members
 * (`rebalance/AllocateMessageQueueByConfig.java`).
 *
 * Retries are in the group's retry topic. If you list none of its queues, they are divided evenly among the members. In
 * Java they are then never consumed.
 *
 * @param messageQueueList the queues of all topics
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

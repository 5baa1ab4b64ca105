import type { MessageQueue } from '../message/message-queue.js'
import type { TopicRouteData } from './topic-route-data.js'

/**
 * The queue of a priority among the write queues of one broker: the one that the broker moves a single message to
 * (`SendMessageProcessor.java#sendMessage`). Brokers do not move batches, so the client has to choose it.
 */
export function queueOfPriority(queues: readonly MessageQueue[], priority: number): MessageQueue | undefined {
  return queues[Math.min(priority, queues.length - 1)]
}

/** The priority of the messages in a queue; undefined unless the route is that of a priority topic. */
export function priorityOfQueue({ brokerName, queueId }: MessageQueue, route: TopicRouteData): number | undefined {
  const lowest = route.queueDatas.find(each => each.brokerName === brokerName)?.lowestQueueId
  return lowest === undefined ? undefined : Math.abs(queueId - lowest)
}

import type { MessageQueue } from '../message/message-queue.js'

/**
 * The queue of a priority among the write queues of one broker: the one that the broker moves a single message to
 * (`SendMessageProcessor.java#sendMessage`). Brokers do not move batches, so the client has to choose it.
 */
export function queueOfPriority(queues: readonly MessageQueue[], priority: number): MessageQueue | undefined {
  return queues[Math.min(priority, queues.length - 1)]
}

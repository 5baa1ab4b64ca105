import type { MessageQueue } from '../../message/message-queue.js'

/** Divides the queues of a topic among the members of a group (`client/consumer/AllocateMessageQueueStrategy.java`). */
export interface AllocateMessageQueueStrategy {
  /** Apache's name of the strategy. All members of a group must use the same. */
  readonly name: string
  /**
   * Returns the queues of one member. Each member computes its own share, so the result must depend on the arguments
   * alone.
   *
   * @param currentCID the client id of the member
   * @param mqAll all queues, sorted
   * @param cidAll the client ids of all members, sorted
   */
  allocate(
    consumerGroup: string,
    currentCID: string,
    mqAll: readonly MessageQueue[],
    cidAll: readonly string[]
  ): MessageQueue[]
}

import { javaStringHash } from '../message/java-hash.js'
import type { MessageQueue } from '../message/message-queue.js'

/** The queue for an ordering key: the one that Java's `SelectMessageQueueByHash` selects for the same string. */
export function queueOfOrderingKey(queues: readonly MessageQueue[], key: string): MessageQueue {
  return queues[Math.abs(javaStringHash(key) % queues.length)]!
}

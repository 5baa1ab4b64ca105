import { InvalidArgumentError } from '../errors.js'
import type { JavaHashable } from '../message/java-hash.js'
import { javaHashCode } from '../message/java-hash.js'
import type { MessageQueue } from '../message/message-queue.js'
import type { Message } from '../message/message.js'
import type { MessageQueueSelector } from './types.js'

/**
 * Selects a queue by the hash of `arg` (`client/producer/selector/SelectMessageQueueByHash.java`). The result is stable
 * while the topic's queues do not change, and matches Java's for an equal argument: a 32-bit integer is hashed as an
 * `Integer`; a larger integer, a bigint or a `Long` as a `Long`.
 */
export function selectMessageQueueByHash(
  queues: readonly MessageQueue[],
  _message: Message,
  arg: JavaHashable
): MessageQueue {
  // The remainder is never the minimum integer, whose absolute value overflows in Java.
  return queues[Math.abs(javaHashCode(arg) % queues.length)]!
}

/** Selects a random queue (`client/producer/selector/SelectMessageQueueByRandom.java`). */
export function selectMessageQueueByRandom(queues: readonly MessageQueue[]): MessageQueue {
  return queues[Math.floor(Math.random() * queues.length)]!
}

/**
 * Creates a selector that uses only brokers in the given machine rooms (data centers). Their names have the form
 * `room@broker` (`client/consumer/rebalance/AllocateMessageQueueByMachineRoom.java`). Among their queues it selects
 * like {@link selectMessageQueueByHash}, or at random if there is no argument.
 *
 * Java's `SelectMessageQueueByMachineRoom` takes the same list (`consumeridcs`), but never returns a queue.
 *
 * @throws InvalidArgumentError from the selector, if none of the rooms has a queue
 */
export function selectMessageQueueByMachineRoom(
  consumeridcs: Iterable<string>
): MessageQueueSelector<JavaHashable | undefined> {
  const rooms = new Set(consumeridcs)
  return (queues, message, arg) => {
    const near = queues.filter(({ brokerName }) => {
      const parts = brokerName.split('@')
      return parts.length === 2 && rooms.has(parts[0]!)
    })
    if (near.length === 0) {
      throw new InvalidArgumentError(
        `no queue of topic ${message.topic} is in the machine rooms ${[...rooms].join(', ')}`
      )
    }
    return arg === undefined ? selectMessageQueueByRandom(near) : selectMessageQueueByHash(near, message, arg)
  }
}

import type { MessageQueue } from '../message/message-queue.js'
import type { LogicalQueues } from './logical-queues.js'
import { NO_BROKER, realBroker } from './logical-queues.js'
import type { TopicRouteData } from './topic-route-data.js'
import { publishQueues } from './topic-route-data.js'

/** A producer's view of a topic: its writable queues and the round-robin position. */
export class TopicPublishInfo {
  /** The topic. */
  readonly topic: string
  /** The queues, sorted by broker name and queue id. */
  readonly messageQueues: readonly MessageQueue[]
  /** Whether the topic name was validated for sending. */
  isChecked = false
  /** Set for a static topic. */
  readonly #logical: readonly LogicalQueues[] | undefined
  /** The last index used. It starts at random, so that producers do not all begin with the same queue. */
  #index = Math.floor(Math.random() * 0x1_0000_0000) | 0

  constructor(topic: string, route: TopicRouteData) {
    this.topic = topic
    this.messageQueues = publishQueues(topic, route)
    this.#logical = route.logicalQueues
  }

  /** Whether there is a queue to write to. */
  get ok(): boolean {
    return this.messageQueues.length > 0
  }

  /**
   * The next round-robin queue, on a broker other than `lastBrokerName` if possible
   * (`latency/MQFaultStrategy.java#selectOneMessageQueue` without fault tolerance). Call it only while {@link ok}.
   */
  selectOneMessageQueue(lastBrokerName?: string): MessageQueue {
    const queues = this.messageQueues
    if (lastBrokerName === undefined && this.#logical === undefined) return this.#next(queues)
    return this.selectAmong(lastBrokerName) ?? this.#next(queues)
  }

  /**
   * The next round-robin queue on a broker that is not `lastBrokerName` and passes the filter; undefined when there is
   * none (`impl/producer/TopicPublishInfo.java#selectOneMessageQueue` with filters).
   */
  selectAmong(lastBrokerName: string | undefined, passes?: (brokerName: string) => boolean): MessageQueue | undefined {
    const queues = this.messageQueues
    for (let tries = 0; tries < queues.length; tries++) {
      const queue = this.#next(queues)
      const brokerName = this.#logical === undefined ? queue.brokerName : realBroker(this.#logical, queue)
      if (brokerName === lastBrokerName || brokerName === NO_BROKER) continue
      if (passes === undefined || passes(brokerName)) return queue
    }
    return undefined
  }

  /** Restarts the rotation at a random position (`#resetIndex`). */
  resetIndex(): void {
    this.#index = Math.floor(Math.random() * 0x7fffffff)
  }

  /** `client/common/ThreadLocalIndex.java#incrementAndGet`: a 32-bit counter without its sign. */
  #next(queues: readonly MessageQueue[]): MessageQueue {
    this.#index = (this.#index + 1) | 0
    return queues[(this.#index & 0x7fffffff) % queues.length]!
  }
}

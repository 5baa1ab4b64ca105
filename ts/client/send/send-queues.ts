import type { MessageQueue } from '../../message/message-queue.js'
import { SendQueue } from './send-queue.js'
import type { RetryTimer } from './retry-timer.js'

/** The send queues of a producer. */
export class SendQueues {
  readonly #retryTimer: RetryTimer
  readonly #ofQueues = new Map<string, SendQueue>()
  /** By topic, for the sends that wait for its route, and for those that have found none of its brokers available. */
  readonly #forRoutes = new Map<string, SendQueue>()
  readonly #forBrokers = new Map<string, SendQueue>()

  constructor(retryTimer: RetryTimer) {
    this.#retryTimer = retryTimer
  }

  /** Whether no send waits in any of them, or counts as in flight. */
  get areIdle(): boolean {
    const all = [this.#forRoutes, this.#forBrokers, this.#ofQueues].flatMap(sendQueues => [...sendQueues.values()])
    return all.every(sendQueue => sendQueue.isIdle && sendQueue.turns.isEmpty)
  }

  of(mq: MessageQueue): SendQueue {
    return this.#sendQueueIn(this.#ofQueues, mq.key)
  }

  forRoute(topic: string): SendQueue {
    return this.#sendQueueIn(this.#forRoutes, topic)
  }

  forAnyBroker(topic: string): SendQueue {
    return this.#sendQueueIn(this.#forBrokers, topic)
  }

  /** Whether sends wait for the route of a topic. A new one must not overtake them when the route arrives. */
  awaitsRoute(topic: string): boolean {
    const sendQueue = this.#forRoutes.size === 0 ? undefined : this.#forRoutes.get(topic)
    if (sendQueue?.isIdle === false) return true
    if (sendQueue !== undefined) this.#forRoutes.delete(topic)
    return false
  }

  /** Fails the sends that wait for an unavailable broker or name server. */
  stopWaiting(): void {
    for (const sendQueues of [this.#forRoutes, this.#forBrokers, this.#ofQueues]) {
      for (const sendQueue of sendQueues.values()) sendQueue.stopWaiting()
    }
  }

  #sendQueueIn(sendQueues: Map<string, SendQueue>, key: string): SendQueue {
    let sendQueue = sendQueues.get(key)
    if (sendQueue === undefined) sendQueues.set(key, (sendQueue = new SendQueue(this.#retryTimer)))
    return sendQueue
  }
}

import type { MessageQueue } from '../../message/message-queue.js'
import { SendQueue } from './send-queue.js'
import type { RetryTimer } from './retry-timer.js'
import { IdleMap, type IdleRules } from '../idle-map.js'

/** The send queues of a producer. */
export class SendQueues {
  readonly #retryTimer: RetryTimer
  /** A broker may still know the last number of a send queue that was forgotten, so new ones begin above it. */
  #firstNumber = 1
  readonly #rules: IdleRules<SendQueue> = {
    keeps: sendQueue => !isEmpty(sendQueue),
    forgotten: ({ sequence }) => (this.#firstNumber = Math.max(this.#firstNumber, sequence.number))
  }
  readonly #ofQueues = new IdleMap(this.#rules)
  /** By topic, for the sends that wait for its route, and for those that have found none of its brokers available. */
  readonly #forRoutes = new IdleMap(this.#rules)
  readonly #forBrokers = new IdleMap(this.#rules)

  constructor(retryTimer: RetryTimer) {
    this.#retryTimer = retryTimer
  }

  /** Whether no send waits in any of them, or counts as in flight. */
  get areIdle(): boolean {
    return [this.#forRoutes, this.#forBrokers, this.#ofQueues].every(sendQueues => sendQueues.values().every(isEmpty))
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

  #sendQueueIn(sendQueues: IdleMap<SendQueue>, key: string): SendQueue {
    let sendQueue = sendQueues.get(key)
    if (sendQueue === undefined) sendQueues.set(key, (sendQueue = new SendQueue(this.#retryTimer, this.#firstNumber)))
    return sendQueue
  }
}

function isEmpty(sendQueue: SendQueue): boolean {
  return sendQueue.isIdle && sendQueue.turns.isEmpty
}

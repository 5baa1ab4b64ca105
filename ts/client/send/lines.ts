import type { MessageQueue } from '../../message/message-queue.js'
import { Line } from './line.js'
import type { RetryTimer } from './retry-timer.js'

/** The lines of a producer. */
export class Lines {
  readonly #retryTimer: RetryTimer
  readonly #ofQueues = new Map<string, Line>()
  /** By topic, for the sends that wait for its route, and for those that have found none of its brokers available. */
  readonly #forRoutes = new Map<string, Line>()
  readonly #forBrokers = new Map<string, Line>()

  constructor(retryTimer: RetryTimer) {
    this.#retryTimer = retryTimer
  }

  of(mq: MessageQueue): Line {
    return this.#lineIn(this.#ofQueues, mq.key)
  }

  forRoute(topic: string): Line {
    return this.#lineIn(this.#forRoutes, topic)
  }

  forAnyBroker(topic: string): Line {
    return this.#lineIn(this.#forBrokers, topic)
  }

  /** Whether sends wait for the route of a topic. A new one must not overtake them when the route arrives. */
  awaitsRoute(topic: string): boolean {
    const line = this.#forRoutes.size === 0 ? undefined : this.#forRoutes.get(topic)
    if (line?.isIdle === false) return true
    if (line !== undefined) this.#forRoutes.delete(topic)
    return false
  }

  /** Fails the sends that wait for an unavailable broker or name server. */
  stopWaiting(): void {
    for (const lines of [this.#forRoutes, this.#forBrokers, this.#ofQueues]) {
      for (const line of lines.values()) line.stopWaiting()
    }
  }

  #lineIn(lines: Map<string, Line>, key: string): Line {
    let line = lines.get(key)
    if (line === undefined) lines.set(key, (line = new Line(this.#retryTimer)))
    return line
  }
}

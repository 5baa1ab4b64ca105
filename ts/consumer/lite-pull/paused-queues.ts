import type { MessageQueue } from '../../message/message-queue.js'

/** The queues that the application has paused. A pause survives resets and rebalances. */
export class PausedQueues {
  /** The topics, without the namespace, by queue key. */
  readonly #topics = new Map<string, string>()

  get isEmpty(): boolean {
    return this.#topics.size === 0
  }

  has({ key }: MessageQueue): boolean {
    return this.#topics.has(key)
  }

  /** A retried message does not name its original queue, so it waits while any queue of its topic is paused. */
  holdsRetriesOf(topic: string): boolean {
    return [...this.#topics.values()].includes(topic)
  }

  pause({ key }: MessageQueue, topic: string): void {
    this.#topics.set(key, topic)
  }

  /**
   * `resume(assignment())` cannot name a queue that another member has at the moment. So once no assigned queue of a topic is
   * paused, its other queues are resumed too.
   */
  resume(queues: readonly MessageQueue[], assigned: readonly MessageQueue[]): void {
    for (const { key } of queues) this.#topics.delete(key)
    const stillPaused = new Set(assigned.map(({ key }) => this.#topics.get(key)))
    for (const [key, topic] of this.#topics) if (!stillPaused.has(topic)) this.#topics.delete(key)
  }
}

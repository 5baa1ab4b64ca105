import type { ErrorReporter } from '../../diagnostics.js'
import { guarded } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { timers } from '../../timers.js'

/**
 * Called with all queues of a topic when they change (`client/consumer/TopicMessageQueueChangeListener.java`).
 *
 * @group Supporting types, not for direct use
 */
export type TopicMessageQueueChangeListener = (topic: string, queues: MessageQueue[]) => void

/**
 * Periodically checks topics for changed queues
 * (`impl/consumer/DefaultLitePullConsumerImpl.java#fetchTopicMessageQueuesAndCompare`).
 */
export class TopicWatch {
  readonly #fetch: (topic: string) => Promise<MessageQueue[]>
  readonly #report: ErrorReporter
  readonly #listeners = new Map<string, TopicMessageQueueChangeListener>()
  /** The queues of each topic at the last check, serialized. */
  readonly #known = new Map<string, string>()
  #timer: NodeJS.Timeout | undefined

  /** @param fetch fetches the queues of a topic; an empty result is not an error */
  constructor(fetch: (topic: string) => Promise<MessageQueue[]>, report: ErrorReporter) {
    this.#fetch = fetch
    this.#report = report
  }

  /** Sets or replaces the listener of a topic. */
  async register(topic: string, listener: TopicMessageQueueChangeListener): Promise<void> {
    this.#listeners.set(topic, listener)
    if (this.#timer !== undefined) await this.#check(topic)
  }

  /** Records the current queues without notifying listeners, then checks periodically. */
  async begin(everyMs: number): Promise<void> {
    this.#timer = timers.setInterval(() => void this.#checkAll(), everyMs).unref()
    await this.#checkAll()
  }

  /** Stops checking. */
  end(): void {
    timers.clearInterval(this.#timer)
    this.#timer = undefined
  }

  async #checkAll(): Promise<void> {
    await Promise.all([...this.#listeners.keys()].map(topic => this.#check(topic)))
  }

  async #check(topic: string): Promise<void> {
    let queues: MessageQueue[]
    try {
      queues = await this.#fetch(topic)
    } catch (error) {
      // A shutdown cuts off the lookups that are in flight.
      if (this.#timer !== undefined) this.#report(toError(error), `looking up the queues of topic ${topic}`)
      return
    }
    const text = queues.map(mq => mq.key).join()
    const before = this.#known.get(topic)
    this.#known.set(topic, text)
    const listener = this.#listeners.get(topic)
    if (before !== undefined && before !== text && listener !== undefined) guarded(() => listener(topic, queues))
  }
}

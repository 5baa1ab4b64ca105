import { InvalidArgumentError, quoted } from '../errors.js'

/** One queue of a topic on one broker (`common/message/MessageQueue.java`). */
export class MessageQueue {
  /** The topic. */
  readonly topic: string
  /** Name of the broker (of its master and slaves together), not an address. */
  readonly brokerName: string
  /** Number of the queue on that broker, from 0. */
  readonly queueId: number
  #key: string | undefined

  /** @throws InvalidArgumentError if an argument has another type */
  constructor(topic: string, brokerName: string, queueId: number) {
    if (typeof topic !== 'string' || typeof brokerName !== 'string' || !Number.isInteger(queueId)) {
      const given = [topic, brokerName, queueId].map(quoted).join(', ')
      throw new InvalidArgumentError(
        `new MessageQueue(topic, brokerName, queueId) takes two strings and an integer, not ${given}`
      )
    }
    this.topic = topic
    this.brokerName = brokerName
    this.queueId = queueId
  }

  /** Equal for equal queues; for maps and sets. */
  get key(): string {
    return (this.#key ??= `${this.topic}@${this.brokerName}@${this.queueId}`)
  }

  /** The text Java prints for it. */
  toString(): string {
    return `MessageQueue [topic=${this.topic}, brokerName=${this.brokerName}, queueId=${this.queueId}]`
  }

  /** The fields Apache writes in JSON bodies. */
  toJSON(): { brokerName: string; queueId: number; topic: string } {
    return { brokerName: this.brokerName, queueId: this.queueId, topic: this.topic }
  }
}

/** Order by topic, broker name, queue id (`common/message/MessageQueue.java#compareTo`). */
export function compareMessageQueues(a: MessageQueue, b: MessageQueue): number {
  return compareText(a.topic, b.topic) || compareText(a.brokerName, b.brokerName) || a.queueId - b.queueId
}

/** Order of UTF-16 units, which is that of Java's `String.compareTo`. */
export function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

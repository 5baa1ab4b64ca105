import type { SentMessage } from './message.js'
import { Retention } from './retention.js'

/** Names a queue within its topic. */
export interface QueueName {
  readonly brokerName: string
  readonly queueId: number
}

export function isSameQueue(a: QueueName, b: QueueName): boolean {
  return a.brokerName === b.brokerName && a.queueId === b.queueId
}

/** A message at its place in a queue. */
export interface Entry extends QueueName {
  readonly message: SentMessage
  readonly msgId: string
  readonly offset: number
  /** Its store timestamp. */
  readonly storedAt: number
}

export function keyOf({ message, brokerName, queueId, offset }: Entry): string {
  return `${message.id}@${brokerName}:${queueId}:${offset}`
}

/** A queue as the audit has read it. Entries stay here when they expire. */
export class QueueLog {
  entries: Entry[] = []
  min = 0
  end = 0
  /** The broker has restarted since the last read. */
  stale = false
  /** Offsets above `min` whose messages a full disk has removed. */
  gaps = new Set<number>()

  constructor(
    readonly topic: string,
    readonly brokerName: string,
    readonly id: number
  ) {}

  is({ brokerName, queueId }: QueueName): boolean {
    return brokerName === this.brokerName && queueId === this.id
  }

  /** The entries that have not expired. */
  get live(): Entry[] {
    return this.entries.filter(({ offset }) => offset >= this.min && !this.gaps.has(offset))
  }

  toString(): string {
    return `${this.topic}@${this.brokerName}:${this.id}`
  }
}

/** One incarnation of a topic. */
export class Topic {
  /** How many entries expired before the audit could read them. */
  unread = 0
  /** Each replica applies retention itself, so another master may have these again, behind a group that has passed them. */
  readonly onceExpired = new Set<SentMessage>()
  readonly retention: Retention
  /** By id, and then by broker. */
  readonly #queues: QueueLog[][] = []

  constructor(
    readonly name: string,
    readonly brokers: readonly string[],
    public readQueues = 1
  ) {
    this.retention = new Retention(name)
  }

  get queues(): QueueLog[] {
    return Array.from(
      { length: this.readQueues },
      (_, id) => (this.#queues[id] ??= this.brokers.map(broker => new QueueLog(this.name, broker, id)))
    ).flat()
  }

  queue(name: QueueName): QueueLog | undefined {
    return this.queues.find(log => log.is(name))
  }

  /** Those of removed queues too. */
  get entries(): Entry[] {
    return this.#queues.flat().flatMap(({ entries }) => entries)
  }

  get messages(): SentMessage[] {
    return this.entries.map(({ message }) => message)
  }

  markStale(): void {
    for (const queue of this.#queues.flat()) queue.stale = true
  }
}

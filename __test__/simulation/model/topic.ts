import type { SentMessage } from './message.js'
import { Retention } from './retention.js'

/** A message at its place in a queue. */
export interface Entry {
  readonly message: SentMessage
  readonly msgId: string
  readonly queueId: number
  readonly offset: number
  /** Its store timestamp. */
  readonly storedAt: number
}

export function keyOf({ message, queueId, offset }: Entry): string {
  return `${message.id}@${queueId}:${offset}`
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
    readonly id: number
  ) {}

  /** The entries that have not expired. */
  get live(): Entry[] {
    return this.entries.filter(({ offset }) => offset >= this.min && !this.gaps.has(offset))
  }

  toString(): string {
    return `${this.topic}:${this.id}`
  }
}

/** One incarnation of a topic. */
export class Topic {
  /** How many entries expired before the audit could read them. */
  unread = 0
  /** Each replica applies retention itself, so another master may have these again, behind a group that has passed them. */
  readonly onceExpired = new Set<SentMessage>()
  readonly retention: Retention
  readonly #queues: QueueLog[] = []

  constructor(
    readonly name: string,
    public readQueues = 1
  ) {
    this.retention = new Retention(name)
  }

  get queues(): QueueLog[] {
    return Array.from({ length: this.readQueues }, (_, id) => (this.#queues[id] ??= new QueueLog(this.name, id)))
  }

  /** Those of removed queues too. */
  get messages(): SentMessage[] {
    return this.#queues.flatMap(({ entries }) => entries.map(({ message }) => message))
  }

  markStale(): void {
    for (const queue of this.#queues) queue.stale = true
  }
}

import type { SentMessage } from './message.js'
import { type Entry, type QueueLog, Topic, keyOf } from './topic.js'

export const PUSH_KINDS = ['concurrent', 'batch', 'orderly', 'keyed', 'broadcast', 'pop'] as const
export const PULL_KINDS = ['poll', 'loop', 'stream', 'manual', 'assign'] as const

export interface GroupSpec {
  /** By default its kind and its index. */
  readonly name?: string
  readonly kind: (typeof PUSH_KINDS | typeof PULL_KINDS)[number]
  /** After so many failures a message is a dead letter. */
  readonly attempts: number
  readonly filter: 'none' | 'tag' | 'sql'
}

/** What a subscriber did with a message. Times are numbers of the model's sequence, 0 for never. */
class Progress {
  deliveries = 0
  failures = 0
  succeeded = false
  /** When it succeeded, or failed in a way that hands it to the broker. */
  firstHandledAt = 0
  lastHandledAt = 0
  replayedAt = 0
  /** It expired, or was skipped or deleted, before a retry was certain. */
  retryExcused = false
  /** Its last retry expired before the group had got it. */
  retryLost = false
}

/** Whoever must get every message: a consumer group, or one member of a broadcasting group. */
export class Subscriber {
  readonly progress = new Map<SentMessage, Progress>()
  /** By the key of an entry. */
  readonly firstDeliveredAt = new Map<string, number>()
  /** As of the last audit. */
  readonly storedOffsets = new Map<QueueLog, number>()
  /** Where confirmed resets have put the offsets. No member can have committed less since. */
  readonly resetOffsets = new Map<QueueLog, number>()
  /** Entries that expired ahead of a stored offset, and the queues for which a member has reported that. */
  readonly expired = new Map<QueueLog, Entry[]>()
  readonly expiryReports = new Set<string>()
  retries: Topic
  deadLetters: Topic
  /** When a response to a pop, or a release of its messages, may last have been lost. */
  popLostAt = 0
  /** When a member last got a message whose attempts were used up without an outcome. */
  deliveryLimitAt = 0
  /** See `Model#lostRetries`. */
  lostRetries: ReadonlySet<SentMessage> = new Set()
  /** By the key of an entry: it must be handled after this time, or need not be at all. */
  readonly #moves = new Map<string, number | 'skipped'>()
  #widenedAt = 0
  #leftPopAt = 0

  constructor(
    readonly group: string,
    public spec: GroupSpec,
    brokers: readonly string[]
  ) {
    this.retries = new Topic(`%RETRY%${group}`, brokers)
    this.deadLetters = new Topic(`%DLQ%${group}`, brokers)
  }

  get isOrderly(): boolean {
    return this.spec.kind === 'orderly' || this.spec.kind === 'keyed'
  }

  get isBroadcast(): boolean {
    return this.spec.kind === 'broadcast'
  }

  get isPop(): boolean {
    return this.spec.kind === 'pop'
  }

  get hasPopped(): boolean {
    return this.isPop || this.#leftPopAt > 0
  }

  get canRetry(): boolean {
    return !this.isBroadcast && this.spec.kind !== 'assign'
  }

  /** Whether it may get the message. */
  accepts(message: SentMessage): boolean {
    return this.spec.filter === 'none' || !message.spec.filtered
  }

  /** Whether it must get the message. */
  wants(message: SentMessage): boolean {
    return !message.spec.filtered || (this.spec.filter === 'none' && message.id > this.#widenedAt)
  }

  /** @param at no message is sent after this until the broker has the new filter */
  removeFilter(at: number): void {
    this.spec = { ...this.spec, filter: 'none' }
    this.#widenedAt = at
  }

  changeKind(kind: GroupSpec['kind'], at: number): void {
    if (this.isPop) this.#leftPopAt = at
    this.spec = { ...this.spec, kind }
    // A member of the former kind may have been told.
    this.expired.clear()
  }

  /** Then the broker keeps track of it, and the group's offset is past it from its first delivery. */
  mayHavePopped(message: SentMessage): boolean {
    return this.isPop || message.id < this.#leftPopAt
  }

  of(message: SentMessage): Progress {
    if (!this.progress.has(message)) this.progress.set(message, new Progress())
    return this.progress.get(message)!
  }

  record(message: SentMessage, succeeded: boolean, at: number): void {
    const progress = this.of(message)
    if (succeeded) progress.succeeded = true
    else if (++progress.failures < this.spec.attempts && this.isOrderly) return
    progress.firstHandledAt ||= at
    progress.lastHandledAt = at
  }

  /** The entries that the stored offset must not pass. */
  unfinished(queue: QueueLog): Entry[] {
    return queue.live.filter(entry => {
      const { message } = entry
      const after = this.#moves.get(keyOf(entry)) ?? 0
      if (!this.wants(message) || after === 'skipped' || this.of(message).lastHandledAt > after) return false
      // An invisible time that ends uses an attempt too, so a message can be a dead letter without an outcome.
      return (
        !this.mayHavePopped(message) || !(this.deadLetters.messages.includes(message) || this.lostRetries.has(message))
      )
    })
  }

  expire(queue: QueueLog, entry: Entry): void {
    const progress = this.of(entry.message)
    if (queue.topic === this.retries.name && !this.firstDeliveredAt.has(`retry ${keyOf(entry)}`))
      progress.retryLost = true
    // The audit does not follow the expiry of POP retries.
    if (this.mayHavePopped(entry.message)) progress.retryExcused = true
    // Only a pop that comes later finds the gap, and its response may be lost.
    const isTold = !this.mayHavePopped(entry.message) || (this.isPop && progress.deliveries === 0)
    // Without an offset the group counts as new, and a new group misses nothing.
    if (isTold && this.storedOffsets.get(queue) && this.unfinished(queue).includes(entry)) {
      this.expired.set(queue, [...(this.expired.get(queue) ?? []), entry])
    }
    this.#skip(queue, entry, entry.message.id)
  }

  /** An operator or retention has moved the subscriber past the entry. */
  #skip(queue: QueueLog, entry: Entry, at: number): void {
    const progress = this.of(entry.message)
    this.#moves.set(keyOf(entry), 'skipped')
    progress.firstHandledAt = Math.min(at, progress.firstHandledAt || at)
    if ((this.storedOffsets.get(queue) ?? 0) <= entry.offset) progress.retryExcused = true
  }

  /** @param dropsPopped whether the broker also drops the popped messages and their retries */
  reset(queue: QueueLog, offset: number, at: number, dropsPopped = false): void {
    this.expired.delete(queue)
    for (const entry of queue.live) {
      if (entry.offset < offset) this.#skip(queue, entry, at)
      else this.#moves.set(keyOf(entry), at)
      if (dropsPopped && entry.offset < offset && this.mayHavePopped(entry.message))
        this.of(entry.message).retryExcused = true
    }
  }

  toString(): string {
    return `group ${this.group}`
  }
}

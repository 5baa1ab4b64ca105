import type { ClientInstance } from '../../client/client-instance.js'
import { ConsumeFromWhere } from '../../client/heartbeat.js'
import { mapPaced } from '../../client/paced.js'
import { maxOffset, offsetSince, searchOffset } from '../../client/queue-queries.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { timers } from '../../timers.js'
import type { MemberConfig } from '../config/options.js'
import type { OffsetStore } from './store.js'

/** By default, CONSUME_FROM_TIMESTAMP starts this long before the consumer was created. */
const DEFAULT_CONSUME_BACK_MS = 30 * 60 * 1000

/**
 * Finds the start offset of a newly assigned queue (`RebalancePushImpl.java#computePullFromWhereWithException`). Java
 * starts a new group at the end that the queue has by then, and skips what was sent since the subscription. Here the
 * end is that of the subscription.
 */
export class StartOffset {
  /** Whether the consumer's `start()` is still running. The end of a queue is then early enough, and needs no clock. */
  isStarting = true
  readonly #instance: ClientInstance
  readonly #config: MemberConfig
  readonly #offsets: OffsetStore
  readonly #retryTopic: string
  readonly #createdMs = Date.now()
  /**
   * When each topic was subscribed to, or each queue assigned by the application. By name or key, in `timers.now()`.
   */
  readonly #subscribedMs = new Map<string, number>()
  /** By queue key, what {@link pin} has found and no reader has used yet. Not every store keeps it. */
  readonly #pinned = new Map<string, number>()
  /** One at a time for each queue, because a second write could undo the progress made after the first. */
  readonly #pinning = new Map<string, Promise<void>>()

  constructor(instance: ClientInstance, config: MemberConfig, offsets: OffsetStore, retryTopic: string) {
    this.#instance = instance
    this.#config = config
    this.#offsets = offsets
    this.#retryTopic = retryTopic
  }

  /** Notes that a topic, or the queue with this key, is wanted from now on. */
  subscribed(name: string): void {
    this.#subscribedMs.set(name, timers.now())
  }

  /**
   * Stores where the group starts in those of the queues that have no offset yet. That holds for every member, and also
   * if this process dies before its first commit.
   *
   * @throws the first error of a broker, a connection or the store
   */
  async pin(queues: readonly MessageQueue[]): Promise<void> {
    await mapPaced(
      queues.filter(mq => this.#startsAtEnd(mq)),
      mq => {
        const pinning = this.#pinning.get(mq.key) ?? this.#pin(mq).finally(() => this.#pinning.delete(mq.key))
        this.#pinning.set(mq.key, pinning)
        return pinning
      }
    )
  }

  async #pin(mq: MessageQueue): Promise<void> {
    if (await this.#offsets.has(mq)) return
    const offset = await this.#endOfSubscription(mq)
    // A reader may have started meanwhile.
    const ofReader = this.#offsets.readFromMemory(mq)
    if (ofReader < 0) this.#pinned.set(mq.key, offset)
    await this.#offsets.begin?.(mq, ofReader < 0 ? offset : ofReader)
  }

  /** Forgets the pinned offsets of all other queues. Their topics may be recreated before this member gets them. */
  keepOnly(queues: readonly MessageQueue[]): void {
    if (this.#pinned.size === 0) return
    const keys = new Set(queues.map(mq => mq.key))
    for (const key of this.#pinned.keys()) if (!keys.has(key)) this.#pinned.delete(key)
  }

  /**
   * The group's stored offset, or else the one given by `consumeFromWhere`.
   *
   * @param takes see `OffsetStore#read`
   * @throws the error of the broker or the connection
   */
  async find(mq: MessageQueue, takes = false): Promise<number> {
    const stored = await this.#offsets.readFromStore(mq, takes)
    const pinned = this.#pinned.get(mq.key)
    this.#pinned.delete(mq.key)
    if (stored >= 0) return stored
    if (this.#startsAtEnd(mq)) return pinned ?? this.#endOfSubscription(mq)
    const { consumeFromWhere, consumeTimestamp = this.#createdMs - DEFAULT_CONSUME_BACK_MS } = this.#config
    if (consumeFromWhere !== ConsumeFromWhere.CONSUME_FROM_TIMESTAMP || mq.topic === this.#retryTopic) return 0
    return (await searchOffset(this.#instance, mq, Math.ceil(consumeTimestamp), undefined)).toNumber()
  }

  /** Every message of the retry topic is unfinished work of this group. */
  #startsAtEnd({ topic }: MessageQueue): boolean {
    const { consumeFromWhere } = this.#config
    return (
      topic !== this.#retryTopic &&
      consumeFromWhere !== ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET &&
      consumeFromWhere !== ConsumeFromWhere.CONSUME_FROM_TIMESTAMP
    )
  }

  async #endOfSubscription(mq: MessageQueue): Promise<number> {
    const end = await this.#endWhenSubscribed(mq)
    // Read after the end: another member may have pinned an earlier one meanwhile, and brokers start a new group at the
    // first message of a young queue.
    const stored = end === 0 ? -1 : await this.#offsets.read(mq)
    return stored >= 0 ? stored : end
  }

  async #endWhenSubscribed(mq: MessageQueue): Promise<number> {
    const end = this.isStarting ? await maxOffset(this.#instance, mq, undefined) : undefined
    if (end !== undefined && this.isStarting) return end.toNumber()
    const sinceMs = this.#subscribedMs.get(mq.key) ?? this.#subscribedMs.get(mq.topic) ?? timers.now()
    return (await offsetSince(this.#instance, mq, sinceMs, undefined)).toNumber()
  }
}

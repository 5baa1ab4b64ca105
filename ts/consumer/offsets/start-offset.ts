import type { ClientInstance } from '../../client/client-instance.js'
import { ConsumeFromWhere } from '../../client/heartbeat.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { OffsetStore } from './store.js'
import type { MemberConfig } from '../config/options.js'
import { maxOffset, searchOffset } from '../../client/queue-queries.js'
import type { TopicRouteData } from '../../route/topic-route-data.js'
import { subscribeQueues } from '../../route/topic-route-data.js'

/** By default, CONSUME_FROM_TIMESTAMP starts this long before the consumer was created. */
const DEFAULT_CONSUME_BACK_MS = 30 * 60 * 1000

/** Finds the start offset of a newly assigned queue (`RebalancePushImpl.java#computePullFromWhereWithException`). */
export class StartOffset {
  readonly #instance: ClientInstance
  readonly #config: MemberConfig
  readonly #offsets: OffsetStore
  readonly #retryTopic: string
  readonly #createdMs = Date.now()
  /** When each topic was subscribed to, and the keys of the queues that it had then. */
  readonly #subscribed = new Map<string, { readonly atMs: number; readonly keys: ReadonlySet<string> }>()

  constructor(instance: ClientInstance, config: MemberConfig, offsets: OffsetStore, retryTopic: string) {
    this.#instance = instance
    this.#config = config
    this.#offsets = offsets
    this.#retryTopic = retryTopic
  }

  /** Records which queues a topic has at the time of the subscription. */
  subscribed(topic: string, route: TopicRouteData | undefined, atMs: number): void {
    const queues = route === undefined ? [] : subscribeQueues(topic, route)
    this.#subscribed.set(topic, { atMs, keys: new Set(queues.map(mq => mq.key)) })
  }

  /**
   * The group's stored offset, or else the one given by `consumeFromWhere`.
   *
   * @param takes see `OffsetStore#read`
   * @throws the error of the broker or the connection
   */
  async find(mq: MessageQueue, takes = false): Promise<number> {
    const stored = await this.#offsets.readFromStore(mq, takes)
    if (stored >= 0) return stored
    const { consumeFromWhere, consumeTimestamp } = this.#config
    // Every message of the retry topic is unfinished work of this group.
    if (consumeFromWhere === ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET || mq.topic === this.#retryTopic) return 0
    const search = async (timeMs: number): Promise<number> =>
      (await searchOffset(this.#instance, mq, Math.ceil(timeMs), undefined)).toNumber()
    if (consumeFromWhere === ConsumeFromWhere.CONSUME_FROM_TIMESTAMP) {
      return search(consumeTimestamp ?? this.#createdMs - DEFAULT_CONSUME_BACK_MS)
    }
    const end = (await maxOffset(this.#instance, mq, undefined)).toNumber()
    if (end === 0) return 0
    // Brokers start a new group at the first message of a young queue, which may have arrived between the two requests.
    const storedSince = await this.#offsets.readFromStore(mq)
    if (storedSince >= 0) return storedSince
    // A queue that appeared after the subscription may have received messages before this member noticed it.
    const subscribed = this.#subscribed.get(mq.topic)
    return subscribed?.keys.has(mq.key) === false ? search(subscribed.atMs) : end
  }
}

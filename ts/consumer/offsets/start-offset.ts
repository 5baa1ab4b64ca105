import type { ClientInstance } from '../../client/client-instance.js'
import { ConsumeFromWhere } from '../../client/heartbeat.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { OffsetStore } from './store.js'
import type { MemberConfig } from '../config/options.js'

/** Where CONSUME_FROM_TIMESTAMP begins when no time is given: this long before the consumer was made. */
const DEFAULT_CONSUME_BACK_MS = 30 * 60 * 1000

/** Finds the offset that a queue is read from when it becomes ours (`RebalancePushImpl.java#computePullFromWhereWithException`). */
export class StartOffset {
  readonly #instance: ClientInstance
  readonly #config: MemberConfig
  readonly #offsets: OffsetStore
  readonly #retryTopic: string
  readonly #createdMs = Date.now()

  constructor(instance: ClientInstance, config: MemberConfig, offsets: OffsetStore, retryTopic: string) {
    this.#instance = instance
    this.#config = config
    this.#offsets = offsets
    this.#retryTopic = retryTopic
  }

  /**
   * The stored offset of the group, or where `consumeFromWhere` says.
   *
   * @throws the error of the broker or the connection
   */
  async in(mq: MessageQueue): Promise<number> {
    const stored = await this.#offsets.readFromStore(mq)
    if (stored >= 0) return stored
    const retry = mq.topic === this.#retryTopic
    const { consumeFromWhere, consumeTimestamp } = this.#config
    if (consumeFromWhere === ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET) return 0
    const { brokerApi } = this.#instance
    const options = this.#instance.waitOptions()
    if (consumeFromWhere === ConsumeFromWhere.CONSUME_FROM_TIMESTAMP && !retry) {
      const timestampMs = consumeTimestamp ?? this.#createdMs - DEFAULT_CONSUME_BACK_MS
      const address = await this.#instance.masterAddress(mq)
      return (await brokerApi.searchOffset(address, mq, timestampMs, options)).toNumber()
    }
    if (consumeFromWhere === ConsumeFromWhere.CONSUME_FROM_LAST_OFFSET && retry) return 0
    const end = (await brokerApi.maxOffset(await this.#instance.masterAddress(mq), mq, options)).toNumber()
    // Brokers begin a new group with the first message of a young queue. That one may have come between the two questions.
    const storedSince = end > 0 ? await this.#offsets.readFromStore(mq) : -1
    return storedSince >= 0 ? storedSince : end
  }
}

/** Lets one restore at a time write to a topic. */
import type { AdminRequests, BrokerAt } from '../../admin/requests/requests.js'
import type { QueueLockSet } from '../../client/broker-api.js'
import { TOOLS_GROUP } from '../../client/reads.js'
import { MessageQueue } from '../../message/message-queue.js'
import { pause, timers } from '../../timers.js'

/** A broker frees a lock a few seconds after its connection has closed (`meta/locks.rs`). */
const RENEW_MS = 1_000
/** A broker that has restarted keeps a lock for 30 seconds. */
const TRUSTED_MS = 25_000
const POLL_MS = 200

/** The lock may have been free for a moment, so another restore may have written to the topic. */
export class LockLapsed extends Error {}

/**
 * The lock of the first queue on each broker of the topic. A broker grants it only once its replicas have all that it
 * stored before, so the holder can read every message that an earlier restore has left.
 */
export class RestoreLock implements AsyncDisposable {
  /** Stops the writes that still wait, which can take long under a quota. */
  onLapse: (lapse: LockLapsed) => void = () => undefined
  readonly #held: BrokerAt[] = []
  readonly #timer = timers.setInterval(() => void this.#renew(), RENEW_MS)
  #renewedAtMs = Date.now()
  #renewal: Promise<void> | undefined
  #lapse: LockLapsed | undefined

  constructor(
    private readonly requests: AdminRequests,
    private readonly topic: string,
    private readonly clientId: string
  ) {}

  /** Waits until it has the lock. All restores must pass the brokers in the same order. */
  async take(brokers: readonly BrokerAt[], onWaiting: () => void): Promise<void> {
    for (const broker of brokers) {
      for (let attempts = 0; !(await this.#lock(broker)); attempts++) {
        if (attempts === 0) onWaiting()
        await pause(POLL_MS)
      }
      this.#held.push(broker)
    }
  }

  /** Call it before each write. @throws LockLapsed */
  async check(): Promise<void> {
    if (Date.now() - this.#renewedAtMs > 2 * RENEW_MS) await this.#renew()
    if (this.#lapse !== undefined) throw this.#lapse
  }

  async [Symbol.asyncDispose](): Promise<void> {
    timers.clearInterval(this.#timer)
    await this.#renewal
    const { brokerApi } = this.requests.instance
    const unlock = (broker: BrokerAt) =>
      brokerApi.unlockBatchMQ(broker.address, this.#locksOn(broker), { timeoutMs: RENEW_MS })
    // The lock expires by itself, so a failure to free it must not hide how the restore ended.
    await Promise.allSettled(this.#held.map(unlock))
  }

  #renew(): Promise<void> {
    this.#renewal ??= this.#renewAll().finally(() => (this.#renewal = undefined))
    return this.#renewal
  }

  async #renewAll(): Promise<void> {
    if (this.#lapse !== undefined) return
    const startMs = Date.now()
    try {
      const answers = await Promise.all(this.#held.map(broker => this.#lock(broker)))
      const isLate = answers.length > 0 && Date.now() - this.#renewedAtMs > TRUSTED_MS
      if (isLate || answers.includes(false)) this.#lapse = new LockLapsed(`the lock on topic ${this.topic} has expired`)
      this.#renewedAtMs = startMs
    } catch (cause) {
      this.#lapse = new LockLapsed(`the lock on topic ${this.topic} cannot be renewed`, { cause })
    }
    if (this.#lapse !== undefined) this.onLapse(this.#lapse)
  }

  async #lock(broker: BrokerAt): Promise<boolean> {
    const locks = { ...this.#locksOn(broker), endsOnClose: true } as const
    const held = await this.requests.instance.brokerApi.lockBatchMQ(broker.address, locks, this.requests.limits({}))
    return held.size > 0
  }

  #locksOn({ brokerName }: BrokerAt): QueueLockSet {
    return { consumerGroup: TOOLS_GROUP, clientId: this.clientId, mqSet: [new MessageQueue(this.topic, brokerName, 0)] }
  }
}

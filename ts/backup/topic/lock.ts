/** Lets one restore at a time write to a topic. */
import { BrokerLock, LOCK_RENEWAL_MS } from '../../admin/requests/broker-lock.js'
import type { AdminRequests, BrokerAt } from '../../admin/requests/requests.js'
import { MessageQueue } from '../../message/message-queue.js'
import { pause, timers } from '../../timers.js'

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
  readonly #held: BrokerLock[] = []
  readonly #timer = timers.setInterval(() => void this.#renew(), LOCK_RENEWAL_MS)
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
    for (const { address, brokerName } of brokers) {
      const lock = new BrokerLock(this.requests, address, new MessageQueue(this.topic, brokerName, 0), this.clientId)
      for (let attempts = 0; !(await lock.tryLock()); attempts++) {
        if (attempts === 0) onWaiting()
        await pause(POLL_MS)
      }
      this.#held.push(lock)
    }
  }

  /** Call it before each write. @throws LockLapsed */
  async check(): Promise<void> {
    if (Date.now() - this.#renewedAtMs > 2 * LOCK_RENEWAL_MS) await this.#renew()
    if (this.#lapse !== undefined) throw this.#lapse
  }

  async [Symbol.asyncDispose](): Promise<void> {
    timers.clearInterval(this.#timer)
    await this.#renewal
    await Promise.all(this.#held.map(lock => lock.unlock({ timeoutMs: LOCK_RENEWAL_MS })))
  }

  #renew(): Promise<void> {
    this.#renewal ??= this.#renewAll().finally(() => (this.#renewal = undefined))
    return this.#renewal
  }

  async #renewAll(): Promise<void> {
    if (this.#lapse !== undefined) return
    const startMs = Date.now()
    try {
      const answers = await Promise.all(this.#held.map(lock => lock.tryLock()))
      const isLate = answers.length > 0 && Date.now() - this.#renewedAtMs > TRUSTED_MS
      if (isLate || answers.includes(false)) this.#lapse = new LockLapsed(`the lock on topic ${this.topic} has expired`)
      this.#renewedAtMs = startMs
    } catch (cause) {
      this.#lapse = new LockLapsed(`the lock on topic ${this.topic} cannot be renewed`, { cause })
    }
    if (this.#lapse !== undefined) this.onLapse(this.#lapse)
  }
}

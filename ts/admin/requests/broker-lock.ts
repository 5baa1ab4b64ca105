/**
 * Two replays of a group, or two restores of a topic, would store each message twice. They may run on different
 * machines, so they exclude each other through the lock that a broker keeps on a queue for orderly consumers.
 */
import type { QueueLockSet } from '../../client/broker-api.js'
import { TOOLS_GROUP } from '../../client/reads.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { AdminRequests } from './requests.js'

/**
 * Our broker frees a lock a few seconds after its connection has closed (`meta/locks.rs`), so a holder that has lost
 * its connection has to renew the lock sooner. Apache's broker frees it after a minute (`RebalanceLockManager.java`).
 */
export const LOCK_RENEWAL_MS = 1_000

/** The lock on one queue at its master. */
export class BrokerLock {
  readonly #requests: AdminRequests
  readonly #address: string
  readonly #lockSet: QueueLockSet

  /** @param owner the client id under which the lock is held */
  constructor(requests: AdminRequests, address: string, queue: MessageQueue, owner: string) {
    this.#requests = requests
    this.#address = address
    this.#lockSet = { consumerGroup: TOOLS_GROUP, clientId: owner, mqSet: [queue] }
  }

  /** Takes or renews the lock. Returns false if another owner has it. */
  async tryLock(): Promise<boolean> {
    const { brokerApi } = this.#requests.instance
    const request = { ...this.#lockSet, endsOnClose: true } as const
    const held = await brokerApi.lockBatchMQ(this.#address, request, this.#requests.limits({}))
    return held.size > 0
  }

  /** Never rejects. The lock expires by itself, so a failure to free it must not hide how the work has ended. */
  async unlock(limits = this.#requests.limits({})): Promise<void> {
    const { brokerApi } = this.#requests.instance
    await brokerApi.unlockBatchMQ(this.#address, this.#lockSet, limits).catch(() => undefined)
  }
}

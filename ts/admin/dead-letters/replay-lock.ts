import { randomUUID } from 'node:crypto'
import { InvalidArgumentError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { timers } from '../../timers.js'
import { BrokerLock, LOCK_RENEWAL_MS } from '../requests/broker-lock.js'
import { QueueMaster, throughFailover } from '../requests/failover.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'

/** The broker's lock on a queue of dead letters. Without it, two replays would both send each dead letter. */
export interface ReplayLock extends AsyncDisposable {
  /** Call it before each send. @throws InvalidArgumentError when another replay has taken the lock */
  hold(): Promise<void>
}

/**
 * Takes the lock at the master of the queue, and renews it in the background, because a quota can delay a send for
 * longer than the lock lasts.
 *
 * @throws InvalidArgumentError when another replay has it
 */
export async function lockForReplay(
  requests: AdminRequests,
  queue: MessageQueue,
  options: AdminCallOptions
): Promise<ReplayLock> {
  const master = new QueueMaster(requests, queue)
  const owner = `replay@${randomUUID()}`
  /** The lock at the master that has last granted it. A new master inherits it. */
  let granted: BrokerLock | undefined
  let renewedAtMs = -Infinity
  let renewal: Promise<void> | undefined
  /** It stays set, because this replay does not know which dead letters the other one has sent. */
  let isTaken = false

  async function request(address: string): Promise<void> {
    const startMs = Date.now()
    const lock = new BrokerLock(requests, address, queue, owner)
    if (!(await lock.tryLock())) return void (isTaken = true)
    granted = lock
    renewedAtMs = startMs
  }

  function renew(): Promise<void> {
    renewal ??= master.call(request).finally(() => (renewal = undefined))
    return renewal
  }

  async function hold(): Promise<void> {
    if (Date.now() - renewedAtMs > 2 * LOCK_RENEWAL_MS && !isTaken) await throughFailover(renew)
    if (!isTaken) return
    throw new InvalidArgumentError(
      `another replay of ${queue.topic} is running; if it was killed, try again in a few seconds, or in a minute after a failover or on Apache's broker`
    )
  }

  await master.call(request, options)
  await hold()
  // If the renewals keep failing, the next `hold()` asks itself and throws.
  const timer = timers.setInterval(() => void renew().catch(() => undefined), LOCK_RENEWAL_MS)
  return {
    hold,
    async [Symbol.asyncDispose]() {
      timers.clearInterval(timer)
      // A renewal in flight could take the lock again after it was freed.
      await renewal?.catch(() => undefined)
      await granted?.unlock()
    }
  }
}

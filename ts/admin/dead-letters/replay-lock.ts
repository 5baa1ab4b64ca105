import { randomUUID } from 'node:crypto'
import { InvalidArgumentError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { timers } from '../../timers.js'
import { BrokerLock, LOCK_RENEWAL_MS } from '../requests/broker-lock.js'
import type { AdminRequests } from '../requests/requests.js'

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
  address: string,
  queue: MessageQueue
): Promise<ReplayLock> {
  const lock = new BrokerLock(requests, address, queue, `replay@${randomUUID()}`)
  let renewedAtMs = -Infinity
  let renewal: Promise<void> | undefined
  /** It stays set, because this replay does not know which dead letters the other one has sent. */
  let isTaken = false

  async function request(): Promise<void> {
    const startMs = Date.now()
    if (await lock.tryLock()) renewedAtMs = startMs
    else isTaken = true
  }

  function renew(): Promise<void> {
    renewal ??= request().finally(() => (renewal = undefined))
    return renewal
  }

  async function hold(): Promise<void> {
    if (Date.now() - renewedAtMs > 2 * LOCK_RENEWAL_MS) await renew()
    if (!isTaken) return
    throw new InvalidArgumentError(
      `another replay of ${queue.topic} is running; if it was killed, try again in a few seconds, or in a minute on Apache's broker`
    )
  }

  await hold()
  // A replay outlasts a restart of its broker. If the renewals keep failing, the next `hold()` asks itself and throws.
  const timer = timers.setInterval(() => void renew().catch(() => undefined), LOCK_RENEWAL_MS)
  return {
    hold,
    async [Symbol.asyncDispose]() {
      timers.clearInterval(timer)
      // A renewal in flight could take the lock again after it was freed.
      await renewal?.catch(() => undefined)
      await lock.unlock()
    }
  }
}

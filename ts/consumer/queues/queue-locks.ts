import type { ClientInstance } from '../../client/client-instance.js'
import { atNextMaster } from '../../client/next-master.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { timers, waitAtMost } from '../../timers.js'

/**
 * How often locks are renewed: twice as often as in Java (`impl/consumer/ProcessQueue.java#REBALANCE_LOCK_INTERVAL`),
 * because the response may wait behind a full pull of every queue when a link slows down.
 */
const RENEW_MS = 10_000
/** The time for the last unlock to reach the socket of a silent master, which reads it when it wakes. */
const SILENT_UNLOCK_MS = 300
/** The retry delay for a broker that did not respond. */
const RETRY_MS = 1_000
/**
 * How long a lock is trusted without a renewal (`#REBALANCE_LOCK_MAX_LIVE_TIME`); after twice that time brokers grant
 * it to others.
 */
const VALID_MS = 30_000
/** How long a broker keeps a lock that is not renewed. */
export const LEASE_MS = 2 * VALID_MS

/** The exclusive right to consume a queue. */
export class QueueLock {
  readonly mq: MessageQueue
  /** The broker that granted it. */
  readonly address: string
  /** Whether another member was seen to hold the queue before this one got it. */
  readonly contested: boolean
  /** When the request was sent that last confirmed it; 0 once it is lost. */
  confirmedMs: number

  constructor(mq: MessageQueue, address: string, contested: boolean, confirmedMs: number) {
    this.mq = mq
    this.address = address
    this.contested = contested
    this.confirmedMs = confirmedMs
  }

  /** Whether no other member can have the queue. */
  get holds(): boolean {
    return timers.now() - this.confirmedMs < VALID_MS
  }
}

/** By queue key: the address of the broker that granted the lock, or false if it refused. Absent without a response. */
type Grants = ReadonlyMap<string, string | false>

/** Queues that are locked with one request per broker. */
interface Batch {
  readonly mqs: MessageQueue[]
  readonly response: Promise<Grants>
}

/** A queue that this member has given up, and whose lock a broker may still keep for it. */
interface Released {
  readonly mq: MessageQueue
  /** When the lock ends by itself. */
  readonly expiresMs: number
  /** The master that has unlocked it. The next master may not have copied that. */
  unlockedAt?: string
}

/** The locks that brokers grant an orderly member on its queues (`impl/consumer/RebalanceImpl.java#lockAll`). */
export class QueueLocks {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #report: ErrorReporter
  readonly #onLost: (lock: QueueLock) => void
  readonly #held = new Map<string, QueueLock>()
  readonly #refused = new Set<string>()
  /** Queues whose last lock request failed, and may have taken effect. */
  readonly #unsure = new Map<string, MessageQueue>()
  readonly #released = new Map<string, Released>()
  /** Unlock requests in flight. A lock request that overtook one would be undone by it. */
  readonly #unlocking = new Map<string, Promise<void>>()
  /** The calls of {@link lock} that have not ended. */
  readonly #locking = new Set<Promise<boolean>>()
  /** The version of the routes with which all locks were last compared. */
  #routesVersion: number | undefined
  #isClosed = false
  /** Queues to be locked together at the end of this event loop iteration. */
  #batch: Batch | undefined
  #timer: NodeJS.Timeout | undefined
  /** When the timer fires. */
  #dueMs = Infinity

  /** @param onLost called when a lock is, or may be, held by another member */
  constructor(instance: ClientInstance, group: string, onLost: (lock: QueueLock) => void, report: ErrorReporter) {
    this.#instance = instance
    this.#group = group
    this.#onLost = onLost
    this.#report = report
  }

  /** Locks a queue, until {@link unlock}; false when another member holds it, or its broker does not respond. */
  lock(mq: MessageQueue): Promise<boolean> {
    const locking = this.#lock(mq).finally(() => this.#locking.delete(locking))
    this.#locking.add(locking)
    return locking
  }

  async #lock(mq: MessageQueue): Promise<boolean> {
    // A repeated unlock would undo this request.
    if (this.#released.delete(mq.key)) this.#unsure.set(mq.key, mq)
    await this.#unlocking.get(mq.key)
    if (this.#isClosed) return false
    const sentMs = timers.now()
    this.#batch ??= this.#startBatch()
    const { mqs, response } = this.#batch
    mqs.push(mq)
    const address = (await response).get(mq.key)
    if (address === undefined) this.#unsure.set(mq.key, mq)
    else this.#unsure.delete(mq.key)
    if (address === false) this.#refused.add(mq.key)
    if (typeof address !== 'string') return false
    this.#held.set(mq.key, new QueueLock(mq, address, this.#refused.delete(mq.key), sentMs))
    // The master may have changed while the request was in flight.
    this.#routesVersion = undefined
    if (this.#isClosed) return false
    this.#renewAt(sentMs + RENEW_MS)
    return true
  }

  /** Whether another member has the queue, as far as this one knows. */
  isRefused(mq: MessageQueue): boolean {
    return this.#refused.has(mq.key)
  }

  /** The lock on a queue, if this member holds it. */
  of(mq: MessageQueue): QueueLock | undefined {
    return this.#held.get(mq.key)
  }

  /**
   * Unlocks a queue, and settles after the first attempt. The request is repeated if it fails or the master changes,
   * because the queue's next owner would wait for a minute.
   */
  async unlock(mq: MessageQueue): Promise<void> {
    const wasHeld = this.#held.delete(mq.key)
    const wasUnsure = this.#unsure.delete(mq.key)
    if (!wasHeld && !wasUnsure) return
    this.#released.set(mq.key, { mq, expiresMs: timers.now() + LEASE_MS })
    await this.#unlockReleased([mq])
  }

  async #unlockReleased(mqs: readonly MessageQueue[]): Promise<void> {
    if (mqs.length === 0) return
    const request = this.#unlock(mqs)
    for (const { key } of mqs) this.#unlocking.set(key, request)
    await request
    for (const { key } of mqs) if (this.#unlocking.get(key) === request) this.#unlocking.delete(key)
    if (this.#stillLocked().length > 0) this.#renewAt(timers.now() + RETRY_MS)
  }

  /** The released queues that their present master has not unlocked, and is not being asked to. */
  #stillLocked(): MessageQueue[] {
    const queues: MessageQueue[] = []
    for (const [key, { mq, expiresMs, unlockedAt }] of this.#released) {
      const master = this.#masterOf(mq)
      if (timers.now() >= expiresMs) this.#released.delete(key)
      else if (master !== undefined && master !== unlockedAt && !this.#unlocking.has(key)) queues.push(mq)
    }
    return queues
  }

  #masterOf(mq: MessageQueue): string | undefined {
    const { routes } = this.#instance
    return routes.masterAddress(routes.brokerNameOf(mq))
  }

  /**
   * A broker whose connection closed may have restarted and forgotten its locks. Ours frees them unless they are
   * renewed soon.
   */
  disconnected(address: string): void {
    const locks = [...this.#held.values()].filter(lock => lock.address === address && lock.confirmedMs > 0)
    for (const lock of locks) this.#lose(lock)
    if (locks.length > 0) this.#renewAt(timers.now())
  }

  /** A new master may have missed the last locks and unlocks of the old one. */
  routesChanged(): void {
    const { version } = this.#instance.routes
    // The periodic refresh calls this for every topic.
    if (version === this.#routesVersion) return
    this.#routesVersion = version
    for (const lock of this.#held.values()) {
      const master = this.#masterOf(lock.mq)
      if (master !== undefined && master !== lock.address) this.#lose(lock)
    }
    void this.#unlockReleased(this.#stillLocked())
  }

  /** The lock stays in the table, because the broker may still have it and then needs the unlock request. */
  #lose(lock: QueueLock): void {
    if (lock.confirmedMs === 0) return
    lock.confirmedMs = 0
    this.#onLost(lock)
  }

  /** Unlocks all queues. */
  async close(): Promise<void> {
    this.#isClosed = true
    timers.clearTimeout(this.#timer)
    // A lock that is granted after the unlock would keep the other members from its queue for a minute.
    await Promise.all(this.#locking)
    const held = [...this.#held.values()].map(lock => lock.mq)
    const stillLocked = this.#stillLocked()
    // Their unlock is in flight and may yet fail, or their broker has no master at the moment.
    const unconfirmed = [...this.#released.values()].flatMap(({ mq, unlockedAt }) =>
      unlockedAt === undefined ? mq : []
    )
    const mqs = [...new Set([...held, ...this.#unsure.values(), ...stillLocked, ...unconfirmed])]
    this.#held.clear()
    this.#released.clear()
    const isSilent = (mq: MessageQueue): boolean => this.#instance.health.isSilent(this.#masterOf(mq) ?? '')
    const atSilent = waitAtMost(SILENT_UNLOCK_MS, this.#unlock(mqs.filter(isSilent)))
    await Promise.all([this.#unlock(mqs.filter(mq => !isSilent(mq))), atSilent])
  }

  #startBatch(): Batch {
    const mqs: MessageQueue[] = []
    const response = new Promise<void>(resolve => void timers.setImmediate(resolve)).then(() => {
      this.#batch = undefined
      return this.#request(mqs)
    })
    return { mqs, response }
  }

  /** A lock is valid from its request on, so a slow response must not postpone the next renewal. */
  #renewAt(timeMs: number): void {
    if (timeMs >= this.#dueMs || this.#isClosed) return
    this.#dueMs = timeMs
    timers.clearTimeout(this.#timer)
    this.#timer = timers.setTimeout(() => void this.#renew(), Math.max(0, timeMs - timers.now())).unref()
  }

  async #renew(): Promise<void> {
    this.#dueMs = Infinity
    void this.#unlockReleased(this.#stillLocked())
    const sentMs = timers.now()
    // Also those that are lost: no call starts under them, but one may still be running.
    const locks = [...this.#held.values()]
    const grants = await this.#request(locks.map(lock => lock.mq))
    for (const lock of locks) {
      const { key } = lock.mq
      if (this.#held.get(key) !== lock) continue
      if (grants.get(key) === false) this.#refused.add(key)
      // A lock that expired locally is lost regardless of the response, because consumption has already stopped.
      if (grants.get(key) === false || !lock.holds) this.#lose(lock)
      else if (grants.get(key) === lock.address) lock.confirmedMs = sentMs
    }
    if (this.#held.size > 0) this.#renewAt(grants.size === locks.length ? sentMs + RENEW_MS : timers.now() + RETRY_MS)
  }

  async #request(mqs: readonly MessageQueue[]): Promise<Grants> {
    const grants = new Map<string, string | false>()
    await this.#eachBroker(mqs, 'locking', async (address, requested) => {
      const { brokerApi } = this.#instance
      const locked = await brokerApi.lockBatchMQ(
        address,
        { ...this.#lockSet(requested), endsOnClose: true },
        this.#instance.waitOptions()
      )
      for (const { key } of requested) grants.set(key, locked.has(key) && address)
    })
    return grants
  }

  #unlock(mqs: readonly MessageQueue[]): Promise<void> {
    return this.#eachBroker(mqs, 'unlocking', async (address, given) => {
      await this.#instance.brokerApi.unlockBatchMQ(address, this.#lockSet(given), this.#instance.waitOptions())
      for (const { key } of given) {
        const released = this.#released.get(key)
        if (released !== undefined) released.unlockedAt = address
      }
    })
  }

  #lockSet(mqSet: readonly MessageQueue[]): Parameters<ClientInstance['brokerApi']['lockBatchMQ']>[1] {
    return { consumerGroup: this.#group, clientId: this.#instance.clientId, mqSet }
  }

  async #eachBroker(
    mqs: readonly MessageQueue[],
    doing: string,
    ask: (address: string, mqs: readonly MessageQueue[]) => Promise<void>
  ): Promise<void> {
    const { routes } = this.#instance
    const byBroker = new Map<string, MessageQueue[]>()
    for (const mq of mqs) {
      const brokerName = routes.brokerNameOf(mq)
      const known = byBroker.get(brokerName)
      if (known === undefined) byBroker.set(brokerName, [mq])
      else known.push(mq)
    }
    await Promise.all(
      [...byBroker].map(async ([brokerName, queues]) => {
        const request = (): Promise<void> => ask(this.#instance.requireMaster(brokerName), queues)
        try {
          // After the shutdown no timer repeats an unlock.
          await (this.#isClosed ? atNextMaster(this.#instance, () => [brokerName], request) : request())
        } catch (error) {
          this.#report(
            toError(error),
            `${doing} ${queues.length} queues of broker ${brokerName} for group ${this.#group}`
          )
        }
      })
    )
  }
}

import type { ClientInstance } from '../../client/client-instance.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { timers } from '../../timers.js'

/** How often locks are renewed (`impl/consumer/ProcessQueue.java#REBALANCE_LOCK_INTERVAL`). */
const RENEW_MS = 20_000
/** A broker that did not answer is asked again after this. */
const RETRY_MS = 1_000
/** So long a lock is trusted without a renewal (`#REBALANCE_LOCK_MAX_LIVE_TIME`); after twice that time brokers give it to others. */
const VALID_MS = 30_000
/** Time allowed for a request (`impl/consumer/RebalanceImpl.java#lock`). */
const TIMEOUT_MS = 1_000

/** The right to consume a queue alone. */
export class QueueLock {
  readonly mq: MessageQueue
  /** When the broker was asked that last confirmed it, ms since 1970. */
  confirmedMs: number

  constructor(mq: MessageQueue, confirmedMs: number) {
    this.mq = mq
    this.confirmedMs = confirmedMs
  }

  /** Whether nobody else can have the queue. */
  get holds(): boolean {
    return timers.now() - this.confirmedMs < VALID_MS
  }
}

/** Queues that are to be locked, and whether each is ours then, by its key. */
interface Asked {
  readonly mqs: MessageQueue[]
  readonly answer: Promise<ReadonlyMap<string, boolean>>
}

/** The locks that brokers give an orderly member on its queues (`impl/consumer/RebalanceImpl.java#lockAll`). */
export class QueueLocks {
  readonly #instance: ClientInstance
  readonly #group: string
  readonly #report: ErrorReporter
  readonly #onLost: (lock: QueueLock) => void
  readonly #held = new Map<string, QueueLock>()
  /** Queues that are asked for together at the end of this turn of the event loop. */
  #asked: Asked | undefined
  #timer: NodeJS.Timeout | undefined

  /** @param onLost called when a lock is another member's by now, or may be */
  constructor(instance: ClientInstance, group: string, onLost: (lock: QueueLock) => void, report: ErrorReporter) {
    this.#instance = instance
    this.#group = group
    this.#onLost = onLost
    this.#report = report
  }

  /** Locks a queue, until {@link unlock}; false when another member has it, or its broker does not answer. */
  async lock(mq: MessageQueue): Promise<boolean> {
    const askedMs = timers.now()
    this.#asked ??= this.#startBatch()
    const { mqs, answer } = this.#asked
    mqs.push(mq)
    if ((await answer).get(mq.key) !== true) return false
    this.#held.set(mq.key, new QueueLock(mq, askedMs))
    if (this.#timer === undefined) this.#renewAfter(RENEW_MS)
    return true
  }

  /** The lock on a queue, if it is ours. */
  of(mq: MessageQueue): QueueLock | undefined {
    return this.#held.get(mq.key)
  }

  /** Lets others have a queue; settles when they can. */
  async unlock(mq: MessageQueue): Promise<void> {
    if (this.#held.delete(mq.key)) await this.#unlock([mq])
  }

  /** Lets others have all queues. */
  async close(): Promise<void> {
    timers.clearTimeout(this.#timer)
    const mqs = [...this.#held.values()].map(lock => lock.mq)
    this.#held.clear()
    await this.#unlock(mqs)
  }

  #startBatch(): Asked {
    const mqs: MessageQueue[] = []
    const answer = new Promise<void>(resolve => void timers.setImmediate(resolve)).then(() => {
      this.#asked = undefined
      return this.#ask(mqs)
    })
    return { mqs, answer }
  }

  #renewAfter(ms: number): void {
    this.#timer = timers.setTimeout(() => void this.#renew(), ms).unref()
  }

  async #renew(): Promise<void> {
    const askedMs = timers.now()
    const locks = [...this.#held.values()]
    const answers = await this.#ask(locks.map(lock => lock.mq))
    for (const lock of locks) {
      const { key } = lock.mq
      if (this.#held.get(key) !== lock) continue
      // One that was not trusted for a while is lost, whatever the broker says: its consumer has stopped.
      if (answers.get(key) === false || !lock.holds) {
        this.#held.delete(key)
        this.#onLost(lock)
      } else if (answers.get(key) === true) lock.confirmedMs = askedMs
    }
    this.#timer = undefined
    if (this.#held.size > 0) this.#renewAfter(answers.size === locks.length ? RENEW_MS : RETRY_MS)
  }

  /** Whether each queue is ours, by its key; nothing of those whose broker does not answer. */
  async #ask(mqs: readonly MessageQueue[]): Promise<ReadonlyMap<string, boolean>> {
    const answers = new Map<string, boolean>()
    await this.#eachBroker(mqs, 'locking', async (address, asked) => {
      const { brokerApi } = this.#instance
      const locked = await brokerApi.lockBatchMQ(address, this.#lockSet(asked), { timeoutMs: TIMEOUT_MS })
      for (const { key } of asked) answers.set(key, locked.has(key))
    })
    return answers
  }

  #unlock(mqs: readonly MessageQueue[]): Promise<void> {
    return this.#eachBroker(mqs, 'unlocking', (address, given) =>
      this.#instance.brokerApi.unlockBatchMQ(address, this.#lockSet(given), { timeoutMs: TIMEOUT_MS })
    )
  }

  #lockSet(mqSet: readonly MessageQueue[]): {
    consumerGroup: string
    clientId: string
    mqSet: readonly MessageQueue[]
  } {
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
        try {
          const address = routes.masterAddress(brokerName)
          if (address === undefined) throw this.#instance.brokerNotExist(brokerName)
          await ask(address, queues)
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

import type { ErrorReporter } from '../../diagnostics.js'
import { BusyError, toError } from '../../errors.js'
import { CallPacer } from '../../event-loop.js'
import { inOwnContext } from '../../own-context.js'
import type { TransactionCheck } from '../../client/transaction-check.js'

/** The memory of the queued checks. Apache's broker sends all at once, and counts those that a producer drops. */
const MAX_QUEUED_BYTES = 128 * 1024 * 1024
/** About what a queued check takes besides its record. */
const CHECK_OVERHEAD_BYTES = 1024

/** Limits on running and queued checks; see the options of the same names. */
export interface CheckLimits {
  readonly checkThreadPoolMinSize: number
  readonly checkThreadPoolMaxSize: number
  readonly checkRequestHoldMax: number
  /** What limits the queue: `checkRequestHoldMax` if the application has set it, and otherwise its memory. */
  readonly queueLimit: 'count' | 'memory'
}

/** A transaction whose check is queued or running. */
export interface PendingCheck {
  /** The broker's most recent check of it. */
  latest: TransactionCheck
  /** How many calls for it are running. */
  calls: number
  /** Set by the call that commits it or rolls it back. No other call may respond after that. */
  isEnded: boolean
}

/**
 * A producer's running and queued checks, by the rules of Java's `ThreadPoolExecutor` with a bounded queue
 * (`impl/producer/DefaultMQProducerImpl.java#initTransactionEnv`): checks run immediately up to the minimum, then
 * queue, and run up to the maximum only once the queue is long. Unlike in Java, a transaction is queued only once.
 *
 * A call that is still running when the broker repeats its check may hang for good, so a spare worker makes another.
 */
export class TransactionChecks {
  readonly #limits: CheckLimits
  readonly #perform: (pending: PendingCheck) => Promise<unknown>
  readonly #report: ErrorReporter
  readonly #pending = new Map<string, PendingCheck>()
  readonly #waiting: PendingCheck[] = []
  /** The transactions that were checked again while a call for them was running. */
  readonly #overdue = new Set<PendingCheck>()
  readonly #workers = new Set<Promise<unknown>>()
  readonly #pacer = new CallPacer()
  #waitingBytes = 0
  #running = 0

  /** @param perform responds to one check. Each call begins in the async context of this constructor */
  constructor(limits: CheckLimits, perform: (pending: PendingCheck) => Promise<void>, report: ErrorReporter) {
    this.#limits = limits
    this.#perform = inOwnContext(perform)
    this.#report = report
  }

  /** Runs or queues a check; beyond the limits it is reported and dropped. */
  add(check: TransactionCheck): void {
    const known = this.#pending.get(check.key)
    if (known !== undefined) return this.#repeat(known, check)
    const { checkThreadPoolMinSize, checkThreadPoolMaxSize, checkRequestHoldMax, queueLimit } = this.#limits
    const isLong = this.#waiting.length >= checkRequestHoldMax
    const isFull = queueLimit === 'count' ? isLong : this.#waitingBytes + bytesOf(check) > MAX_QUEUED_BYTES
    const canStart = this.#running < (isLong || isFull ? checkThreadPoolMaxSize : checkThreadPoolMinSize)
    if (isFull && !canStart) return this.#drop(check)
    const pending = { latest: check, calls: 0, isEnded: false }
    this.#pending.set(check.key, pending)
    if (canStart) return this.#start(pending)
    this.#waiting.push(pending)
    this.#waitingBytes += bytesOf(check)
  }

  /** Drops the queued checks, and waits for the running ones. */
  async end(): Promise<void> {
    this.#waiting.length = 0
    this.#overdue.clear()
    this.#pending.clear()
    await Promise.all(this.#workers)
  }

  #repeat(pending: PendingCheck, check: TransactionCheck): void {
    const addedBytes = bytesOf(check) - bytesOf(pending.latest)
    pending.latest = check
    if (pending.calls === 0) this.#waitingBytes += addedBytes
    else if (this.#hasSpareWorker()) this.#start(pending)
    else this.#overdue.add(pending)
  }

  /** Calls for a locked row all hang, so a repeat starts only while most workers are idle. */
  #hasSpareWorker(): boolean {
    return 2 * this.#running < this.#limits.checkThreadPoolMinSize
  }

  #drop({ address }: TransactionCheck): void {
    const limit =
      this.#limits.queueLimit === 'count'
        ? 'the limit of checkRequestHoldMax'
        : `the limit of ${MAX_QUEUED_BYTES / 2 ** 20} MiB`
    const error = new BusyError(
      `${this.#running} checks are running and ${this.#waiting.length} are queued, which is ${limit}: the broker ` +
        'will repeat this check; raise checkThreadPoolMinSize and checkThreadPoolMaxSize, or checkRequestHoldMax'
    )
    this.#report(error, `the check of a transaction by ${address}`)
  }

  #start(pending: PendingCheck): void {
    const worker: Promise<unknown> = this.#work(pending).finally(() => this.#workers.delete(worker))
    this.#workers.add(worker)
  }

  /** Runs this check, then the queued ones. */
  async #work(first: PendingCheck): Promise<void> {
    for (let pending: PendingCheck | undefined = first; pending !== undefined; pending = this.#next()) {
      this.#running++
      pending.calls++
      this.#overdue.delete(pending)
      while (this.#pacer.mustWait()) await this.#pacer.turn()
      try {
        this.#pacer.started()
        await this.#perform(pending)
      } catch (error) {
        this.#report(toError(error), `the check of a transaction by ${pending.latest.address}`)
      }
      this.#finish(pending)
    }
  }

  #finish(pending: PendingCheck): void {
    this.#running--
    pending.calls--
    // Its response has named the latest check.
    this.#overdue.delete(pending)
    const { key } = pending.latest
    const isOver = pending.isEnded || pending.calls === 0
    // A call that has outlasted the end of its transaction must not remove a later check.
    if (isOver && this.#pending.get(key) === pending) this.#pending.delete(key)
  }

  #next(): PendingCheck | undefined {
    const pending = this.#waiting.shift()
    if (pending === undefined) return this.#hasSpareWorker() ? this.#overdue.values().next().value : undefined
    this.#waitingBytes -= bytesOf(pending.latest)
    return pending
  }
}

function bytesOf({ record }: TransactionCheck): number {
  return record.length + CHECK_OVERHEAD_BYTES
}

import { abortable } from '../../abort-listeners.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BusyError, toError } from '../../errors.js'
import { CallPacer } from '../../event-loop.js'
import { inOwnContext } from '../../own-context.js'
import type { TransactionCheck } from '../../client/transaction-check.js'
import { timers } from '../../timers.js'

/** The memory of the queued checks. Apache's broker sends all at once, and counts those that a producer drops. */
const MAX_QUEUED_BYTES = 128 * 1024 * 1024
/** About what a queued check takes besides its record. */
const CHECK_OVERHEAD_BYTES = 1024
/** How long a call keeps its place: the default `transactionCheckInterval`. The next check may go to another producer. */
const MAX_PLACE_MS = 30_000
/** Each call for a locked row hangs and takes a database connection, so each waits this many times longer. */
const REPEAT_GROWTH = 4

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
  isQueued: boolean
  /** How many whole intervals between the broker's checks have passed since its newest call began. */
  intervals: number
  /** Lets the worker of its newest call move on. */
  freePlace: (() => void) | undefined
  /** Set by the call that commits it or rolls it back. No other call may respond after that. */
  isEnded: boolean
}

/**
 * A producer's running and queued checks, by the rules of Java's `ThreadPoolExecutor` with a bounded queue
 * (`impl/producer/DefaultMQProducerImpl.java#initTransactionEnv`): checks run immediately up to the minimum, then
 * queue, and run up to the maximum only once the queue is long. Unlike in Java, a transaction is queued only once.
 *
 * A call that outlasts one of the broker's intervals may hang for good. It frees its place, and its transaction is
 * queued again. Its outcome still counts if it is the first.
 */
export class TransactionChecks {
  readonly #limits: CheckLimits
  readonly #perform: (pending: PendingCheck) => Promise<unknown>
  readonly #report: ErrorReporter
  readonly #pending = new Map<string, PendingCheck>()
  readonly #waiting: PendingCheck[] = []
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
    this.#admit({ latest: check, calls: 0, isQueued: false, intervals: 0, freePlace: undefined, isEnded: false })
  }

  /** Drops the queued checks, and waits for the calls that have a place. No call may respond after that. */
  async end(signal?: AbortSignal): Promise<void> {
    this.#waiting.length = 0
    // Aborted or not, the rest is the same.
    await abortable('waiting for transaction checks', Promise.all(this.#workers), signal).catch(() => undefined)
    for (const pending of this.#pending.values()) {
      pending.isEnded = true
      pending.freePlace?.()
    }
    this.#pending.clear()
  }

  #admit(pending: PendingCheck): void {
    const { latest } = pending
    const { checkThreadPoolMinSize, checkThreadPoolMaxSize, checkRequestHoldMax, queueLimit } = this.#limits
    const isLong = this.#waiting.length >= checkRequestHoldMax
    const isFull = queueLimit === 'count' ? isLong : this.#waitingBytes + bytesOf(latest) > MAX_QUEUED_BYTES
    const canStart = this.#running < (isLong || isFull ? checkThreadPoolMaxSize : checkThreadPoolMinSize)
    if (isFull && !canStart) return this.#drop(latest)
    this.#pending.set(latest.key, pending)
    // A call from the queue begins between two checks, so the next check ends no whole interval.
    pending.intervals = canStart ? 0 : -1
    if (canStart) return this.#start(pending)
    pending.isQueued = true
    this.#waiting.push(pending)
    this.#waitingBytes += bytesOf(latest)
  }

  #repeat(pending: PendingCheck, check: TransactionCheck): void {
    if (pending.isQueued) this.#waitingBytes += bytesOf(check) - bytesOf(pending.latest)
    pending.latest = check
    if (pending.isQueued) return
    pending.intervals++
    if (pending.intervals >= 1) pending.freePlace?.()
    if (pending.intervals >= REPEAT_GROWTH ** (pending.calls - 1)) this.#admit(pending)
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
    this.#running++
    for (let pending: PendingCheck | undefined = first; pending !== undefined; pending = this.#next()) {
      const { promise: isFree, resolve: freePlace } = Promise.withResolvers<void>()
      const timer = timers.setTimeout(freePlace, MAX_PLACE_MS)
      pending.freePlace = freePlace
      void this.#call(pending).then(freePlace)
      await isFree
      timers.clearTimeout(timer)
    }
    this.#running--
  }

  async #call(pending: PendingCheck): Promise<void> {
    pending.calls++
    while (this.#pacer.mustWait()) await this.#pacer.turn()
    try {
      this.#pacer.started()
      await this.#perform(pending)
    } catch (error) {
      this.#report(toError(error), `the check of a transaction by ${pending.latest.address}`)
    }
    pending.calls--
    // A newer call may still have a place, and its outcome is no longer needed.
    if (pending.isEnded) pending.freePlace?.()
    const { key } = pending.latest
    const isOver = pending.isEnded || (pending.calls === 0 && !pending.isQueued)
    // A call that has outlasted the end of its transaction must not remove a later check.
    if (isOver && this.#pending.get(key) === pending) this.#pending.delete(key)
  }

  #next(): PendingCheck | undefined {
    for (let pending = this.#waiting.shift(); pending !== undefined; pending = this.#waiting.shift()) {
      pending.isQueued = false
      this.#waitingBytes -= bytesOf(pending.latest)
      if (!pending.isEnded) return pending
    }
    return undefined
  }
}

function bytesOf({ record }: TransactionCheck): number {
  return record.length + CHECK_OVERHEAD_BYTES
}

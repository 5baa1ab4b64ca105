import type { ErrorReporter } from '../../diagnostics.js'
import { BusyError, toError } from '../../errors.js'
import { CallPacer } from '../../event-loop.js'
import { inOwnContext } from '../../own-context.js'
import type { TransactionCheck } from '../../client/transaction-check.js'

/** Limits on running and queued checks; see the options of the same names. */
export interface CheckLimits {
  readonly checkThreadPoolMinSize: number
  readonly checkThreadPoolMaxSize: number
  readonly checkRequestHoldMax: number
}

/** A transaction whose check is queued or running. */
export interface PendingCheck {
  /** The broker's most recent check of it. */
  latest: TransactionCheck
}

/**
 * A producer's running and queued checks, by the rules of Java's `ThreadPoolExecutor` with a bounded queue
 * (`impl/producer/DefaultMQProducerImpl.java#initTransactionEnv`): checks run immediately up to the minimum, then
 * queue, and run up to the maximum only once the queue is full. Unlike in Java, a transaction is queued only once.
 */
export class TransactionChecks {
  readonly #limits: CheckLimits
  readonly #perform: (pending: PendingCheck) => Promise<unknown>
  readonly #report: ErrorReporter
  readonly #pending = new Map<string, PendingCheck>()
  readonly #waiting: PendingCheck[] = []
  readonly #workers = new Set<Promise<unknown>>()
  readonly #pacer = new CallPacer()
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
    if (known !== undefined) {
      known.latest = check
      return
    }
    const pending = { latest: check }
    this.#pending.set(check.key, pending)
    const { checkThreadPoolMinSize, checkThreadPoolMaxSize, checkRequestHoldMax } = this.#limits
    if (this.#running < checkThreadPoolMinSize) this.#start(pending)
    else if (this.#waiting.length < checkRequestHoldMax) this.#waiting.push(pending)
    else if (this.#running < checkThreadPoolMaxSize) this.#start(pending)
    else {
      this.#pending.delete(check.key)
      const error = new BusyError(
        `${this.#running} checks are running and ${checkRequestHoldMax} are queued: the broker will repeat this check`
      )
      this.#report(error, `the check of a transaction by ${check.address}`)
    }
  }

  /** Drops the queued checks, and waits for the running ones. */
  async end(): Promise<void> {
    this.#waiting.length = 0
    this.#pending.clear()
    await Promise.all(this.#workers)
  }

  #start(pending: PendingCheck): void {
    this.#running++
    const worker: Promise<unknown> = this.#work(pending).finally(() => this.#workers.delete(worker))
    this.#workers.add(worker)
  }

  /** Runs this check, then the queued ones. */
  async #work(first: PendingCheck): Promise<void> {
    for (let pending: PendingCheck | undefined = first; pending !== undefined; pending = this.#waiting.shift()) {
      while (this.#pacer.mustWait()) await this.#pacer.turn()
      try {
        this.#pacer.started()
        await this.#perform(pending)
      } catch (error) {
        this.#report(toError(error), `the check of a transaction by ${pending.latest.address}`)
      }
      this.#pending.delete(pending.latest.key)
    }
    this.#running--
  }
}

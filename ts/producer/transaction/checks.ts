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

/**
 * A producer's running and queued checks, by the rules of Java's `ThreadPoolExecutor` with a bounded queue
 * (`impl/producer/DefaultMQProducerImpl.java#initTransactionEnv`): checks run immediately up to the minimum, then
 * queue, and run up to the maximum only once the queue is full.
 */
export class TransactionChecks {
  readonly #limits: CheckLimits
  readonly #perform: (check: TransactionCheck) => Promise<unknown>
  readonly #report: ErrorReporter
  readonly #waiting: TransactionCheck[] = []
  readonly #workers = new Set<Promise<unknown>>()
  readonly #pacer = new CallPacer()
  #running = 0

  /** @param perform responds to one check. Each call begins in the async context of this constructor */
  constructor(limits: CheckLimits, perform: (check: TransactionCheck) => Promise<void>, report: ErrorReporter) {
    this.#limits = limits
    this.#perform = inOwnContext(perform)
    this.#report = report
  }

  /** Runs or queues a check; beyond the limits it is reported and dropped. */
  add(check: TransactionCheck): void {
    const { checkThreadPoolMinSize, checkThreadPoolMaxSize, checkRequestHoldMax } = this.#limits
    if (this.#running < checkThreadPoolMinSize) this.#start(check)
    else if (this.#waiting.length < checkRequestHoldMax) this.#waiting.push(check)
    else if (this.#running < checkThreadPoolMaxSize) this.#start(check)
    else {
      const error = new BusyError(
        `${this.#running} checks are running and ${checkRequestHoldMax} are queued: the broker will repeat this check`
      )
      this.#report(error, `the check of a transaction by ${check.address}`)
    }
  }

  /** Drops the queued checks, and waits for the running ones. */
  async end(): Promise<void> {
    this.#waiting.length = 0
    await Promise.all(this.#workers)
  }

  #start(check: TransactionCheck): void {
    this.#running++
    const worker: Promise<unknown> = this.#work(check).finally(() => this.#workers.delete(worker))
    this.#workers.add(worker)
  }

  /** Runs this check, then the queued ones. */
  async #work(first: TransactionCheck): Promise<void> {
    for (let check: TransactionCheck | undefined = first; check !== undefined; check = this.#waiting.shift()) {
      while (this.#pacer.mustWait()) await this.#pacer.turn()
      try {
        this.#pacer.started()
        await this.#perform(check)
      } catch (error) {
        this.#report(toError(error), `the check of a transaction by ${check.address}`)
      }
    }
    this.#running--
  }
}

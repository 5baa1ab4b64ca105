import type { RocketMQError } from '../../errors.js'
import type { Sending } from '../send/sending.js'
import type { ListProgress } from './list-progress.js'
import { type OnRefused, Rows } from './rows.js'

/** The messages that the caller has given, and what becomes of the refused ones. */
export class ListInput<Body> {
  readonly rows: Rows
  readonly count: number
  /** Takes a row that a broker or a hook has refused. Undefined if that fails the list. */
  readonly refuse: ((error: RocketMQError, row: number) => void) | undefined
  /** The calls of `onRefused`. They never reject, but fail the list. */
  readonly callbacks: Promise<unknown>[] = []
  /** By row, its index in the input; undefined while the two are the same. */
  readonly #indexes: readonly number[] | undefined

  constructor(
    sending: Sending<Body>,
    given: Iterable<unknown>,
    onRefused: OnRefused | undefined,
    progress: ListProgress
  ) {
    if (onRefused === undefined) {
      this.rows = Rows.of(sending, given)
      this.count = this.rows.count
      return
    }
    const messages: unknown[] = []
    const invalid = new Set<number>()
    const call: OnRefused = (...refusal) => {
      const outcome = Promise.resolve(onRefused(...refusal))
      this.callbacks.push(outcome.catch((cause: unknown) => progress.fail(cause)))
    }
    // An iterator may yield the same object again, so each row is read before the next is taken.
    const recorded = Iterator.from(given).map(message => (messages[messages.length] = message))
    this.rows = Rows.of(sending, recorded, (error, message, index) => {
      invalid.add(index)
      call(error, message, index)
    })
    this.count = messages.length
    this.#indexes = [...messages.keys()].filter(index => !invalid.has(index))
    this.refuse = (error, row) => call(error, messages[this.indexOf(row)], this.indexOf(row))
  }

  indexOf(row: number): number {
    return this.#indexes?.[row] ?? row
  }
}

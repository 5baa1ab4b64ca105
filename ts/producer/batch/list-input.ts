import type { RocketMQError } from '../../errors.js'
import type { Sending } from '../send/sending.js'
import { type OnRefused, Rows } from './rows.js'

/** The messages that the caller has given, and what becomes of the refused ones. */
export class ListInput<Body> {
  readonly rows: Rows
  readonly count: number
  /** Takes a row that was refused after it had been read. Undefined if that fails the list. */
  readonly refuse: ((error: RocketMQError, row: number) => void) | undefined
  /** By row, its index in the input; undefined while the two are the same. */
  readonly #indexes: readonly number[] | undefined
  readonly #callbacks: Promise<{ readonly cause: unknown } | undefined>[] = []

  constructor(sending: Sending<Body>, given: Iterable<unknown>, onRefused: OnRefused | undefined) {
    if (onRefused === undefined) {
      this.rows = Rows.of(sending, given)
      this.count = this.rows.count
      return
    }
    const messages = [...given]
    const invalid = new Set<number>()
    const call: OnRefused = (...refusal) => {
      const outcome = Promise.resolve(onRefused(...refusal))
      this.#callbacks.push(outcome.then(() => undefined).catch((cause: unknown) => ({ cause })))
    }
    this.rows = Rows.of(sending, messages, (error, message, index) => {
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

  /** Waits for the calls of `onRefused`, and returns the first that has failed. */
  async refusalFailure(): Promise<{ readonly cause: unknown } | undefined> {
    return (await Promise.all(this.#callbacks)).find(failure => failure !== undefined)
  }
}

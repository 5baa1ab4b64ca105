import type { MessageQueue } from '../../message/message-queue.js'
import type { SendContent } from './content.js'
import type { Send } from './send.js'
import { Spares } from './slab.js'
import type { SendPlan } from './types.js'
import type { Waiter } from './waiter.js'

/** Who gets the outcome of an attempt: a send with state of its own, or else the caller. */
export type Recipient = Send | Waiter

/** The numbers that a batch keeps for each position. */
export const enum Column {
  /** Where its bytes begin. */
  Start,
  /** How many of those a retry would be read from. */
  KeptBytes,
  BodyBytes,
  IdCount,
  /** Its place in the order of the calls. */
  Serial,
  /** Bits of {@link Trait}. */
  Traits,
  /** The time that it has, and when that has begun. Only the sends of a list can differ in these. */
  TimeoutMs,
  SinceMs
}
const COLUMNS = 8

export const enum Trait {
  IsSend = 1,
  HasQueue = 2,
  HasBroker = 4,
  HasCallback = 8,
  IsOneway = 16,
  HasDeduplicationId = 32,
  MayCombine = 64,
  IsKeyless = 128,
  FirstOfBatch = 256,
  RestOfBatch = 512
}

const FIRST_CAPACITY = 8
const spares = new Spares<Positions>()

/**
 * What a batch keeps of its sends, by their positions. Batches reuse these tables, so all that the garbage collector
 * finds of a plain send in flight is its promise.
 */
export class Positions {
  /** Undefined once the position has its outcome. */
  readonly recipients: (Recipient | undefined)[] = []
  readonly queues: MessageQueue[] = []
  readonly idHeads: string[] = []
  /** Set if a signal, hooks, a trace or a bulk follow the send. */
  readonly plans: (SendPlan | undefined)[] = []
  /** What a retry cannot read from the bytes: the whole content, or the argument of a hash selector. */
  readonly kept: (SendContent | string | undefined)[] = []
  #numbers = new Float64Array(FIRST_CAPACITY * COLUMNS)

  static take(): Positions {
    return spares.take() ?? new Positions()
  }

  /** Every position must have been cleared. */
  release(): void {
    spares.add(this)
  }

  /** Makes room for a position, which must be the next. */
  reserve(position: number): void {
    if (position * COLUMNS < this.#numbers.length) return
    const numbers = new Float64Array(2 * this.#numbers.length)
    numbers.set(this.#numbers)
    this.#numbers = numbers
  }

  get(position: number, column: Column): number {
    return this.#numbers[position * COLUMNS + column]!
  }

  set(position: number, column: Column, value: number): void {
    this.#numbers[position * COLUMNS + column] = value
  }

  has(position: number, trait: Trait): boolean {
    return (this.get(position, Column.Traits) & trait) !== 0
  }

  clear(position: number): void {
    this.recipients[position] = this.plans[position] = this.kept[position] = undefined
  }
}

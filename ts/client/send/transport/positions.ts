import type { Charge } from '../flow/back-pressure.js'
import { type SendContent, isKeyless, toKeep } from '../model/content.js'
import { type Binding, SendPlan, type Waiter } from '../model/plan.js'
import { Spares } from './slab.js'
import { Attempt, type AttemptOwner, type Master, type Target } from './transport.js'

/** The numbers that a batch keeps for each position. */
export const enum Column {
  /** Where its bytes begin. */
  Start,
  BodyBytes,
  /** Bits of {@link Trait}. */
  Traits,
  /** The index of its id's head, and in the lower half the id's counter. */
  Id,
  /** Its place in the order of the calls, from the start of the batch. An owner knows its own. */
  Serial,
  /** The time that its send had left. */
  TimeoutMs,
  /** In a batch of entries: how many of its bytes a retry would be read from. */
  KeptBytes,
  /** In a list: how much later than the list's time its own has begun. */
  LaterMs
}
const COLUMNS = 8

export const enum Trait {
  HasOwner = 1,
  HasQueue = 2,
  HasBroker = 4,
  HasCallback = 8,
  IsOneway = 16,
  HasDeduplicationId = 32,
  MayCombine = 64,
  IsKeyless = 128,
  FirstOfBatch = 256,
  RestOfBatch = 512,
  NeedsNoResult = 1024
}

/** A larger body is not kept twice while it is in flight, by its caller and by its batch. */
export const MAX_SMALL_BODY_BYTES = 64 * 1024
const FIRST_CAPACITY = 8
const spares = new Spares<Int32Array>()

/**
 * What a batch keeps of its attempts. Of a plain send that is its waiter, its target and a row of numbers, so the
 * garbage collector has little to copy. Only the numbers are reused, because V8 has to record each young object that
 * is stored into an old array.
 */
export class Positions {
  /** The owner or else the waiter of each. Undefined once the position has its outcome. */
  readonly recipients: (AttemptOwner | Waiter | undefined)[]
  readonly targets: Target[]
  #count = 0
  /** The ids of a millisecond share their head. */
  readonly #idHeads = ['']
  readonly #baseSerial: number
  #plans: (SendPlan | undefined)[] | undefined = undefined
  #kept: (SendContent | string | undefined)[] | undefined = undefined
  #numbers: Int32Array = spares.take() ?? new Int32Array(FIRST_CAPACITY * COLUMNS)

  /** @param baseSerial of the producer's last call */
  constructor(baseSerial: number, expectedCount: number) {
    this.recipients = withRoomFor(expectedCount)
    this.targets = withRoomFor(expectedCount)
    this.#baseSerial = baseSerial
  }

  release(): void {
    spares.add(this.#numbers)
  }

  /**
   * Fills the next position, and returns it.
   *
   * @param charge undefined for an attempt with an owner
   */
  add(attempt: Attempt, target: Target, start: number, charge: Charge | undefined): number {
    const { content, plan } = attempt
    const idHeads = this.#idHeads
    const position = this.#count++
    const row = position * COLUMNS
    const numbers = row < this.#numbers.length ? this.#numbers : this.#grow()
    if (content.idHead !== idHeads[idHeads.length - 1]) idHeads.push(content.idHead)
    this.recipients[position] = attempt.owner ?? attempt.waiter
    this.targets[position] = target
    numbers[row + Column.Start] = start
    numbers[row + Column.BodyBytes] = content.bodyBytes
    numbers[row + Column.Traits] = traitsOf(attempt, charge)
    numbers[row + Column.Id] = ((idHeads.length - 1) << 16) | content.idCount
    numbers[row + Column.Serial] = attempt.serial - this.#baseSerial
    numbers[row + Column.TimeoutMs] = attempt.timeoutMs
    if (isFollowed(plan)) (this.#plans ??= [])[position] = plan
    if (isKeptWhole(attempt)) this.keep(position, toKeep(content))
    // Only a batch has several keys.
    else if (content.turnKeys !== undefined) this.keep(position, content.turnKeys as string)
    return position
  }

  /** The first attempt of a send without an owner, as it was added. */
  attemptAt(position: number, master: Master, content: SendContent): Attempt {
    const timeoutMs = this.get(position, Column.TimeoutMs)
    const mode = this.has(position, Trait.HasCallback) ? 'callback' : 'promise'
    const plan = this.planAt(position) ?? SendPlan.of({ mode, timeoutMs })
    const waiter = this.recipients[position] as Waiter
    const binding = bindingIn(this.get(position, Column.Traits))
    return new Attempt(
      this.targets[position]!,
      master,
      binding,
      content,
      plan,
      waiter,
      this.serialAt(position),
      timeoutMs,
      0
    )
  }

  idHeadAt(position: number): string {
    return this.#idHeads[this.get(position, Column.Id) >>> 16]!
  }

  idCountAt(position: number): number {
    return this.get(position, Column.Id) & 0xffff
  }

  serialAt(position: number): number {
    return this.#baseSerial + this.get(position, Column.Serial)
  }

  /** Set if anything follows the send until it ends: a signal, hooks, a trace or a bulk. */
  planAt(position: number): SendPlan | undefined {
    return this.#plans?.[position]
  }

  forgetPlan(position: number): void {
    if (this.planAt(position) !== undefined) this.#plans![position] = undefined
  }

  /** What a retry cannot read from the bytes: the whole content, or the argument of a hash selector. */
  keptAt(position: number): SendContent | string | undefined {
    return this.#kept?.[position]
  }

  keep(position: number, kept: SendContent | string): void {
    this.#kept ??= []
    this.#kept[position] = kept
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
    this.recipients[position] = undefined
    if (this.#plans !== undefined) this.forgetPlan(position)
    if (this.#kept !== undefined && this.keptAt(position) !== undefined) this.#kept[position] = undefined
  }

  #grow(): Int32Array {
    const numbers = new Int32Array(2 * this.#numbers.length)
    numbers.set(this.#numbers)
    return (this.#numbers = numbers)
  }
}

/** Whether its content is kept for a retry, which otherwise reads the bytes of the batch. */
export function isKeptWhole({ owner, content }: Attempt): boolean {
  return owner !== undefined || content.batch || content.bodyBytes > MAX_SMALL_BODY_BYTES
}

/** An array that grows is copied several times. */
function withRoomFor<Item>(count: number): Item[] {
  const items: Item[] = []
  items.length = count
  return items
}

export function chargeIn(traits: number): Charge {
  if ((traits & Trait.RestOfBatch) !== 0) return 'restOfBatch'
  return (traits & Trait.FirstOfBatch) === 0 ? 'single' : 'firstOfBatch'
}

function bindingIn(traits: number): Binding {
  if ((traits & Trait.HasQueue) !== 0) return 'queue'
  return (traits & Trait.HasBroker) === 0 ? 'none' : 'broker'
}

/** The caller of a one-way send has gone by the time that its attempt ends. */
function isFollowed({ mode, signal, observer, trace, bulk, unusualFields }: SendPlan): boolean {
  return (signal ?? observer ?? trace ?? bulk ?? unusualFields) !== undefined && mode !== 'oneway'
}

function traitsOf({ master, content, plan, binding }: Attempt, charge: Charge | undefined): number {
  let traits = !master.sharesFrames && isKeyless(content) ? Trait.IsKeyless : 0
  if (charge === undefined) return traits | Trait.HasOwner | (plan.mode === 'oneway' ? Trait.IsOneway : 0)
  if (plan.mode === 'callback') traits |= Trait.HasCallback
  if (content.mayCombine) traits |= Trait.MayCombine
  if (content.deduplicationIds !== undefined) traits |= Trait.HasDeduplicationId
  else if (!plan.needsResult) traits |= Trait.NeedsNoResult
  if (binding !== 'none') traits |= binding === 'queue' ? Trait.HasQueue : Trait.HasBroker
  if (charge !== 'single') traits |= charge === 'firstOfBatch' ? Trait.FirstOfBatch : Trait.RestOfBatch
  return traits
}

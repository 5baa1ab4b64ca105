import { timers } from '../timers.js'

/**
 * How long a client keeps what it knows of a topic that it does not use. It is longer than a broker remembers the
 * numbers of a producer's sends, and than anybody remembers an absent master.
 */
export const IDLE_MS = 20 * 60_000

/** What an {@link IdleMap} does with an entry that has been idle. */
export interface IdleRules<Value> {
  /** Whether it has to stay although nobody has asked for it. */
  keeps?(value: Value, key: string): boolean
  forgotten?(value: Value): void
}

/**
 * A table by topic, queue or group that does not grow while those come and go. An entry that is neither read nor set
 * for {@link IDLE_MS} may be forgotten.
 *
 * It has no timer, and reading an entry in use is one lookup. The entries are in two generations, and the older one is
 * dropped when a new key arrives and the younger one is old enough.
 */
export class IdleMap<Value extends NonNullable<unknown>> {
  readonly #rules: IdleRules<Value>
  #young = new Map<string, Value>()
  #old = new Map<string, Value>()
  #youngSinceMs = timers.now()

  constructor(rules: IdleRules<Value> = {}) {
    this.#rules = rules
  }

  get size(): number {
    return this.#young.size + this.#old.size
  }

  get(key: string): Value | undefined {
    return this.#young.get(key) ?? this.#revive(key)
  }

  set(key: string, value: Value): void {
    if (this.get(key) === undefined) this.forgetIdle()
    this.#young.set(key, value)
  }

  delete(key: string): void {
    this.#young.delete(key)
    this.#old.delete(key)
  }

  /** This is no use of the entries. */
  keys(): string[] {
    return [...this.#old.keys(), ...this.#young.keys()]
  }

  /** This is no use of the entries. */
  values(): Value[] {
    return [...this.#old.values(), ...this.#young.values()]
  }

  /** Only a table whose entries cost more than memory has to call this itself. */
  forgetIdle(): void {
    const nowMs = timers.now()
    if (nowMs - this.#youngSinceMs < IDLE_MS) return
    const idle = this.#old
    this.#old = this.#young
    this.#young = new Map()
    this.#youngSinceMs = nowMs
    for (const [key, value] of idle) {
      if (this.#rules.keeps?.(value, key) === true) this.#old.set(key, value)
      else this.#rules.forgotten?.(value)
    }
  }

  #revive(key: string): Value | undefined {
    const value = this.#old.get(key)
    if (value === undefined) return undefined
    this.#old.delete(key)
    this.#young.set(key, value)
    return value
  }
}

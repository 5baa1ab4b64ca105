/** A list or a single attempt that keeps the order of its keys. */
export interface TurnHolder {
  /** Whether it can still leave as it was prepared. Otherwise all that wait are recalled. */
  readonly mayGo: boolean
  /** The earlier requests of its keys have ended. */
  go(): void
  /** It will not get its turn, so its sends return to their send queue. */
  recall(): void
}

/** The place of one request among those of its keys. */
export class Turn {
  readonly keys: string[] = []
  /** For how many of those an earlier turn has not ended. */
  blockers = 0
  /** The turn in which further sends may wait for just this one. */
  next: Turn | undefined = undefined

  constructor(readonly holder: TurnHolder) {}
}

/**
 * Gives each key of a queue one request in flight. Apache's broker stores the requests of a connection on several
 * threads, so a second request could overtake the first. The messages of one list keep their order.
 */
export class KeyTurns {
  /** In the order of the calls. The first of each key is in flight, unless it waits for another of its keys. */
  readonly #byKey = new Map<string, Turn[]>()
  readonly #waiting = new Set<Turn>()
  /** Those of them that nothing blocks any more. */
  readonly #ready: Turn[] = []
  readonly #recallAll: () => void
  #isReleasing = false

  /** @param recallAll is called for a holder that may not go, and has to call {@link takeWaiting} */
  constructor(recallAll: () => void) {
    this.#recallAll = recallAll
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0
  }

  has(keys: string | readonly string[]): boolean {
    if (this.isEmpty) return false
    return typeof keys === 'string' ? this.#byKey.has(keys) : keys.some(key => this.#byKey.has(key))
  }

  /** The turn that a further send with this key comes after, or may join. */
  lastOf(key: string): Turn | undefined {
    return this.#byKey.get(key)?.at(-1)
  }

  /** Gives a turn a key that it does not have yet, and makes it wait if that key is in use. */
  add(turn: Turn, key: string): void {
    const turns = this.#byKey.get(key)
    turn.keys.push(key)
    if (turns === undefined) return void this.#byKey.set(key, [turn])
    turns.push(turn)
    if (turn.blockers++ === 0) this.#waiting.add(turn)
  }

  /** Its request has ended, or will never leave. A second call has no effect. */
  end(turn: Turn): void {
    this.#waiting.delete(turn)
    turn.next = undefined
    for (const key of turn.keys) {
      const turns = this.#byKey.get(key)!
      if (turns.length === 1) this.#byKey.delete(key)
      else if (turns[0] === turn) this.#passOn(turns)
      else turns.splice(turns.indexOf(turn), 1)
    }
    turn.keys.length = 0
    this.#release()
  }

  /** Removes all turns that wait. */
  takeWaiting(): Turn[] {
    const taken = [...this.#waiting]
    if (taken.length === 0) return taken
    for (const [key, turns] of this.#byKey) {
      if (this.#waiting.has(turns[0]!)) this.#byKey.delete(key)
      else turns.length = 1
    }
    this.#waiting.clear()
    for (const turn of taken) turn.keys.length = 0
    return taken
  }

  #passOn(turns: Turn[]): void {
    turns.shift()
    if (--turns[0]!.blockers === 0) this.#ready.push(turns[0]!)
  }

  /** A holder may end its turn at once, so this is a loop. */
  #release(): void {
    if (this.#isReleasing) return
    this.#isReleasing = true
    for (let turn; (turn = this.#ready.shift()) !== undefined;) {
      if (!this.#waiting.has(turn)) continue
      if (!turn.holder.mayGo) this.#recallAll()
      else if (this.#waiting.delete(turn)) turn.holder.go()
    }
    this.#isReleasing = false
  }
}

import type { RocketMQError } from '../../../errors.js'
import type { Keys } from '../model/content.js'

/** A call or a request that keeps the order of its keys. */
export interface TurnHolder {
  /** False if it can no longer go as it was prepared. All that wait are then recalled. */
  readonly mayGo?: boolean
  /** The earlier turns of its keys have ended. @param outage set if one of them has given up on its broker */
  go(outage: RocketMQError | undefined): void
  /** It will not get its turn, so its sends return to their send queue. */
  recall?(): void
  /** A later turn begins to wait for it. */
  onAwaited?(): void
}

/** A turn in the line of one key. */
interface Place {
  readonly turn: Turn
  readonly key: string
  before: Place | undefined
  after: Place | undefined
}

/** The place of one holder among all that share a key with it. */
export class Turn {
  readonly places: Place[] = []
  /** For how many of its keys an earlier turn has not ended. */
  blockers = 0
  /** The turn in which further sends may wait for just this one. */
  next: Turn | undefined = undefined
  outageAhead: RocketMQError | undefined = undefined

  constructor(readonly holder: TurnHolder) {}
}

/** Lets one holder of each key go at a time, in the order of their arrival. */
export class KeyTurns {
  /** The end of each key's line. Its first turn has gone, unless that waits for another of its keys. */
  readonly #last = new Map<string, Place>()
  readonly #waiting = new Set<Turn>()
  /** The waiting turns that nothing blocks any more. */
  readonly #ready: Turn[] = []
  readonly #recallAll: (() => void) | undefined
  #isReleasing = false

  /** @param recallAll is called for a holder that may not go, and has to call {@link takeWaiting} */
  constructor(recallAll?: () => void) {
    this.#recallAll = recallAll
  }

  get isEmpty(): boolean {
    return this.#last.size === 0
  }

  has(keys: Keys): boolean {
    if (this.isEmpty) return false
    return typeof keys === 'string' ? this.#last.has(keys) : keys.some(key => this.#last.has(key))
  }

  /** The turn that a further send with this key comes after, or may join. */
  lastOf(key: string): Turn | undefined {
    return this.#last.get(key)?.turn
  }

  /** Gives a turn keys that it does not have yet, and makes it wait if any of them is in use. */
  add(turn: Turn, keys: Keys): void {
    if (typeof keys === 'string') this.#append(turn, keys)
    else for (const key of keys) this.#append(turn, key)
  }

  /** Its holder is done, or will never go. A second call has no effect. */
  end(turn: Turn): void {
    this.#remove(turn)
    this.#release()
  }

  /** Removes all turns that wait. */
  takeWaiting(): Turn[] {
    const taken = [...this.#waiting]
    for (const turn of taken) this.#remove(turn)
    return taken
  }

  #append(turn: Turn, key: string): void {
    const before = this.#last.get(key)
    const place = { turn, key, before, after: undefined }
    turn.places.push(place)
    this.#last.set(key, place)
    if (before === undefined) return
    before.after = place
    if (turn.blockers++ === 0) this.#waiting.add(turn)
    before.turn.holder.onAwaited?.()
  }

  #remove(turn: Turn): void {
    this.#waiting.delete(turn)
    turn.next = undefined
    for (const { key, before, after } of turn.places) {
      if (before !== undefined) before.after = after
      if (after !== undefined) after.before = before
      else if (before !== undefined) this.#last.set(key, before)
      else this.#last.delete(key)
      if (before === undefined && after !== undefined && --after.turn.blockers === 0) this.#ready.push(after.turn)
    }
    turn.places.length = 0
  }

  /** A holder may end its turn at once, so this is a loop. */
  #release(): void {
    if (this.#isReleasing) return
    this.#isReleasing = true
    for (const turn of this.#ready) {
      if (!this.#waiting.has(turn)) continue
      if (turn.holder.mayGo === false) this.#recallAll!()
      else if (this.#waiting.delete(turn)) turn.holder.go(turn.outageAhead)
    }
    this.#ready.length = 0
    this.#isReleasing = false
  }
}

/** The keys that one call holds. */
export interface KeyHold {
  /** Whether an earlier call held one of them when it began. */
  readonly isWaiting: boolean
  /** A second call has no effect. @param outage see {@link TurnHolder.go} */
  release(outage?: RocketMQError): void
}

/**
 * The keys of the calls whose messages have not all reached their send queues: a `sendBatch()`, a one-way send that
 * waits for room, and the sends behind those. A later call with such a key waits, or it would overtake them.
 */
export class HeldKeys {
  isEmpty = true
  readonly #byTopic = new Map<string, KeyTurns>()

  has(topic: string, keys: Keys | undefined): boolean {
    return keys !== undefined && this.#byTopic.get(topic)?.has(keys) === true
  }

  /** @param holder its `go()` is called only if the hold has had to wait */
  take(topic: string, keys: Keys, holder: TurnHolder): KeyHold {
    const turns = this.#byTopic.getOrInsertComputed(topic, () => new KeyTurns())
    const turn = new Turn(holder)
    this.isEmpty = false
    turns.add(turn, keys)
    const release = (outage?: RocketMQError): void => {
      if (outage !== undefined) for (const { after } of turn.places) if (after) after.turn.outageAhead = outage
      turns.end(turn)
      if (turns.isEmpty && this.#byTopic.get(topic) === turns) this.#byTopic.delete(topic)
      this.isEmpty = this.#byTopic.size === 0
    }
    return { isWaiting: turn.blockers > 0, release }
  }
}

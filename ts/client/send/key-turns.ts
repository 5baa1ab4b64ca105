import { Heap } from '../../heap.js'
import type { AutoList } from './auto-lists.js'

/** A send, as the turns of its keys see it. */
export interface KeyedSend {
  /** Its position in the order of the calls. */
  readonly serial: number
  readonly isEnded: boolean
  /** The key whose order it keeps. Only a list of the caller has several. */
  readonly turnKeys: string | readonly string[] | undefined
  /** Whether its broker may store concurrent requests in any order. */
  readonly needsTurn: boolean
  /** The automatic list that its last attempt was written into. */
  readonly list: AutoList | undefined
  /** Whether an attempt would now become a part of this list. */
  mayJoin(list: AutoList): boolean
}

const NONE: readonly never[] = []

/** The sends of one key. */
interface Turn<Send> {
  readonly key: string
  /** The number of its attempts that have not ended. They are all in one request. */
  inFlight: number
  /** The latest of those. */
  last: Send | undefined
  /** Sends that end while they wait stay in here until they are first. */
  waiting: Heap<Send> | undefined
}

/**
 * Gives each key of a queue one request in flight. Apache's broker stores the requests of a connection on several
 * threads, so a second request could overtake the first. The messages of one list keep their order, so a send may join
 * the list of its key until that leaves.
 *
 * Waiting sends return to their send queue one at a time: the first when the key's request has ended, and each further
 * one when the send before it has gone. So the work does not grow with the number that a full list leaves behind.
 */
export class KeyTurns<Send extends KeyedSend> {
  readonly #byKey = new Map<string, Turn<Send>>()
  /** By the serial of each attempt in flight. */
  readonly #taken = new Map<number, readonly Turn<Send>[]>()
  readonly #sendQueue: Heap<Send>

  /** @param sendQueue the sends that are next to go */
  constructor(sendQueue: Heap<Send>) {
    this.#sendQueue = sendQueue
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0
  }

  /** Whether a request has one of the keys of a send. */
  isInFlight(send: Send): boolean {
    return this.#turnsOf(send).some(({ inFlight }) => inFlight > 0)
  }

  /** Keeps a send that has to wait for earlier ones with one of its keys. Returns false if it may go. */
  holds(send: Send): boolean {
    if (this.#turnsOf(send).every(turn => mayTake(send, turn))) return false
    for (const key of keysOf(send)) {
      const turn = this.#turnFor(key)
      turn.waiting ??= new Heap<Send>((a, b) => a.serial < b.serial)
      turn.waiting.push(send)
    }
    return true
  }

  /**
   * A send that is not held goes, and counts until {@link attemptEnded}.
   *
   * @returns the list that it has to join, if its key has one
   */
  take(send: Send): AutoList | undefined {
    if (!send.needsTurn) {
      for (const turn of this.#turnsOf(send)) this.#passOn(turn)
      return undefined
    }
    const turns = keysOf(send).map(key => this.#turnFor(key))
    const list = turns[0]!.last?.list
    this.#taken.set(send.serial, turns)
    for (const turn of turns) {
      turn.inFlight++
      turn.last = send
    }
    for (const turn of turns) this.#passOn(turn)
    return list
  }

  /** Returns whether the attempt had a turn. */
  attemptEnded(serial: number): boolean {
    const taken = this.#taken.size === 0 ? undefined : this.#taken.get(serial)
    if (taken === undefined) return false
    this.#taken.delete(serial)
    for (const turn of taken) if (--turn.inFlight === 0) turn.last = undefined
    for (const turn of taken) if (turn.inFlight === 0) this.#passOn(turn)
    return true
  }

  /** A send has succeeded or failed for good. It may have been the one that the others of its key wait for. */
  ended(send: Send): void {
    for (const turn of this.#turnsOf(send)) if (turn.inFlight === 0) this.#passOn(turn)
  }

  /** Returns all waiting sends to the send queue. */
  returnAll(): void {
    const turns = [...this.#byKey.values()]
    for (const send of new Set(turns.flatMap(({ waiting }) => waiting?.items ?? []))) this.#sendQueue.push(send)
    for (const turn of turns) turn.waiting = undefined
    for (const turn of turns) this.#passOn(turn)
  }

  /** Those of its keys that are in use. */
  #turnsOf(send: Send): readonly Turn<Send>[] {
    const keys = this.isEmpty ? undefined : send.turnKeys
    if (keys === undefined) return NONE
    if (typeof keys !== 'string') return keys.flatMap(key => this.#byKey.get(key) ?? [])
    const turn = this.#byKey.get(keys)
    return turn === undefined ? NONE : [turn]
  }

  #turnFor(key: string): Turn<Send> {
    let turn = this.#byKey.get(key)
    if (turn === undefined) this.#byKey.set(key, (turn = { key, inFlight: 0, last: undefined, waiting: undefined }))
    return turn
  }

  /** Returns the next send of a key to the send queue, and forgets a key that nothing uses. */
  #passOn(turn: Turn<Send>): void {
    const next = firstOf(turn)
    if (next === undefined) {
      if (turn.inFlight === 0) this.#byKey.delete(turn.key)
      return
    }
    const turns = this.#turnsOf(next)
    // A list with several keys waits in the turn of each, until the last of them is free.
    if (turns.length > 1 && turns.some(each => each.inFlight > 0 || firstOf(each) !== next)) return
    for (const each of turns) each.waiting!.shift()
    this.#sendQueue.push(next)
  }
}

function keysOf({ turnKeys }: KeyedSend): readonly string[] {
  return typeof turnKeys === 'string' ? [turnKeys] : turnKeys!
}

function firstOf<Send extends KeyedSend>({ waiting }: Turn<Send>): Send | undefined {
  while (waiting?.first?.isEnded === true) waiting.shift()
  return waiting?.first
}

function mayTake<Send extends KeyedSend>(send: Send, turn: Turn<Send>): boolean {
  if ((firstOf(turn)?.serial ?? Infinity) < send.serial) return false
  if (turn.inFlight === 0 || !send.needsTurn) return true
  const list = turn.last?.list
  return list !== undefined && send.mayJoin(list)
}

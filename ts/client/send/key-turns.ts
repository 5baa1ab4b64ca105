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
 * Waiting sends return to their line one at a time: the first when the key's request has ended, and each further one
 * when the send before it has gone. So the work does not grow with the number that a full list leaves behind.
 */
export class KeyTurns<Send extends KeyedSend> {
  readonly #byKey = new Map<string, Turn<Send>>()
  /** By the serial of each attempt in flight. */
  readonly #taken = new Map<number, Turn<Send> | Turn<Send>[]>()
  readonly #line: Heap<Send>

  /** @param line the sends that are next to go */
  constructor(line: Heap<Send>) {
    this.#line = line
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0
  }

  /** Whether a request has one of the keys of a send. */
  isInFlight({ turnKeys = [] }: Send): boolean {
    return [turnKeys].flat().some(key => (this.#byKey.get(key)?.inFlight ?? 0) > 0)
  }

  /** Whether a list with several keys has to stay at the head of its line, because one of them is in use. */
  blocks(send: Send): boolean {
    return typeof send.turnKeys === 'object' && this.isInFlight(send)
  }

  /** Keeps a send that has to wait for earlier ones with its key. Returns false if it may go. */
  holds(send: Send): boolean {
    const turn = this.#turnOf(send)
    if (turn === undefined) return false
    const isFirst = (firstOf(turn)?.serial ?? Infinity) > send.serial
    if (isFirst && (turn.inFlight === 0 || !send.needsTurn || mayJoin(send, turn))) return false
    turn.waiting ??= new Heap<Send>((a, b) => a.serial < b.serial)
    turn.waiting.push(send)
    return true
  }

  /**
   * A send that is not held goes, and counts until {@link attemptEnded}.
   *
   * @returns the list that it has to join, if its key has one
   */
  take(send: Send): AutoList | undefined {
    const { turnKeys, serial } = send
    if (turnKeys === undefined) return undefined
    if (!send.needsTurn) {
      const turn = this.#turnOf(send)
      if (turn !== undefined) this.#passOn(turn)
      return undefined
    }
    if (typeof turnKeys === 'object') {
      const turns = turnKeys.map(key => this.#begin(key, send))
      this.#taken.set(serial, turns)
      return undefined
    }
    const list = this.#byKey.get(turnKeys)?.last?.list
    this.#taken.set(serial, this.#begin(turnKeys, send))
    return list
  }

  /** Returns whether the attempt had a turn. */
  attemptEnded(serial: number): boolean {
    const taken = this.#taken.size === 0 ? undefined : this.#taken.get(serial)
    if (taken === undefined) return false
    this.#taken.delete(serial)
    if (Array.isArray(taken)) for (const turn of taken) this.#end(turn)
    else this.#end(taken)
    return true
  }

  /** A send has succeeded or failed for good. It may have been the one that the others of its key wait for. */
  ended(send: Send): void {
    const turn = this.#turnOf(send)
    if (turn?.inFlight === 0) this.#passOn(turn)
  }

  /** Returns all waiting sends to the line. */
  returnAll(): void {
    for (const turn of this.#byKey.values()) {
      for (const send of turn.waiting?.items ?? []) this.#line.push(send)
      turn.waiting = undefined
      this.#passOn(turn)
    }
  }

  #turnOf(send: Send): Turn<Send> | undefined {
    const key = this.isEmpty ? undefined : send.turnKeys
    return typeof key === 'string' ? this.#byKey.get(key) : undefined
  }

  #begin(key: string, send: Send): Turn<Send> {
    let turn = this.#byKey.get(key)
    if (turn === undefined) this.#byKey.set(key, (turn = { key, inFlight: 0, last: undefined, waiting: undefined }))
    turn.inFlight++
    turn.last = send
    this.#passOn(turn)
    return turn
  }

  #end(turn: Turn<Send>): void {
    if (--turn.inFlight > 0) return
    turn.last = undefined
    this.#passOn(turn)
  }

  /** Returns the next send of a key to the line, and forgets a key that nothing uses. */
  #passOn(turn: Turn<Send>): void {
    if (firstOf(turn) !== undefined) this.#line.push(turn.waiting!.shift()!)
    else if (turn.inFlight === 0) this.#byKey.delete(turn.key)
  }
}

function firstOf<Send extends KeyedSend>({ waiting }: Turn<Send>): Send | undefined {
  while (waiting?.first?.isEnded === true) waiting.shift()
  return waiting?.first
}

function mayJoin<Send extends KeyedSend>(send: Send, { last }: Turn<Send>): boolean {
  return last?.list !== undefined && send.mayJoin(last.list)
}

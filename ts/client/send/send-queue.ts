import { type RocketMQError, hasCause, isOverRate } from '../../errors.js'
import { Heap } from '../../heap.js'
import { timers } from '../../timers.js'
import type { AutoList } from './auto-lists.js'
import { ANY_KEY, Flight, sharesKey } from './flight.js'
import { type KeyedSend, KeyTurns } from './key-turns.js'
import type { RetryTimer } from './retry-timer.js'
import { Sequence } from './sequence.js'

/** A send with state of its own, as its send queue sees it. */
export interface QueuedSend extends KeyedSend {
  /**
   * Whether it stays in this send queue through failures. Other sends are retried elsewhere, and only wait for their
   * turn here.
   */
  readonly keepsPlace: boolean
  readonly isBulk: boolean
  /** Whether it was attempted before. */
  readonly isRepeated: boolean
  /** Where it would go now, if that is known. */
  readonly address: string | undefined
  /** Its lite topic or ordering key. */
  readonly key: string | undefined
  /** Set once a later send with its key has been stored. Another attempt would put it behind that one. */
  isOvertaken: boolean
  /**
   * Returns whether the send can be dispatched. Otherwise it fetches what it lacks, and then calls
   * {@link SendQueue.advance}.
   */
  prepare(): boolean
  /**
   * Starts an attempt, because the turn of the send has come. If it keeps its place, it is in flight until
   * {@link SendQueue.attemptEnded}.
   *
   * @param joined the list that it may only leave in, because that has earlier sends with its key
   */
  dispatch(isProbe: boolean, joined?: AutoList): void
  /** It is no longer in this send queue, and goes as soon as it can. */
  leaveSendQueue(): void
  /** Fails it, because the broker is unavailable and the producer shuts down. */
  giveUp(cause: RocketMQError): void
}

/**
 * - `flowing`: sends leave as soon as they and all earlier ones are ready.
 * - `paused`: the broker is unavailable, and nothing leaves until the retry timer fires.
 * - `probing`: an attempt has failed. Once none is in flight, the first send leaves alone.
 * - `resuming`: a send was stored again. Once none is in flight, all leave.
 */
type State = 'flowing' | 'paused' | 'probing' | 'resuming'

/**
 * Owns the order of the sends to one message queue. They share a connection, and our broker stores them in that order,
 * so normally all are in flight together and the send queue only counts them. It holds those that have to wait: for
 * their own compression, for earlier sends, for the window or a quota, or for the broker. On other brokers, the sends
 * of a key also wait for each other ({@link KeyTurns}).
 *
 * Sends that have no queue yet wait in a send queue of their topic, by the same rules.
 */
export class SendQueue {
  /** Why the send queue does not flow. */
  cause: RocketMQError | undefined = undefined
  /** The same, while its sends wait for the broker to come back. */
  outage: RocketMQError | undefined = undefined
  outageSinceMs = 0
  /** When a send was last stored after a failure. */
  resumedAtMs = -Infinity
  readonly sequence = new Sequence()
  readonly #retryTimer: RetryTimer
  #state: State = 'flowing'
  /** Those that end while they wait stay in here until they are first. */
  readonly #waiting = new Heap<QueuedSend>((a, b) => a.serial < b.serial)
  readonly #turns = new KeyTurns(this.#waiting)
  /** Only those that keep their place. */
  readonly #flight = new Flight()
  /** False while only bulk sends wait, which saves a search. */
  #mayHaveSingles = false
  #isAdvancing = false

  constructor(retryTimer: RetryTimer) {
    this.#retryTimer = retryTimer
  }

  get isIdle(): boolean {
    return this.#flight.isEmpty && this.#first() === undefined
  }

  /** Whether its sends wait for a broker that has failed them, and has stored none since. */
  get isFailing(): boolean {
    return this.outage !== undefined
  }

  get hasAttemptInFlight(): boolean {
    return !this.#flight.isEmpty
  }

  /** Whether a send that has not left is behind a request with its key. */
  isKeyInFlight(send: QueuedSend): boolean {
    return this.#turns.isInFlight(send)
  }

  /** Whether a new send may leave without entering the send queue. */
  lets(address: string, keepsPlace: boolean, hasKey: boolean): boolean {
    if (this.#isRecovering) return !keepsPlace
    if (this.#isAdvancing || this.#waiting.first !== undefined || (hasKey && !this.#turns.isEmpty)) return false
    return !keepsPlace || this.#mayUse(address)
  }

  /**
   * A send that keeps its place has left without entering the send queue. It is in flight until {@link attemptEnded}.
   */
  attemptBegan(serial: number, key: string | undefined, address: string): void {
    this.#flight.add(serial, key, address)
  }

  /**
   * Holds the sends that the hooks of a leaving send make, until {@link unblock}. Returns false if they are held
   * anyway.
   */
  block(): boolean {
    if (this.#isAdvancing) return false
    return (this.#isAdvancing = true)
  }

  unblock(): void {
    this.#isAdvancing = false
    this.advance()
  }

  /** Adds a send at its position, and lets it go if nothing holds it. */
  enter(send: QueuedSend): void {
    if (this.#isRecovering && !send.keepsPlace) return send.leaveSendQueue()
    this.#mayHaveSingles ||= !send.isBulk
    this.#waiting.push(send)
    // What the sends lack is fetched for all at once, and not for each when it is first.
    if (this.#state === 'flowing' && this.#waiting.first !== send) send.prepare()
    this.advance()
  }

  /** Takes back a send whose attempt has failed, and holds the later ones until it is stored. */
  takeBack(send: QueuedSend, error: RocketMQError, pauses: boolean): void {
    if (this.#flight.isOvertaken(send.serial)) send.isOvertaken = true
    const wasFlowing = this.#state === 'flowing'
    // That only follows from the failure of an earlier send, which says more.
    if (wasFlowing || !hasCause(error, 'outOfSequence')) this.cause = error
    if (pauses) {
      if (this.outage === undefined) this.outageSinceMs = timers.now()
      this.outage = error
      this.#state = 'paused'
      this.#retryTimer.whenFired(this.#probe)
    } else if (this.#state !== 'paused') {
      this.#state = 'probing'
      // The broker has responded, and a quota may slow the send queue for any time.
      if (isOverRate(error)) this.outage = undefined
    }
    this.#mayHaveSingles ||= !send.isBulk
    this.#waiting.push(send)
    // They wait for the broker now, and have to fail with the others if it stays away.
    this.#turns.returnAll()
    if (wasFlowing) this.#dismissOthers()
    this.advance()
  }

  /** An attempt that keeps its place is no longer in flight. */
  attemptEnded(serial: number, isStored: boolean): void {
    const key = this.#flight.remove(serial, isStored)
    if (isStored && this.#state !== 'flowing') {
      this.#state = 'resuming'
      this.outage = undefined
      this.resumedAtMs = timers.now()
      this.#overtake(serial, key)
    }
    const hadTurn = this.#turns.attemptEnded(serial)
    if (this.#flight.isEmpty) this.sequence.restart()
    if (this.#flight.isEmpty || hadTurn) this.advance()
  }

  /** A send has succeeded or failed for good. */
  ended(send: QueuedSend): void {
    this.#turns.ended(send)
    this.advance()
  }

  /** Fails the sends that wait for an unavailable broker. */
  stopWaiting(): void {
    const { outage } = this
    if (outage === undefined) return
    for (const send of this.#takeAll()) send.giveUp(outage)
  }

  /** Lets the first sends go. They may end at once and call this again, so it is a loop. */
  advance(): void {
    if (this.#isAdvancing) return
    this.#isAdvancing = true
    for (let send; (send = this.#next()) !== undefined;) {
      if (this.#turns.holds(send)) continue
      const joined = this.#turns.take(send)
      // A list that has the turns of all its keys overtakes no send with one of those.
      const key = send.key === ANY_KEY && send.needsTurn ? undefined : send.key
      if (send.keepsPlace) this.#flight.add(send.serial, key, send.address)
      send.dispatch(this.#state === 'probing', joined)
    }
    this.#isAdvancing = false
  }

  /** Sends that may go to any queue do not wait for repeated ones, which can take long under a quota. */
  get #isRecovering(): boolean {
    return this.#state !== 'flowing' || this.#waiting.first?.isRepeated === true
  }

  /** Removes the first send if it may go. */
  #next(): QueuedSend | undefined {
    const send = this.#first()
    if (this.#state !== 'flowing') {
      if (!this.#flight.isEmpty) return undefined
      if (this.#state === 'resuming' || send === undefined) this.#flow()
      if (this.#state === 'paused') return undefined
    }
    if (send === undefined) return undefined
    if (this.#mayGo(send)) return this.#waiting.shift()
    return send.isBulk && send.isRepeated && this.#mayHaveSingles ? this.#nextSingle() : undefined
  }

  #mayGo(send: QueuedSend): boolean {
    return send.prepare() && (!send.keepsPlace || this.#mayUse(send.address))
  }

  /**
   * Removes the first single send if it may go. It has a deadline, so of the bulk sends that are being repeated, which
   * can take minutes under a quota, it waits only for those with its key.
   */
  #nextSingle(): QueuedSend | undefined {
    const waiting = this.#waiting.items.filter(send => !send.isEnded)
    let first: QueuedSend | undefined
    for (const send of waiting) if (!send.isBulk && send.serial < (first?.serial ?? Infinity)) first = send
    this.#mayHaveSingles = first !== undefined
    if (first === undefined) return undefined
    const { serial, key } = first
    if (waiting.some(send => send.serial < serial && sharesKey(send.key, key)) || !this.#mayGo(first)) return undefined
    for (const send of this.#takeAll()) if (send !== first) this.#waiting.push(send)
    return first
  }

  #first(): QueuedSend | undefined {
    while (this.#waiting.first?.isEnded === true) this.#waiting.shift()
    return this.#waiting.first
  }

  /** A send to a new master would overtake those that are still in flight to the former one, and will be repeated. */
  #mayUse(address: string | undefined): boolean {
    return this.#flight.isEmpty || address === this.#flight.address
  }

  #overtake(serial: number, key: string | undefined): void {
    if ((this.#waiting.first?.serial ?? Infinity) > serial) return
    for (const earlier of this.#waiting.items) {
      if (earlier.serial < serial && sharesKey(earlier.key, key)) earlier.isOvertaken = true
    }
  }

  #flow(): void {
    this.#state = 'flowing'
    this.cause = this.outage = undefined
  }

  readonly #probe = (): void => {
    if (this.#state !== 'paused') return
    this.#state = 'probing'
    this.advance()
  }

  /** Sends that may go to any broker do not wait for this one. */
  #dismissOthers(): void {
    const all = this.#takeAll()
    for (const send of all) if (send.keepsPlace) this.#waiting.push(send)
    for (const send of all) if (!send.keepsPlace) send.leaveSendQueue()
  }

  #takeAll(): QueuedSend[] {
    const all = []
    while (this.#first() !== undefined) all.push(this.#waiting.shift()!)
    return all
  }
}

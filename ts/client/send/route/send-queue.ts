import { type RocketMQError, hasCause, isOverRate } from '../../../errors.js'
import { Heap } from '../../../heap.js'
import { invariant } from '../../../invariants.js'
import { timers } from '../../../timers.js'
import type { Features } from '../../broker-features.js'
import type { Outage } from '../flow/bulk.js'
import type { RetryTimer } from '../flow/clock.js'
import { type SendContent, sharesKey } from '../model/content.js'
import type { SendPlan } from '../model/plan.js'
import { KeyTurns } from './turns.js'

/** A send with state of its own, as its send queue sees it. */
export interface QueuedSend {
  /** Its position in the order of the calls. */
  readonly serial: number
  readonly isEnded: boolean
  /**
   * Whether it stays in this send queue through failures. Other sends are retried elsewhere, and only wait for their
   * turn here.
   */
  readonly keepsPlace: boolean
  readonly plan: SendPlan
  readonly content: SendContent
  /** Whether it was attempted before. */
  readonly isRepeated: boolean
  /** Where it would go now, if that is known. */
  readonly address: string | undefined
  /**
   * Returns whether the send can be dispatched. Otherwise it fetches what it lacks, and then calls
   * {@link SendQueue.advance}.
   */
  prepare(): boolean
  /**
   * Starts an attempt, because the turn of the send has come. If it keeps its place, it is in flight until
   * {@link SendQueue.attemptEnded}.
   */
  dispatch(isProbe: boolean): void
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
 * their own compression, for earlier sends, for the window or a quota, or for the broker. On other brokers, an attempt
 * that it has let go may still wait for the earlier ones of its key ({@link KeyTurns}). A failure recalls those.
 *
 * Sends that have no queue yet wait in a send queue of their topic, by the same rules.
 */
export class SendQueue implements Outage {
  /** Why the send queue does not flow. */
  cause: RocketMQError | undefined = undefined
  /** The same, while its sends wait for the broker to come back. */
  outage: RocketMQError | undefined = undefined
  outageSinceMs = 0
  resumedAtMs = -Infinity
  readonly sequence: Sequence
  /** The requests of each key, on a broker that checks no order. */
  readonly turns = new KeyTurns(() => this.#recall())
  readonly #retryTimer: RetryTimer
  #state: State = 'flowing'
  /** Those that end while they wait stay in here until they are first. */
  readonly #waiting = new Heap<QueuedSend>((a, b) => a.serial < b.serial)
  /** The number of attempts in flight that keep their place, and where those went. */
  #inFlight = 0
  #address: string | undefined = undefined
  /** False while only bulk sends wait, which saves a search. */
  #mayHaveSingles = false
  #isAdvancing = false

  constructor(retryTimer: RetryTimer, firstNumber: number) {
    this.sequence = new Sequence(firstNumber)
    this.#retryTimer = retryTimer
  }

  get isIdle(): boolean {
    return this.#inFlight === 0 && this.#first() === undefined && this.turns.isEmpty
  }

  get hasAttemptInFlight(): boolean {
    return this.#inFlight > 0
  }

  /** Whether a send that has left is being repeated, or may still have to be. */
  get mayRepeat(): boolean {
    return this.#inFlight > 0 || this.#isRecovering()
  }

  /** Whether a new send may leave without entering the send queue. */
  lets(address: string, keepsPlace: boolean): boolean {
    if (this.#state !== 'flowing') return !keepsPlace
    if (this.#waiting.items.length > 0) return !keepsPlace && this.#isRecovering()
    if (this.#isAdvancing) return false
    return !keepsPlace || this.#mayUse(address)
  }

  /**
   * A send that keeps its place has left without entering the send queue. It is in flight until {@link attemptEnded}.
   */
  attemptBegan(address: string | undefined): void {
    this.#inFlight++
    this.#address = address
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
    if (this.#isRecovering() && !send.keepsPlace) return send.leaveSendQueue()
    this.#mayHaveSingles ||= !isBulk(send)
    this.#waiting.push(send)
    // What the sends lack is fetched for all at once, and not for each when it is first.
    if (this.#state === 'flowing' && this.#waiting.first !== send) send.prepare()
    this.advance()
  }

  /** Takes back a send whose attempt has failed, and holds the later ones until it is stored. */
  takeBack(send: QueuedSend, error: RocketMQError, pauses: boolean): void {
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
    this.#mayHaveSingles ||= !isBulk(send)
    this.#waiting.push(send)
    this.#recall()
    if (wasFlowing) this.#dismissOthers()
    this.advance()
  }

  /** An attempt that keeps its place is no longer in flight. */
  attemptEnded(isStored: boolean): void {
    invariant(this.#inFlight > 0, 'a send queue counts each attempt that ends')
    this.#inFlight--
    if (isStored && this.#state !== 'flowing') {
      this.#state = 'resuming'
      this.outage = undefined
      this.resumedAtMs = timers.now()
    }
    if (this.#inFlight > 0) return
    this.sequence.restart()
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
      if (send.keepsPlace) this.attemptBegan(send.address)
      send.dispatch(this.#state === 'probing')
    }
    this.#isAdvancing = false
  }

  /** Sends that may go to any queue do not wait for repeated ones, which can take long under a quota. */
  #isRecovering(): boolean {
    return this.#state !== 'flowing' || this.#waiting.first?.isRepeated === true
  }

  /** Removes the first send if it may go. */
  #next(): QueuedSend | undefined {
    const send = this.#first()
    if (this.#state !== 'flowing') {
      if (this.#inFlight > 0) return undefined
      if (this.#state === 'resuming' || send === undefined) this.#flow()
      if (this.#state === 'paused') return undefined
    }
    if (send === undefined) return undefined
    if (this.#mayGo(send)) return this.#waiting.shift()
    return isBulk(send) && send.isRepeated && this.#mayHaveSingles ? this.#nextSingle() : undefined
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
    for (const send of waiting) if (!isBulk(send) && send.serial < (first?.serial ?? Infinity)) first = send
    this.#mayHaveSingles = first !== undefined
    if (first === undefined) return undefined
    const { serial, content } = first
    const isBehindKey = waiting.some(send => send.serial < serial && sharesKey(send.content, content))
    if (isBehindKey || !this.#mayGo(first)) return undefined
    for (const send of this.#takeAll()) if (send !== first) this.#waiting.push(send)
    return first
  }

  #first(): QueuedSend | undefined {
    while (this.#waiting.first?.isEnded === true) this.#waiting.shift()
    return this.#waiting.first
  }

  /** A send to a new master would overtake those that are still in flight to the former one, and will be repeated. */
  #mayUse(address: string | undefined): boolean {
    return this.#inFlight === 0 || address === this.#address
  }

  /** Takes back the attempts that wait for their keys. None goes again before all are back, in their order. */
  #recall(): void {
    const recalled = this.turns.takeWaiting()
    if (recalled.length === 0) return
    const isBlocked = this.block()
    for (const { holder } of recalled) holder.recall!()
    if (isBlocked) this.unblock()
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

function isBulk({ plan }: QueuedSend): boolean {
  return plan.bulk !== undefined
}

/** The bits of the field `series` (`crates/codec/src/message/sends.rs`). */
const IS_SEQUENCE = 1 << 31
const FOLLOWS = 1 << 30
const NUMBER_MASK = FOLLOWS - 1

/**
 * Numbers the attempts of a send queue. Our broker stores one only if it has stored no later number, and one that
 * follows another in flight only if it has stored that one.
 */
export class Sequence {
  #number: number
  #follows = false

  constructor(firstNumber: number) {
    this.#number = firstNumber
  }

  /** The number of the next attempt. */
  get number(): number {
    return this.#number
  }

  /** The field for the next attempt. Only our broker reads it. */
  next(broker: Features | undefined): number {
    return broker?.isOwn === false ? 0 : IS_SEQUENCE | (this.#follows ? FOLLOWS : 0) | this.#number
  }

  /** A request has taken the number. */
  advance(): void {
    this.#number = (this.#number + 1) & NUMBER_MASK
    this.#follows = true
  }

  /** No attempt is in flight, so the next depends on none. */
  restart(): void {
    this.#follows = false
  }
}

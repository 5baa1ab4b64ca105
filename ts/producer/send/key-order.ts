import type { RocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { timers } from '../../timers.js'
import type { HeldSend } from './lines.js'

/** How often all held sends are tried together while the first ones run out of time. */
const BURST_INTERVAL_MS = 1_000

/** `waiting` is between two attempts, and the send continues by itself; a `held` one is continued by its lane. */
type Stage = 'waiting' | 'held' | 'inFlight' | 'ended'

/**
 * Keeps the sends with ordering keys or lite topics in call order while a broker fails over, from their first attempt to their end.
 *
 * The sends to a queue share one connection, and a master stores them in that order, so normally all are in flight together. Once one
 * has to be repeated, or the master has another address, the later ones are held. When none is in flight any more, the first is tried
 * alone, and the others follow when it is stored.
 */
export class KeyOrder {
  /** By queue; only those with unfinished sends. */
  readonly #lanes = new Map<string, Lane>()
  readonly #canFailOver: (mq: MessageQueue) => boolean

  constructor(canFailOver: (mq: MessageQueue) => boolean) {
    this.#canFailOver = canFailOver
  }

  /**
   * Returns undefined for a queue whose broker has no other replica.
   *
   * @param orderingKey undefined for a batch, which may have several
   */
  enter(mq: MessageQueue, send: HeldSend, orderingKey: string | undefined): Place | undefined {
    let lane = this.#lanes.get(mq.key)
    if (lane === undefined && this.#canFailOver(mq)) this.#lanes.set(mq.key, (lane = new Lane(this.#lanes, mq.key)))
    return lane?.add(new Place(lane, send, orderingKey))
  }
}

/** A send in the lane of its queue. */
export class Place {
  stage: Stage = 'waiting'
  /** Whether a later send with its key has been stored. Another attempt could then put it behind that one. */
  isOvertaken = false
  previous: Place | undefined = undefined
  next: Place | undefined = undefined

  constructor(
    readonly lane: Lane,
    readonly send: HeldSend,
    readonly orderingKey: string | undefined
  ) {}
}

/** The unfinished sends to one queue, as a linked list in call order. */
class Lane {
  /** Why the sends are held, if an attempt has failed. */
  cause: RocketMQError | undefined = undefined
  readonly #lanes: Map<string, Lane>
  readonly #queueKey: string
  #first: Place | undefined
  #last: Place | undefined
  #inFlight = 0
  /** Where the sends in flight went. */
  #address: string | undefined
  #isHolding = false
  /** Whether all held sends may go when none is in flight, instead of the first alone. */
  #mayBurst = false
  #burstMs = -Infinity
  #isAdvancing = false

  constructor(lanes: Map<string, Lane>, queueKey: string) {
    this.#lanes = lanes
    this.#queueKey = queueKey
  }

  add(place: Place): Place {
    let previous = this.#last
    while (previous !== undefined && previous.send.serial > place.send.serial) previous = previous.previous
    const next = previous === undefined ? this.#first : previous.next
    this.#link(previous, place)
    this.#link(place, next)
    return place
  }

  /** Returns whether an attempt may start now. Otherwise the send is held. @param address of the master, if it is known */
  admit(place: Place, address: string | undefined): boolean {
    if (address === undefined || (this.#inFlight > 0 && address !== this.#address)) this.#hold()
    if (this.#isHolding && (this.#inFlight > 0 || place !== this.#first)) {
      this.#move(place, 'held')
      return false
    }
    this.#address = address
    this.#move(place, 'inFlight')
    return true
  }

  /** An attempt has failed, and another has to follow. Returns whether the send arranges that itself; otherwise it is held. */
  failed(place: Place, error: RocketMQError): boolean {
    const isFirst = place === this.#first
    this.cause = error
    this.#hold()
    this.#move(place, isFirst ? 'waiting' : 'held')
    this.#advance()
    return isFirst
  }

  /** Removes a send that has succeeded or failed for good. */
  ended(place: Place, isStored: boolean): void {
    if (isStored) this.#overtake(place)
    this.#move(place, 'ended')
    this.#link(place.previous, place.next)
    if (this.#first === undefined) this.#lanes.delete(this.#queueKey)
    if (!this.#isHolding) return
    // After a long outage the first is always about to time out, and alone it would never find that the broker is back.
    if (isStored || timers.now() - this.#burstMs >= BURST_INTERVAL_MS) this.#mayBurst = true
    this.#advance()
  }

  #overtake({ previous, orderingKey }: Place): void {
    for (let earlier = previous; earlier !== undefined; earlier = earlier.previous) {
      const key = earlier.orderingKey
      earlier.isOvertaken ||= key === orderingKey || key === undefined || orderingKey === undefined
    }
  }

  #hold(): void {
    this.#isHolding = true
    this.#mayBurst = false
  }

  /** Continues held sends. Those may end at once and call this again, so it is a loop. */
  #advance(): void {
    if (this.#isAdvancing) return
    this.#isAdvancing = true
    while (this.#isHolding && this.#inFlight === 0 && this.#first?.stage === 'held') {
      if (this.#mayBurst) this.#burst()
      else this.#resume(this.#first)
    }
    this.#isAdvancing = false
  }

  #burst(): void {
    this.#isHolding = false
    this.#burstMs = timers.now()
    this.cause = undefined
    for (let place = this.#first; place !== undefined && !this.#isHolding; place = place.next) {
      if (place.stage === 'held') this.#resume(place)
    }
  }

  #resume(place: Place): void {
    place.stage = 'waiting'
    place.send.go()
  }

  #move(place: Place, stage: Stage): void {
    this.#inFlight += Number(stage === 'inFlight') - Number(place.stage === 'inFlight')
    place.stage = stage
  }

  #link(previous: Place | undefined, next: Place | undefined): void {
    if (previous === undefined) this.#first = next
    else previous.next = next
    if (next === undefined) this.#last = previous
    else next.previous = previous
  }
}

import type { MessageExt } from '../../message/message-ext.js'
import { timers } from '../../timers.js'
import { PoppedMessages } from '../pop/popped-messages.js'
import type { Batch } from './batch.js'
import { OVERRUN_MS } from './turn-size.js'

/** For how long a lite topic may wait in the member during one turn, in all. Longer waits are the broker's. */
const MAX_OWN_WAIT_MS = 1_000
/** For how long a turn with waits may last, with its calls. Waits of 0 ms would otherwise never end it. */
const MAX_TURN_MS = 2 * MAX_OWN_WAIT_MS

/** One turn of a lite topic: its unfinished messages, and the time that it has used. */
export class HeldName extends PoppedMessages {
  readonly messages = new Set<MessageExt>()
  /**
   * The inflated size of all messages that it was given. They share their memory, so it is free only after the last.
   */
  bytes = 0
  /** Whether each call has to wait until the message before is acknowledged. */
  awaitsAcks = false
  /** How many of its messages are finished. */
  finished = 0
  /** Whether the broker takes the rest of the turn back in one request, and keeps its wait, attempts and failure. */
  #canHandBack = false
  #isLimited = false
  #calls = 0
  #firstCallMs: number | undefined
  #waitedMs = 0
  /** For how long the broker is to keep the lite topic closed after it is dropped. */
  #brokerWaitMs = 0

  /** The time since its first call began, in milliseconds. */
  get spentMs(): number {
    return this.#firstCallMs === undefined ? 0 : timers.now() - this.#firstCallMs
  }

  get hasStarted(): boolean {
    return this.#firstCallMs !== undefined
  }

  /**
   * Whether the member may choose to end the turn early. Otherwise that could cost an attempt, as on Apache's broker,
   * or lose the failure.
   */
  get canHandBack(): boolean {
    return this.#canHandBack
  }

  /**
   * Whether its remaining messages should go back to the broker, so that other lite topics get the worker. Idle workers
   * make no difference: the member cannot see whether the group's `maxInFlight` keeps others waiting at the broker.
   */
  get hasOverrun(): boolean {
    return this.#canHandBack && this.spentMs > OVERRUN_MS
  }

  /** Whether the turn may go on after a wait in the member. */
  get mayResume(): boolean {
    return this.spentMs <= MAX_TURN_MS
  }

  /** Adds the `wanted` messages of a batch. */
  add({ isSuspect, takesTurns, isLimited }: Batch, wanted: readonly MessageExt[]): void {
    // A lite topic that has moved may have a batch of each broker here, and one request returns only one of them.
    this.#canHandBack = takesTurns && this.messages.size === 0
    this.#isLimited = isLimited
    this.awaitsAcks ||= isSuspect
    for (const message of wanted) this.messages.add(message)
  }

  /**
   * Notes that its first message has to wait. The broker does all waits of a group with limits, because a lite topic
   * that waits here would count as in flight, and its retry would not count toward the rate.
   *
   * @returns who does the wait. The broker's begins with {@link drop}
   */
  planWait(ms: number): 'member' | 'broker' {
    this.#waitedMs += ms
    const isForBroker = this.dropped || this.#isLimited || this.#waitedMs > MAX_OWN_WAIT_MS
    if (!this.#canHandBack || !isForBroker) return 'member'
    this.#brokerWaitMs = Math.ceil(ms)
    return 'broker'
  }

  /** Returns the messages to the broker, once a running listener call has ended. */
  drop(): void {
    this.dropped = true
    if (this.#calls > 0) return
    if (this.#canHandBack) this.#handBack()
    else this.leases.release(this.messages)
  }

  override remove(messages: readonly MessageExt[]): number {
    for (const message of messages) this.messages.delete(message)
    this.finished += messages.length
    return super.remove(messages)
  }

  override began(): void {
    this.#firstCallMs ??= timers.now()
    this.#calls++
  }

  override ended(): void {
    this.#calls--
    if (this.dropped) this.drop()
  }

  /** The request for the first message also returns the later ones, whose leases therefore only end. */
  #handBack(): void {
    const [first, ...later] = [...this.messages].filter(message => this.leases.holds(message))
    if (first === undefined) return
    for (const message of later) this.leases.handOut(message, 0)
    const usedAttempts = first.reconsumeTimes
    const failure = usedAttempts > 0 ? first.failure : undefined
    this.leases.release([first], { invisibleTimeMs: this.#brokerWaitMs, handsBack: true, usedAttempts, failure })
  }
}

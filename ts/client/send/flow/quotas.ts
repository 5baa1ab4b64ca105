import type { RemotingCommand } from '../../../remoting/types.js'
import { timers } from '../../../timers.js'
import { IdleMap } from '../../idle-map.js'
import { Gate } from './window.js'

/** An allowance grows with a shorter wait and shrinks with a longer one, so the broker has room for single sends. */
const STEADY_WAIT_MS = 500
/** One that has grown to this size is lifted, as after a raised quota. */
const MAX_ALLOWANCE = 1_024

/** How many bulk sends a topic may have in flight after a refusal. With a whole window, most would be refused again. */
export class Allowance {
  readonly gate = new Gate(() => this.inFlight < this.sends)
  sends = 1
  inFlight = 0
}

/** What the quotas of one broker have asked of a producer. */
export class QuotaWaits {
  /** False until a quota has asked for anything, so that sends need not look at the rest. */
  isInUse = false
  /** 0 while there is no wait, so that sends need not read the clock. */
  #userUntilMs = 0
  readonly #topicsUntilMs = new IdleMap<number>()
  readonly #allowances = new IdleMap<Allowance>({ keeps: ({ inFlight }) => inFlight > 0 })

  /** Takes the waits of a response. Each is 0 if there is none. */
  note(topic: string, userWaitMs: number, topicWaitMs: number): void {
    if (userWaitMs > 0 || topicWaitMs > 0) this.isInUse = true
    if (userWaitMs > 0) this.#userUntilMs = timers.now() + userWaitMs
    if (topicWaitMs > 0) this.#topicsUntilMs.set(topic, timers.now() + topicWaitMs)
  }

  noteResponse(topic: string, { extFields }: RemotingCommand): void {
    this.note(topic, Number(extFields['userWaitMs'] ?? 0), Number(extFields['topicWaitMs'] ?? 0))
  }

  /** How long a send to this topic still has to wait. */
  waitMs(topic: string): number {
    if (this.#userUntilMs === 0 && this.#topicsUntilMs.size === 0) return 0
    const untilMs = Math.max(this.#userUntilMs, this.#topicsUntilMs.get(topic) ?? 0)
    if (untilMs === 0) return 0
    const waitMs = untilMs - timers.now()
    if (waitMs > 0) return waitMs
    this.#userUntilMs = 0
    this.#topicsUntilMs.delete(topic)
    return 0
  }

  allowanceOf(topic: string): Allowance | undefined {
    return this.#allowances.size === 0 ? undefined : this.#allowances.get(topic)
  }

  /** A rate has refused a bulk send. */
  refused(topic: string): void {
    this.isInUse = true
    const allowance = this.#allowances.get(topic)
    if (allowance === undefined) this.#allowances.set(topic, new Allowance())
    else allowance.sends = 1
  }

  /** An attempt that counts in an allowance has ended. */
  release(topic: string, allowance: Allowance, isStored: boolean): void {
    allowance.inFlight--
    allowance.gate.check()
    if (!isStored) return
    if (this.waitMs(topic) >= STEADY_WAIT_MS) allowance.sends = Math.max(1, allowance.sends - 1)
    else if (++allowance.sends === MAX_ALLOWANCE) this.#allowances.delete(topic)
  }
}

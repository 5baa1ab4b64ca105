import { asRocketMQError } from '../../../../errors.js'
import { SOON, timers } from '../../../../timers.js'
import { MESSAGE_OVERHEAD_BYTES } from '../../flow/back-pressure.js'
import { HoldClock } from '../../flow/clock.js'
import { type Keys, toKeep, turnKeysOf } from '../../model/content.js'
import { Turn, type TurnHolder } from '../../route/turns.js'
import type { Attempt, AttemptEnd, AttemptOwner, Link, Target } from '../transport.js'
import type { ListSupport } from './support.js'

/** A compressed send is overdue once it has waited for this share of its timeout. */
const OVERDUE_SHARE = 1 / 3

/**
 * Whether an attempt with a compressed body has waited so long for its key that it cannot wait for a turn of its own.
 * A broker gives all messages the sysFlag of their list, so such bodies can share one. Apache's clients never send such
 * a list, so it is made only for these attempts.
 */
export function isOverdue({ context, master }: Link, { content, plan, ageMs }: Attempt, laterMs = 0): boolean {
  if (content.sysFlag === 0 || !content.mayCombine || !master.mayReorder) return false
  const timeoutMs = plan.timeoutMs ?? context.settings.sendMsgTimeout
  return turnKeysOf(content) !== undefined && ageMs + laterMs > timeoutMs * OVERDUE_SHARE
}

/** What a single attempt needs of its transport. */
export interface SingleHost {
  readonly link: Link
  readonly support: ListSupport
  /** Lets an attempt leave outside any list. */
  appendSingle(attempt: Attempt): void
  finished(): void
}

/**
 * An attempt outside any list whose end the transport has to see: it takes a turn among the requests of its keys, or a
 * list was refused with it. It stands between the attempt and its owner.
 */
export class Single implements AttemptOwner, TurnHolder {
  readonly #host: SingleHost
  readonly #attempt: Attempt
  readonly #owner: AttemptOwner
  readonly #address: string
  readonly #turn = new Turn(this)
  /** Set while it waits for its turn. `sinceMs` is by its clock, and `realSinceMs` also counts a blocked event loop. */
  #hold: { readonly clock: HoldClock; readonly sinceMs: number; readonly realSinceMs: number } | undefined = undefined

  constructor(host: SingleHost, attempt: Attempt) {
    const { link } = host
    this.#host = host
    this.#attempt = attempt
    this.#address = link.master.address!
    attempt.content = toKeep(attempt.content)
    this.#owner = attempt.owner ?? link.context.adopt(attempt, this.#address, link.admit(attempt, this.#address), false)
    attempt.owner = this
  }

  get isEnded(): boolean {
    return this.#owner.isEnded
  }

  /** Compressed bodies go one at a time, so on a long link a burst with one key would time out. */
  get mayGo(): boolean {
    const { link } = this.#host
    const attempt = this.#attempt
    const becomesOverdue = !isOverdue(link, attempt) && isOverdue(link, attempt, timers.now() - this.#hold!.realSinceMs)
    return !becomesOverdue && attempt.plan.bulk?.failure === undefined && link.stillTakes(this.#address)
  }

  /** @param keys the keys whose turn it needs, if it needs any */
  begin(keys: Keys | undefined): void {
    const { target, plan, content, timeoutMs } = this.#attempt
    if (keys !== undefined) target.queue.turns.add(this.#turn, keys)
    if (this.#turn.blockers === 0) return this.#leave()
    const clock = new HoldClock(this.#host.link.context.retryTimer)
    clock.hold()
    this.#hold = { clock, sinceMs: clock.nowMs, realSinceMs: timers.now() }
    if (!this.#isPatient()) clock.alarm(clock.nowMs + timeoutMs, this)
    // The source of a bulk waits once too much of it has not left.
    plan.bulk?.countUnsent(1, content.bodyBytes + MESSAGE_OVERHEAD_BYTES)
  }

  go(): void {
    const { link } = this.#host
    const attempt = this.#attempt
    const waitedMs = this.#endHold()
    if (!this.#isPatient()) attempt.timeoutMs -= waitedMs
    attempt.requestMs = Math.min(attempt.requestMs, attempt.timeoutMs)
    const retryAgeMs = attempt.unusualFields?.retryAgeMs
    if (retryAgeMs !== undefined)
      attempt.unusualFields = { ...attempt.unusualFields, retryAgeMs: retryAgeMs + waitedMs }
    const isDropped = attempt.plan.mode === 'oneway' && link.isSilentAtShutdown(attempt.timeoutMs)
    if (this.isEnded || isDropped || attempt.timeoutMs <= 0) return this.onEnd({ kind: 'expired' })
    this.#leave()
    // It has only waited for the requests from before its broker was known to keep the order.
    if (!link.master.mayReorder) attempt.target.queue.turns.end(this.#turn)
  }

  recall(): void {
    this.#endHold()
    this.onEnd({ kind: 'recalled' })
  }

  onAlarm(): void {
    if (this.#hold === undefined) return
    const { clock, sinceMs } = this.#hold
    const dueMs = sinceMs + this.#attempt.timeoutMs
    if (clock.nowMs < dueMs) return clock.alarm(dueMs, this)
    this.#endHold()
    this.onEnd({ kind: 'expired' })
  }

  onLeft(target: Target, bornTimestampMs: number): void {
    this.#owner.onLeft(target, bornTimestampMs)
  }

  /** A send that is repeated recalls the later ones of its keys, so the turn ends last. */
  onEnd(end: AttemptEnd): void {
    this.#host.support.noteEndAlone(this.#owner, end)
    this.#owner.onEnd(end)
    this.#attempt.target.queue.turns.end(this.#turn)
    this.#host.finished()
  }

  handleAbort(): void {
    this.#owner.handleAbort()
  }

  /** Whether its time begins only when it leaves. */
  #isPatient(): boolean {
    const { bulk, mode } = this.#attempt.plan
    return bulk !== undefined || mode === 'oneway'
  }

  /** Returns how long it has waited. */
  #endHold(): number {
    const { clock, sinceMs } = this.#hold!
    const { plan, content } = this.#attempt
    this.#hold = undefined
    clock.stop()
    plan.bulk?.countUnsent(-1, content.bodyBytes + MESSAGE_OVERHEAD_BYTES)
    return clock.nowMs - sinceMs
  }

  #leave(): void {
    this.#attempt.master = this.#host.link.master
    try {
      this.#host.appendSingle(this.#attempt)
    } catch (error) {
      // Later, because no callback is called inside `send()`.
      void SOON.then(() => this.onEnd({ kind: 'final', error: asRocketMQError(error), outcome: 'notSent' }))
    }
  }
}

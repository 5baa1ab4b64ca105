import { timers } from '../../timers.js'
import { MESSAGE_OVERHEAD_BYTES } from './back-pressure.js'
import type { BrokerBatcher } from './broker-batcher.js'
import type { Bulk } from './bulk.js'
import type { SendContent } from './content.js'
import type { Deadline } from './deadline.js'
import type { Gate } from './gate.js'
import type { Allowance, QuotaWaits } from './quota-waits.js'
import type { Wait, WaitLimit } from './waits.js'
import type { Window } from './window.js'

/** Of a send's time, for the waits with the limit `mostOfTimeout`. */
const WAIT_SHARE = 2 / 3

/** Carries out the waits that set the pace of one send: for a quota, a first response or its connection's window. */
export class Admission {
  /** The one that it has last asked for. */
  window: Window | undefined = undefined
  readonly #topic: string
  readonly #bulk: Bulk | undefined
  readonly #deadline: Deadline
  readonly #wake: () => void
  /** What its bulk counts for it until the first attempt. */
  #unsentBytes = 0
  /** How much of its time had passed when its last attempt ended. */
  #spentBeforeMs = 0
  #blockedAtMs: number | undefined
  #gate: Gate | undefined
  #timer: NodeJS.Timeout | undefined
  #counted: { readonly quotas: QuotaWaits; readonly allowance: Allowance } | undefined

  /** @param wake is called when it should ask again */
  constructor(topic: string, bulk: Bulk | undefined, deadline: Deadline, wake: () => void) {
    this.#topic = topic
    this.#bulk = bulk
    this.#deadline = deadline
    this.#wake = wake
  }

  /** The send could not leave during its call. */
  begin({ bodyBytes }: SendContent): void {
    this.#unsentBytes = bodyBytes + MESSAGE_OVERHEAD_BYTES
    this.#bulk?.countUnsent(1, this.#unsentBytes)
  }

  /** Returns whether it may go on now, as it may with a wait of another kind. Otherwise it is woken. */
  ask(wait: Wait | undefined, limit: WaitLimit | undefined, batcher: BrokerBatcher, content: SendContent): boolean {
    this.window = batcher.master.window
    if (this.#bulk !== undefined) this.#bulk.window = this.window
    const quotaMs = wait === 'quota' ? batcher.quotas.waitMs(this.#topic) : 0
    const gate = this.#gateOf(wait, batcher, content)
    const wantedMs = gate === undefined ? quotaMs : Infinity
    const waitMs = limit === 'mostOfTimeout' ? Math.min(wantedMs, this.#longestWaitMs) : wantedMs
    this.#waitAt(waitMs > 0 ? gate : undefined)
    if (waitMs <= 0) return true
    if (waitMs < Infinity) this.#timer ??= timers.setTimeout(() => this.#waited(), waitMs)
    if (this.#blockedAtMs === undefined) this.#bulk?.countBlocked(1)
    this.#blockedAtMs ??= timers.now()
    return false
  }

  attemptBegan(quotas: QuotaWaits): void {
    this.stopWaiting()
    const allowance = this.#bulk && quotas.allowanceOf(this.#topic)
    if (allowance === undefined) return
    allowance.inFlight++
    this.#counted = { quotas, allowance }
  }

  attemptEnded(isStored: boolean): void {
    if (!isStored) this.#spentBeforeMs = this.#deadline.spentMs
    this.#counted?.quotas.release(this.#topic, this.#counted.allowance, isStored)
    this.#counted = undefined
  }

  stopWaiting(): void {
    this.#waitAt(undefined)
    timers.clearTimeout(this.#timer)
    if (this.#blockedAtMs !== undefined) this.#bulk?.countBlocked(-1)
    if (this.#unsentBytes > 0) this.#bulk?.countUnsent(-1, this.#unsentBytes)
    this.#timer = this.#blockedAtMs = undefined
    this.#unsentBytes = 0
  }

  get #longestWaitMs(): number {
    const { timeoutMs, leftMs } = this.#deadline
    return Math.ceil(leftMs - (timeoutMs - this.#spentBeforeMs) * (1 - WAIT_SHARE))
  }

  #gateOf(
    wait: Wait | undefined,
    { master, quotas, listSupport }: BrokerBatcher,
    content: SendContent
  ): Gate | undefined {
    if (wait === 'firstResponse') return listSupport.closedGate(content)
    if (wait === 'allowance') return quotas.allowanceOf(this.#topic)!.gate
    return wait === 'window' && !this.#isStalled(master.window) ? master.window.gate : undefined
  }

  /**
   * A window that has not moved for a whole timeout says nothing about the link. Bulk sends that have waited so long
   * leave, and fail together if the broker is gone. One-way sends queue in the connection, up to back-pressure.
   */
  #isStalled({ movedAtMs }: Window): boolean {
    const sinceMs = this.#bulk === undefined ? movedAtMs : Math.max(movedAtMs, this.#blockedAtMs ?? Infinity)
    return timers.now() - sinceMs >= this.#deadline.timeoutMs
  }

  #waitAt(gate: Gate | undefined): void {
    if (gate !== this.#gate) {
      this.#gate?.forget(this.#wake)
      // It was set for the wait that ends here.
      timers.clearTimeout(this.#timer)
      this.#timer = undefined
    }
    this.#gate = gate
    gate?.wait(this.#wake)
  }

  #waited(): void {
    this.#timer = undefined
    this.#wake()
  }
}

import { timers } from '../../timers.js'
import { MESSAGE_OVERHEAD_BYTES } from './back-pressure.js'
import type { Bulk } from './bulk.js'
import type { Deadline } from './deadline.js'
import type { Gate } from './gate.js'
import type { Allowance, QuotaWaits } from './quota-waits.js'
import type { SendMode } from './retries.js'
import type { SendContent } from './types.js'
import type { Window } from './window.js'

/**
 * A single send waits for a quota or a busy broker for at most this share of its time. Then it leaves, and the broker
 * decides.
 */
const WAIT_SHARE = 2 / 3

/** Whether a new send may leave without an {@link Admission}. */
export function isAdmitted(
  window: Window,
  quotas: QuotaWaits,
  topic: string,
  mode: SendMode,
  isBulk: boolean
): boolean {
  if (obeys(window, mode, isBulk) && !window.gate.isOpen) return false
  if (mode === 'oneway') return true
  return quotas.waitMs(topic) === 0 && (!isBulk || quotas.allowanceOf(topic) === undefined)
}

function obeys(window: Window, mode: SendMode, isBulk: boolean): boolean {
  return isBulk || mode === 'oneway' || window.isBusy
}

/** The wait of one send for its connection's window and for the quotas of its broker. */
export class Admission {
  /** The one that it has last asked for. */
  window: Window | undefined = undefined
  readonly #topic: string
  readonly #mode: SendMode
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
  constructor(topic: string, mode: SendMode, bulk: Bulk | undefined, deadline: Deadline, wake: () => void) {
    this.#topic = topic
    this.#mode = mode
    this.#bulk = bulk
    this.#deadline = deadline
    this.#wake = wake
  }

  /** The send could not leave during its call. */
  begin({ bodyBytes }: SendContent): void {
    this.#unsentBytes = bodyBytes + MESSAGE_OVERHEAD_BYTES
    this.#bulk?.countUnsent(1, this.#unsentBytes)
  }

  /**
   * Returns whether it may leave now. Otherwise it is woken.
   *
   * @param firstGate a further gate that is closed to it
   */
  ask(window: Window, quotas: QuotaWaits, firstGate: Gate | undefined): boolean {
    this.window = window
    if (this.#bulk !== undefined) this.#bulk.window = window
    // The broker slows one-way sends by not reading them.
    const quotaMs = this.#mode === 'oneway' ? 0 : quotas.waitMs(this.#topic)
    const gate = quotaMs > 0 ? undefined : (firstGate ?? this.#closedGate(window, quotas))
    const wantedMs = gate === undefined ? quotaMs : Infinity
    const waitMs = wantedMs === 0 ? 0 : Math.min(wantedMs, this.#longestWaitMs)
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
    if (this.#bulk !== undefined || this.#mode === 'oneway') return Infinity
    const { timeoutMs, leftMs } = this.#deadline
    return Math.ceil(leftMs - (timeoutMs - this.#spentBeforeMs) * (1 - WAIT_SHARE))
  }

  #closedGate(window: Window, quotas: QuotaWaits): Gate | undefined {
    const allowance = this.#bulk && quotas.allowanceOf(this.#topic)
    if (allowance?.gate.isOpen === false) return allowance.gate
    if (!obeys(window, this.#mode, this.#bulk !== undefined)) return undefined
    return window.gate.isOpen || this.#isStalled(window) ? undefined : window.gate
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

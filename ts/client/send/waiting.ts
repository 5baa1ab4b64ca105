/**
 * Carries out the waits of `waits.ts` for one send.
 *
 * @packageDocumentation
 */
import { type RocketMQError, asRocketMQError } from '../../errors.js'
import { bytesOfBody } from '../../message/batch.js'
import { compressionTypeOf } from '../../message/sys-flag.js'
import { timers } from '../../timers.js'
import { type Charge, MESSAGE_OVERHEAD_BYTES } from './flow/back-pressure.js'
import type { Deadline } from './flow/clock.js'
import type { Allowance, QuotaWaits } from './flow/quotas.js'
import type { Gate, Window } from './flow/window.js'
import type { Lane, SendView } from './lane.js'
import { turnKeysOf, withCompressed } from './model/content.js'
import type { KeyHold } from './route/turns.js'
import { isAutoBatched } from './transport/transport.js'
import { type Wait, compressesFirst, gateOf, limitOf } from './waits.js'

/** Of a send's time, for the waits with the limit `mostOfTimeout`. */
const WAIT_SHARE = 2 / 3

/** A send, as the classes that carry out its waits see it. */
export interface WaitingSend extends SendView {
  readonly isEnded: boolean
  /** It has passed {@link Admission}, and may look for its lane. */
  onAdmitted(): void
  /** What it has waited for on its lane may be there. */
  wake(): void
  fail(error: RocketMQError): void
}

/** The waits before a send has a place in any send queue: for an earlier call, for room, and for its topic's type. */
export class Admission {
  wait: Extract<Wait, 'call' | 'room' | 'type'> | undefined = undefined
  /** What back-pressure counts for it, once it is admitted. */
  charge: Charge | undefined = undefined
  /** Set if its topic has no priorities. */
  dropsPriority = false
  readonly isOneway: boolean
  readonly #send: WaitingSend
  /** Of its body before compression. */
  readonly #bytes: number
  #hold: KeyHold | undefined = undefined

  constructor(send: WaitingSend) {
    this.isOneway = send.plan.mode === 'oneway'
    this.#send = send
    this.#bytes = send.content.bodyBytes
  }

  begin(): void {
    const { context, content, plan } = this.#send
    const { heldKeys, backPressure } = context
    const keys = plan.holdsKeys ? undefined : turnKeysOf(content)
    // Other sends do not queue behind a one-way send that waits for room, so it has to hold its key.
    const isOvertakable = this.isOneway && backPressure.isFullFor(true)
    if (keys !== undefined && (isOvertakable || heldKeys.has(content.topic, keys)))
      this.#hold = heldKeys.take(content.topic, keys, this)
    if (this.#hold?.isWaiting !== true) return this.go()
    this.wait = 'call'
    backPressure.countBehind(1, this.#bytes)
  }

  /** No earlier call holds its key. */
  go(): void {
    const { backPressure } = this.#send.context
    if (this.wait === 'call') backPressure.countBehind(-1, this.#bytes)
    this.wait = 'room'
    if (!backPressure.isFullFor(this.isOneway)) return this.start()
    backPressure.wait(this)
    if (!this.isOneway) this.#hold?.release()
  }

  /** Back-pressure has room for it. */
  start(): void {
    const { context, content, plan } = this.#send
    this.charge = context.backPressure.admit(this.#bytes, isAutoBatched(context, content))
    this.wait = 'type'
    if (plan.keepsPriority === undefined) this.#pass(true)
    else void plan.keepsPriority.then(isKept => this.#pass(isKept))
  }

  /** The send has ended. */
  end(): void {
    const { backPressure } = this.#send.context
    if (this.wait === 'call') backPressure.countBehind(-1, this.#bytes)
    if (this.wait === 'room') backPressure.forget(this)
    if (this.charge !== undefined) backPressure.release(this.#bytes, this.charge)
    // A send that ends while it is admitted releases its key afterwards.
    if (this.wait !== undefined) this.#hold?.release()
    this.wait = undefined
  }

  #pass(keepsPriority: boolean): void {
    const send = this.#send
    if (send.isEnded) return
    this.wait = undefined
    this.dropsPriority = !keepsPriority
    if (!keepsPriority) send.content = send.content.with({ priority: undefined })
    send.onAdmitted()
    this.#hold?.release()
  }
}

/** A request for something that a send lacks, which has failed. */
export interface FailedLookup {
  readonly startMs: number
  readonly error: RocketMQError
}

/** The waits of a send in a send queue: for compression, a lookup, a quota, a first response or the window. */
export class Preparation {
  /** The window that it has last asked for. */
  window: Window | undefined = undefined
  isCompressing = false
  /** The request for what it lacks, or why the last one failed. */
  lookup: 'pending' | FailedLookup | undefined = undefined
  readonly #send: WaitingSend
  readonly #deadline: Deadline
  readonly #wake = (): void => this.#send.wake()
  /** What its bulk counts for it until the first attempt. */
  #unsentBytes = 0
  /** How much of its time had passed when its last attempt ended. */
  #spentBeforeMs = 0
  #blockedAtMs: number | undefined
  #gate: Gate | undefined
  #timer: NodeJS.Timeout | undefined
  #counted: { readonly quotas: QuotaWaits; readonly allowance: Allowance } | undefined

  constructor(send: WaitingSend, deadline: Deadline) {
    this.#send = send
    this.#deadline = deadline
  }

  /** The send could not leave during its call. */
  begin(): void {
    const { context, content, plan } = this.#send
    this.#unsentBytes = content.bodyBytes + MESSAGE_OVERHEAD_BYTES
    plan.bulk?.countUnsent(1, this.#unsentBytes)
    if (compressesFirst(context, content, plan)) this.compress()
  }

  /** Returns whether the body is compressed now. Otherwise the send is woken when it is. */
  compress(): boolean {
    const send = this.#send
    const { sysFlag, compress } = send.content
    if (!compress || this.isCompressing) return !compress
    let compressed: Buffer | Promise<Buffer>
    try {
      const body = bytesOfBody(send.content)
      compressed = send.context.compressor.compress(compressionTypeOf(sysFlag), body, () => send.isEnded)
    } catch (error) {
      compressed = Promise.reject(error)
    }
    const take = (body: Buffer): void => {
      send.content = withCompressed(send.content, body)
      this.isCompressing = false
    }
    if (Buffer.isBuffer(compressed)) {
      take(compressed)
      return true
    }
    this.isCompressing = true
    compressed.then(take).then(this.#wake, (error: unknown) => send.fail(asRocketMQError(error)))
    return false
  }

  /** Follows a lookup, and wakes the send after it. */
  follow(request: Promise<unknown>): void {
    const startMs = timers.now()
    this.lookup = 'pending'
    const end = (failure: FailedLookup | undefined): void => {
      this.lookup = failure
      this.#wake()
    }
    request.then(
      () => end(undefined),
      (error: unknown) => end({ startMs, error: asRocketMQError(error) })
    )
  }

  /** Returns whether the pace lets it go on now, as it does with a wait of another kind. Otherwise it is woken. */
  ask(wait: Wait | undefined, lane: Lane): boolean {
    const { content, plan } = this.#send
    const { bulk } = plan
    this.window = lane.master.window
    if (bulk !== undefined) bulk.window = this.window
    const quotaMs = wait === 'quota' ? lane.broker.link.quotas.waitMs(content.topic) : 0
    const gate = wait === 'window' && this.#isStalled(this.window) ? undefined : gateOf(wait, lane, content)
    const wantedMs = gate === undefined ? quotaMs : Infinity
    const isLimited = wait !== undefined && limitOf(wait, plan) === 'mostOfTimeout'
    const waitMs = isLimited ? Math.min(wantedMs, this.#longestWaitMs()) : wantedMs
    this.#waitAt(waitMs > 0 ? gate : undefined)
    if (waitMs <= 0) return true
    if (waitMs < Infinity) this.#timer ??= timers.setTimeout(() => this.#waited(), waitMs)
    if (this.#blockedAtMs === undefined) bulk?.countBlocked(1)
    this.#blockedAtMs ??= timers.now()
    return false
  }

  attemptBegan(quotas: QuotaWaits): void {
    const { content, plan } = this.#send
    this.stopWaiting()
    const allowance = plan.bulk && quotas.allowanceOf(content.topic)
    if (allowance === undefined) return
    allowance.inFlight++
    this.#counted = { quotas, allowance }
  }

  attemptEnded(isStored: boolean): void {
    if (!isStored) this.#spentBeforeMs = this.#deadline.spentMs
    this.#counted?.quotas.release(this.#send.content.topic, this.#counted.allowance, isStored)
    this.#counted = undefined
  }

  stopWaiting(): void {
    const { bulk } = this.#send.plan
    this.#waitAt(undefined)
    timers.clearTimeout(this.#timer)
    if (this.#blockedAtMs !== undefined) bulk?.countBlocked(-1)
    if (this.#unsentBytes > 0) bulk?.countUnsent(-1, this.#unsentBytes)
    this.#timer = this.#blockedAtMs = undefined
    this.#unsentBytes = 0
  }

  #longestWaitMs(): number {
    const { timeoutMs, leftMs } = this.#deadline
    return Math.ceil(leftMs - (timeoutMs - this.#spentBeforeMs) * (1 - WAIT_SHARE))
  }

  /**
   * A window that has not moved for a whole timeout says nothing about the link. Bulk sends that have waited so long
   * leave, and fail together if the broker is gone. One-way sends queue in the connection, up to back-pressure.
   */
  #isStalled({ movedAtMs }: Window): boolean {
    const sinceMs = this.#send.plan.bulk === undefined ? movedAtMs : Math.max(movedAtMs, this.#blockedAtMs ?? Infinity)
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

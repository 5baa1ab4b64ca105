import { RETRY_INTERVAL_MS } from '../../client/retry-rule.js'
import { outcomeOfError } from '../../client/send/model/errors.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { failedMessage } from '../../diagnostics.js'
import { BrokerError, ClientStateError, InvalidArgumentError, asRocketMQError, firstOf, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { pause, timers } from '../../timers.js'
import { AckBatcher } from './ack-batcher.js'
import { Repeater } from './repeat.js'
import type { Change } from './requests.js'
import type { Checkpoint, Settling } from './transport.js'

/**
 * Apache's broker identifies a checkpoint by its first offset and its time in milliseconds. If the old and the new one shared
 * both, the acknowledgement of the old one would also end the new one.
 */
export const MIN_CHECKPOINT_AGE_MS = 2

/** How often a member renews its leases, and looks for messages that wait for a worker. */
export const TICK_MS = 200

/** A long poll may return when no worker is free. Its messages go back to the group if they wait this long. */
export const MAX_WAIT_MS = 1_000

/** An expiry depends on four clock readings, each in whole milliseconds. This covers their rounding. */
const CLOCK_ROUNDING_MS = 5

const EXPIRY_ADVICE = 'increase invisibleTimeMs, or move work that blocks the event loop to a worker thread'

/** Hands a message back without counting an attempt. */
export const RELEASE: Change = { invisibleTimeMs: 0, suspend: true }

/**
 * The invisible time began at the broker, before the response travelled and perhaps waited for a flush. The estimate
 * compares two wall clocks, so it is bounded, by a part of that time or by the pop's duration. It errs on the early
 * side.
 */
function ageMs({ popTime, invisibleTime }: Checkpoint, transitMs: number): number {
  return Math.min(Math.max(0, Date.now() - popTime) + CLOCK_ROUNDING_MS, Math.max(invisibleTime / 10, transitMs))
}

/** This consumer's exclusive right to a message, until its invisible time expires. */
class Lease {
  checkpoint: Checkpoint
  readonly offset: number
  /** The attempts that the broker knows the message to have used. */
  readonly usedAttempts: number
  /** The invisible time that a renewal asks for. */
  readonly invisibleTimeMs: number
  /** When the checkpoint was received, and when it expires, by the local monotonic clock. */
  sinceMs: number
  expiresAtMs: number
  /** The change in flight, which later requests wait for because it replaces the checkpoint. Never rejects. */
  changing: Promise<void> | undefined
  /** Set after the response to a change was lost. It has the checkpoint after that change, if that is known. */
  doubt: { readonly successor: Checkpoint | undefined } | undefined
  state: 'open' | 'expired' | 'acknowledged' | 'postponed' = 'open'

  constructor(message: MessageExt, checkpoint: Checkpoint, nowMs: number, transitMs: number) {
    this.checkpoint = checkpoint
    this.offset = checkpoint.liteTopic === undefined ? message.queueOffsetNumber : message.liteOffset!
    this.usedAttempts = message.reconsumeTimes
    this.invisibleTimeMs = checkpoint.invisibleTime
    this.sinceMs = nowMs
    this.expiresAtMs = nowMs + checkpoint.invisibleTime - ageMs(checkpoint, transitMs)
  }
}

/**
 * The messages that a POP member has received. Those that it holds are renewed until they are finished or released. Those
 * that it has handed out are the application's responsibility, and are not kept in memory.
 */
export class Leases {
  /** Resolves when the last message that was passed to {@link finish} is acknowledged, or its acknowledgement has failed. */
  finished = Promise.resolve()
  readonly #requests: Settling
  readonly #acks: AckBatcher
  readonly #repeater: Repeater
  readonly #report: ErrorReporter
  readonly #held = new Map<MessageExt, Lease>()
  readonly #handedOut = new WeakMap<MessageExt, Lease>()
  readonly #inFlight = new Set<Promise<void>>()
  /** Acknowledgements share the promise of their batch, which needs only one handler. */
  #lastAck: Promise<unknown> | undefined

  /**
   * @param retryForMs for how long a caller of {@link acknowledge}, or a shutdown, waits for an unavailable broker
   * @param sendSoon see {@link AckBatcher}; it has to lead to {@link sendAcks}
   */
  constructor(requests: Settling, retryForMs: number, report: ErrorReporter, sendSoon?: () => void) {
    this.#requests = requests
    this.#repeater = new Repeater(retryForMs)
    this.#acks = new AckBatcher(requests, this.#repeater, sendSoon)
    this.#report = report
  }

  get heldCount(): number {
    return this.#held.size
  }

  /** The checkpoint of each held message. */
  get checkpoints(): Checkpoint[] {
    return Array.from(this.#held.values(), lease => lease.checkpoint)
  }

  /** @param transitMs how long the pop took, unless the broker may have held it */
  hold(message: MessageExt, checkpoint: Checkpoint, nowMs: number, transitMs = 0): void {
    this.#held.set(message, new Lease(message, checkpoint, nowMs, transitMs))
  }

  /** Moves the lease of a held message to another view of it. */
  transfer(from: MessageExt, to: MessageExt): void {
    this.#held.set(to, this.#held.get(from)!)
    this.#held.delete(from)
  }

  holds(message: MessageExt): boolean {
    return this.#held.has(message)
  }

  /** Acknowledges held messages in the background, and reports those for which it is too late. */
  finish(messages: readonly MessageExt[]): void {
    const nowMs = timers.now()
    for (const message of messages) {
      const lease = this.#held.get(message)
      if (lease === undefined) continue
      this.#held.delete(message)
      const sent = this.#ack(lease)
      if (!mayBeValid(lease, nowMs)) {
        this.#report(lateAckError(message), 'acknowledging a message', failedMessage([message]))
      }
      if (sent === this.#lastAck) continue
      this.#lastAck = sent
      this.finished = this.#track(
        sent,
        `acknowledging messages at ${lease.checkpoint.brokerName}; they will be redelivered`
      )
    }
  }

  /** Sends the acknowledgements that have been collected. */
  sendAcks(): void {
    this.#acks.send()
  }

  /**
   * Makes held messages visible to the group again, without counting an attempt. By default all of them, and at once.
   */
  release(messages: Iterable<MessageExt> = this.#held.keys(), change?: Change): void {
    const changes: Promise<void>[] = []
    const expired: MessageExt[] = []
    for (const message of messages) {
      const lease = this.#held.get(message)
      this.#held.delete(message)
      if (lease === undefined) continue
      if (mayBeValid(lease, timers.now()))
        changes.push(this.#change(message, lease, change ?? releaseOf(message, lease), 'repeated'))
      else expired.push(message)
    }
    if (expired.length > 0) this.#report(lateReleaseError(expired), 'handing messages back', failedMessage(expired))
    if (changes.length === 0) return
    this.#track(Promise.all(changes), 'handing messages back; they will be redelivered after their invisible time')
  }

  /** Extends the held messages that have used half of their invisible time. A failed renewal is retried by the next call. */
  renew(): void {
    const nowMs = timers.now()
    for (const [message, lease] of this.#held) {
      const { invisibleTimeMs } = lease
      if (lease.expiresAtMs - nowMs > invisibleTimeMs / 2 || lease.changing !== undefined || lease.state !== 'open')
        continue
      if (nowMs >= lease.expiresAtMs) lease.state = 'expired'
      this.#change(message, lease, { invisibleTimeMs, renews: true }).catch((error: unknown) =>
        this.#report(toError(error), 'renewing the invisible time of a message', failedMessage([message]))
      )
    }
  }

  /** Stops renewing a held message. Returns how long it remains invisible, in milliseconds. */
  handOut(message: MessageExt, nowMs: number): number {
    const lease = this.#held.get(message)!
    this.#held.delete(message)
    this.#handedOut.set(message, lease)
    return lease.expiresAtMs - nowMs
  }

  /**
   * Acknowledges a message that was handed out. Returns false if its invisible time had expired. If it throws because
   * the broker is unavailable, the acknowledgement is still repeated in the background.
   */
  async acknowledge(message: MessageExt): Promise<boolean> {
    const lease = this.#leaseOf(message)
    while (lease.changing !== undefined) await lease.changing
    // Its checkpoint is now that of the retry, which an acknowledgement would cancel.
    if (lease.state === 'postponed') checkOpen(message, lease)
    if (lease.state === 'open') lease.state = timers.now() < lease.expiresAtMs ? 'acknowledged' : 'expired'
    const sent = this.#addAck(lease)
    if (sent !== this.#lastAck) this.#track((this.#lastAck = sent))
    try {
      if ((await sent).includes(lease.checkpoint)) lease.state = 'expired'
    } catch (error) {
      // The caller gets this error, so a later one is not reported.
      if (asRocketMQError(error).retryable && this.#repeater.repeatsUntil(lease.expiresAtMs))
        this.#track(this.#ack(lease))
      throw error
    }
    return lease.state === 'acknowledged'
  }

  /** Acknowledges a failed message, held or handed out, once its copy is stored. */
  replace(message: MessageExt, copied: Promise<void>): Promise<void> {
    const replaced = (async () => {
      await copied
      if (this.#handedOut.has(message)) await this.acknowledge(message)
      else this.finish([message])
    })()
    void this.#track(replaced)
    return replaced
  }

  /** Leaves a failed message, held or handed out, to the broker, which redelivers it after the new invisible time. */
  async postpone(message: MessageExt, change: Change): Promise<void> {
    const lease = this.#held.get(message) ?? this.#handedOut.get(message)
    if (lease !== undefined && mayBeValid(lease, timers.now())) {
      const isHeld = this.#held.has(message)
      await this.#change(message, lease, change, isHeld ? 'repeated' : 'once').catch((error: unknown) => {
        // The member would otherwise retry the message itself, although it was deleted with its topic.
        const isDeleted = error instanceof BrokerError && error.responseCode === ResponseCode.TOPIC_NOT_EXIST
        // The broker redelivers it whether or not it has got the request, so a retry here would be a second one.
        const isLeftToBroker = lease.doubt !== undefined && lease.checkpoint.liteTopic === undefined
        if (!isHeld || !(isDeleted || isLeftToBroker)) throw error
        this.#report(toError(error), `scheduling the retry of ${message.toString()}`)
      })
      lease.state = 'postponed'
    }
    this.#held.delete(message)
  }

  /** The checkpoint of a message that is held or handed out. */
  checkpointOf(message: MessageExt): Checkpoint | undefined {
    return (this.#held.get(message) ?? this.#handedOut.get(message))?.checkpoint
  }

  /** How long a message that was handed out remains invisible, in milliseconds. */
  remainingMs(message: MessageExt): number {
    return this.#leaseOf(message).expiresAtMs - timers.now()
  }

  /** Changes the invisible time of a message that was handed out. */
  async change(message: MessageExt, invisibleTimeMs: number): Promise<void> {
    await this.#change(message, this.#leaseOf(message), { invisibleTimeMs })
  }

  /** @throws ClientStateError if a message that was handed out is settled or has expired */
  checkOpen(message: MessageExt): void {
    checkOpen(message, this.#leaseOf(message))
  }

  /** Repeats no request for longer than a timeout from now on, because a shutdown waits for them. */
  stop(): void {
    this.#repeater.stop()
  }

  /** Waits until no request is in flight. */
  async flush(): Promise<void> {
    while (this.#inFlight.size > 0) await Promise.all(this.#inFlight)
  }

  #leaseOf(message: MessageExt): Lease {
    const lease = this.#handedOut.get(message)
    if (lease !== undefined) return lease
    throw new InvalidArgumentError('the message was not received by this consumer; pass the object itself, not a copy')
  }

  #ack(lease: Lease): Promise<Checkpoint[]> {
    if (lease.changing === undefined) return this.#addAck(lease, lease.expiresAtMs)
    return lease.changing.then(() => this.#ack(lease))
  }

  /** After a lost response the message has one of two checkpoints, and the broker ignores the other. */
  #addAck({ checkpoint, offset, doubt }: Lease, leaseEndMs = 0): Promise<Checkpoint[]> {
    const sent = this.#acks.add(checkpoint, offset, leaseEndMs)
    if (doubt?.successor === undefined) return sent
    return Promise.all([sent, this.#acks.add(doubt.successor, offset, leaseEndMs)]).then(([expired]) => expired)
  }

  /** @param sent `once` if the caller tries again by itself */
  #change(message: MessageExt, lease: Lease, change: Change, sent: 'once' | 'repeated' = 'once'): Promise<void> {
    const previous = lease.changing
    const changed = (async () => {
      await previous
      if (timers.now() - lease.sinceMs < MIN_CHECKPOINT_AGE_MS) {
        await pause(MIN_CHECKPOINT_AGE_MS)
      }
      // The broker would accept the change, and deliver the message once more than it already does.
      checkOpen(message, lease)
      let sentMs = 0
      const send = (): Promise<Checkpoint> => {
        sentMs = timers.now()
        return this.#sendChange(lease, change)
      }
      const request = { send, mayRepeat: () => mayRepeatChange(lease), leaseEndMs: lease.expiresAtMs }
      lease.checkpoint = await (sent === 'once' ? send() : this.#repeater.run(request))
      lease.sinceMs = timers.now()
      lease.expiresAtMs = sentMs + change.invisibleTimeMs
    })()
    const changing: Promise<void> = this.#track(changed).finally(() => {
      if (lease.changing === changing) lease.changing = undefined
    })
    lease.changing = changing
    return changed
  }

  async #sendChange(lease: Lease, change: Change): Promise<Checkpoint> {
    const { checkpoint, offset } = lease
    const successor = lease.doubt?.successor ?? this.#requests.successorOf(checkpoint, offset)
    try {
      const sent = successor === undefined ? change : { ...change, isRepeatable: true }
      const changed = await this.#requests.changeInvisibleTime(checkpoint, offset, sent)
      lease.doubt = undefined
      return changed
    } catch (error) {
      if (outcomeOfError(asRocketMQError(error)) === 'unknown') lease.doubt = { successor }
      throw error
    }
  }

  /** @param doing the operation under which a failure is reported; without it the caller handles the failure */
  #track(request: Promise<unknown>, doing?: string): Promise<void> {
    const end = (): void => void this.#inFlight.delete(settled)
    const settled: Promise<void> = request.then(end, (error: unknown) => {
      if (doing !== undefined) this.#report(toError(error), doing)
      end()
    })
    this.#inFlight.add(settled)
    return settled
  }
}

/**
 * A message of a lite topic is retried by its member, so the broker learns of those attempts when it gets the message
 * back. One that does not know `usedAttempts` counts a single attempt.
 */
function releaseOf({ reconsumeTimes }: MessageExt, { checkpoint, usedAttempts }: Lease): Change {
  if (checkpoint.liteTopic === undefined || reconsumeTimes === usedAttempts) return RELEASE
  return { invisibleTimeMs: 0, usedAttempts: reconsumeTimes }
}

/**
 * A change keeps the handle of a lite topic's message. Any other message gets a new one, so Apache's broker would
 * deliver the message twice if it got the change twice, or after the lease.
 */
function mayRepeatChange({ checkpoint, expiresAtMs, doubt }: Lease): boolean {
  if (checkpoint.liteTopic !== undefined) return true
  if (doubt !== undefined && doubt.successor === undefined) return false
  return timers.now() + RETRY_INTERVAL_MS < expiresAtMs
}

/** A renewal may have reached the broker in time although its response is still in flight. */
function mayBeValid({ expiresAtMs, changing }: Lease, nowMs: number): boolean {
  return nowMs < expiresAtMs || changing !== undefined
}

function lateReleaseError(messages: readonly MessageExt[]): Error {
  return new ClientStateError(
    `the invisible time of ${firstOf(messages)} expired before it was handed back, which may use up an attempt; ` +
      EXPIRY_ADVICE
  )
}

function lateAckError(message: MessageExt): Error {
  return new ClientStateError(
    `${message.toString()} was finished after its invisible time had expired, so it may run again; ` + EXPIRY_ADVICE
  )
}

function checkOpen(message: MessageExt, { state, expiresAtMs }: Lease): void {
  if (state === 'acknowledged' || state === 'postponed') {
    throw new ClientStateError(`${message.toString()} was already passed to ack() or nack()`)
  }
  if (timers.now() < expiresAtMs) return
  throw new ClientStateError(
    `the invisible time of ${message.toString()} has expired, so the broker redelivers it; increase invisibleTimeMs`
  )
}

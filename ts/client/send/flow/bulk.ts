import {
  BrokerError,
  InvalidArgumentError,
  type RocketMQError,
  SendError,
  hasCause,
  isOverRate
} from '../../../errors.js'
import { ResponseCode } from '../../../remoting/request-code.js'
import { SOON, timers } from '../../../timers.js'
import { FIRST_WINDOW_BYTES, type Window } from './window.js'

/** Finding out that a connection is dead takes a whole timeout, and a stream should outlast several in a row. */
export const STALL_TIMEOUTS = 5

/** Whether a send has failed because of what its own message is, so that the next one may well succeed. */
export function isRefusedMessage(error: RocketMQError): boolean {
  if (error.mayBeStored === true) return false
  if (error instanceof InvalidArgumentError) return true
  if (!(error instanceof SendError)) return false
  const { cause, responseCode } = error
  return responseCode === ResponseCode.MESSAGE_ILLEGAL || (cause instanceof BrokerError && hasCause(cause, 'tooLarge'))
}

/** The sends of a source that have not left yet. The destinations of a list that are on one broker share it. */
export class Backlog {
  /** The window of its latest send. */
  window: Window | undefined = undefined
  blockedSends = 0
  unsentSends = 0
  unsentBytes = 0

  /** Whether its source may go on. It may be somewhat ahead of sends that wait for a route or for compression. */
  get hasRoom(): boolean {
    if (this.blockedSends > 0) return false
    return this.unsentSends < 2 || this.unsentBytes < Math.max(FIRST_WINDOW_BYTES, (this.window?.bytes ?? 0) / 2)
  }
}

/**
 * What the sends of one stream, one restore or one destination of a list share. Such sends wait for their connection's
 * window and for quotas as long as that takes, and their source waits with them.
 */
export class Bulk {
  /** Whether the producer's shutdown waits while a quota slows it. */
  readonly outlastsShutdown: boolean
  /** The error of its earliest failed send. No later one is attempted, or a key would go on after a gap. */
  failure: RocketMQError | undefined = undefined
  /** Whether any of its failed sends may be stored. */
  mayHaveStoredFailed = false
  /** Whether its sends are repeated however often a rate refuses them. */
  waitsForQuota: boolean
  /** Whether a message of it was stored by itself, which shows that its user may write to its topic. */
  hasStoredSingle = false
  /** Set once nobody waits for its results. None of its sends is repeated then. */
  isAbandoned = false
  /** Whether it goes on after a message that {@link isRefusedMessage}. */
  skipsRefused = false
  /** Called when {@link hasRoom} may have become true. */
  onRoom: () => void = () => undefined
  readonly #backlog: Backlog
  #failedSerial = Infinity

  constructor({ outlastsShutdown = true, waitsForQuota = true, backlog = new Backlog() } = {}) {
    this.waitsForQuota = waitsForQuota
    this.outlastsShutdown = outlastsShutdown
    this.#backlog = backlog
  }

  get window(): Window | undefined {
    return this.#backlog.window
  }

  set window(window: Window | undefined) {
    this.#backlog.window = window
  }

  get hasRoom(): boolean {
    return this.#backlog.hasRoom
  }

  /** Counts a send that the window or a quota holds, or stops counting it. */
  countBlocked(sign: 1 | -1): void {
    this.#backlog.blockedSends += sign
    if (sign < 0) this.#checkRoom()
  }

  /** The same for a send before its first attempt. */
  countUnsent(sign: 1 | -1, bytes: number): void {
    this.#backlog.unsentSends += sign
    this.#backlog.unsentBytes += sign * bytes
    if (sign < 0) this.#checkRoom()
  }

  /** @param serial of the send that has failed; by default that is later than all others */
  fail(error: RocketMQError, serial = Number.MAX_SAFE_INTEGER): void {
    if (this.skipsRefused && isRefusedMessage(error)) return
    this.mayHaveStoredFailed ||= error.mayBeStored === true
    if (serial >= this.#failedSerial) return
    this.#failedSerial = serial
    this.failure = error
  }

  /** Stops those of its sends that are later than the failed one of `other`. */
  failWith(other: Bulk): void {
    if (other.failure !== undefined) this.fail(other.failure, other.#failedSerial)
  }

  /** The messages of the send with this error are sent again in another form. */
  forget(error: unknown): void {
    if (error !== this.failure) return
    this.failure = undefined
    this.#failedSerial = Infinity
  }

  hasFailedBefore(serial: number): boolean {
    return this.#failedSerial < serial
  }

  #checkRoom(): void {
    if (this.hasRoom) void SOON.then(this.onRoom)
  }
}

/** What a send queue knows of the broker that its sends wait for. */
export interface Outage {
  /** The failure after which its sends wait for the broker to come back. */
  readonly outage: RocketMQError | undefined
  readonly outageSinceMs: number
  /** When a send was last stored after a failure. */
  readonly resumedAtMs: number
}

/**
 * How long a bulk send has gone without progress. Its waits and attempts can take any time on a slow link, so this
 * time begins only with a failure: its own, or a failure of the sends ahead of it.
 */
export class Stall {
  readonly #timeoutMs: number
  #sinceMs: number | undefined
  #endedAtMs = timers.now()

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  get leftMs(): number {
    const stalledMs = this.#sinceMs === undefined ? 0 : timers.now() - this.#sinceMs
    return STALL_TIMEOUTS * this.#timeoutMs - stalledMs
  }

  /** @param wasProbe whether the attempt was made alone, to find out if a failure is over */
  attemptFailed(error: RocketMQError, tookMs: number, wasProbe: boolean, window: Window | undefined): void {
    if (isOverRate(error)) return this.end()
    // If a probe fails while the broker stores other sends, the fault lies with its own topic or message.
    if (!wasProbe || hasCause(error, 'overloaded')) this.#progressAt(window?.servedAtMs)
    // A request outlasts its timeout only while its bytes move.
    const movingMs = Math.max(0, tookMs - this.#timeoutMs)
    this.#sinceMs = Math.min(this.#sinceMs ?? Infinity, timers.now() - tookMs) + movingMs
  }

  /** Returns whether the time of a send that waits in this send queue is over. */
  isOverIn(sendQueue: Outage | undefined, window: Window | undefined): boolean {
    if (sendQueue?.outage === undefined) return false
    this.#sinceMs ??= Math.max(this.#endedAtMs, sendQueue.outageSinceMs)
    this.#progressAt(hasCause(sendQueue.outage, 'overloaded') ? window?.servedAtMs : undefined)
    this.#progressAt(sendQueue.resumedAtMs)
    return this.leftMs <= 0
  }

  end(): void {
    this.#sinceMs = undefined
    this.#endedAtMs = timers.now()
  }

  #progressAt(atMs = -Infinity): void {
    if (atMs > (this.#sinceMs ?? Infinity)) this.#sinceMs = atMs
  }
}

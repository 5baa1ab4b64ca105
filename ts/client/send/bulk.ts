import type { RocketMQError } from '../../errors.js'
import { SOON } from '../../timers.js'
import { FIRST_WINDOW_BYTES, type Window } from './window.js'

/** The sends of a source that have not left yet. The destinations of a list that are on one broker share it. */
export class Backlog {
  /** That of its latest send. */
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

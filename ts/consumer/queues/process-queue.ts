import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { ConsumeStats } from './consume-stats.js'
import type { QueueLock } from './queue-locks.js'
import { timers } from '../../timers.js'

const INITIAL_SLOTS = 64
/** A queue that was not pulled for this long has lost its pull loop (`impl/consumer/ProcessQueue.java#PULL_MAX_IDLE_TIME`). */
const PULL_MAX_IDLE_MS = 120_000

/**
 * The messages of a queue that were pulled and are not yet consumed (`impl/consumer/ProcessQueue.java`). Java keeps them in
 * a sorted tree; since offsets arrive in order, a ring of offsets does: slots are taken at its end and marked when their
 * message is done. The first and the last slot in use are always those of messages that are not done; the first is the
 * offset to commit. Those done between them are left out when the ring is full, so it grows with what is held only.
 */
export class ProcessQueue {
  /** Which queue. */
  readonly messageQueue: MessageQueue
  /** The same as the program knows it. */
  readonly userQueue: MessageQueue
  /** Counts of its topic. */
  readonly stats: ConsumeStats
  /** Set when the queue goes to somebody else: nothing more of it is pulled or given to the listener. */
  dropped = false
  /** Set when its offset was given up too: what is still consumed counts no more. */
  offsetReleased = false
  /** An orderly member's right to consume it; without one nothing of it is given to the listener. */
  lock: QueueLock | undefined
  /** When it was last pulled, ms since 1970. */
  lastPullTimestamp = timers.now()
  /** When messages of it were last done, ms since 1970. */
  lastConsumeTimestamp = timers.now()
  /** Since when there have been messages that are not done, ms since 1970; of no meaning while there are none. */
  heldSinceMs = 0
  #offsets = new Float64Array(INITIAL_SLOTS)
  #sizes = new Int32Array(INITIAL_SLOTS)
  #done = new Uint8Array(INITIAL_SLOTS)
  /** Number of the first slot in use, counted from the beginning of time; its place is this modulo the capacity. */
  #head = 0
  #tail = 0
  #messageCount = 0
  #messageBytes = 0
  /** Offset of the newest message there was. */
  #lastOffset = -1
  /** Calls of the listener and messages on their way back to the broker. */
  #inFlight = 0
  #onDrained: (() => void)[] = []

  constructor(messageQueue: MessageQueue, stats: ConsumeStats, userQueue = messageQueue) {
    this.messageQueue = messageQueue
    this.userQueue = userQueue
    this.stats = stats
  }

  /** Messages that are not done. */
  get messageCount(): number {
    return this.#messageCount
  }

  /** Bytes of their bodies. */
  get messageBytes(): number {
    return this.#messageBytes
  }

  /** Offset of the oldest message that is not done, 0 when there is none. */
  get minOffset(): number {
    return this.#messageCount === 0 ? 0 : this.#offset(this.#head)
  }

  /** Offset of the newest message that is not done, 0 when there is none. */
  get maxOffset(): number {
    return this.#messageCount === 0 ? 0 : this.#offset(this.#tail - 1)
  }

  /** Distance between the oldest and the newest message that are not done. */
  get maxSpan(): number {
    return this.maxOffset - this.minOffset
  }

  /** Whether its pull loop has stopped moving. */
  get pullExpired(): boolean {
    return timers.now() - this.lastPullTimestamp > PULL_MAX_IDLE_MS
  }

  /**
   * Takes messages in, in the order of their offsets. Those that are not beyond what was taken before are left out.
   *
   * @returns how many were taken; 0 to all, always the last ones of `messages`
   */
  put(messages: readonly MessageExt[]): number {
    let taken = 0
    if (this.#messageCount === 0) this.heldSinceMs = timers.now()
    for (const message of messages) {
      const offset = message.queueOffsetNumber
      if (offset <= this.#lastOffset) continue
      if (this.#tail - this.#head === this.#offsets.length) this.#makeRoom()
      const slot = this.#tail & (this.#offsets.length - 1)
      const bytes = message.bodyLength
      this.#offsets[slot] = offset
      this.#sizes[slot] = bytes
      this.#done[slot] = 0
      this.#tail++
      this.#lastOffset = offset
      this.#messageBytes += bytes
      this.#messageCount++
      taken++
    }
    return taken
  }

  /**
   * Marks messages as done.
   *
   * @returns the offset up to which everything is done, to be committed; −1 when nothing was held, or the offset was given up
   */
  remove(messages: readonly MessageExt[]): number {
    this.lastConsumeTimestamp = timers.now()
    if (this.#messageCount === 0) return -1
    for (const message of messages) {
      const index = this.#find(message.queueOffsetNumber)
      if (index < 0) continue
      const slot = index & (this.#offsets.length - 1)
      if (this.#done[slot] === 1) continue
      this.#done[slot] = 1
      this.#messageCount--
      this.#messageBytes -= this.#sizes[slot]!
    }
    const mask = this.#offsets.length - 1
    while (this.#head < this.#tail && this.#done[this.#head & mask] === 1) this.#head++
    while (this.#head < this.#tail && this.#done[(this.#tail - 1) & mask] === 1) this.#tail--
    if (this.offsetReleased) return -1
    return this.#head === this.#tail ? this.#lastOffset + 1 : this.#offset(this.#head)
  }

  /** A call of the listener begins, or messages are sent back to the broker. */
  began(): void {
    this.#inFlight++
  }

  /** What had begun has ended. */
  ended(): void {
    this.#inFlight--
    if (this.#inFlight > 0 || this.#onDrained.length === 0) return
    for (const drained of this.#onDrained.splice(0)) drained()
  }

  /** Waits until all that had begun has ended, at most `timeoutMs`. */
  async drain(timeoutMs: number): Promise<void> {
    if (this.#inFlight === 0) return
    await new Promise<void>(resolve => {
      const timer = timers.setTimeout(resolve, timeoutMs).unref()
      this.#onDrained.push(() => {
        timers.clearTimeout(timer)
        resolve()
      })
    })
  }

  /** Whether a message is held and not done. */
  contains(message: MessageExt): boolean {
    const index = this.#find(message.queueOffsetNumber)
    return index >= 0 && this.#done[index & (this.#offsets.length - 1)] === 0
  }

  #offset(index: number): number {
    return this.#offsets[index & (this.#offsets.length - 1)]!
  }

  /** Number of the slot with this offset, −1 if there is none. Without gaps the first guess is right. */
  #find(offset: number): number {
    if (this.#head === this.#tail) return -1
    const guess = this.#head + (offset - this.#offset(this.#head))
    let low = this.#head
    let high = Math.min(guess, this.#tail - 1)
    if (high >= low && this.#offset(high) === offset) return high
    while (low <= high) {
      const middle = Math.floor((low + high) / 2)
      const found = this.#offset(middle)
      if (found === offset) return middle
      if (found < offset) low = middle + 1
      else high = middle - 1
    }
    return -1
  }

  /** Leaves out what is done, and takes twice the memory when that is less than half. */
  #makeRoom(): void {
    const capacity = this.#offsets.length * (this.#messageCount * 2 > this.#offsets.length ? 2 : 1)
    const offsets = new Float64Array(capacity)
    const sizes = new Int32Array(capacity)
    let to = 0
    for (let index = this.#head; index < this.#tail; index++) {
      const from = index & (this.#offsets.length - 1)
      if (this.#done[from] === 1) continue
      offsets[to] = this.#offsets[from]!
      sizes[to++] = this.#sizes[from]!
    }
    this.#offsets = offsets
    this.#sizes = sizes
    this.#done = new Uint8Array(capacity)
    this.#head = 0
    this.#tail = to
  }
}

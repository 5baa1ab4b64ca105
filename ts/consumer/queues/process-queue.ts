import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { RecordChunk } from '../../remoting/completion-reader.js'
import type { PulledRecords } from '../../remoting/types.js'
import type { ConsumeStats } from './consume-stats.js'
import { MemoryLimit } from './memory-limit.js'
import type { QueueLock } from './queue-locks.js'
import { timers } from '../../timers.js'

const INITIAL_SLOTS = 64
/** A queue that was not pulled for this long has lost its pull loop (`impl/consumer/ProcessQueue.java#PULL_MAX_IDLE_TIME`). */
const PULL_MAX_IDLE_MS = 120_000

/** The memory of a response or of one of its chunks, which stays until all its messages are finished. */
interface HeldMemory {
  readonly bytes: number
  readonly chunk: RecordChunk | undefined
  unfinished: number
}

/**
 * The messages of a queue that were pulled and are not yet consumed (`impl/consumer/ProcessQueue.java`). Java uses a
 * sorted tree; since offsets arrive in order, a ring buffer of offsets is enough. Slots are appended, and marked when
 * their message is finished. The first and last slots in use are always unfinished, and the first is the offset to
 * commit. Finished slots in between are compacted away when the ring is full, so it grows only with the unfinished
 * messages.
 */
export class ProcessQueue {
  /** The queue, including the namespace. */
  readonly messageQueue: MessageQueue
  /** The queue as the application sees it. */
  readonly userQueue: MessageQueue
  /** The statistics of its topic. */
  readonly stats: ConsumeStats
  /** Set when the queue is revoked: pulls and deliveries stop. */
  dropped = false
  /** Set once its offset is released too: messages finished later are not committed. */
  offsetReleased = false
  /** Set while the queue is given up and its gaps are finished: pulls stop, and only messages below it may start. */
  gapsEnd: number | undefined
  /** An orderly member's lock. Its listener gets no messages without it. */
  lock: QueueLock | undefined
  /** The time of the last pull, in epoch milliseconds. */
  lastPullTimestamp = timers.now()
  /** When a message was last finished, in epoch milliseconds. */
  lastConsumeTimestamp = timers.now()
  /** Since when it has had unfinished messages, in epoch milliseconds; meaningless while it has none. */
  heldSinceMs = 0
  #offsets = new Float64Array(INITIAL_SLOTS)
  #memory: HeldMemory[] = []
  #done = new Uint8Array(INITIAL_SLOTS)
  /** The sequence number of the first slot in use; its index is this modulo the capacity. */
  #head = 0
  #tail = 0
  #messageCount = 0
  #heldBytes = 0
  readonly #limit: MemoryLimit
  /** The highest offset seen. */
  #lastOffset = -1
  /** Where the next pull starts. The filter has rejected all between the highest offset and this one. */
  pulledTo = 0
  /** Finished offsets after the oldest unfinished one, whose slots are gone. Some may have been passed since. */
  #finishedAhead: number[] = []
  /** The offsets that the queue's former owner has finished, until the pulls have passed them. */
  #inherited: Set<number> | undefined
  #lastInherited = -1
  /** Listener calls and send-backs in flight. */
  #inFlight = 0
  #onDrained: (() => void)[] = []
  #onRemoved: (() => void) | undefined
  /** See {@link whenHalved}. */
  #halved: { readonly count: number; readonly callback: () => void } | undefined

  constructor(messageQueue: MessageQueue, stats: ConsumeStats, userQueue = messageQueue, limit = new MemoryLimit()) {
    this.#limit = limit
    this.messageQueue = messageQueue
    this.userQueue = userQueue
    this.stats = stats
  }

  /** The number of unfinished messages. */
  get messageCount(): number {
    return this.#messageCount
  }

  /** The bytes of the responses or chunks that they are part of; 0 once the queue is dropped. */
  get heldBytes(): number {
    return this.#heldBytes
  }

  /** The offset of the oldest unfinished message, or 0 if there is none. */
  get minOffset(): number {
    return this.#messageCount === 0 ? 0 : this.#offset(this.#head)
  }

  /** The offset of the newest unfinished message, or 0 if there is none. */
  get maxOffset(): number {
    return this.#messageCount === 0 ? 0 : this.#offset(this.#tail - 1)
  }

  /** The distance between the oldest and newest unfinished offsets. */
  get maxSpan(): number {
    return this.maxOffset - this.minOffset
  }

  /** Whether a listener call or a send-back is in flight. */
  get isBusy(): boolean {
    return this.#inFlight > 0
  }

  /** Whether its pull loop has stalled. */
  get pullExpired(): boolean {
    return timers.now() - this.lastPullTimestamp > PULL_MAX_IDLE_MS
  }

  /** The offsets of the finished messages that a commit cannot pass yet, in no order, and maybe some older ones. */
  get finishedAhead(): number[] {
    const finished = [...this.#finishedAhead, ...(this.#inherited ?? [])]
    for (let index = this.#head; index < this.#tail; index++) {
      if (this.#done[index & (this.#offsets.length - 1)] === 1) finished.push(this.#offset(index))
    }
    return finished.filter(offset => offset > this.minOffset)
  }

  /**
   * The offset below which all has to be finished, so that a commit covers what is finished and what is running.
   * Undefined if the running messages suffice for that.
   */
  endOfGaps(running: readonly number[]): number | undefined {
    const end = highestOf([...this.finishedAhead, ...running])
    return this.messageCount > 0 && this.offsetWithout(new Set(running)) < end ? end : undefined
  }

  /** Takes the offsets that the queue's former reader has finished beyond its last commit. */
  inherit(finished: readonly number[]): void {
    this.#inherited = finished.length === 0 ? undefined : new Set(finished)
    this.#lastInherited = highestOf(finished)
  }

  /** Leaves out the messages that the former owner has finished. */
  withoutInherited(messages: readonly MessageExt[]): readonly MessageExt[] {
    const inherited = this.#inherited
    if (inherited === undefined) return messages
    const oldestOffset = this.#messageCount === 0 ? this.pulledTo : this.minOffset
    if (oldestOffset > this.#lastInherited) this.#inherited = undefined
    return messages.filter(message => !inherited.has(message.queueOffsetNumber))
  }

  /**
   * Adds messages in offset order, skipping those at or below the highest offset seen.
   *
   * @param bytes the size of their response
   * @returns how many were added, possibly 0; always a suffix of `messages`
   */
  put(messages: readonly MessageExt[], bytes = 0): number {
    const memory = { bytes, chunk: undefined, unfinished: 0 }
    this.#beforeAdding()
    for (const { queueOffsetNumber: offset } of messages) if (offset > this.#lastOffset) this.#add(offset, memory)
    if (memory.unfinished > 0 && !this.dropped) this.#hold(bytes)
    return memory.unfinished
  }

  /**
   * Adds all messages of a response without reading their records, and takes charge of its chunks.
   *
   * @returns false, having added nothing, if the queue is dropped or some messages may have to be left out
   */
  book({ chunks, bytes, queueOffsets }: PulledRecords, offsetDelta: number): boolean {
    if (this.dropped || this.#inherited !== undefined) return false
    if (!ascendsFrom(this.#lastOffset - offsetDelta, queueOffsets)) return false
    this.#beforeAdding()
    let index = 0
    for (const chunk of chunks) {
      const memory = { bytes: chunk.bytes, chunk, unfinished: 0 }
      while (memory.unfinished < chunk.count) this.#add(queueOffsets[index++]! + offsetDelta, memory)
      chunk.isBooked = true
    }
    this.#hold(bytes)
    return true
  }

  /** Stops pulls and deliveries. Messages that wait are discarded, so their memory is free. */
  drop(): void {
    this.dropped = true
    // The garbage collector frees them from here on, so it does no harm if a list of them is still read.
    for (let index = this.#head; index < this.#tail; index++) {
      this.#memory[index & (this.#offsets.length - 1)]!.chunk?.takeOut()
    }
    this.#release(this.#heldBytes)
  }

  /**
   * Marks messages as done.
   *
   * @param nowMs if the caller has just read the clock
   * @returns the offset to commit; −1 if nothing was held, or the offset was released
   */
  remove(messages: readonly MessageExt[], nowMs = timers.now()): number {
    this.lastConsumeTimestamp = nowMs
    this.#onRemoved?.()
    if (this.#messageCount === 0) return -1
    let freedBytes = 0
    for (const message of messages) {
      const index = this.#find(message.queueOffsetNumber)
      if (index < 0) continue
      const slot = index & (this.#offsets.length - 1)
      if (this.#done[slot] === 1) continue
      this.#done[slot] = 1
      this.#messageCount--
      const memory = this.#memory[slot]!
      if (--memory.unfinished > 0) continue
      freedBytes += memory.bytes
      memory.chunk?.release()
    }
    const mask = this.#offsets.length - 1
    while (this.#head < this.#tail && this.#done[this.#head & mask] === 1) this.#head++
    while (this.#head < this.#tail && this.#done[(this.#tail - 1) & mask] === 1) {
      this.#finishedAhead.push(this.#offset(--this.#tail))
    }
    if (freedBytes > 0 && !this.dropped) this.#release(freedBytes)
    if (this.#halved !== undefined && this.#messageCount <= this.#halved.count) this.#callHalved()
    if (this.offsetReleased) return -1
    return this.#head === this.#tail ? this.#endOffset : this.#offset(this.#head)
  }

  /** The offset to commit if the messages at these offsets were finished too. */
  offsetWithout(offsets: ReadonlySet<number>): number {
    for (let index = this.#head; index < this.#tail; index++) {
      const isDone = this.#done[index & (this.#offsets.length - 1)] === 1
      if (!isDone && !offsets.has(this.#offset(index))) return this.#offset(index)
    }
    return this.#endOffset
  }

  get #endOffset(): number {
    return Math.max(this.#lastOffset + 1, this.pulledTo)
  }

  /** Calls back once, when only half as many messages are unfinished as now. It replaces an earlier callback. */
  whenHalved(callback: (() => void) | undefined): void {
    this.#halved = callback && { count: Math.floor(this.#messageCount / 2), callback }
  }

  /** Resolves after the next {@link remove}, or after `timeoutMs`. It serves one caller at a time. */
  async nextRemoval(timeoutMs: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    await new Promise<void>(resolve => {
      timer = timers.setTimeout(resolve, timeoutMs).unref()
      this.#onRemoved = resolve
    })
    this.#onRemoved = undefined
    timers.clearTimeout(timer)
  }

  /** Records the start of a listener call or a send-back. */
  began(): void {
    this.#inFlight++
  }

  /** Records its end. */
  ended(): void {
    this.#inFlight--
    if (this.#inFlight > 0 || this.#onDrained.length === 0) return
    for (const drained of this.#onDrained.splice(0)) drained()
  }

  /** Waits up to `timeoutMs` for the work in flight. */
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

  #beforeAdding(): void {
    if (this.#messageCount === 0) this.heldSinceMs = timers.now()
    if (this.#finishedAhead.length > 0) this.#forgetPassed()
  }

  #add(offset: number, memory: HeldMemory): void {
    if (this.#tail - this.#head === this.#offsets.length) this.#makeRoom()
    const slot = this.#tail & (this.#offsets.length - 1)
    this.#offsets[slot] = offset
    this.#memory[slot] = memory
    this.#done[slot] = 0
    this.#tail++
    this.#lastOffset = offset
    this.#messageCount++
    memory.unfinished++
  }

  #callHalved(): void {
    const { callback } = this.#halved!
    this.#halved = undefined
    callback()
  }

  #forgetPassed(): void {
    const oldestOffset = this.#messageCount === 0 ? Infinity : this.minOffset
    // While one call hangs, the list only grows.
    if (this.#finishedAhead[0]! < oldestOffset)
      this.#finishedAhead = this.#finishedAhead.filter(at => at > oldestOffset)
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes
    this.#limit.add(this.messageQueue.topic, bytes)
  }

  #release(bytes: number): void {
    this.#heldBytes -= bytes
    this.#limit.release(this.messageQueue.topic, bytes)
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

  /** Compacts finished slots, and doubles the capacity if they are fewer than half. */
  #makeRoom(): void {
    const capacity = this.#offsets.length * (this.#messageCount * 2 > this.#offsets.length ? 2 : 1)
    const offsets = new Float64Array(capacity)
    const memory: HeldMemory[] = []
    let to = 0
    for (let index = this.#head; index < this.#tail; index++) {
      const from = index & (this.#offsets.length - 1)
      if (this.#done[from] === 1) {
        this.#finishedAhead.push(this.#offsets[from]!)
        continue
      }
      offsets[to] = this.#offsets[from]!
      memory[to++] = this.#memory[from]!
    }
    this.#offsets = offsets
    this.#memory = memory
    this.#done = new Uint8Array(capacity)
    this.#head = 0
    this.#tail = to
  }
}

/** −1 if there is none. A list may be too long for the arguments of `Math.max`. */
function highestOf(offsets: readonly number[]): number {
  return offsets.reduce((highest, offset) => Math.max(highest, offset), -1)
}

/** Whether each offset is above the one before it, and the first is above `previous`. */
function ascendsFrom(previous: number, offsets: readonly number[]): boolean {
  return offsets.every((offset, index) => offset > (index === 0 ? previous : offsets[index - 1]!))
}

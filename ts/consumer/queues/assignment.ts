import type { ErrorReporter } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues } from '../../message/message-queue.js'
import type { HandOver } from './hand-over.js'
import { pause } from './hand-over.js'
import type { OffsetStore } from '../offsets/store.js'
import type { ProcessQueue } from './process-queue.js'

/** A broker that cannot tell where to begin is asked again after this. */
const RETRY_MS = 1_000

/** Reads one queue and hands its messages on. */
export interface QueueReader {
  readonly messageQueue: MessageQueue
  /** What was read and is not done. */
  readonly processQueue: ProcessQueue
  /** Everything below this offset is done, or is not wanted. */
  readonly consumedOffset: number
  /** Whether it pauses because its last request has failed. */
  readonly failed: boolean
  /** Reads from now on, again and again. It gives up a request that is in flight. */
  read(): void
  /** Reads no more: the queue is not ours any more. */
  drop(): void
}

/** What an assignment needs of its member. */
export interface AssignmentContext {
  readonly offsets: OffsetStore
  readonly handOver: HandOver
  /** Whether only the program says what the group has consumed. */
  readonly explicitCommit: boolean
  readonly report: ErrorReporter
  /** False once the member leaves: it lets go of queues only. */
  isRunning(): boolean
  createReader(mq: MessageQueue, offset: number): QueueReader
}

/** The queues of this member, with a reader each (`impl/consumer/RebalanceImpl.java#updateProcessQueueTableInRebalance`). */
export class Assignment {
  /** Keys of those that rest at the wish of the program; one that is let go is forgotten here too. */
  readonly paused = new Set<string>()
  readonly #context: AssignmentContext
  readonly #readers = new Map<string, QueueReader>()
  /** Queues that will be ours when it is known where to begin. One that is taken out does not come any more. */
  readonly #coming = new Map<string, { readonly mq: MessageQueue }>()
  /** Queues whose last calls are awaited, or whose offset is being stored. */
  readonly #leaving = new Map<string, Promise<void>>()
  #closed = false

  constructor(context: AssignmentContext) {
    this.#context = context
  }

  /** See {@link AssignmentContext.explicitCommit}. */
  get explicitCommit(): boolean {
    return this.#context.explicitCommit
  }

  /** The readers. */
  get readers(): readonly QueueReader[] {
    return [...this.#readers.values()]
  }

  /** The queues that are read, sorted. */
  get queues(): MessageQueue[] {
    return this.readers.map(reader => reader.messageQueue).sort(compareMessageQueues)
  }

  /** The queues that will be read when it is known where to begin. */
  get pendingQueues(): MessageQueue[] {
    return [...this.#coming.values()].map(({ mq }) => mq)
  }

  /** The queues that are ours or will be, sorted. */
  get allQueues(): MessageQueue[] {
    return [...this.queues, ...this.pendingQueues].sort(compareMessageQueues)
  }

  /** How many queues are ours or will be. */
  get size(): number {
    return this.#readers.size + this.#coming.size
  }

  /** Keys of the queues whose offsets are ours to store. */
  get offsetKeys(): ReadonlySet<string> {
    return new Set([...this.#readers.keys(), ...this.#leaving.keys()])
  }

  /**
   * These are our queues of a topic now, and no others.
   *
   * @param others whether there are members that may have them still
   * @returns whether they are others than before
   */
  assign(topic: string, queues: readonly MessageQueue[], others: boolean): boolean {
    const wanted = new Set(queues.map(mq => mq.key))
    let changed = false
    for (const [key, reader] of this.#readers) {
      if (reader.messageQueue.topic !== topic || (wanted.has(key) && !reader.processQueue.pullExpired)) continue
      this.revoke(reader)
      changed = true
    }
    for (const [key, { mq }] of this.#coming) {
      if (mq.topic !== topic || wanted.has(key)) continue
      this.paused.delete(key)
      changed = this.#coming.delete(key)
    }
    // One that shuts down lets go only.
    if (this.#closed || !this.#context.isRunning()) return changed
    for (const mq of queues) {
      if (this.#readers.has(mq.key) || this.#coming.has(mq.key)) continue
      void this.#take(mq, others)
      changed = true
    }
    return changed
  }

  /** Gives a queue up: what its listener is at may end, then its offset is stored and forgotten. */
  revoke(reader: QueueReader): void {
    const { key } = reader.messageQueue
    reader.drop()
    if (this.#readers.get(key) !== reader) return
    this.#readers.delete(key)
    this.paused.delete(key)
    this.#leaving.set(
      key,
      this.#leave(reader).finally(() => this.#leaving.delete(key))
    )
  }

  /**
   * Goes on from another offset in a queue that is ours, or will be; false for others. What is held of it counts no more, and the
   * offset is stored (`impl/factory/MQClientInstance.java#resetOffset`). Java waits ten seconds for its listeners and then for the next
   * rebalancing; here what they still do with a dropped queue changes nothing, so reading goes on at once.
   */
  restart(mq: MessageQueue, offset: number): boolean {
    const reader = this.#readers.get(mq.key)
    if (reader !== undefined) forget(reader)
    else if (!this.#coming.delete(mq.key)) return false
    this.#begin(mq, offset)
    void this.#context.offsets.persist(mq)
    return true
  }

  /** Nothing of a queue that is ours lies between what is consumed and this offset. */
  skipTo(mq: MessageQueue, offset: number): void {
    if (!this.explicitCommit) this.#context.offsets.update(mq, offset, true)
  }

  /** A queue may be another member's by now: nothing of it is stored, and it is taken anew. What was consumed here is not asked for again. */
  lost(mq: MessageQueue): void {
    const reader = this.#readers.get(mq.key)
    if (reader === undefined) return
    const { offsets } = this.#context
    const consumed = offsets.readFromMemory(mq)
    forget(reader)
    this.#readers.delete(mq.key)
    offsets.remove(mq)
    void this.#take(mq, true, consumed)
  }

  /** Ends all readers; offsets must have been stored before. */
  close(): void {
    this.#closed = true
    this.#coming.clear()
    for (const reader of this.#readers.values()) forget(reader)
    this.#readers.clear()
  }

  /** @param consumed up to where its messages were consumed here and nowhere stored */
  async #take(mq: MessageQueue, others: boolean, consumed = -1): Promise<void> {
    const { handOver, report } = this.#context
    const coming = { mq }
    this.#coming.set(mq.key, coming)
    const isWanted = (): boolean => this.#coming.get(mq.key) === coming
    await this.#leaving.get(mq.key)
    while (isWanted()) {
      try {
        const offset = await handOver.take(mq, others, isWanted)
        if (!isWanted()) break
        this.#coming.delete(mq.key)
        this.#begin(mq, Math.max(offset, consumed))
        return
      } catch (error) {
        if (!isWanted()) break
        report(toError(error), `finding where to begin in ${mq.toString()}`)
        await pause(RETRY_MS)
      }
    }
    if (!this.#coming.has(mq.key) && !this.#readers.has(mq.key)) await handOver.release(mq)
  }

  #begin(mq: MessageQueue, offset: number): void {
    if (this.#closed) return
    if (!this.explicitCommit) {
      // Known from the start, so that the next owner goes on from here when nothing is consumed until then.
      this.#context.offsets.remove(mq)
      this.#context.offsets.update(mq, offset, false)
    }
    const reader = this.#context.createReader(mq, offset)
    this.#readers.set(mq.key, reader)
    reader.read()
  }

  async #leave({ messageQueue, processQueue }: QueueReader): Promise<void> {
    const { offsets, handOver } = this.#context
    await processQueue.drain(handOver.drainTimeoutMs)
    processQueue.offsetReleased = true
    // One that has shut down meanwhile has stored all its offsets.
    if (this.#closed) return
    await offsets.persist(messageQueue)
    offsets.remove(messageQueue)
    await handOver.release(messageQueue)
  }
}

/** Nothing that is still done with the queue counts. */
function forget(reader: QueueReader): void {
  reader.drop()
  reader.processQueue.offsetReleased = true
}

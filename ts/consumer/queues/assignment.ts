import { FAILOVER_MS } from '../../client/master-watch.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { ConfigError, TimeoutError, toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { compareMessageQueues } from '../../message/message-queue.js'
import { MAX_TIMER_MS } from '../../options.js'
import { pauseInBackground, timers } from '../../timers.js'
import { Continuity } from './continuity.js'
import type { HandOver, Others, Taking } from './hand-over.js'
import { SHORT_DRAIN_MS } from './hand-over.js'
import type { OffsetStore } from '../offsets/store.js'
import type { ProcessQueue } from './process-queue.js'
import type { QueueLock } from './queue-locks.js'
import type { QueueReader, ReaderStart } from './reader.js'

/** The retry delay after a failed lookup of the start offset. */
const RETRY_MS = 1_000

/**
 * How long a member keeps its progress in a queue whose master is back, while the queue is assigned to another member.
 * The members agree on their shares much sooner.
 */
const KEEP_MS = 30_000

/** A queue that is assigned to this member and waits for its lock or its start offset. */
export interface PendingQueue {
  readonly mq: MessageQueue
  /** Why the last attempt to find the start offset failed, or that another client has kept the lock for long. */
  error?: Error
  /** A reset that arrived meanwhile. */
  resetTo?: number
}

/** internals/client.md has the diagram of these states. */
type State = Pending | Interrupted | Reading | Leaving | Released

interface Pending extends PendingQueue {
  readonly is: 'pending'
}

/** The queue has lost its lock or its generation, and is being taken again. Its running calls go on. */
interface Interrupted extends PendingQueue {
  readonly is: 'interrupted'
  readonly reader: QueueReader
  /** See `OffsetStore.expectedInStore`. */
  readonly expectedOffsets: readonly number[]
}

interface Reading {
  readonly is: 'reading'
  readonly reader: QueueReader
}

/** The queue's last calls are awaited, or its offset is being stored. */
interface Leaving {
  readonly is: 'leaving'
  readonly reader: QueueReader
  /** Those of an interrupted reader. */
  readonly expectedOffsets: readonly number[] | undefined
  left?: Promise<void>
  /** Whether a reset has voided the reader's progress. */
  wasReset: boolean
  /** Set if the queue is assigned to this member again. */
  next?: Pending | undefined
}

interface Released {
  readonly is: 'released'
}

const RELEASED: Released = { is: 'released' }

/** A queue that this member has, or of which it remembers something. */
interface OwnedQueue {
  readonly mq: MessageQueue
  state: State
  /** How often it was taken from this member since the group's members last changed. */
  timesSuperseded: number
  /** A master that restarts takes its queues out of the route before their offsets can be stored. */
  unstored?: Progress | undefined
  /** What a broadcasting member had read when it gave the queue up. The topic may be recreated before that returns. */
  lastRead?: Continuity | undefined
}

/** How far this member had come in a queue that it has given up, while no broker is known to have that. */
interface Progress {
  readonly offset: number
  /** See `ReaderStart.finished`. */
  readonly finished: readonly number[]
  /** See `OffsetStore.expectedInStore`. */
  readonly expectedOffsets: readonly number[]
  readonly continuity: Continuity
  /** Undefined while the queue has no master. */
  untilMs?: number | undefined
}

/** What an assignment needs of its member. */
export interface AssignmentContext {
  readonly offsets: OffsetStore
  readonly handOver: HandOver
  /** Whether offsets move only when the application commits. */
  readonly explicitCommit: boolean
  /**
   * Whether a queue's next owner leaves out what is finished beyond the offset. An application that polls reckons by
   * the committed offset instead.
   */
  readonly skipsFinished: boolean
  /** Whether the offsets are this member's alone, so that no broker removes them with their topic. */
  readonly isBroadcasting: boolean
  readonly report: ErrorReporter
  /** False once the member is shutting down; it then only releases queues. */
  isRunning(): boolean
  /** Whether the route of the queue's topic has the queue's master. */
  hasMaster(mq: MessageQueue): boolean
  /** Whether the queue's broker has a master, or is about to have one, after a change of its master. */
  expectsMaster(mq: MessageQueue): boolean
  /** See `Arrivals.finishGaps`. It takes at most this long, and no longer than a shutdown. */
  finishGaps(queue: ProcessQueue, timeoutMs: number): Promise<void> | undefined
  createReader(mq: MessageQueue, start: ReaderStart): QueueReader
}

/** The queues of this member, with a reader each (`impl/consumer/RebalanceImpl.java#updateProcessQueueTableInRebalance`). */
export class Assignment {
  /** False if the application assigns the queues, which several consumers may then read. */
  isExclusive = true
  readonly #context: AssignmentContext
  /** By queue key. */
  readonly #queues = new Map<string, OwnedQueue>()
  /** Writes of offsets that a seek or a reset has moved. */
  readonly #moves = new Set<Promise<void>>()
  /** The keys of each topic's assigned queues. Every reader and pending queue is among them. */
  readonly #shares = new Map<string, ReadonlySet<string>>()
  #closed = false

  constructor(context: AssignmentContext) {
    this.#context = context
    context.offsets.continuityOf = ({ key }) => this.#readerIn(key, 'reading', 'leaving')?.continuity
  }

  /** The readers. */
  get readers(): readonly QueueReader[] {
    return this.#allIn('reading').map(({ reader }) => reader)
  }

  /** The queues that are read, sorted. */
  get queues(): MessageQueue[] {
    return this.readers.map(reader => reader.messageQueue).sort(compareMessageQueues)
  }

  get pending(): readonly Readonly<PendingQueue>[] {
    return [...this.#queues.values()].flatMap(({ state }) => waitingIn(state) ?? [])
  }

  /** The assigned queues, including pending ones, sorted. */
  get allQueues(): MessageQueue[] {
    return [...this.queues, ...this.pending.map(({ mq }) => mq)].sort(compareMessageQueues)
  }

  /** The number of assigned queues, including pending ones. */
  get size(): number {
    let count = 0
    for (const { state } of this.#queues.values()) if (isAssigned(state)) count++
    return count
  }

  /** The readers whose offsets this member may store, including those of revoked queues that are still draining. */
  get committable(): QueueReader[] {
    const draining = this.#allIn('leaving').map(({ reader }) => reader)
    return [...draining, ...this.readers].filter(mayCommit)
  }

  /** The keys of their queues. */
  get offsetKeys(): ReadonlySet<string> {
    return new Set(this.committable.map(({ messageQueue }) => messageQueue.key))
  }

  /** See `QueueReader.verify`. A revoked queue is not probed: that could take a reset away from its new owner. */
  verify(mq: MessageQueue, address: string): Promise<boolean> | undefined {
    return this.#readerIn(mq.key, 'reading')?.verify(address)
  }

  /** Whether this member's share of a topic has been computed. */
  knowsShareOf(topic: string): boolean {
    return this.#shares.has(topic)
  }

  /** Releases the queues of a topic that is no longer subscribed to. */
  giveUp(topic: string): void {
    this.assign(topic, [], 'none')
    this.#shares.delete(topic)
  }

  /**
   * Replaces the assigned queues of a topic.
   *
   * @param others the members that may still own them
   * @returns whether they changed
   */
  assign(topic: string, queues: readonly MessageQueue[], others: Others): boolean {
    const wanted = new Set(queues.map(mq => mq.key))
    let changed = false
    for (const key of this.#shares.get(topic) ?? []) {
      const reader = this.#readerIn(key, 'reading')
      if (reader !== undefined && (!wanted.has(key) || reader.processQueue.pullExpired)) {
        this.#revoke(reader)
        changed = true
      }
      if (!wanted.has(key) && this.#cancel(key)) changed = true
    }
    this.#shares.set(topic, wanted)
    // A member that shuts down only releases queues.
    if (this.#closed || !this.#context.isRunning()) return changed
    for (const mq of queues) {
      if (isAssigned(this.#stateOf(mq.key))) continue
      void this.#acquire({ is: 'pending', mq }, others)
      changed = true
    }
    return changed
  }

  /** Continues from another offset at the application's request; false if the queue is not assigned to this member. */
  seek(mq: MessageQueue, offset: number): boolean {
    if (!isAssigned(this.#stateOf(mq.key))) return false
    this.#cancel(mq.key)
    this.#restart(mq, offset, !this.#context.explicitCommit)
    return true
  }

  /**
   * Applies an administrator's reset (`impl/factory/MQClientInstance.java#resetOffset`). The offset is stored even with
   * manual commits, because an earlier commit may still be in flight.
   *
   * @returns false if this member has nothing to do with the queue
   */
  reset(mq: MessageQueue, offset: number): boolean {
    const queue = this.#queues.get(mq.key)
    if (queue === undefined) return false
    const { state } = queue
    const waiting = waitingIn(state)
    if (state.is === 'leaving') state.wasReset = true
    queue.unstored = undefined
    if (state.is === 'reading') this.#restart(mq, offset, true)
    else if (waiting !== undefined) waiting.resetTo = offset
    else if (this.offsetKeys.has(mq.key)) this.#context.offsets.updateAndFreeze(mq, offset)
    else return false
    return true
  }

  /** Reads a recreated or truncated queue again from `offset`. The group's offset only moves back. */
  rewind(mq: MessageQueue, offset: number): void {
    this.#restart(mq, offset, this.#context.offsets.readFromMemory(mq) >= offset)
  }

  /** There is nothing to consume between the group's offset and this one. */
  skipTo(mq: MessageQueue, offset: number): void {
    if (!this.#context.explicitCommit) this.#context.offsets.update(mq, offset, true)
  }

  /** The lock on a queue is lost: no call starts, and nothing is read or stored, until it is acquired again. */
  lost(mq: MessageQueue): void {
    const reader = this.#readerIn(mq.key, 'reading')
    // The last commit has begun under the lock, and its generation protects it at the next master.
    if (reader !== undefined && !this.#closed) this.#takeAgain(reader)
  }

  /**
   * Another member has taken a queue. If the next rebalance leaves it with this one, it is taken back once. After that both keep
   * it, because taking turns would let neither commit.
   */
  superseded(mq: MessageQueue): void {
    const reader = this.#readerIn(mq.key, 'reading')
    if (reader === undefined) return
    const count = ++this.#owned(mq).timesSuperseded
    abandon(reader)
    this.#takeAgain(reader)
    if (count === 1) return
    const text =
      'another member reads this queue too; give all members the same allocation strategy and distinct client ids'
    this.#context.report(new ConfigError(text), `reading ${mq.toString()}`)
  }

  /** Called periodically. Progress is kept for as long as its queue has no master. */
  forgetOldProgress(): void {
    const nowMs = timers.now()
    for (const queue of this.#queues.values()) {
      const { mq, unstored } = queue
      if (unstored !== undefined) {
        unstored.untilMs = this.#context.hasMaster(mq) ? (unstored.untilMs ?? nowMs + KEEP_MS) : undefined
        if (nowMs >= (unstored.untilMs ?? Infinity)) queue.unstored = undefined
      }
      if (isBlank(queue)) this.#queues.delete(mq.key)
    }
  }

  /** Queues may change hands now. @param members the new list, if it is known */
  membersChanged(members?: readonly string[]): void {
    for (const queue of this.#queues.values()) queue.timesSuperseded = 0
    if (members !== undefined) this.#context.handOver.membersAre?.(members)
  }

  /**
   * Whether calls are running, and their queues' next owners would wait for them even if this member left its group.
   *
   * @param hasDetachedCalls see `Arrivals.hasDetachedCalls`
   */
  canFinishOutsideGroup(hasDetachedCalls: boolean): boolean {
    const { committable } = this
    const isHeld = ({ messageQueue }: QueueReader): boolean => this.#context.handOver.holds?.(messageQueue) === true
    return committable.some(({ processQueue }) => hasDetachedCalls || processQueue.isBusy) && committable.every(isHeld)
  }

  /** Gives up each queue as soon as its own calls have ended. Only {@link close} ends the wait for them. */
  releaseAll(): void {
    const { explicitCommit, handOver, offsets } = this.#context
    for (const { mq } of this.pending) this.#cancel(mq.key)
    for (const reader of this.readers) {
      const { messageQueue, processQueue, consumedOffset } = reader
      // An application may commit what it has acknowledged until its last loop has ended.
      const mayStillCommit = processQueue.isBusy || consumedOffset > offsets.readFromMemory(messageQueue)
      if (explicitCommit && mayStillCommit) handOver.finishing?.(messageQueue, true)
      else this.#revoke(reader, MAX_TIMER_MS)
    }
  }

  /** At a shutdown, before the listener is stopped. That waits for them. */
  finishAllGaps(): void {
    for (const reader of this.readers) void this.#finishGaps(reader, MAX_TIMER_MS)
  }

  /** Stores the offsets and stops all readers. */
  async close(): Promise<void> {
    this.#closed = true
    const unlocked = [
      ...this.#allIn('interrupted').filter(({ resetTo }) => resetTo === undefined),
      ...this.#allIn('leaving').filter(({ reader, wasReset }) => !wasReset && !mayCommit(reader))
    ].filter(({ reader }) => !reader.processQueue.offsetReleased)
    const stored = unlocked.map(({ reader, expectedOffsets }) => this.#storeUnderNewLock(reader, expectedOffsets))
    for (const { reader } of this.#allIn('interrupted')) abandon(reader)
    for (const queue of this.#queues.values()) {
      if (queue.state.is === 'leaving') queue.state.next = undefined
      else if (queue.state.is !== 'reading') queue.state = RELEASED
    }
    const leaving = this.#allIn('leaving').filter(({ reader }) => reader.processQueue.offsetReleased)
    for (const reader of this.committable) this.#passOnFinished(reader)
    await Promise.all([this.#context.offsets.flush(this.offsetKeys), ...leaving.map(({ left }) => left), ...stored])
    // A reset may have crossed that write.
    await Promise.all(this.#moves)
    for (const reader of [...this.committable, ...this.readers]) abandon(reader)
    this.#queues.clear()
  }

  #owned(mq: MessageQueue): OwnedQueue {
    let queue = this.#queues.get(mq.key)
    if (queue === undefined) this.#queues.set(mq.key, (queue = { mq, state: RELEASED, timesSuperseded: 0 }))
    return queue
  }

  #stateOf(key: string): State {
    return this.#queues.get(key)?.state ?? RELEASED
  }

  #allIn<Name extends State['is']>(name: Name): Extract<State, { is: Name }>[] {
    const states = Array.from(this.#queues.values(), ({ state }) => state)
    return states.filter((state): state is Extract<State, { is: Name }> => state.is === name)
  }

  /** The reader of a queue that is in one of these states. */
  #readerIn(key: string, ...names: (Reading | Leaving)['is'][]): QueueReader | undefined {
    const state = this.#stateOf(key)
    return 'reader' in state && names.some(name => name === state.is) ? state.reader : undefined
  }

  #takeAgain(reader: QueueReader): void {
    const { messageQueue: mq } = reader
    const { offsets } = this.#context
    const expectedOffsets = offsets.expectedInStore(mq)
    offsets.remove(mq)
    void this.#acquire({ is: 'interrupted', mq, reader, expectedOffsets }, 'unknown')
  }

  /** Stops taking a queue; false if it was not being taken. */
  #cancel(key: string): boolean {
    const state = this.#stateOf(key)
    if (waitingIn(state) === undefined) return false
    if (state.is === 'pending') this.#owned(state.mq).state = RELEASED
    if (state.is === 'leaving') state.next = undefined
    if (state.is === 'interrupted') {
      const leaving = this.#startLeaving(state.reader, this.#drainTimeoutMs, state.expectedOffsets)
      leaving.wasReset = state.resetTo !== undefined
    }
    return true
  }

  /** Releases a queue: listener calls may finish, then its offset is stored. */
  #revoke(reader: QueueReader, drainTimeoutMs = this.#drainTimeoutMs): void {
    if (this.#context.isBroadcasting) this.#owned(reader.messageQueue).lastRead = reader.continuity
    this.#startLeaving(reader, drainTimeoutMs)
  }

  /** No next owner waits for a queue that the application has assigned. */
  get #drainTimeoutMs(): number {
    return this.isExclusive ? this.#context.handOver.drainTimeoutMs : SHORT_DRAIN_MS
  }

  /** False for a queue that another member reads too. */
  #isOnlyReaderOf(mq: MessageQueue): boolean {
    return this.isExclusive && this.#owned(mq).timesSuperseded < 2
  }

  #startLeaving(reader: QueueReader, drainTimeoutMs: number, expectedOffsets?: readonly number[]): Leaving {
    const queue = this.#owned(reader.messageQueue)
    const leaving: Leaving = { is: 'leaving', reader, expectedOffsets, wasReset: false }
    queue.state = leaving
    leaving.left = this.#leave(leaving, drainTimeoutMs).finally(() => {
      if (queue.state === leaving) queue.state = leaving.next ?? RELEASED
    })
    return leaving
  }

  async #leave(leaving: Leaving, drainTimeoutMs: number): Promise<void> {
    const { reader, expectedOffsets } = leaving
    const { messageQueue, processQueue } = reader
    const { offsets, handOver } = this.#context
    // A master that stops may still acknowledge a commit, but forgets what is finished beyond the offset.
    const hadMaster = this.#context.hasMaster(messageQueue)
    const endMs = timers.now() + drainTimeoutMs
    const gaps = this.#finishGaps(reader, drainTimeoutMs)
    const isAwaited = this.#isOnlyReaderOf(messageQueue) && !processQueue.offsetReleased
    if (isAwaited) handOver.finishing?.(messageQueue, processQueue.isBusy || gaps !== undefined)
    if (gaps !== undefined) await gaps
    reader.drop()
    await processQueue.drain(Math.max(0, endMs - timers.now()))
    const isOurs = mayCommit(reader)
    const wasAbandoned = processQueue.offsetReleased
    processQueue.offsetReleased = true
    // The shutdown stores all offsets itself.
    if (this.#closed) return
    if (isOurs) {
      if (processQueue.isBusy && drainTimeoutMs > SHORT_DRAIN_MS) this.#reportUnfinished(reader, drainTimeoutMs)
      this.#passOnFinished(reader)
      offsets.release?.([messageQueue.key])
      await offsets.persist(messageQueue)
    } else if (!wasAbandoned && !leaving.wasReset) await this.#storeUnderNewLock(reader, expectedOffsets)
    // A seek has started a new reader meanwhile, which needs the claim or lock.
    if (this.#stateOf(messageQueue.key) !== leaving) return
    const isVoid = wasAbandoned || leaving.wasReset
    if (!isVoid && !(hadMaster && offsets.isStored(messageQueue))) this.#keepProgress(reader, expectedOffsets)
    await this.#release(messageQueue)
  }

  /** Where only an offset can be stored, the next owner would repeat what is finished beyond it. */
  #finishGaps(reader: QueueReader, timeoutMs: number): Promise<void> | undefined {
    if (this.#context.offsets.canPassOn(reader.messageQueue) || !mayCommit(reader)) return undefined
    return this.#context.finishGaps(reader.processQueue, timeoutMs)
  }

  #reportUnfinished({ processQueue: { userQueue, minOffset } }: QueueReader, drainTimeoutMs: number): void {
    const text =
      `messages from offset ${minOffset} on were still being handled after ${drainTimeoutMs} ms, so the queue's next ` +
      'owner gets them again'
    this.#context.report(new TimeoutError(text, drainTimeoutMs), `handing over ${userQueue.toString()}`)
  }

  /** The offset stops at a call that hangs, or at a key that waits, although later messages are finished. */
  #passOnFinished({ messageQueue, processQueue }: QueueReader): void {
    const { offsets, skipsFinished } = this.#context
    if (skipsFinished) offsets.passOn(messageQueue, processQueue.finishedAhead)
  }

  /**
   * A change of the master ends a lock, without which nothing may be stored. So a queue that is given up at such a time
   * is locked once more for its last commit.
   */
  async #storeUnderNewLock(reader: QueueReader, expected: readonly number[] | undefined): Promise<void> {
    const { messageQueue: mq } = reader
    const { offsets, handOver, expectsMaster, report } = this.#context
    const progress = this.#progressOf(reader, expected)
    if (progress === undefined || handOver.lockOf === undefined) return
    const endMs = timers.now() + FAILOVER_MS
    const isWanted = (): boolean => timers.now() < endMs && expectsMaster(mq)
    const taking: Taking = { others: 'unknown', isExclusive: this.#isOnlyReaderOf(mq), onStalled: () => undefined }
    try {
      const stored = await handOver.take(mq, taking, isWanted)
      if (handOver.holds?.(mq) !== true || !this.#isUntouched(mq, stored, progress.expectedOffsets)) return
      offsets.update(mq, progress.offset, false)
      offsets.passOn(mq, progress.finished)
      await offsets.persist(mq)
    } catch (error) {
      report(toError(error), `storing the offset of ${mq.toString()}`)
    }
  }

  #keepProgress(reader: QueueReader, expected: readonly number[] | undefined): void {
    const queue = this.#owned(reader.messageQueue)
    queue.unstored = this.#progressOf(reader, expected) ?? queue.unstored
  }

  /** An application that commits by itself may count on getting again what it has not committed. */
  #progressOf(reader: QueueReader, expected: readonly number[] | undefined): Progress | undefined {
    const { messageQueue: mq, processQueue, continuity } = reader
    const { offsets, explicitCommit } = this.#context
    const offset = explicitCommit ? offsets.readFromMemory(mq) : reader.consumedOffset
    if (offset < 0 || continuity.topicWasMissing) return undefined
    // Only the last message that was read can show that the queue is still the same.
    const lastRead = continuity.last?.offset ?? -1
    const finished = explicitCommit ? [] : processQueue.finishedAhead.filter(each => each <= lastRead)
    const expectedOffsets = expected ?? offsets.expectedInStore(mq)
    return { offset, finished, expectedOffsets, continuity }
  }

  /**
   * Whether this member's own progress still counts, because nobody else has consumed the queue or moved its offset.
   * After another member has replayed older messages, skipping to that progress would break the order.
   */
  #isUntouched(mq: MessageQueue, stored: number, expectedOffsets: readonly number[]): boolean {
    return expectedOffsets.includes(stored) && this.#context.handOver.lockOf?.(mq)?.contested !== true
  }

  async #release(mq: MessageQueue): Promise<void> {
    this.#context.offsets.forget(mq)
    await this.#context.handOver.release?.(mq)
  }

  async #acquire(pending: Pending | Interrupted, others: Others): Promise<void> {
    const { handOver, offsets, report } = this.#context
    const { mq } = pending
    const queue = this.#owned(mq)
    const taking: Taking = {
      others,
      isExclusive: this.#isOnlyReaderOf(mq),
      onStalled: error => report((pending.error = error), `locking ${mq.toString()}`)
    }
    if (queue.state.is === 'leaving' && pending.is === 'pending') queue.state.next = pending
    else queue.state = pending
    const isWanted = (): boolean => waitingIn(queue.state) === pending && !this.#closed
    await this.#untilLeft(mq)
    if (isWanted()) offsets.generations.delete(mq.key)
    while (isWanted()) {
      try {
        const offset = await handOver.take(mq, taking, isWanted)
        const lostLock = handOver.lockOf !== undefined && handOver.lockOf(mq)?.holds !== true
        if (!isWanted() || lostLock) continue
        this.#acquired(pending, offset)
        return
      } catch (error) {
        if (!isWanted()) break
        pending.error = toError(error)
        report(pending.error, `finding the start offset of ${mq.toString()}`)
        await pauseInBackground(RETRY_MS)
      }
    }
    // A lock that was granted after the release of an interrupted reader needs a release too.
    await this.#untilLeft(mq)
    if (!this.#closed && this.#stateOf(mq.key) === RELEASED) await this.#release(mq)
  }

  #untilLeft({ key }: MessageQueue): Promise<void> | undefined {
    const state = this.#stateOf(key)
    return state.is === 'leaving' ? state.left : undefined
  }

  #acquired(pending: Pending | Interrupted, stored: number): void {
    const { offsets, handOver, explicitCommit, skipsFinished } = this.#context
    const { mq, resetTo } = pending
    const { unstored, lastRead } = this.#owned(mq)
    const previous = pending.is === 'interrupted' ? pending.reader : undefined
    const passedOn = offsets.takePassedOn?.(mq) ?? []
    if (resetTo !== undefined) return this.#restart(mq, resetTo, true, previous)
    if (pending.is === 'interrupted' && !pending.reader.processQueue.dropped) {
      const isUntouched = this.#isUntouched(mq, stored, pending.expectedOffsets)
      if (isUntouched) return this.#resume(pending.reader, handOver.lockOf!(mq)!, stored)
    }
    const own = unstored && this.#isUntouched(mq, stored, unstored.expectedOffsets) ? unstored : undefined
    const offset = own?.offset ?? stored
    const isNewGroup = offsets.readFromMemory(mq) < 0
    // Recorded now, so that the next owner continues here if nothing is consumed until then.
    if (!explicitCommit || own !== undefined) offsets.update(mq, offset, false)
    offsets.noteStart(mq, stored)
    const continuity = (previous ?? own)?.continuity ?? lastRead ?? this.#storedContinuity(mq)
    const finished = [...(own?.finished ?? []), ...(skipsFinished ? passedOn : [])]
    this.#startReader(mq, { offset, isNewGroup, continuity, finished }, previous)
  }

  #resume(reader: QueueReader, lock: QueueLock, stored: number): void {
    const { messageQueue: mq } = reader
    this.#context.offsets.update(mq, reader.consumedOffset, false)
    this.#context.offsets.noteStart(mq, stored)
    this.#owned(mq).state = { is: 'reading', reader }
    reader.resume(lock)
  }

  /** A queue may have been replaced while this member was stopped. */
  #storedContinuity(mq: MessageQueue): Continuity | undefined {
    const { offsets } = this.#context
    const last = offsets.lastMessageOf?.(mq)
    return last && new Continuity(() => offsets.generations.has(mq.key), last)
  }

  /** Discards what was fetched and reads from `offset`. Unlike Java, it does not wait for the next rebalance. */
  #restart(
    mq: MessageQueue,
    offset: number,
    store: boolean,
    previous = this.#readerIn(mq.key, 'reading', 'leaving')
  ): void {
    const { offsets } = this.#context
    offsets.forgetCrashes?.(mq)
    if (store) {
      offsets.remove(mq)
      offsets.update(mq, offset, false)
      const write = offsets.persist(mq).finally(() => this.#moves.delete(write))
      this.#moves.add(write)
    }
    this.#startReader(mq, { offset }, previous)
  }

  #startReader(mq: MessageQueue, start: ReaderStart, previous: QueueReader | undefined): void {
    const { handOver, createReader } = this.#context
    const reader = createReader(mq, start)
    const { processQueue } = reader
    processQueue.lock = handOver.lockOf?.(mq)
    if (previous !== undefined) {
      abandon(previous)
      // The queue must not pass to another member while a listener call of the previous reader runs.
      processQueue.began()
      void previous.processQueue.drain(this.#drainTimeoutMs).then(() => processQueue.ended())
    }
    const queue = this.#owned(mq)
    queue.state = { is: 'reading', reader }
    queue.unstored = undefined
    queue.lastRead = undefined
    if (this.#isOnlyReaderOf(mq)) handOver.reading?.(mq)
    reader.read()
  }
}

/** Set while the queue is assigned to this member and is not read. */
function waitingIn(state: State): Pending | Interrupted | undefined {
  if (state.is === 'leaving') return state.next
  return state.is === 'pending' || state.is === 'interrupted' ? state : undefined
}

function isAssigned(state: State): boolean {
  return state.is === 'reading' || waitingIn(state) !== undefined
}

/** Whether the entry says no more than a missing one. */
function isBlank({ state, timesSuperseded, unstored, lastRead }: OwnedQueue): boolean {
  return state === RELEASED && timesSuperseded === 0 && unstored === undefined && lastRead === undefined
}

/** The offset of a deleted topic would skip the first messages of a recreated one. */
function mayCommit({ processQueue: { offsetReleased, lock }, continuity }: QueueReader): boolean {
  return !offsetReleased && lock?.holds !== false && !continuity.topicWasMissing
}

/** Stops a reader. Listener calls that are still running no longer move the offset. */
function abandon(reader: QueueReader): void {
  reader.drop()
  reader.processQueue.offsetReleased = true
}

import type { QueueOffset } from '../../client/consumer-info.js'
import { mapPaced } from '../../client/paced.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'

/** Bounds `OffsetEntry.sent` where the periodic write is rare. */
const MAX_SENT = 1_024

/** What tells a message from another one that later has its offset. */
export interface MessageIdentity {
  readonly offset: number
  readonly storeTimestamp: number
  readonly msgId: string
}

/** The offset of a queue (`store/ControllableOffset.java`). */
export interface OffsetEntry {
  readonly mq: MessageQueue
  offset: number
  /** A frozen entry takes no more updates. */
  frozen: boolean
  /** The last offset that was read from the store or acknowledged by it; −1 if none. */
  stored: number
  /**
   * The latest offsets that were read from the store, or sent with a write or a pull, oldest first. The store may have
   * any of them: a response may be lost, a stopping broker refuses the last ones, and a new master may lack them.
   */
  sent: number[]
  /** The one that the last pull has carried. Apache's broker may store it after a later write. */
  pulled?: number
  /** The later offsets whose messages are finished too, until they are stored for the queue's next owner. */
  finished?: readonly number[] | undefined
}

/**
 * The offsets of a member's queues, in memory and in a store (`client/consumer/store/OffsetStore.java`). Only offsets
 * that changed are written, so an idle member does not overwrite another writer's offset.
 */
export abstract class OffsetStore {
  /** Runs before an offset is sent to a master; see `QueueReader.verify`. */
  verify: (mq: MessageQueue, address: string) => Promise<boolean> | undefined = () => undefined
  /** Called when a broker refuses the generation of a queue, because another member has taken it. */
  superseded: (mq: MessageQueue, generation: number | undefined) => void = () => undefined
  /** What a queue's reader has read last; undefined while it has no reader. */
  continuityOf: (mq: MessageQueue) => { readonly last: MessageIdentity | undefined } | undefined = () => undefined
  /** By queue key: the number with which this package's broker fences the commits of a queue's former owners. */
  readonly generations = new Map<string, number>()
  /** How long another member may take to {@link begin} all queues of a topic, once it has begun the first. */
  readonly pinningMs: number = 0
  /** Where the pins that are no offsets are kept; see `Pins`. */
  readonly pinStore: OffsetStore
  protected readonly table = new Map<string, OffsetEntry>()
  protected readonly report: ErrorReporter

  constructor(report: ErrorReporter, pinStore?: OffsetStore) {
    this.report = report
    this.pinStore = pinStore ?? this
  }

  /** Reads the stored offset of any queue; −1 if there is none. `takes` also begins a generation, where the store has them. */
  abstract read(mq: MessageQueue, takes?: boolean): Promise<number>

  /** Where the group starts in a queue if it is declared, for a member that has no offset there; otherwise −1. */
  async declaredStart(mq: MessageQueue): Promise<number> {
    return this.pinStore === this ? -1 : this.pinStore.readIfDeclared(mq)
  }

  /** As {@link read}, but −1 unless the store knows that the group is declared. */
  protected async readIfDeclared(_mq: MessageQueue): Promise<number> {
    return -1
  }

  /** Whether an offset of the queue is stored. */
  async has(mq: MessageQueue): Promise<boolean> {
    return (await this.read(mq)) >= 0
  }

  /** Whether the group has an offset in a topic, given its queues. The first one usually tells. */
  async hasAny([first, ...others]: readonly MessageQueue[]): Promise<boolean> {
    return (await this.has(first!)) || (await mapPaced(others, mq => this.has(mq))).includes(true)
  }

  /**
   * Stores the first offset of a queue, which need not be this member's. An application's own store only gets commits.
   *
   * @returns false if a broker has ignored it
   */
  begin?(mq: MessageQueue, offset: number): Promise<boolean>

  /**
   * Stores the offsets of these queues, and rejects if that fails.
   *
   * @returns the queues whose offset was not stored, because a reset is pending or the queue was replaced or taken
   */
  abstract commit(queueKeys: ReadonlySet<string>): Promise<MessageQueue[]>

  /** Like {@link commit}, for an application that reads no messages meanwhile. It may give up sooner. */
  commitPromptly(queueKeys: ReadonlySet<string>): Promise<MessageQueue[]> {
    return this.commit(queueKeys)
  }

  /** Names a write in error reports. */
  protected abstract describe(queueKeys: ReadonlySet<string>): string

  /** Records that everything below `offset` is consumed. */
  update(mq: MessageQueue, offset: number, increaseOnly: boolean): void {
    const entry = this.table.get(mq.key)
    if (entry === undefined) this.table.set(mq.key, { mq, offset, frozen: false, stored: -1, sent: [] })
    else if (!entry.frozen && (!increaseOnly || offset > entry.offset)) entry.offset = offset
  }

  /** Sets an offset that the next write stores even if it is unchanged. */
  overwrite(mq: MessageQueue, offset: number): void {
    const entry = this.table.get(mq.key)
    if (entry?.frozen === true) return
    this.table.set(mq.key, { mq, offset, frozen: false, stored: -1, sent: entry?.sent ?? [] })
  }

  /** Returns a function that raises a queue's offset, unless that has been overwritten or removed since this call. */
  raiseLater(mq: MessageQueue): (offset: number) => void {
    const entry = this.table.get(mq.key)
    return offset => {
      if (this.table.get(mq.key) === entry) this.update(mq, offset, true)
    }
  }

  /** Sets an offset that stays until `remove`. */
  updateAndFreeze(mq: MessageQueue, offset: number): void {
    this.table.set(mq.key, { mq, offset, frozen: true, stored: -1, sent: [] })
  }

  /** Whether the store can tell a queue's next owner of messages that are finished beyond the offset. */
  canPassOn(mq: MessageQueue): boolean {
    return this.generations.has(mq.key)
  }

  /**
   * Lets the next write tell the queue's next owner of messages that are finished beyond the offset, if the store can.
   */
  passOn(mq: MessageQueue, finished: readonly number[]): void {
    const entry = this.table.get(mq.key)
    if (entry?.frozen === false && finished.length > 0 && this.canPassOn(mq)) entry.finished = finished
  }

  /** Returns what the queue's former owner has passed on, once, after this member has taken the queue. */
  takePassedOn?(mq: MessageQueue): readonly number[] | undefined

  /** The offset in memory; −1 if there is none. */
  readFromMemory(mq: MessageQueue): number {
    return this.table.get(mq.key)?.offset ?? -1
  }

  /** The offset that a pull is to commit; −1 if there is none. */
  takeForPull(mq: MessageQueue): number {
    const entry = this.table.get(mq.key)
    return entry === undefined ? -1 : (entry.pulled = this.noteSent(entry))
  }

  /** Whether the store has acknowledged all that this member has finished in a queue. */
  isStored(mq: MessageQueue): boolean {
    const entry = this.table.get(mq.key)
    return entry !== undefined && entry.stored === entry.offset && entry.finished === undefined
  }

  /** Notes where a queue would begin without this member's progress. A store without an offset leads there again. */
  noteStart(mq: MessageQueue, offset: number): void {
    const entry = this.table.get(mq.key)
    if (entry !== undefined) this.noteSent(entry, offset)
  }

  /** The offsets that the store can have if nobody else has written to it. */
  expectedInStore(mq: MessageQueue): number[] {
    const entry = this.table.get(mq.key)
    return entry === undefined ? [] : [entry.stored, ...entry.sent]
  }

  remove(mq: MessageQueue): void {
    this.table.delete(mq.key)
  }

  /** The queue is no longer this member's. */
  forget(mq: MessageQueue): void {
    this.remove(mq)
    this.generations.delete(mq.key)
    this.forgetCrashes?.(mq)
  }

  /** The offsets in memory of the queues of a topic (`#cloneOffsetTable`). */
  offsetsOf(topic: string): QueueOffset[] {
    return [...this.table.values()].filter(({ mq }) => mq.topic === topic).map(({ mq, offset }) => ({ mq, offset }))
  }

  /** Like {@link read}, and keeps the result in memory. */
  async readFromStore(mq: MessageQueue, takes = false): Promise<number> {
    const known = this.readFromMemory(mq)
    const stored = await this.read(mq, takes)
    if (stored < 0) return stored
    // An offset that was set meanwhile is newer than the response.
    if (this.readFromMemory(mq) === known) {
      this.update(mq, stored, false)
      this.table.get(mq.key)!.stored = stored
    }
    const entry = this.table.get(mq.key)
    if (entry !== undefined) this.noteSent(entry, stored)
    return stored
  }

  /** Like {@link commit}, but reports a failure instead of rejecting. */
  async flush(queueKeys: ReadonlySet<string>): Promise<void> {
    await this.commitForFlush(queueKeys).catch((error: unknown) =>
      this.report(toError(error), this.describe(queueKeys))
    )
  }

  /** Like {@link commit}, for a caller that will not try again. */
  protected commitForFlush(queueKeys: ReadonlySet<string>): Promise<MessageQueue[]> {
    return this.commit(queueKeys)
  }

  /** Flushes the offset of one queue. */
  persist(mq: MessageQueue): Promise<void> {
    return this.flush(new Set([mq.key]))
  }

  /** The periodic write. The replicas have the previous one by now, so older offsets are forgotten. */
  persistAll(queueKeys: ReadonlySet<string>): void {
    for (const entry of this.entriesOf(queueKeys)) {
      entry.sent = entry.sent.filter(offset => offset >= entry.stored || offset === entry.pulled)
    }
    void this.flush(queueKeys)
  }

  /** The message that was last read from a queue, if the store keeps that beside the offset. */
  lastMessageOf?(mq: MessageQueue): MessageIdentity | undefined

  /** How many former owners in a row have died at this offset. Only this package's broker counts them. */
  crashesAt?(mq: MessageQueue, offset: number): number | undefined

  /**
   * Stores a queue's offset, with the count of crashes that its next owner finds there unless this member releases it.
   */
  expectCrashes?(mq: MessageQueue, count: number): Promise<void>

  /** This member gives the queues up, so it takes back what {@link expectCrashes} has stored. */
  release?(queueKeys: Iterable<string>): void

  /** The counts no longer hold for the message at their offset. */
  forgetCrashes?(mq: MessageQueue): void

  /** The connection to a broker has closed. */
  disconnected?(): void

  /** Notes that the store may have this offset from now on, and returns it. */
  protected noteSent(entry: OffsetEntry, offset = entry.offset): number {
    const { sent } = entry
    if (sent.at(-1) !== offset && sent.push(offset) > MAX_SENT) sent.shift()
    return offset
  }

  protected entriesOf(queueKeys: ReadonlySet<string>): OffsetEntry[] {
    return [...queueKeys].flatMap(key => this.table.get(key) ?? [])
  }
}

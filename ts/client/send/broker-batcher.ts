import { randomBytes } from 'node:crypto'
import type { MessageQueue } from '../../message/message-queue.js'
import { entryBytesAtMost } from '../../remoting/send-entries.js'
import type { SendTemplate, SendTemplateFields } from '../../remoting/types.js'
import { SOON, afterMicrotasks, timers } from '../../timers.js'
import { type AutoList, AutoLists } from './auto-lists.js'
import { Batch, type Terms } from './batch.js'
import { mayBeListed } from './content.js'
import { ListSupport } from './list-support.js'
import { QuotaWaits } from './quota-waits.js'
import type { Sender } from './sender.js'
import type { Sequence } from './sequence.js'
import { Slabs } from './slab.js'
import type { Slot } from './slot.js'
import type { SendContent } from './types.js'

/**
 * A batch leaves at this size, so that the broker works while the rest of the tick's sends are written. Two fit a slab.
 */
export const MAX_BATCH_BYTES = 250 * 1024
const MAX_BATCH_ENTRIES = 256
/** A broker that has nothing to do gets its first batch sooner. */
const FIRST_BATCH_ENTRIES = 24
/** With this many batches in flight, `autoBatch` holds the next one open until one of them has ended. */
const HOLD_FROM_IN_FLIGHT = 4

/** Collects the sends of a producer to one broker into batches. */
export class BrokerBatcher {
  readonly header: SendTemplateFields
  readonly template: SendTemplate
  readonly quotas = new QuotaWaits()
  readonly listSupport: ListSupport
  readonly #sender: Sender
  /** Two batches can be open, each at the end of its own slab: one of single entries, and one of automatic lists. */
  #open: Batch | undefined
  #openLists: Batch | undefined
  readonly #slabs = new Slabs()
  readonly #listSlabs = new Slabs()
  #lastSubmitted: Batch | undefined
  #inFlight = 0
  #compressedInFlight = 0
  /** See {@link afterCompression}; by the batch whose end they wait for. */
  readonly #tasks = new Map<Batch, (() => void)[]>()
  /** Set while the lists are held beyond their tick. */
  #hold: { readonly timer: NodeJS.Timeout; readonly startMs: number; readonly maxMs: number } | undefined

  constructor(sender: Sender, brokerName: string) {
    const { producerGroup, createTopicKey: defaultTopic, defaultTopicQueueNums, unitMode } = sender.settings
    this.#sender = sender
    this.listSupport = new ListSupport(sender, brokerName)
    const producerId = randomBytes(8).toString('hex')
    this.header = { producerGroup, defaultTopic, defaultTopicQueueNums, brokerName, unitMode, producerId }
    this.template = sender.instance.remoting.sendTemplate(this.header, sender.compressor)
  }

  /**
   * Writes an attempt into the open batch, or into a new one if that is full or has other terms. Give the slot its
   * recipient, and then {@link commit} it.
   *
   * @param mayMove whether any queue of this broker will do
   */
  write(terms: Terms, mq: MessageQueue, mayMove: boolean, content: SendContent): Slot {
    const topic = this.#sender.table.wireTopic(mq.topic)
    const bytes = entryBytesAtMost(topic, content)
    const isListed = this.#isListed(terms.address, content, bytes)
    if (!isListed) this.listSupport.noteSingle(mq.topic)
    const batch = isListed ? this.#listsFor(terms, bytes) : this.#batchFor(mq, terms, bytes)
    if (mayMove) return batch.write(topic, mq, mayMove, content, 0, terms)
    const { sequence } = this.#sender.sendQueues.of(mq)
    const slot = batch.write(topic, mq, mayMove, content, this.#seriesIn(sequence, terms), terms)
    // A list has one number for all its messages.
    if (slot.list === undefined || slot.list.entries.length === 1) sequence.advance()
    return slot
  }

  /** Whether {@link write} would put an attempt into an automatic list. */
  isListed(address: string, mq: MessageQueue, content: SendContent): boolean {
    return this.#isListed(address, content, entryBytesAtMost(this.#sender.table.wireTopic(mq.topic), content))
  }

  /** Whether {@link write} would put an attempt with a fixed queue into this list. */
  wouldAddTo(list: AutoList, terms: Terms, content: SendContent): boolean {
    const batch = this.#openLists
    if (batch === undefined) return false
    const { table, sendQueues } = this.#sender
    const bytes = entryBytesAtMost(table.wireTopic(list.mq.topic), content)
    if (!this.#isListed(terms.address, content, bytes) || !this.#openListsTake(terms, bytes)) return false
    return batch.lists!.wouldAddTo(list, content, this.#seriesIn(sendQueues.of(list.mq).sequence, terms), bytes)
  }

  commit(slot: Slot): void {
    const batch = slot.list === undefined ? this.#open! : this.#openLists!
    batch.commit(slot)
    this.#submitIfFull(batch)
  }

  writeOneway(address: string, mq: MessageQueue, content: SendContent): void {
    const topic = this.#sender.table.wireTopic(mq.topic)
    const terms = { address, timeoutMs: 0, requestMs: 0, isBulk: false, hasAllTime: false }
    const batch = this.#batchFor(mq, terms, entryBytesAtMost(topic, content))
    batch.writeOneway(topic, mq, content)
    this.#submitIfFull(batch)
  }

  /**
   * Calls `task` once the last one-way send no longer waits in the addon for earlier batches, which is usually at once.
   */
  afterCompression(task: () => void): void {
    const batch = this.#open ?? this.#lastSubmitted
    if (this.#compressedInFlight === 0 || batch === undefined) return task()
    if (this.#tasks.get(batch)?.push(task) === undefined) this.#tasks.set(batch, [task])
  }

  /** Whether the entries of a batch leave in one frame. */
  sharesFrames(address: string): boolean {
    const { features, remoting } = this.#sender.instance
    return features.of(address)?.takesSharedFrames === true && !remoting.hasHooks
  }

  /** Submits the single entries: the tick has ended, or another request follows. */
  flush(): void {
    const batch = this.#open
    this.#open = undefined
    if (batch !== undefined) this.#submit(batch, 0)
  }

  /** A send to this queue follows, and must not overtake a list. */
  submitListsFor(mq: MessageQueue): void {
    if (this.#openLists?.lists!.precede(mq) === true) this.submitAll()
  }

  /** The single entries go first: by {@link submitListsFor}, they are older than any list for their queue. */
  submitAll(): void {
    this.flush()
    const batch = this.#openLists
    const hold = this.#hold
    this.#openLists = this.#hold = undefined
    timers.clearTimeout(hold?.timer)
    // More time has passed only if the event loop was blocked.
    const heldMs = hold === undefined ? 0 : Math.min(timers.now() - hold.startMs, hold.maxMs)
    if (batch !== undefined) this.#submit(batch, heldMs)
  }

  batchEnded(batch: Batch): void {
    this.#inFlight--
    if (batch.needsCompression) this.#compressedInFlight--
    if (batch === this.#lastSubmitted) this.#lastSubmitted = undefined
    if (this.#hold !== undefined) afterMicrotasks(this.#submitOrHoldLists)
    for (const [awaited, tasks] of this.#tasks) {
      if (awaited !== batch && this.#compressedInFlight > 0) continue
      this.#tasks.delete(awaited)
      // Later, because the caller is in the middle of a batch.
      for (const task of tasks) void SOON.then(task)
    }
  }

  #isListed(address: string, content: SendContent, bytes: number): boolean {
    return mayBeListed(content) && !this.sharesFrames(address) && this.listSupport.takes(address, content, bytes)
  }

  #seriesIn(sequence: Sequence, { address, isBulk }: Terms): number {
    return sequence.next(this.#sender.instance.features.of(address), isBulk)
  }

  #batchFor(mq: MessageQueue, terms: Terms, bytes: number): Batch {
    this.submitListsFor(mq)
    if (this.#open?.takes(terms, bytes) === true) return this.#open
    this.flush()
    const { instance } = this.#sender
    instance.remoting.flushSoon(instance.sendAddress(terms.address), this, terms.requestMs === 0)
    return (this.#open = new Batch(this.#sender, this, terms, this.#slabs, bytes))
  }

  #openListsTake(terms: Terms, bytes: number): boolean {
    const outlastsHold = this.#hold === undefined || terms.requestMs >= 2 * this.#hold.maxMs
    return outlastsHold && this.#openLists!.takes(terms, bytes)
  }

  #listsFor(terms: Terms, bytes: number): Batch {
    // An RPC hook may send while lists are submitted, which opens further ones.
    while (this.#openLists !== undefined) {
      if (this.#openListsTake(terms, bytes)) return this.#openLists
      this.submitAll()
    }
    const sender = this.#sender
    const lists = new AutoLists(sender.lists!, sender.table, this.listSupport.rulesAt(terms.address))
    afterMicrotasks(this.#submitOrHoldLists)
    return (this.#openLists = new Batch(sender, this, terms, this.#listSlabs, bytes, lists))
  }

  readonly #submitOrHoldLists = (): void => {
    const batch = this.#openLists
    if (batch === undefined) return
    const { lists: settings, isClosing } = this.#sender
    const mayLinger = settings!.isAutoBatch && batch.lists!.mayWait && !isClosing
    if (!mayLinger || this.#inFlight < HOLD_FROM_IN_FLIGHT) return this.submitAll()
    const maxMs = Math.min(settings!.maxDelayMs, Math.floor(batch.shortestMs / 2))
    this.#hold ??= { timer: timers.setTimeout(() => this.submitAll(), maxMs), startMs: timers.now(), maxMs }
  }

  #submitIfFull({ lists, count, bytes, hasIdleTimeout, window }: Batch): void {
    // The next batch of a key has to wait for this one, so only a whole window keeps the link busy.
    const windowBytes = lists?.hasKeys === true ? window.bytes : window.batchBytes
    const fillsWindow = (hasIdleTimeout || window.isBusy) && bytes >= windowBytes
    const isLarge = bytes >= MAX_BATCH_BYTES
    if (lists === undefined) {
      const maxCount = this.#inFlight === 0 ? FIRST_BATCH_ENTRIES : MAX_BATCH_ENTRIES
      if (fillsWindow || isLarge || count >= maxCount) this.flush()
      return
    }
    const isDue = (isLarge || this.#hold !== undefined) && !lists.isFilling
    if (fillsWindow || isDue || lists.all.length >= MAX_BATCH_ENTRIES) this.submitAll()
  }

  #submit(batch: Batch, heldMs: number): void {
    this.#inFlight++
    if (batch.needsCompression) this.#compressedInFlight++
    this.#lastSubmitted = batch
    batch.submit(heldMs)
  }
}

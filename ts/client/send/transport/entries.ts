import { ConnectionError, type RocketMQError } from '../../../errors.js'
import { ResponseCode } from '../../../remoting/request-code.js'
import { entryBytesAtMost, readEntry } from '../../../remoting/send-entries.js'
import {
  ALL_ENTRIES,
  type Flushable,
  type RemotingCommand,
  type RequestWaiter,
  type Sent
} from '../../../remoting/types.js'
import { SOON, timers } from '../../../timers.js'
import type { Transfer, TransferOutcome, Window } from '../flow/window.js'
import type { SendContent } from '../model/content.js'
import { outcomeOf, resultOf } from '../model/result.js'
import { Batch, type Written } from './batch.js'
import { OwnRequest, needsOwnRequest } from './own-request.js'
import { Column, Trait, isKeptWhole } from './positions.js'
import { type Slab, Slabs } from './slab.js'
import type { Attempt, Link, Transport } from './transport.js'

/**
 * A batch leaves at this size, so that the broker works while the rest of the tick's sends are written. Two fit a slab.
 */
export const MAX_BATCH_BYTES = 250 * 1024
const MAX_BATCH_ENTRIES = 256
/** A broker that has nothing to do gets its first batch sooner. */
const FIRST_BATCH_ENTRIES = 24

/**
 * Collects the attempts for any topics and queues of one broker into batches, each as an entry with its own outcome.
 * Our broker takes a batch in one frame, and any other gets a request for each entry.
 */
export class Entries implements Transport, Flushable {
  readonly slabs = new Slabs()
  /** The size of the last batch, which the next one will probably have too. */
  lastCount = 0
  readonly #link: Link
  #open: EntryBatch | undefined = undefined
  #lastSubmitted: EntryBatch | undefined = undefined
  #compressedInFlight = 0
  /** See {@link whenHandedOver}; by the batch whose end they wait for. */
  readonly #tasks = new Map<EntryBatch, (() => void)[]>()

  constructor(link: Link) {
    this.#link = link
  }

  /** Whether it has no open batch, and holds no memory for one. */
  get isIdle(): boolean {
    return this.#open === undefined && this.slabs.isEmpty
  }

  append(attempt: Attempt): void {
    if (needsOwnRequest(this.#link, attempt)) new OwnRequest(this.#link, attempt).submit()
    else {
      const bytes = entryBytesAtMost(attempt.target.wireTopic, attempt.content)
      const open = this.#open
      const batch = open?.takes(attempt, bytes) === true ? open : this.#begin(attempt, bytes)
      if (!batch.append(attempt)) this.flush()
    }
    attempt.owner?.onLeft(attempt.target, attempt.content.bornTimestampMs)
  }

  /** Submits the open batch: the tick has ended, or another request follows. */
  flush(): void {
    const batch = this.#open
    if (batch === undefined) return
    this.#open = undefined
    this.#link.inFlight++
    if (batch.needsCompression) this.#compressedInFlight++
    this.#lastSubmitted = batch
    this.lastCount = batch.count
    batch.submit()
  }

  /** Calls `task` once the last attempt no longer waits in the addon for earlier batches, which is usually at once. */
  whenHandedOver(task: () => void): void {
    const batch = this.#open ?? this.#lastSubmitted
    if (this.#compressedInFlight === 0 || batch === undefined) return task()
    this.#tasks.getOrInsert(batch, []).push(task)
  }

  batchEnded(batch: EntryBatch): void {
    this.#link.requestEnded()
    if (batch.needsCompression) this.#compressedInFlight--
    if (batch === this.#lastSubmitted) this.#lastSubmitted = undefined
    if (this.#tasks.size === 0) return
    for (const [awaited, tasks] of this.#tasks) {
      if (awaited !== batch && this.#compressedInFlight > 0) continue
      this.#tasks.delete(awaited)
      // Later, because the caller is in the middle of a batch.
      for (const task of tasks) void SOON.then(task)
    }
  }

  #begin(first: Attempt, bytes: number): EntryBatch {
    const { context, master } = this.#link
    // The hooks of an aborted send run while its batch is submitted, and may open another.
    while (this.#open !== undefined) this.flush()
    context.instance.remoting.flushSoon(context.instance.sendAddress(master.address!), this, first.requestMs === 0)
    return (this.#open = new EntryBatch(this.#link, this, first, bytes))
  }
}

/** The entries of one write. All have the same timeout. */
export class EntryBatch extends Batch implements RequestWaiter {
  readonly hasIdleTimeout: boolean
  /** Whether the addon has to compress any of its bodies. */
  needsCompression = false
  readonly #entries: Entries
  readonly #window: Window
  /** 0 for one-way sends, which get no positions. */
  readonly #requestMs: number
  /** Undefined once it is released. */
  #slab: Slab | undefined
  /** Where its entries begin in the slab. */
  readonly #start: number
  /** The entries that were still needed when it left its slab. */
  #movedEntries: Buffer | undefined = undefined
  #keptBytes = 0
  #onewayBytes = 0
  #startMs: number | undefined = undefined
  #isShared = false
  #token: number | undefined = undefined
  #transfer: Transfer | undefined = undefined
  #outcome: TransferOutcome = 'lost'

  constructor(link: Link, entries: Entries, first: Attempt, firstBytes: number) {
    super(link, entries.lastCount)
    this.hasIdleTimeout = first.plan.bulk !== undefined
    this.#entries = entries
    this.#window = link.master.window
    this.#requestMs = first.requestMs
    this.#slab = entries.slabs.hold(this, firstBytes)
    this.#start = this.#slab.used
  }

  get isEnded(): boolean {
    return this.ended === this.count
  }

  /** Whether an attempt has the same master and limits, and finds room. */
  takes({ master, requestMs, plan }: Attempt, bytes: number): boolean {
    // Each address has its own window.
    if (master.window !== this.#window || requestMs !== this.#requestMs) return false
    return (plan.bulk !== undefined) === this.hasIdleTimeout && this.#slab!.hasRoom(bytes)
  }

  /** Returns whether the batch should stay open. */
  append(attempt: Attempt): boolean {
    const { target, content, sequence } = attempt
    const slab = this.#slab!
    const start = slab.used
    const series = sequence === undefined ? 0 : sequence.next(attempt.master.features)
    const end = (slab.used = slab.write(start, target.wireTopic, target.mq.queueId, content, series))
    sequence?.advance()
    if (content.compress) this.needsCompression = true
    if (this.#requestMs === 0) this.#countOneway(content)
    else {
      const keptBytes = isKeptWhole(attempt) ? 0 : end - start
      this.positions.set(this.addPosition(attempt, target, start), Column.KeptBytes, keptBytes)
      slab.keptBytes += keptBytes
      this.#keptBytes += keptBytes
    }
    const bytes = end - this.#start
    const maxEntries = this.link.inFlight === 0 ? FIRST_BATCH_ENTRIES : MAX_BATCH_ENTRIES
    if (bytes >= MAX_BATCH_BYTES || this.count >= maxEntries) return false
    return !(this.hasIdleTimeout || this.#window.isBusy) || bytes < this.#window.batchBytes
  }

  submit(): void {
    const slab = this.#slab!
    const end = slab.used
    this.#startMs = timers.now()
    // The send that opened it may have failed while it was written, as with a body that was transferred meanwhile.
    if (this.count === 0) return this.#finish()
    this.#transmit(slab.bytes.subarray(this.#start, end))
    // The socket usually takes one-way sends at once.
    if (!this.isEnded) this.#transfer = this.#window.begin(end - this.#start)
    if (this.hasAbortedSignal) this.handleAbort()
    if (this.#keptBytes > 0 || this.#slab === undefined) return
    // Unless the application has sent meanwhile, the next batch can use its memory.
    if (slab.used === end) slab.used = this.#start
    this.#releaseSlab()
  }

  moveOut(): void {
    const { positions } = this
    const entries = Buffer.allocUnsafeSlow(this.#keptBytes)
    let at = 0
    for (const position of this.openPositions()) {
      if (positions.get(position, Column.KeptBytes) === 0) continue
      const start = positions.get(position, Column.Start)
      positions.set(position, Column.Start, at)
      at += this.#slab!.copyTo(entries, at, start)
    }
    this.#movedEntries = entries
    this.#releaseSlab()
  }

  onCompressed(wireBytes: number): void {
    this.#window.resize(this.#transfer!, wireBytes)
  }

  onSent(position: number, sent: Sent): void {
    const { positions, link } = this
    const { mq } = positions.targets[position]!
    if (sent.userWaitMs > 0 || sent.topicWaitMs > 0) link.quotas.note(mq.topic, sent.userWaitMs, sent.topicWaitMs)
    if (this.#outcome !== 'overloaded') this.#outcome = 'stored'
    const isUsual = this.#isShared && sent.code === ResponseCode.SUCCESS
    if (isUsual && positions.has(position, Trait.NeedsNoResult)) return this.stored(position, undefined, 0)
    const id = this.idOf(position)
    const result = resultOf(sent, mq, this.msgIdOf(position, id), id)
    if (!this.#isShared) link.listener?.onStoredSingle(result, positions.has(position, Trait.IsKeyless))
    this.stored(position, result, sent.bodyBytes)
  }

  onResponse(position: number, response: RemotingCommand): void {
    if (this.#outcome !== 'overloaded') this.#outcome = outcomeOf(response)
    if (position !== ALL_ENTRIES) return this.responded(position, response)
    const { address } = this
    if (this.#isShared && response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
      // The connection that promised it had ended before this batch left. Nothing was stored.
      this.context.instance.features.forget(address)
      const text = `the broker at ${address} was replaced by one that takes no shared frames`
      return this.onFailed(position, new ConnectionError(text, address, { outage: true }))
    }
    for (const open of this.openPositions()) this.responded(open, response)
  }

  onFailed(position: number, error: RocketMQError): void {
    if (this.#requestMs === 0) {
      this.context.oneways.dropped(this.count, this.link.brokerName, error)
      return this.#endOneways()
    }
    const failed = position === ALL_ENTRIES ? this.openPositions() : [position]
    for (const open of failed) this.takeOut(open).onEnd({ kind: 'failed', error })
  }

  onWritten(): void {
    this.#outcome = 'written'
    this.#endOneways()
  }

  /** An open batch leaves in this tick, with all its entries. */
  protected get hasLeft(): boolean {
    return true
  }

  /**
   * The request may have left, so the send keeps its position. If it still waits for its connection, it is taken back.
   */
  protected abort(position: number): void {
    const { instance } = this.context
    this.ownerAt(position).handleAbort()
    if (this.#token === undefined) return
    this.positions.forgetPlan(position)
    instance.remoting.withdraw(instance.sendAddress(this.address), this.#token, position)
  }

  protected override readBack(position: number): Written {
    return readEntry(this.#movedEntries ?? this.#slab!.bytes, this.positions.get(position, Column.Start))
  }

  protected spentMs(): number {
    return this.#startMs === undefined ? 0 : timers.now() - this.#startMs
  }

  protected positionEnded(position: number): void {
    const keptBytes = this.positions.get(position, Column.KeptBytes)
    this.#keptBytes -= keptBytes
    if (this.#slab !== undefined) this.#slab.keptBytes -= keptBytes
    if (this.isEnded) this.#finish()
  }

  /** One-way sends count for back-pressure until the socket has taken them. */
  #countOneway({ bodyBytes }: SendContent): void {
    this.count++
    this.#onewayBytes += bodyBytes
    this.context.backPressure.countUnwritten(1, bodyBytes)
  }

  #endOneways(): void {
    this.ended = this.count
    this.#finish()
    this.context.backPressure.countUnwritten(-this.count, -this.#onewayBytes)
  }

  #transmit(entries: Buffer): void {
    const { instance, oneways, settings } = this.context
    const { master } = this.link
    if (this.#requestMs === 0) {
      const to = instance.sendAddress(this.address)
      oneways.addresses.add(to)
      instance.remoting.sendOneway(to, master.template, entries, this)
      // With only one broker, there would be no other to go to.
      if (oneways.addresses.size > 1) instance.health.watch(to, settings.sendMsgTimeout)
      return
    }
    this.#isShared = master.sharesFrames && master.address === this.address
    this.#token = this.link.submit(this.address, entries, this.#requestMs, this.#isShared, this)
  }

  #finish(): void {
    if (this.#transfer !== undefined) this.#window.end(this.#transfer, this.#outcome)
    this.#releaseSlab()
    this.release()
    this.#entries.batchEnded(this)
  }

  #releaseSlab(): void {
    if (this.#slab !== undefined) this.#entries.slabs.release(this, this.#slab)
    this.#slab = undefined
  }
}

import { ConnectionError, type RocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { readEntry } from '../../remoting/send-entries.js'
import { ALL_ENTRIES, type RemotingCommand, type RequestWaiter, type Sent } from '../../remoting/types.js'
import { timers } from '../../timers.js'
import { type Attempt, Batch, type Written } from './batch.js'
import type { BrokerBatcher } from './broker-batcher.js'
import type { SendContent } from './content.js'
import { Column, Trait } from './positions.js'
import { outcomeOf, resultOf } from './response.js'
import type { Sender } from './sender.js'
import type { Slab, Slabs } from './slab.js'
import type { Transfer, TransferOutcome, Window } from './window.js'

/** What the attempts of an {@link EntryBatch} have in common. The times are 0 for one-way sends. */
export type Terms = Pick<Attempt, 'timeoutMs' | 'requestMs' | 'plan'>

/**
 * Sends to any topics and queues of one broker, each as an entry with its own outcome. Our broker takes them in one
 * frame, and any other gets a request for each.
 */
export class EntryBatch extends Batch implements RequestWaiter {
  readonly hasIdleTimeout: boolean
  readonly window: Window
  /** Whether the addon has to compress any of its bodies. */
  needsCompression = false
  readonly #slabs: Slabs
  readonly #timeoutMs: number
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

  constructor(sender: Sender, batcher: BrokerBatcher, terms: Terms, slabs: Slabs, firstBytes: number) {
    super(sender, batcher)
    this.#timeoutMs = terms.timeoutMs
    this.#requestMs = terms.requestMs
    this.hasIdleTimeout = terms.plan.bulk !== undefined
    this.window = batcher.master.window
    this.#slabs = slabs
    this.#slab = slabs.hold(this, firstBytes)
    this.#start = this.#slab.used
  }

  get isEnded(): boolean {
    return this.ended === this.count
  }

  /** Its size, while it is open. */
  get bytes(): number {
    return this.#slab!.used - this.#start
  }

  /** Whether an attempt has the same master and limits, and finds room. */
  takes(address: string, { timeoutMs, requestMs, plan }: Terms, bytes: number): boolean {
    if (address !== this.address || (plan.bulk !== undefined) !== this.hasIdleTimeout) return false
    return timeoutMs === this.#timeoutMs && requestMs === this.#requestMs && this.#slab!.hasRoom(bytes)
  }

  /** @param topic its name on the wire */
  write(attempt: Attempt, topic: string, series: number): void {
    const { content } = attempt
    const mq = attempt.destination.mq!
    const slab = this.#slab!
    const start = slab.used
    slab.used = slab.write(start, topic, mq.queueId, content, series)
    const position = this.addPosition(attempt, mq, start)
    const keptBytes = typeof this.positions.kept[position] === 'object' ? 0 : slab.used - start
    this.positions.set(position, Column.KeptBytes, keptBytes)
    slab.keptBytes += keptBytes
    this.#keptBytes += keptBytes
    if (content.compress) this.needsCompression = true
  }

  /** A one-way send gets no position. */
  writeOneway(topic: string, mq: MessageQueue, content: SendContent): void {
    const slab = this.#slab!
    slab.used = slab.write(slab.used, topic, mq.queueId, content, 0)
    this.count++
    this.#onewayBytes += content.bodyBytes
    this.sender.backPressure.countUnwritten(1, content.bodyBytes)
  }

  submit(): void {
    const slab = this.#slab!
    const end = slab.used
    this.#startMs = timers.now()
    // The send that opened it may have failed while it was written, as with a body that was transferred meanwhile.
    if (this.count === 0) return this.#finish()
    this.#transmit(slab.bytes.subarray(this.#start, end))
    // The socket usually takes one-way sends at once.
    if (!this.isEnded) this.#transfer = this.window.begin(end - this.#start)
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
    this.window.resize(this.#transfer!, wireBytes)
  }

  onSent(position: number, sent: Sent): void {
    const { positions, batcher } = this
    const mq = positions.queues[position]!
    const kept = positions.kept[position]
    const id = this.idOf(position)
    const result = resultOf(sent, mq, (typeof kept === 'object' ? kept.msgIds : undefined) ?? id, id)
    if (sent.userWaitMs > 0 || sent.topicWaitMs > 0) batcher.quotas.note(mq.topic, sent.userWaitMs, sent.topicWaitMs)
    if (this.#outcome !== 'overloaded') this.#outcome = 'stored'
    if (!this.#isShared) batcher.listSupport.noteStored(result, positions.has(position, Trait.IsKeyless))
    this.stored(position, result, sent.bodyBytes)
  }

  onResponse(position: number, response: RemotingCommand): void {
    if (this.#outcome !== 'overloaded') this.#outcome = outcomeOf(response)
    if (position !== ALL_ENTRIES) return this.takeOut(position).onResponse(response)
    const { address } = this
    if (this.#isShared && response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
      // The connection that promised it had ended before this batch left. Nothing was stored.
      this.sender.instance.features.forget(address)
      const text = `the broker at ${address} was replaced by one that takes no shared frames`
      return this.onFailed(position, new ConnectionError(text, address, { outage: true }))
    }
    for (const open of this.openPositions()) this.takeOut(open).onResponse(response)
  }

  onFailed(position: number, error: RocketMQError): void {
    if (this.#requestMs === 0) {
      this.sender.droppedOneways.add(this.count, this.batcher.header.brokerName, error)
      return this.#endOneways()
    }
    for (const open of position === ALL_ENTRIES ? this.openPositions() : [position]) this.takeOut(open).onFailed(error)
  }

  onWritten(): void {
    this.#outcome = 'written'
    this.#endOneways()
  }

  /**
   * The request may have left, so the send keeps its position. If it still waits for its connection, it is taken back.
   */
  protected abort(position: number): void {
    const { instance } = this.sender
    if (!this.positions.has(position, Trait.IsSend)) this.sendAt(position).handleAbort()
    if (this.#token === undefined) return
    this.positions.plans[position] = undefined
    instance.remoting.withdraw(instance.sendAddress(this.address), this.#token, position)
  }

  protected readBack(position: number): Written {
    return readEntry(this.#movedEntries ?? this.#slab!.bytes, this.positions.get(position, Column.Start))
  }

  protected spentMs(): number {
    return this.#startMs === undefined ? 0 : timers.now() - this.#startMs
  }

  protected positionEnded(position: number): void {
    const keptBytes = this.positions.get(position, Column.KeptBytes) | 0
    this.#keptBytes -= keptBytes
    if (this.#slab !== undefined) this.#slab.keptBytes -= keptBytes
    if (this.isEnded) this.#finish()
  }

  /** They count for back-pressure until here. */
  #endOneways(): void {
    this.ended = this.count
    this.#finish()
    this.sender.backPressure.countUnwritten(-this.count, -this.#onewayBytes)
  }

  #transmit(entries: Buffer): void {
    const { batcher } = this
    const { instance, onewayAddresses, settings } = this.sender
    if (this.#requestMs === 0) {
      const to = instance.sendAddress(this.address)
      onewayAddresses.add(to)
      instance.remoting.sendOneway(to, batcher.template, entries, this)
      // With only one broker, there would be no other to go to.
      if (onewayAddresses.size > 1) instance.health.watch(to, settings.sendMsgTimeout)
      return
    }
    const { master } = batcher
    this.#isShared = master.sharesFrames && master.address === this.address
    this.#token = batcher.submitEntries(this.address, entries, this.#requestMs, this.#isShared, this)
  }

  #finish(): void {
    if (this.#transfer !== undefined) this.window.end(this.#transfer, this.#outcome)
    this.#releaseSlab()
    this.release()
    this.batcher.entriesEnded(this)
  }

  #releaseSlab(): void {
    if (this.#slab !== undefined) this.#slabs.release(this, this.#slab)
    this.#slab = undefined
  }
}

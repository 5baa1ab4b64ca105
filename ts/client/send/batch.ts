import { type AbortListener, listenToAbort, stopListening } from '../../abort-listeners.js'
import { ConnectionError, type RocketMQError, asRocketMQError } from '../../errors.js'
import { uniqueId } from '../../message/message-id.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { readEntry } from '../../remoting/send-entries.js'
import { ALL_ENTRIES, type RemotingCommand, type RequestWaiter, type Sent } from '../../remoting/types.js'
import { SOON, timers } from '../../timers.js'
import type { AutoLists } from './auto-lists.js'
import { contentOfEntry } from './content.js'
import { ListRequests } from './list-requests.js'
import type { BrokerBatcher } from './broker-batcher.js'
import type { RefusedList } from './refused-list.js'
import { noteChecked, outcomeOf, resultOf } from './response.js'
import { type SendResult, SendStatus } from './result.js'
import { Send } from './send.js'
import type { Sender } from './sender.js'
import type { Slab, Slabs } from './slab.js'
import { Slot } from './slot.js'
import { Spares } from './spares.js'
import type { SendContent } from './types.js'
import { type Waiter, fulfil } from './waiter.js'
import type { Transfer, TransferOutcome, Window } from './window.js'

const spareSlots = new Spares<Slot[]>()

/** What the attempts of a batch have in common. The times are 0 for one-way sends. */
export interface Terms {
  /** Of the master. */
  readonly address: string
  /** Of the whole send. */
  readonly timeoutMs: number
  /** Of this attempt. */
  readonly requestMs: number
  readonly isBulk: boolean
  /** Whether the attempt has all the time that its send has left. */
  readonly hasAllTime: boolean
}

/**
 * The attempts that leave for one broker together, to any topics and queues. It has their bytes, their start and their
 * deadline, so that a send is only one of its slots. One whose attempt fails becomes a {@link Send}.
 */
export class Batch implements RequestWaiter, AbortListener {
  readonly address: string
  /** The longest and the shortest time of its attempts. Only in lists can they differ. */
  requestMs: number
  shortestMs: number
  readonly hasIdleTimeout: boolean
  readonly window: Window
  count = 0
  /** Whether the addon has to compress any of its bodies. */
  needsCompression = false
  readonly #sender: Sender
  readonly #batcher: BrokerBatcher
  readonly #slabs: Slabs
  readonly #timeoutMs: number
  /** Whether its attempts may have different times, because each send can time out by itself. */
  readonly #mixesTimes: boolean
  #shortestTimer: NodeJS.Timeout | undefined
  /** By entry; those from `count` on are unused. One-way sends have none. */
  #slots = spareSlots.take() ?? []
  /** Undefined once it is released. */
  #slab: Slab | undefined
  /** Where its entries begin in the slab. */
  readonly #start: number
  /** The entries that were still needed when it left its slab. */
  #movedEntries: Buffer | undefined
  #keptBytes = 0
  #signals: AbortSignal[] | undefined
  #ended = 0
  #onewayBytes = 0
  #startMs: number | undefined
  #isShared = false
  /** Of its requests, unless RPC hooks have seen those. */
  #token: number | undefined
  #listRequests: ListRequests | undefined
  #transfer: Transfer | undefined
  #outcome: TransferOutcome = 'lost'

  constructor(
    sender: Sender,
    batcher: BrokerBatcher,
    terms: Terms,
    slabs: Slabs,
    firstBytes: number,
    readonly lists?: AutoLists
  ) {
    this.address = terms.address
    this.#timeoutMs = terms.timeoutMs
    this.requestMs = this.shortestMs = terms.requestMs
    this.#mixesTimes = lists !== undefined && terms.hasAllTime && !terms.isBulk
    this.hasIdleTimeout = terms.isBulk
    this.window = sender.instance.windows.of(terms.address)
    this.#sender = sender
    this.#batcher = batcher
    this.#slabs = slabs
    this.#slab = slabs.hold(this, firstBytes)
    this.#start = this.#slab.used
  }

  get isEnded(): boolean {
    return this.#ended === this.count
  }

  /** Its size, while it is open. */
  get bytes(): number {
    return this.#slab!.used - this.#start
  }

  /** Whether an attempt has the same broker and limits, and finds room. */
  takes({ address, timeoutMs, requestMs, isBulk, hasAllTime }: Terms, bytes: number): boolean {
    if (address !== this.address || isBulk !== this.hasIdleTimeout || !this.#slab!.hasRoom(bytes)) return false
    return this.#mixesTimes ? hasAllTime : timeoutMs === this.#timeoutMs && requestMs === this.requestMs
  }

  /** @param topic its name on the wire */
  write(topic: string, mq: MessageQueue, mayMove: boolean, content: SendContent, series: number, terms: Terms): Slot {
    const slab = this.#slab!
    const start = slab.used
    slab.used = slab.write(start, topic, mq.queueId, content, series)
    const entry = this.count++
    const slot = (this.#slots[entry] ??= new Slot(mq))
    slot.list = this.lists?.add(entry, mq, mayMove, content, series, slab.payloadBytes(start))
    slot.fill(slot.list?.mq ?? mq, content, start)
    slot.timeoutMs = terms.timeoutMs
    slot.requestMs = terms.requestMs
    this.requestMs = Math.max(this.requestMs, terms.requestMs)
    this.shortestMs = Math.min(this.shortestMs, terms.requestMs)
    this.needsCompression ||= content.compress
    return slot
  }

  /** The slot that was written last has got its recipient. */
  commit(slot: Slot): void {
    const { signal } = slot
    if (signal !== undefined && signal !== this.#signals?.at(-1)) {
      this.#signals ??= []
      this.#signals.push(signal)
      listenToAbort(signal, this)
    }
    if (slot.content !== undefined || isSend(slot.recipient)) return
    const slab = this.#slab!
    slot.keptBytes = slab.used - slot.start
    slab.keptBytes += slot.keptBytes
    this.#keptBytes += slot.keptBytes
  }

  writeOneway(topic: string, mq: MessageQueue, content: SendContent): void {
    const slab = this.#slab!
    slab.used = slab.write(slab.used, topic, mq.queueId, content, 0)
    this.count++
    this.#onewayBytes += content.bodyBytes
    this.#sender.backPressure.countUnwritten(1, content.bodyBytes)
  }

  /** @param heldMs how much of its time has passed */
  submit(heldMs: number): void {
    const slab = this.#slab!
    const end = slab.used
    this.#startMs = timers.now() - heldMs
    // The send that opened it may have failed while it was written, as with a body that was transferred meanwhile.
    if (this.count === 0) return this.#finish()
    this.#transmit(slab, this.requestMs - heldMs)
    this.#watchShortest()
    // The socket usually takes one-way sends at once.
    if (!this.isEnded) this.#transfer = this.window.begin(end - this.#start)
    if (this.#signals?.some(({ aborted }) => aborted) === true) this.handleAbort()
    if (this.#keptBytes > 0 || this.#slab === undefined) return
    // Unless an RPC hook has sent meanwhile, the next batch can use its memory.
    if (slab.used === end) slab.used = this.#start
    this.#releaseSlab()
  }

  moveOut(): void {
    const entries = Buffer.allocUnsafeSlow(this.#keptBytes)
    const open: Slot[] = []
    let at = 0
    for (const entry of this.#openEntries()) {
      const slot = (open[entry] = this.#slots[entry]!)
      if (slot.keptBytes === 0) continue
      this.#slab!.copyTo(entries, at, slot.start)
      slot.start = at
      at += slot.keptBytes
    }
    this.#slots = open
    this.#movedEntries = entries
    this.#releaseSlab()
  }

  slotOf(entry: number): Readonly<Slot> {
    return this.#slots[entry]!
  }

  /** One of its signals has fired. The request may have left, so those sends stay in their slots. */
  handleAbort(): void {
    for (let entry = 0; entry < this.count; entry++) {
      const slot = this.#slots[entry]
      if (slot?.signal?.aborted !== true) continue
      if (!isSend(slot.recipient)) this.#sendOf(slot).handleAbort()
      if (this.#token === undefined) continue
      slot.signal = undefined
      this.#withdraw(entry)
    }
  }

  onCompressed(wireBytes: number): void {
    this.window.resize(this.#transfer!, wireBytes)
  }

  onSent(entry: number, sent: Sent): void {
    const { mq, idHead, idCount, msgIds, bodyBytes } = this.#slots[entry]!
    const id = uniqueId(idHead, idCount)
    this.#batcher.quotas.note(mq.topic, sent.userWaitMs, sent.topicWaitMs)
    this.onStored(entry, resultOf(sent, mq, msgIds ?? id, id), sent.bodyBytes || bodyBytes)
  }

  /** @param wireBytes the size of its body after any compression */
  onStored(entry: number, result: SendResult, wireBytes: number): void {
    const sender = this.#sender
    const slot = this.#slots[entry]!
    const { recipient, mq, serial, bodyBytes, charge, observer } = slot
    if (this.#outcome !== 'overloaded') this.#outcome = 'stored'
    if (!this.#isShared) this.#batcher.listSupport.noteStored(result, slot.isKeyless)
    const mayRetry = result.sendStatus !== SendStatus.SEND_OK && sender.settings.retryAnotherBrokerWhenNotStoreOK
    if (mayRetry) return this.takeOut(entry).onStored(result, wireBytes)
    if (isSend(recipient)) {
      this.#end(slot)
      return recipient.onStored(result, wireBytes)
    }
    const { trace } = slot
    if (slot.hasDeduplicationId) noteChecked(result)
    // Before any code of the application runs, which could abort it.
    this.#end(slot)
    sender.faults?.updateFaultItem(this.#batcher.header.brokerName, this.#spentMs, false, true)
    trace?.stored(result, wireBytes)
    observer?.ended(undefined, result)
    if (serial !== 0) sender.sendQueues.of(mq).attemptEnded(serial, true)
    sender.ended(bodyBytes, charge)
    fulfil(recipient!, result)
  }

  /** @param list set if the response refuses the list that the entry is in */
  onResponse(entry: number, response: RemotingCommand, list?: RefusedList): void {
    if (this.#outcome !== 'overloaded') this.#outcome = outcomeOf(response)
    if (entry !== ALL_ENTRIES) return this.takeOut(entry).onResponse(response, list)
    const { address } = this
    if (this.#isShared && response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
      // The connection that promised it had ended before this batch left. Nothing was stored.
      this.#sender.instance.features.forget(address)
      const text = `the broker at ${address} was replaced by one that takes no shared frames`
      return this.onFailed(entry, new ConnectionError(text, address, { outage: true }))
    }
    for (const open of this.#openEntries()) this.takeOut(open).onResponse(response)
  }

  onFailed(entry: number, error: RocketMQError): void {
    if (this.requestMs === 0) {
      this.#sender.droppedOneways.add(this.count, this.#batcher.header.brokerName, error)
      return this.#endOneways()
    }
    for (const open of entry === ALL_ENTRIES ? this.#openEntries() : [entry]) this.takeOut(open).onFailed(error)
  }

  onWritten(): void {
    this.#outcome = 'written'
    this.#endOneways()
  }

  /**
   * Gives entries to the connection. Returns the token of their requests, or undefined if the waiter is told of a
   * failure.
   */
  submitEntries(entries: Buffer, leftMs: number, waiter: RequestWaiter): number | undefined {
    const { instance } = this.#sender
    const to = instance.sendAddress(this.address)
    try {
      return instance.remoting.send(to, this.#batcher.template, entries, leftMs, this.#isShared, waiter)
    } catch (error) {
      // The connections were closed while the batch was open.
      void SOON.then(() => waiter.onFailed(ALL_ENTRIES, asRocketMQError(error)))
      return undefined
    }
  }

  /** Removes an entry. The caller gives the returned send its outcome. */
  takeOut(entry: number): Send {
    const slot = this.#slots[entry]!
    const send = this.#sendOf(slot)
    if (slot.list !== undefined) send.noteList(slot.list)
    this.#end(slot)
    return send
  }

  get #spentMs(): number {
    return this.#startMs === undefined ? 0 : timers.now() - this.#startMs
  }

  /** They count for back-pressure until here. */
  #endOneways(): void {
    this.#ended = this.count
    this.#finish()
    this.#sender.backPressure.countUnwritten(-this.count, -this.#onewayBytes)
  }

  #transmit(slab: Slab, leftMs: number): void {
    const { instance, onewayAddresses, settings } = this.#sender
    if (this.lists !== undefined && (this.lists.all.length < this.count || this.#sender.lists!.isAutoBatch)) {
      this.#listRequests = new ListRequests(this.#sender, this.#batcher, this, this.lists)
      this.#token = this.#listRequests.submit(slab, leftMs)
      return
    }
    const to = instance.sendAddress(this.address)
    const entries = slab.bytes.subarray(this.#start, slab.used)
    const { template } = this.#batcher
    if (this.requestMs === 0) {
      onewayAddresses.add(to)
      instance.remoting.sendOneway(to, template, entries, this)
      // With only one broker, there would be no other to go to.
      if (onewayAddresses.size > 1) instance.health.watch(to, settings.sendMsgTimeout)
      return
    }
    this.#isShared = this.#batcher.sharesFrames(this.address)
    this.#token = this.submitEntries(entries, leftMs, this)
  }

  /** Takes the request of an entry back, if that still waits for its connection. */
  #withdraw(entry: number): void {
    if (this.#token === undefined) return
    const { instance } = this.#sender
    const request = this.#listRequests?.withdraw(this.#slots[entry]!.list!) ?? entry
    instance.remoting.withdraw(instance.sendAddress(this.address), this.#token, request)
  }

  /** The connection times only the whole request, so the sends that have less time need a timer. */
  #watchShortest(): void {
    if (this.shortestMs === this.requestMs || this.isEnded) return
    // If the event loop was blocked, responses that have come in time are read first.
    const expire = (): void => void timers.setImmediate(() => this.#expireShortest())
    this.#shortestTimer = timers.setTimeout(expire, Math.max(0, this.shortestMs - this.#spentMs))
  }

  #expireShortest(): void {
    const dueMs = Math.max(this.shortestMs, this.#spentMs)
    this.shortestMs = this.requestMs
    for (const entry of this.#openEntries()) {
      const slot = this.#slots[entry]!
      if (slot.requestMs === this.requestMs) continue
      if (slot.requestMs > dueMs) {
        this.shortestMs = Math.min(this.shortestMs, slot.requestMs)
        continue
      }
      slot.requestMs = this.requestMs
      this.#withdraw(entry)
      this.#sendOf(slot).expire()
    }
    this.#watchShortest()
  }

  #openEntries(): number[] {
    const open = []
    for (let entry = 0; entry < this.count; entry++) if (this.#slots[entry]?.recipient !== undefined) open.push(entry)
    return open
  }

  /** Gives the send of a slot state of its own, if it has none yet. */
  #sendOf(slot: Slot): Send {
    const { recipient, timeoutMs, signal, observer, trace, bulk } = slot
    if (isSend(recipient)) return recipient
    const plan = { timeoutMs, signal, observer, trace, bulk }
    const content = slot.content ?? this.#readBack(slot)
    return (slot.recipient = Send.inFlight(this.#sender, content, plan, slot, recipient!, this.address, this.#spentMs))
  }

  #readBack(slot: Slot): SendContent {
    const written = readEntry(this.#movedEntries ?? this.#slab!.bytes, slot.start)
    return contentOfEntry({ ...written, topic: slot.mq.topic }, slot, slot.mayCombine)
  }

  #end(slot: Slot): void {
    this.#keptBytes -= slot.keptBytes
    if (this.#slab !== undefined) this.#slab.keptBytes -= slot.keptBytes
    slot.clear()
    if (++this.#ended === this.count) this.#finish()
  }

  #finish(): void {
    if (this.#shortestTimer !== undefined) timers.clearTimeout(this.#shortestTimer)
    if (this.#transfer !== undefined) this.window.end(this.#transfer, this.#outcome)
    this.#releaseSlab()
    for (const signal of this.#signals ?? []) stopListening(signal, this)
    if (this.#movedEntries === undefined) spareSlots.add(this.#slots)
    this.#slots = []
    this.#batcher.batchEnded(this)
  }

  #releaseSlab(): void {
    if (this.#slab !== undefined) this.#slabs.release(this, this.#slab)
    this.#slab = undefined
  }
}

function isSend(recipient: Send | Waiter | undefined): recipient is Send {
  return typeof recipient !== 'function' && recipient instanceof Send
}

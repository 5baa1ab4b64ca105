import { ConnectionError, type RocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { entryStarts, readEntry } from '../../remoting/send-entries.js'
import { ALL_ENTRIES, type RemotingCommand, type RequestWaiter, type Sent } from '../../remoting/types.js'
import { timers } from '../../timers.js'
import { contentOfEntry } from './content.js'
import type { Outlet } from './outlet.js'
import { resultOf } from './response.js'
import { Send } from './send.js'
import type { Sender } from './sender.js'
import type { Slab } from './slab.js'
import type { SendContent } from './types.js'
import { type Waiter, fulfil } from './waiter.js'

/** Who gets the outcome of an attempt: a send with state of its own, or else the caller. */
export type Recipient = Send | Waiter

/**
 * The attempts that leave for one broker together, to any topics and queues. It has their bytes, their start and their
 * deadline, so that an ordinary send is only a few slots in its arrays. One whose attempt fails becomes a {@link Send}.
 */
export class Batch implements RequestWaiter {
  /** Where its entries begin in the slab. */
  readonly start: number
  count = 0
  readonly #sender: Sender
  readonly #outlet: Outlet
  /** By entry. A recipient is removed when it gets its outcome. One-way sends have none of these. */
  readonly #recipients: (Recipient | undefined)[] = []
  readonly #queues: MessageQueue[] = []
  readonly #msgIds: string[] = []
  readonly #serials: number[] = []
  readonly #bodyBytes: number[] = []
  #ended = 0
  #onewayBytes = 0
  #hasOrdinarySends = false
  /** Its entries, while ordinary sends need them. */
  #entries: Buffer | undefined
  #starts: number[] | undefined
  #submittedMs = 0
  #isShared = false

  /** `timeoutMs` and `requestMs` are those of {@link Outlet.write}. The batch holds the slab. */
  constructor(
    sender: Sender,
    outlet: Outlet,
    readonly address: string,
    readonly timeoutMs: number,
    readonly requestMs: number,
    readonly slab: Slab
  ) {
    this.#sender = sender
    this.#outlet = outlet
    this.start = slab.used
  }

  get isEnded(): boolean {
    return this.#ended === this.count
  }

  /** Registers the entry that was just written. A one-way send has no recipient. */
  add(recipient: Recipient | undefined, mq: MessageQueue, content: SendContent, serial: number): void {
    this.count++
    const bytes = content.body.length
    if (recipient === undefined) {
      this.#onewayBytes += bytes
      return this.#sender.backPressure.countUnwritten(1, bytes)
    }
    if (!(recipient instanceof Send)) {
      this.#hasOrdinarySends = true
      this.#sender.backPressure.admit(bytes)
    }
    this.#bodyBytes.push(bytes)
    this.#recipients.push(recipient)
    this.#queues.push(mq)
    this.#msgIds.push(content.msgId)
    this.#serials.push(serial)
  }

  submit(): void {
    const { instance } = this.#sender
    const { slab, start } = this
    const to = instance.sendAddress(this.address)
    const entries = slab.bytes.subarray(start, slab.used)
    const isOneway = this.requestMs === 0
    const { template } = this.#outlet
    this.#submittedMs = timers.now()
    if (isOneway) {
      instance.remoting.sendOneway(to, template, entries, this)
    } else {
      this.#isShared = instance.features.of(this.address)?.takesSharedFrames === true
      instance.remoting.send(to, template, entries, this.requestMs, this.#isShared, this)
    }
    if (this.#hasOrdinarySends) {
      this.#entries = entries
      return
    }
    slab.used = start
    this.#outlet.release(slab)
  }

  onSent(entry: number, sent: Sent): void {
    const recipient = this.#recipients[entry]!
    if (recipient instanceof Send) return this.#takeOut(entry).onSent(sent)
    const sender = this.#sender
    if (sent.code !== ResponseCode.SUCCESS && sender.settings.retryAnotherBrokerWhenNotStoreOK) {
      return this.#takeOut(entry).onSent(sent)
    }
    const mq = this.#queues[entry]!
    const msgId = this.#msgIds[entry]!
    const serial = this.#serials[entry]!
    if (serial !== 0) sender.lines.of(mq).attemptEnded(serial, true)
    sender.faults?.updateFaultItem(this.#outlet.header.brokerName, timers.now() - this.#submittedMs, false, true)
    this.#end(entry)
    sender.ended(this.#bodyBytes[entry])
    fulfil(recipient, resultOf(sent, mq, msgId, msgId))
  }

  onResponse(entry: number, response: RemotingCommand): void {
    if (entry !== ALL_ENTRIES) return this.#takeOut(entry).onResponse(response)
    const { address } = this
    if (this.#isShared && response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
      // The connection that promised it had ended before this batch left. Nothing was stored.
      this.#sender.instance.features.forget(address)
      const text = `the broker at ${address} was replaced by one that takes no shared frames`
      return this.onFailed(entry, new ConnectionError(text, address, { outage: true }))
    }
    for (const open of this.#openEntries()) this.#takeOut(open).onResponse(response)
  }

  onFailed(entry: number, error: RocketMQError): void {
    if (this.requestMs === 0) {
      this.#sender.onewaysDropped(this.count, this.#outlet.header.brokerName, error)
      return this.onWritten()
    }
    for (const open of entry === ALL_ENTRIES ? this.#openEntries() : [entry]) this.#takeOut(open).onFailed(error)
  }

  /** One-way sends count for back-pressure until here. */
  onWritten(): void {
    this.#ended = this.count
    this.#outlet.batchEnded()
    this.#sender.backPressure.countUnwritten(-this.count, -this.#onewayBytes)
  }

  #openEntries(): number[] {
    return [...this.#recipients.keys()].filter(entry => this.#recipients[entry] !== undefined)
  }

  /** Removes an entry, and gives its send state of its own if it has none yet. */
  #takeOut(entry: number): Send {
    const recipient = this.#recipients[entry]!
    const send = recipient instanceof Send ? recipient : this.#sendOf(entry, recipient)
    this.#end(entry)
    return send
  }

  #sendOf(entry: number, waiter: Waiter): Send {
    const mq = this.#queues[entry]!
    const serial = this.#serials[entry]!
    this.#starts ??= entryStarts(this.#entries!)
    const written = readEntry(this.#entries!, this.#starts[entry]!)
    const content = contentOfEntry(written, mq.topic, this.#msgIds[entry]!)
    const plan = { mq: serial === 0 ? undefined : mq, timeoutMs: this.timeoutMs, series: written.series }
    return Send.inFlight(this.#sender, content, plan, waiter, { mq, serial, spentMs: timers.now() - this.#submittedMs })
  }

  #end(entry: number): void {
    this.#recipients[entry] = undefined
    if (++this.#ended < this.count) return
    this.#outlet.batchEnded()
    if (this.#entries !== undefined) this.#outlet.release(this.slab)
  }
}

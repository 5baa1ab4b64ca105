import type { MessageQueue } from '../../message/message-queue.js'
import { entryBytesAtMost } from '../../remoting/send-entries.js'
import type { SendTemplate, SendTemplateFields } from '../../remoting/types.js'
import { afterMicrotasks, timers } from '../../timers.js'
import { Batch } from './batch.js'
import type { Sender } from './sender.js'
import { Slabs } from './slab.js'
import type { Slot } from './slot.js'
import type { SendContent } from './types.js'

/** A batch leaves at this size, so that the broker works while the rest of the tick's sends are written. */
const MAX_BATCH_BYTES = 128 * 1024
const MAX_BATCH_ENTRIES = 256
/** A broker that has nothing to do gets its first batch sooner. */
const FIRST_BATCH_ENTRIES = 24
/** With this many batches in flight, `autoBatch` holds the next one open until one of them has ended. */
const HOLD_FROM_IN_FLIGHT = 4

/** Collects the sends of a producer to one broker into batches. */
export class Outlet {
  readonly header: SendTemplateFields
  readonly template: SendTemplate
  readonly slabs = new Slabs()
  readonly #sender: Sender
  #open: Batch | undefined
  #inFlight = 0
  /** Set while the open batch is held beyond its tick. */
  #hold: { readonly timer: NodeJS.Timeout; readonly startMs: number; readonly maxMs: number } | undefined

  constructor(sender: Sender, brokerName: string) {
    const { producerGroup, createTopicKey: defaultTopic, defaultTopicQueueNums, unitMode } = sender.settings
    this.#sender = sender
    this.header = { producerGroup, defaultTopic, defaultTopicQueueNums, brokerName, unitMode }
    this.template = sender.instance.remoting.sendTemplate(this.header, sender.compressor)
  }

  /**
   * Writes an attempt into the open batch, or into a new one if that is full or has other limits. Give the slot its
   * recipient, and then {@link commit} it.
   *
   * @param timeoutMs of the whole send, and `requestMs` of this attempt
   * @param mayMove whether any queue of this broker will do
   */
  write(
    address: string,
    timeoutMs: number,
    requestMs: number,
    mq: MessageQueue,
    mayMove: boolean,
    content: SendContent,
    series: number | undefined
  ): Slot {
    const topic = this.#sender.table.wireTopic(mq.topic)
    const batch = this.#batchFor(address, timeoutMs, requestMs, entryBytesAtMost(topic, content))
    return batch.write(topic, mq, mayMove, content, series ?? 0)
  }

  commit(slot: Slot): void {
    this.#open!.commit(slot)
    this.#submitIfFull(this.#open!)
  }

  writeOneway(address: string, mq: MessageQueue, content: SendContent): void {
    const topic = this.#sender.table.wireTopic(mq.topic)
    const batch = this.#batchFor(address, 0, 0, entryBytesAtMost(topic, content))
    batch.writeOneway(topic, mq, content)
    this.#submitIfFull(batch)
  }

  /** The tick has ended: submits the open batch, unless `autoBatch` holds it. */
  flush(): void {
    const batch = this.#open
    const { autoBatch, isClosing } = this.#sender
    if (batch?.lists?.mayWait !== true || this.#inFlight < HOLD_FROM_IN_FLIGHT || isClosing) return this.submit()
    const maxMs = Math.min(autoBatch!.batchMaxDelayMs, Math.floor(batch.requestMs / 2))
    this.#hold ??= { timer: timers.setTimeout(() => this.submit(), maxMs), startMs: timers.now(), maxMs }
  }

  /** Submits the open batch. */
  submit(): void {
    const batch = this.#open
    const hold = this.#hold
    if (batch === undefined) return
    this.#open = undefined
    this.#hold = undefined
    this.#inFlight++
    if (hold === undefined) return batch.submit(0)
    timers.clearTimeout(hold.timer)
    // More time has passed only if the event loop was blocked.
    batch.submit(Math.min(timers.now() - hold.startMs, hold.maxMs))
  }

  batchEnded(): void {
    this.#inFlight--
    // Not at once, so that the sends which these results cause still join it.
    if (this.#hold !== undefined) afterMicrotasks(() => this.flush())
  }

  #batchFor(address: string, timeoutMs: number, requestMs: number, bytes: number): Batch {
    // An RPC hook may send while a batch is submitted, which opens another one.
    for (let open; (open = this.#open) !== undefined; this.submit()) {
      const isAlike = open.address === address && open.timeoutMs === timeoutMs && open.requestMs === requestMs
      if (isAlike && open.hasRoom(bytes)) return open
    }
    const { instance } = this.#sender
    instance.remoting.flushSoon(instance.sendAddress(address), this, requestMs === 0)
    return (this.#open = new Batch(this.#sender, this, address, timeoutMs, requestMs, bytes))
  }

  #submitIfFull({ lists, count, bytes }: Batch): void {
    const maxEntries = this.#inFlight === 0 ? FIRST_BATCH_ENTRIES : MAX_BATCH_ENTRIES
    const isLarge = bytes >= MAX_BATCH_BYTES && lists?.isFilling !== true
    const endsHold = this.#hold !== undefined && !lists!.mayWait
    if ((lists?.count ?? count) >= maxEntries || isLarge || endsHold) this.submit()
  }
}

import type { MessageQueue } from '../../message/message-queue.js'
import { entryBytesAtMost } from '../../remoting/send-entries.js'
import type { SendTemplate, SendTemplateFields } from '../../remoting/types.js'
import { Batch, type Recipient } from './batch.js'
import type { Sender } from './sender.js'
import { Slab } from './slab.js'
import type { SendContent } from './types.js'

/** A batch leaves at this size, so that the broker works while the rest of the tick's sends are written. */
const MAX_BATCH_BYTES = 128 * 1024
const MAX_BATCH_SENDS = 256
/** A broker that has nothing to do gets its first batch sooner. */
const FIRST_BATCH_SENDS = 24

/** Collects the sends of a producer to one broker into batches. */
export class Outlet {
  readonly header: SendTemplateFields
  readonly template: SendTemplate
  readonly #sender: Sender
  #open: Batch | undefined
  /** The slab of the last batch, while any batch holds it. */
  #slab: Slab | undefined
  #inFlight = 0

  constructor(sender: Sender, brokerName: string) {
    const { producerGroup, createTopicKey: defaultTopic, defaultTopicQueueNums, unitMode } = sender.settings
    this.#sender = sender
    this.header = { producerGroup, defaultTopic, defaultTopicQueueNums, brokerName, unitMode }
    this.template = sender.instance.remoting.sendTemplate(this.header)
  }

  /**
   * Writes an attempt into the open batch, or into a new one if that is full or has other limits.
   *
   * @param timeoutMs of the whole send, and `requestMs` of this attempt. Both are 0 for a one-way send
   * @param serial its position if its line counts it and it has no state of its own, and otherwise 0
   */
  write(
    address: string,
    timeoutMs: number,
    requestMs: number,
    mq: MessageQueue,
    content: SendContent,
    series: number | undefined,
    recipient: Recipient | undefined,
    serial: number
  ): void {
    const topic = this.#sender.table.wireTopic(mq.topic)
    const bytes = entryBytesAtMost(topic, content)
    let batch = this.#open
    const isAlike = batch?.address === address && batch.timeoutMs === timeoutMs && batch.requestMs === requestMs
    if (batch === undefined || !isAlike || !batch.slab.hasRoom(bytes)) {
      batch = this.#begin(address, timeoutMs, requestMs, bytes)
    }
    const { slab } = batch
    slab.used = slab.write(slab.used, topic, mq.queueId, content, series ?? 0)
    batch.add(recipient, mq, content, serial)
    const maxSends = this.#inFlight === 0 ? FIRST_BATCH_SENDS : MAX_BATCH_SENDS
    if (batch.count >= maxSends || slab.used - batch.start >= MAX_BATCH_BYTES) this.flush()
  }

  /** Submits the open batch. */
  flush(): void {
    const batch = this.#open
    if (batch === undefined) return
    this.#open = undefined
    // The send that opened it has failed while it was written, as with a body that was transferred meanwhile.
    if (batch.count === 0) return this.release(batch.slab)
    this.#inFlight++
    batch.submit()
  }

  /** A batch no longer needs its bytes. */
  release(slab: Slab): void {
    if (slab.release() && slab === this.#slab) this.#slab = undefined
  }

  batchEnded(): void {
    this.#inFlight--
  }

  #begin(address: string, timeoutMs: number, requestMs: number, bytes: number): Batch {
    this.flush()
    const { instance } = this.#sender
    instance.remoting.flushSoon(instance.sendAddress(address), this, requestMs === 0)
    if (this.#slab?.hasRoom(bytes) === true) this.#slab.hold()
    else this.#slab = Slab.take(bytes)
    return (this.#open = new Batch(this.#sender, this, address, timeoutMs, requestMs, this.#slab))
  }
}

import { type Waiter, fulfil, newPromise, reject, takeResolve } from '../../client/send/waiter.js'
import type { RocketMQError } from '../../errors.js'
import { ProtocolError } from '../../errors.js'
import type { BatchEncoder } from '../../message/batch.js'
import { KEY_SEPARATOR } from '../../message/properties.js'
import type { ResultListener } from '../../client/send/types.js'
import { partOf } from './send-batch.js'
import type { TracedSend } from '../send/tracer.js'
import type { SendResult } from '../../client/send/result.js'

/**
 * The messages of a batch and their waiters: promises or callbacks, never both. Thousands may be pending, and each
 * garbage collection copies their state, so only one function is kept per promise.
 */
export class AccumulatedBatch {
  readonly #msgIds: string[] = []
  readonly #waiters: Waiter[] = []
  /** By index, for the message trace. */
  readonly #traced: (TracedSend | undefined)[] = []
  #keys: Set<string> | undefined
  #keysLength = 0
  /** See `SendContent`. */
  deduplicationIds: string[] | undefined

  /**
   * @param startMs when its first message was sent
   * @param encoder holds its encoded messages
   * @param orderingKey of its first message
   */
  constructor(
    readonly startMs: number,
    readonly encoder: BatchEncoder,
    readonly orderingKey: string | undefined
  ) {}

  /** How many messages the batch has. */
  get count(): number {
    return this.#msgIds.length
  }

  /** The keys of all its messages. */
  get keys(): ReadonlySet<string> | undefined {
    return this.#keys
  }

  /** An upper bound on the size of its keys in bytes, with these added. */
  keysBytesAtMost(keys: string): number {
    return (this.#keysLength + keys.length + 1) * 3
  }

  /** Adds the keys of one message. */
  addKeys(keys: string): void {
    this.#keys ??= new Set()
    this.#keysLength += keys.length + 1
    for (const key of keys.split(KEY_SEPARATOR)) if (key !== '') this.#keys.add(key)
  }

  /** Adds a waiter: the callback, or else the returned promise. */
  add(
    msgId: string,
    callback: ResultListener<SendResult> | undefined,
    traced: TracedSend | undefined
  ): Promise<SendResult> | undefined {
    if (traced !== undefined) this.#traced[this.count] = traced
    this.#msgIds.push(msgId)
    const promise = callback === undefined ? (newPromise() as Promise<SendResult>) : undefined
    this.#waiters.push(callback ?? takeResolve())
    return promise
  }

  /**
   * Gives each message its part of the result (`ProduceAccumulator.java#splitSendResults`). A topic with queues of type
   * BatchCQ stores the batch as one message: its messages share an offset id. Java then returns one result for all;
   * here each has its own msgId and queueOffset, as a consumer sees them.
   *
   * @param result the batch's result; it has a msgId only if the broker returned one, as it does for BatchCQ
   */
  succeed(result: SendResult): void {
    const { count } = this
    const offsetMsgIds = result.msgId === '' ? result.offsetMsgId.split(',') : undefined
    if (offsetMsgIds !== undefined && offsetMsgIds.length !== count) {
      const { brokerName } = result.messageQueue
      this.fail(
        new ProtocolError(`broker ${brokerName} returned ${offsetMsgIds.length} ids for a batch of ${count} messages`)
      )
      return
    }
    for (let index = 0; index < count; index++) {
      const offsetMsgId = offsetMsgIds?.[index] ?? result.offsetMsgId
      this.#settle(index, partOf(result, index, this.#msgIds[index]!, offsetMsgId))
    }
  }

  /** Fails all messages of the batch. */
  fail(reason: RocketMQError): void {
    for (let index = 0; index < this.count; index++) this.failAlone(index, reason)
  }

  /** Resolves one message that was resent individually. */
  succeedAlone(index: number, result: SendResult): void {
    this.#settle(index, partOf(result, 0, this.#msgIds[index]!, result.offsetMsgId))
  }

  /** Fails one message. */
  failAlone(index: number, reason: RocketMQError): void {
    reject(this.#waiters[index]!, reason)
  }

  #settle(index: number, result: SendResult): void {
    const traced = this.#traced.length === 0 ? undefined : this.#traced[index]
    traced?.stored(result, traced.bodyBytes)
    fulfil(this.#waiters[index]!, result)
  }
}

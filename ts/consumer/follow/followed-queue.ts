import type { ClientInstance } from '../../client/client-instance.js'
import { MessagesDamagedError } from '../../client/damaged-error.js'
import type { SubscriptionData } from '../../client/heartbeat.js'
import { brokerTimeAt } from '../../client/queue-queries.js'
import type { ReadResult, Reads, Source } from '../../client/reads.js'
import { USUAL_COUNT } from '../../client/reads.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { failedMessage } from '../../diagnostics.js'
import { NotSupportedError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { viewRecords } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { isReadable } from '../../message/sys-flag.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { isLogical } from '../../route/logical-queues.js'
import { timers } from '../../timers.js'
import { decompressionError } from '../member/deserializing.js'
import { firstUnreadAfter } from '../queues/continuity.js'
import { MessagesExpiredError } from '../queues/expired-error.js'
import type { Cursor, Position } from './cursor.js'
import { placeOf } from './cursor.js'

/** After this long without a request, the offsets may have begun again unnoticed. */
const GAP_MS = 2_000
/** How much too early `brokerTimeAt` can be because clocks count whole milliseconds. */
const ROUNDING_MS = 3

/** What the queues of a reader share. */
export interface Stream {
  /** Without the namespace. */
  readonly topic: string
  readonly liteTopic: string | undefined
  readonly filter: SubscriptionData | undefined
  /** Earlier messages are skipped. */
  readonly notBeforeMs: number
  readonly cursor: Cursor
  readonly instance: ClientInstance
  readonly report: ErrorReporter
}

/** The moment at which `follow()` was called. */
export interface Beginning {
  /** A time of `timers.now()`. */
  readonly atMs: number
  /** Whether this process had sent a message by then. */
  wasSent(message: MessageExt): boolean
}

/** A position, with the commit log offset of the message before it if that is known. */
interface Mark extends Position {
  readonly after?: number | undefined
}

/**
 * Reads one queue, or a lite topic on one broker, a batch at a time. Its position moves only as its messages are taken.
 */
export class FollowedQueue {
  readonly mq: MessageQueue
  /** Whether the last response reached the end. */
  isAtEnd = false
  readonly #stream: Stream
  readonly #reads: Reads
  readonly #place: number
  #messages: MessageExt[] = []
  /** Where the batch ends, which is after its last message if the filter has skipped some. */
  #next: Mark = { offset: 0, timeMs: 0 }
  readonly #beginning: Beginning | undefined
  /** When the position was last known to be valid. */
  #checkedMs = -Infinity
  #after: number | undefined
  /** Smaller while messages are large, because those that do not fit into a batch are fetched again. */
  #batchSize = USUAL_COUNT

  /** @param beginning it starts where the queue ended at that moment, and else where the cursor says */
  constructor(stream: Stream, mq: MessageQueue, beginning: Beginning | undefined) {
    this.mq = mq
    this.#stream = stream
    this.#place = placeOf(mq.brokerName, mq.queueId)
    this.#reads = stream.instance.reads
    this.#beginning = beginning
    stream.cursor.fillIn(mq.brokerName, mq.queueId)
  }

  /** The next message, if one is buffered. */
  get head(): MessageExt | undefined {
    return this.#messages[0]
  }

  take(): MessageExt {
    const message = this.#messages.shift()!
    this.#moveTo(this.#messages.length === 0 ? this.#next : this.#markAfter(message))
    return message
  }

  /** A request has failed. */
  interrupted(): void {
    this.#checkedMs = -Infinity
    this.isAtEnd = false
  }

  /** Reads the next batch, which may be empty. Call it only while nothing is buffered. */
  async fetch(source: Source, holds: boolean): Promise<void> {
    const { filter, liteTopic } = this.#stream
    const isStale = timers.now() - this.#checkedMs > GAP_MS
    const brokerChecks = liteTopic !== undefined && this.#after !== undefined && !this.#reads.isPullOnly(source.address)
    if (isStale && !brokerChecks) await this.#check(source)
    const known = this.position
    const offset = known?.offset ?? (await this.#start(source))
    // The last message of a logical queue may be from another broker's log.
    const after = isLogical(this.mq.brokerName) ? undefined : this.#after
    const result = await this.#reads.read(source, { offset, count: this.#batchSize, holds, filter, after })
    const hadAll = this.isAtEnd && !isStale
    this.#checkedMs = timers.now()
    this.isAtEnd = false
    if (known === undefined) this.#skipTo(offset)
    if (offset < result.min) {
      if (known !== undefined) this.#reportExpired(offset, result.min)
      this.#skipTo(result.min)
    } else if (offset > result.max || (result.code === ResponseCode.PULL_OFFSET_MOVED && result.next < offset)) {
      if (!hadAll && known !== undefined) this.#reportExpired(offset, NaN)
      await this.#beginAgain(source, result)
    } else {
      if (result.code === ResponseCode.PULL_OFFSET_MOVED && result.next > offset)
        this.#reportExpired(offset, result.next)
      if (result.isDamaged) this.#report(mq => new MessagesDamagedError(mq, offset, result.next))
      await this.#accept(source, result, offset)
    }
  }

  get position(): Position | undefined {
    return this.#stream.cursor.positions.get(this.#place)
  }

  #skipTo(offset: number): void {
    if (offset !== this.position?.offset) this.#moveTo({ offset, timeMs: 0 })
  }

  #moveTo({ offset, timeMs, after }: Mark): void {
    this.#stream.cursor.set(this.#place, { offset, timeMs })
    this.#after = after
  }

  #markAfter(message: MessageExt): Mark {
    return {
      offset: this.#offsetOf(message) + 1,
      timeMs: message.storeTimestamp,
      after: message.commitLogOffset.toNumber()
    }
  }

  /**
   * An offset alone would also be valid in a recreated topic, so this reads the message before it, unless that is
   * `last`.
   */
  async #markAt(source: Source, offset: number, min: number, last?: MessageExt): Promise<Mark> {
    const precedes = (message: MessageExt): boolean => this.#offsetOf(message) === offset - 1
    if (last !== undefined && precedes(last)) return this.#markAfter(last)
    if (offset <= min) return { offset, timeMs: 0 }
    const result = await this.#reads.read(source, { offset: offset - 1, count: 1 })
    const found = this.#view(source, result).find(precedes)
    return found === undefined ? { offset, timeMs: 0 } : this.#markAfter(found)
  }

  async #start(source: Source): Promise<number> {
    if (this.#beginning !== undefined) return this.#endAt(source, this.#beginning)
    const { sinceMs } = this.#stream.cursor
    return sinceMs === 0 ? 0 : this.#reads.search(source, sinceMs)
  }

  /** The present end would skip what was sent while the reader connected. */
  async #endAt(source: Source, { atMs, wasSent }: Beginning): Promise<number> {
    const { instance } = this.#stream
    const { min, max } = await this.#reads.read(source, { offset: 0, count: 1 })
    if (min === max) return max
    const requestedMs = timers.now()
    const { nowMs } = await instance.brokerApi.queueEnd(source.address, this.mq, instance.waitOptions())
    const sinceMs = brokerTimeAt(atMs, nowMs)
    const latestMs = sinceMs + (timers.now() - requestedMs) + ROUNDING_MS
    // The moment lies between those two times. A broker before 5.0 finds the nearest message, which may be much older.
    const isNew = (message: MessageExt): boolean =>
      message.storeTimestamp > latestMs || (message.storeTimestamp >= sinceMs && !wasSent(message))
    let offset = await this.#reads.search(source, sinceMs)
    while (offset < max) {
      const messages = this.#view(source, await this.#reads.read(source, { offset, count: USUAL_COUNT }))
      if (messages.length === 0) return offset
      const first = messages.find(isNew)
      if (first !== undefined) return Math.min(this.#offsetOf(first), max)
      offset = this.#offsetOf(messages.at(-1)!) + 1
    }
    return max
  }

  /**
   * Reads the last message again. If another one has its offset, the lite topic has expired or the topic was recreated.
   */
  async #check(source: Source): Promise<void> {
    const { offset = 0, timeMs = 0 } = this.position ?? {}
    if (timeMs === 0 || offset === 0) return
    const result = await this.#reads.read(source, { offset: offset - 1, count: 1 })
    const [found] = this.#view(source, result)
    // The read that follows deals with an offset outside the stored range.
    if (found === undefined || this.#offsetOf(found) !== offset - 1) return
    if (found.storeTimestamp === timeMs) {
      this.#after = found.commitLogOffset.toNumber()
      return
    }
    this.#reportExpired(offset, NaN)
    await this.#beginAgain(source, result, found)
  }

  async #beginAgain(source: Source, { min, max }: ReadResult, found?: MessageExt): Promise<void> {
    const { timeMs } = this.position!
    const search = (): Promise<number> => this.#reads.search(source, timeMs)
    const unread = timeMs === 0 || min === max ? min : await firstUnreadAfter(timeMs, { min, found }, search)
    this.#moveTo({ offset: Math.min(Math.max(unread, min), max), timeMs: 0 })
  }

  async #accept(source: Source, result: ReadResult, offset: number): Promise<void> {
    const { filter, notBeforeMs, report } = this.#stream
    const tags = filter?.tagsSet ?? []
    const messages = this.#view(source, result)
    const next = result.isCut ? this.#offsetOf(messages.at(-1)!) + 1 : Math.max(offset, result.next)
    this.#batchSize = result.isCut ? messages.length : Math.min(2 * this.#batchSize, USUAL_COUNT)
    if (this.position!.timeMs === 0) this.#moveTo(await this.#markAt(source, offset, result.min))
    if (next > offset) this.#next = await this.#markAt(source, next, result.min, messages.at(-1))
    else this.#next = { ...this.position!, after: this.#after }
    this.#messages = messages.filter(message => {
      // Brokers compare only the hashes of tags.
      if (message.storeTimestamp < notBeforeMs || (tags.length > 0 && !tags.includes(message.tags ?? ''))) return false
      if (!isReadable(message)) report(decompressionError(), 'skipping a followed message', failedMessage([message]))
      return isReadable(message)
    })
    this.isAtEnd = next >= result.max || result.code === ResponseCode.PULL_NOT_FOUND
    if (this.#messages.length === 0) this.#moveTo(this.#next)
  }

  #view({ mq, address }: Source, { records, offsetDelta }: ReadResult): MessageExt[] {
    const { topic, liteTopic } = this.#stream
    const { brokerName, queueId } = mq
    const from = { brokerName, topic, offsetDelta, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }
    if (liteTopic === undefined) return viewRecords(records, { ...from, queueId })
    const messages = viewRecords(records, from)
    if (messages.every(message => message.liteTopic === liteTopic && message.liteOffset !== undefined)) return messages
    throw new NotSupportedError(
      `broker ${brokerName} (${address}) has no lite topics, and responded with other messages of topic ${topic}; upgrade it`
    )
  }

  #offsetOf(message: MessageExt): number {
    return this.#stream.liteTopic === undefined ? message.queueOffsetNumber : message.liteOffset!
  }

  #reportExpired(from: number, to: number): void {
    this.#report(mq => new MessagesExpiredError(mq, from, to, this.#stream.liteTopic))
  }

  #report(errorOf: (mq: MessageQueue) => Error): void {
    const { topic, report } = this.#stream
    report(errorOf(new MessageQueue(topic, this.mq.brokerName, this.mq.queueId)), `following topic ${topic}`)
  }
}

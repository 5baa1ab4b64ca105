/** Makes the batches of a listener service from the messages that wait in its sources. */
import type { MessageExt } from '../../message/message-ext.js'
import { timers } from '../../timers.js'
import { retriesUsed } from '../config/attempts.js'
import type { HeldMessages, ValueReader } from '../queues/arrivals.js'
import type { Load, Rotation } from '../queues/rotation.js'
import type { BatchRules, Batching } from './batch-rules.js'
import type { Part, Source } from './worker.js'

/** A message that has failed so often comes alone, so that a bad one stops taking others with it. */
const ALONE_FROM_RETRIES = 2

/** For `concat()`, which is many times faster than `flatMap()`. */
const NONE: readonly MessageExt[] = []

/** What a batcher needs of its service. */
export interface BatchHost<From extends Source> {
  readonly waiting: Rotation<From>
  /** The next messages of a source that may start now, at most `count`. */
  startable(source: From, count: number, rules: BatchRules): MessageExt[]
  /** See `ListenerService.handedOut`. */
  handedOut(source: From, messages: readonly MessageExt[]): boolean
  /** How many messages the rate limit lets start now. */
  permits(): number
  /** Sources are back in {@link waiting}. */
  onReleased(): void
}

/** A batch only counts its messages. They stay in their sources until its call starts, so it can be given up freely. */
class Batch<From extends Source> {
  /** How many of its first messages each source gives, in the order of their turns. */
  readonly counts = new Map<From, number>()
  count = 0
  bytes = 0
  /** When its oldest message has waited long enough, in `timers.now()`. */
  dueMs = Infinity
  /** Whether no further message can or will join it. */
  isComplete = false
  alarm: { readonly atMs: number; readonly timer: NodeJS.Timeout } | undefined

  constructor(
    readonly rules: BatchRules,
    readonly maxCount: number
  ) {}

  get share(): number {
    return Math.max(this.count / this.rules.maxMessages, this.bytes / this.rules.maxBytes)
  }

  get isReady(): boolean {
    return this.isComplete || this.dueMs <= timers.now()
  }
}

/**
 * A batch takes the sources of one topic out of the rotation. If it is not ready, it stays **open** with them. They go
 * back once it is, and the batch is made again, because a queue, a subscription or the rate limit may have changed.
 */
export class Batcher<From extends Source> {
  readonly #batching: Batching
  readonly #host: BatchHost<From>
  /** By topic. */
  readonly #open = new Map<Load, Batch<From>>()
  /** The queues whose next batch does not wait. */
  readonly #urgent = new WeakSet<HeldMessages>()
  readonly #alone = new WeakSet<MessageExt>()
  #hasAlone = false

  constructor(batching: Batching, host: BatchHost<From>) {
    this.#batching = batching
    this.#host = host
  }

  /** The number of messages in open batches. */
  get openCount(): number {
    return this.#open.values().reduce((sum, { count }) => sum + count, 0)
  }

  /** How full the fullest open batch is, from 0 to below 1. */
  get fullestShare(): number {
    return this.#open.values().reduce((fullest, { share }) => Math.max(fullest, share), 0)
  }

  /** Passes the sources of the topic whose turn it is to its open batch. Returns false if it has none. */
  fillOpen({ lane: { topic } }: From): boolean {
    const batch = this.#open.get(topic)
    if (batch === undefined) return false
    this.#fill(batch, topic)
    this.#keepOrRelease(batch, topic)
    return true
  }

  /**
   * Makes a batch that begins with this message of the source whose turn it is.
   *
   * @returns undefined if it stays open. Otherwise the caller has its sources, and their messages are still in them
   */
  make({ lane: { topic } }: From, first: MessageExt, rules: BatchRules): Part<From>[] | undefined {
    const maxCount = this.#isAlone(first) ? 1 : Math.min(rules.maxMessages, this.#host.permits())
    const batch = new Batch<From>(rules, maxCount)
    this.#fill(batch, topic)
    if (batch.isReady) return Array.from(batch.counts, ([source, n]) => ({ source, messages: source.messages.peek(n) }))
    this.#open.set(topic, batch)
    this.#setAlarm(batch, topic)
    return undefined
  }

  /** The batch cannot start now. */
  giveBack(parts: readonly Part<From>[]): false {
    this.#host.waiting.putBack(parts.map(({ source }) => source))
    return false
  }

  /**
   * Removes the messages of a batch from their sources, and returns true. If some are unreadable, it removes only
   * those, and the next batch fills their room.
   */
  takeOut(parts: readonly Part<From>[], values: ValueReader | undefined): boolean {
    if (parts.some(({ source }) => source.processQueue.dropped)) return this.giveBack(parts)
    const host = this.#host
    const readable = parts.map(
      ({ source, messages }) => values?.withoutUnreadable(messages, source.processQueue) ?? messages
    )
    const isWhole = parts.every(({ messages }, at) => readable[at] === messages)
    const staying = parts.filter(({ source, messages }, at) => {
      source.messages.skip(messages.length)
      if (isWhole) return host.handedOut(source, messages)
      if (readable[at]!.length > 0) source.messages.putBack(readable[at]!)
      return source.messages.length > 0 || host.handedOut(source, [])
    })
    this.giveBack(staying)
    if (!isWhole) return false
    host.waiting.passTurn(parts.at(-1)!.source.lane)
    for (const { source } of parts) this.#urgent.delete(source.processQueue)
    return true
  }

  /** A source has got further messages. */
  grew(source: From): void {
    const batch = this.#open.get(source.lane.topic)
    if (batch?.counts.has(source) !== true) return
    this.#add(batch, source)
    this.#keepOrRelease(batch, source.lane.topic)
  }

  /** The next batch with messages of this queue starts without a wait. */
  endWait(queue: HeldMessages): void {
    this.#urgent.add(queue)
    this.release(each => each === queue)
  }

  /** Gives up the open batches that have messages of such a queue. */
  release(isMeant: (queue: HeldMessages) => boolean): void {
    for (const [topic, batch] of this.#open) {
      if (batch.counts.keys().some(({ processQueue }) => isMeant(processQueue))) this.#release(batch, topic)
    }
  }

  /** Gives a message calls of its own from now on. */
  isolate(message: MessageExt): void {
    this.#hasAlone = true
    this.#alone.add(message)
  }

  isIsolated(message: MessageExt): boolean {
    return this.#hasAlone && this.#alone.has(message)
  }

  #fill(batch: Batch<From>, topic: Load): void {
    const { waiting } = this.#host
    while (!batch.isComplete && waiting.hasTurn(topic) && this.#add(batch, waiting.first!)) waiting.takeInTurn()
  }

  /** Counts a source's messages as far as they fit. Returns whether the batch has any of them. */
  #add(batch: Batch<From>, source: From): boolean {
    const { rules } = batch
    const queue = source.processQueue
    let count = batch.counts.get(source) ?? 0
    const next = this.#host.startable(source, count + batch.maxCount - batch.count, rules)
    while (count < next.length && this.#tryCount(batch, next[count]!)) count++
    const isFull = batch.count === batch.maxCount || batch.bytes >= rules.maxBytes || count < source.messages.length
    batch.isComplete ||= isFull || !rules.isHandler
    if (count === 0) return false
    batch.counts.set(source, count)
    const isUrgent = queue.gapsEnd !== undefined || this.#urgent.has(queue)
    batch.dueMs = Math.min(batch.dueMs, isUrgent ? -Infinity : source.sinceMs + rules.maxWaitMs)
    return true
  }

  #tryCount(batch: Batch<From>, message: MessageExt): boolean {
    const { rules } = batch
    const bytes = rules.maxBytes === Infinity ? 0 : batch.bytes + message.bodyLength
    if (batch.count > 0) {
      if (bytes > rules.maxBytes || this.#batching.rulesOf(message) !== rules || this.#isAlone(message)) return false
    }
    batch.count++
    batch.bytes = bytes
    return true
  }

  #isAlone(message: MessageExt): boolean {
    if (this.isIsolated(message)) return true
    return message.reconsumeTimes >= ALONE_FROM_RETRIES && retriesUsed(message) >= ALONE_FROM_RETRIES
  }

  #keepOrRelease(batch: Batch<From>, topic: Load): void {
    if (batch.isReady) this.#release(batch, topic)
    else this.#setAlarm(batch, topic)
  }

  #setAlarm(batch: Batch<From>, topic: Load): void {
    if (batch.alarm?.atMs === batch.dueMs) return
    timers.clearTimeout(batch.alarm?.timer)
    const timer = timers.setTimeout(() => this.#release(batch, topic), batch.dueMs - timers.now())
    batch.alarm = { atMs: batch.dueMs, timer }
  }

  #release(batch: Batch<From>, topic: Load): void {
    timers.clearTimeout(batch.alarm?.timer)
    this.#open.delete(topic)
    this.#host.waiting.putBack([...batch.counts.keys()])
    this.#host.onReleased()
  }
}

/** The messages of a batch, with each queue's in order. Its parts may be keys, or pops that have crossed. */
export function messagesOf(parts: readonly Part<Source>[]): readonly MessageExt[] {
  if (parts.length === 1) return parts[0]!.messages
  const byQueue = Map.groupBy(parts, ({ source }) => source.processQueue.messageQueue.key)
  return NONE.concat(...byQueue.values().map(inOrder))
}

/** The parts of a queue mostly follow each other, and a sort would read every record again. */
function inOrder(parts: readonly Part<Source>[]): MessageExt[] {
  const messages = NONE.concat(...parts.map(part => part.messages))
  const follows = (part: Part<Source>, at: number): boolean =>
    at === 0 || parts[at - 1]!.messages.at(-1)!.queueOffsetNumber < part.messages[0]!.queueOffsetNumber
  return parts.every(follows) ? messages : messages.sort((a, b) => a.queueOffsetNumber - b.queueOffsetNumber)
}

import { abortable } from '../../abort-listeners.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { AbortedError, ClientStateError, firstOf } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageList } from '../../message/message-list.js'
import type { Lane } from '../queues/rotation.js'
import { Rotation } from '../queues/rotation.js'
import type { Arrivals, ValueReader } from '../queues/arrivals.js'
import type { DeliveryHooks } from './delivery-hooks.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import { timers } from '../../timers.js'
import type { Frame } from '../queues/call-stack.js'
import { WaitingMessages } from '../queues/waiting-messages.js'
import type { PausedQueues } from './paused-queues.js'

/** The undelivered messages of one pull. */
interface Waiting {
  readonly messages: WaitingMessages
  readonly queue: ProcessQueue
  readonly lane: Lane
}

/** The unacknowledged messages of a loop or `poll()`, oldest first. */
export type Taken = Map<MessageExt, ProcessQueue>

/** A loop over the messages. */
export interface Loop {
  readonly taken: Taken
  /** The location of the application's function with the `for await`, if there is one. */
  owner: string | undefined
  /** Whether the application has received a message and not yet requested the next. */
  inBody: boolean
  awaitsShutdown: boolean
}

/** What a stream needs of its consumer. */
export interface MessageStreamOptions {
  /** While more than this many messages are buffered, only queues that hold none are pulled. */
  readonly maxMessages: number
  /** How many queues share that limit. */
  readonly queueCount: () => number
  /** See {@link Arrivals.maxSpan}. */
  readonly maxSpan: number
  /** Queues whose messages are not delivered. Call {@link MessageStream.notify} after resuming one. */
  readonly paused: PausedQueues
  readonly retryTopic: string
  /** Commits the queue up to, but excluding, `offset`; undefined with manual commits. */
  readonly consumed: ((queue: ProcessQueue, offset: number) => void) | undefined
  readonly values: ValueReader
  readonly deliveryHooks: DeliveryHooks
  readonly report: ErrorReporter
}

/**
 * Buffers messages for `poll()` and loops (`impl/consumer/DefaultLitePullConsumerImpl.java`, `consumeRequestCache`). A
 * delivered message counts as consumed once it is acknowledged; until then its queue's offset does not pass it.
 */
export class MessageStream implements Arrivals {
  /** There is no listener. */
  readonly concurrency = 0
  readonly #options: MessageStreamOptions
  /** A turn is one `poll()`, or one message of a loop. */
  readonly #waiting = new Rotation<Waiting>()
  /** Those whose turn came while they were paused. */
  #heldBack: Waiting[] = []
  #messageCount = 0
  /** How many messages have been delivered or found unreadable. */
  #readCount = 0
  /** Whether the last {@link next} had messages, but stopped deserializing them for the event loop. */
  #wasInterrupted = false
  /** The batch of the last `poll()`. */
  readonly #polled: Taken = new Map()
  /** The active loops. */
  readonly #loops = new Set<Loop>()
  /** Unacknowledged messages of loops that exited. They are delivered first. */
  readonly #returned: Taken = new Map()
  #stopped = false
  /** Callbacks that wake the callers waiting for a change. */
  readonly #waiters = new Set<() => void>()

  constructor(options: MessageStreamOptions) {
    this.#options = options
  }

  get maxSpan(): number {
    return this.#options.maxSpan
  }

  /** Whether the stream has stopped. */
  get stopped(): boolean {
    return this.#stopped
  }

  /** All queues may be pulled at once, so each gets only its share. */
  get roomPerQueue(): number {
    return Math.floor(this.#room() / Math.max(1, this.#options.queueCount()))
  }

  wants(queue: ProcessQueue): boolean {
    if (this.#options.paused.has(queue.messageQueue)) return false
    // A backlog that has used up the limit must not keep the other queues from their turns.
    return queue.messageCount === 0 || this.#messageCount <= this.#options.maxMessages || this.#room() >= 0
  }

  /** Messages of paused queues are not consumed, so they must not count against the other queues' limit. */
  #room(): number {
    return this.#options.maxMessages - this.#messageCount + this.#pausedCount()
  }

  take(messages: MessageList, queue: ProcessQueue): void {
    if (this.#stopped || queue.dropped || messages.length === 0) return
    // Retries are paused by topic, so each batch has one.
    const batches = queue.messageQueue.topic === this.#options.retryTopic ? splitByTopic(messages.slice()) : [messages]
    const lane = this.#waiting.laneOf(queue.messageQueue)
    for (const batch of batches) this.#waiting.push({ messages: new WaitingMessages(batch), queue, lane })
    this.#messageCount += messages.length
    this.notify()
  }

  /**
   * Acknowledges the previous batch, and returns the next messages of one queue.
   *
   * @returns at most `max` messages; none after `timeoutMs`, or once the stream has stopped
   * @throws AbortedError when the signal fires first
   */
  async poll(max: number, timeoutMs: number, signal: AbortSignal | undefined): Promise<MessageExt[]> {
    this.acknowledgePolled()
    const endMs = timers.now() + timeoutMs
    const readBefore = this.#readCount
    // It waits once even with no time left: a loop of polls that never wait would let no message in.
    for (let waited = false; ; waited = true) {
      if (mustYield()) await ownTurn()
      if (signal?.aborted === true) throw new AbortedError('waiting for messages', signal)
      const messages = this.next(this.#polled, max)
      // The first batch has arrived in time, however long its values take. If none was readable, the timeout counts.
      if (this.#wasInterrupted && this.#readCount === readBefore) continue
      const leftMs = Math.max(0, endMs - timers.now())
      if (messages.length > 0 || this.#stopped || (waited && leftMs === 0)) return messages
      await this.changed(leftMs, signal)
    }
  }

  /** Starts a loop, and acknowledges the batch of the last `poll()`. */
  beginLoop(): Loop {
    this.acknowledgePolled()
    const loop: Loop = { taken: new Map(), owner: undefined, inBody: false, awaitsShutdown: false }
    this.#loops.add(loop)
    return loop
  }

  /** Ends a loop. Its unacknowledged messages are redelivered, unless they are acknowledged first. */
  endLoop(loop: Loop): void {
    if (!this.#loops.delete(loop)) return
    for (const [message, queue] of loop.taken) {
      queue.ended()
      this.#returned.set(message, queue)
    }
    this.notify()
  }

  /** Takes up to `max` buffered messages of one queue. */
  next(taken: Taken, max: number): MessageExt[] {
    this.#wasInterrupted = false
    if (this.#stopped) return []
    for (const [message, queue] of this.#returned) {
      if (this.#isHeld(message, queue)) continue
      this.#returned.delete(message)
      if (!queue.dropped) return this.#handOut([message], queue, taken)
    }
    if (this.#heldBack.length > 0) this.#putBackResumed()
    for (let batch; (batch = this.#waiting.first) !== undefined;) {
      const { messages, queue } = batch
      if (this.#staysHeld(batch)) {
        this.#heldBack.push(this.#waiting.shift())
        continue
      }
      if (queue.dropped) {
        this.#messageCount -= this.#waiting.shift().messages.length
        continue
      }
      const { values } = this.#options
      const lengthBefore = messages.length
      const next = messages.peek(max)
      if (!values.read(next)) {
        this.#wasInterrupted = true
        void ownTurn().then(() => this.notify())
        break
      }
      // A deserializer or a report of its failure may have called the consumer.
      if (this.#waiting.first !== batch || messages.length !== lengthBefore) continue
      if (queue.dropped || this.#staysHeld(batch)) continue
      messages.skip(next.length)
      this.#messageCount -= next.length
      this.#readCount += next.length
      this.#waiting.serve(messages.length === 0)
      this.#waiting.endTurn()
      const readable = values.withoutUnreadable(next, queue)
      if (readable.length > 0) return this.#handOut(readable as MessageExt[], queue, taken)
    }
    return []
  }

  /**
   * Waits until {@link next} may return messages, or the stream stops.
   *
   * @param timeoutMs the maximum wait; unlimited by default
   * @throws AbortedError when the signal fires first
   */
  async changed(timeoutMs?: number, signal?: AbortSignal): Promise<void> {
    let wake!: () => void
    const woken = new Promise<void>(resolve => this.#waiters.add((wake = resolve)))
    const timer = timeoutMs === undefined ? undefined : timers.setTimeout(wake, timeoutMs)
    try {
      await abortable('waiting for messages', woken, signal)
    } finally {
      this.#waiters.delete(wake)
      timers.clearTimeout(timer)
    }
  }

  /** Wakes all callers of {@link changed}. */
  notify(): void {
    for (const wake of this.#waiters) wake()
  }

  /** Acknowledges a message; false if it was not delivered, or is already acknowledged. */
  acknowledge(message: MessageExt): boolean {
    for (const { taken } of this.#loops) if (this.#acknowledge(taken, message)) return true
    return this.#acknowledge(this.#polled, message) || this.#acknowledge(this.#returned, message)
  }

  /** Acknowledges all messages of a loop or `poll()`. */
  acknowledgeAll(taken: Taken): void {
    for (const message of taken.keys()) this.#acknowledge(taken, message)
  }

  /** Acknowledges what the last `poll()` returned, optionally for some queues only. */
  acknowledgePolled(only?: (queue: ProcessQueue) => boolean): void {
    for (const [message, queue] of this.#polled) if (only?.(queue) ?? true) this.#acknowledge(this.#polled, message)
  }

  async stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    this.#stopped = true
    this.#waiting.clear()
    this.#heldBack = []
    this.notify()
    const endMs = timers.now() + deadlineMs
    try {
      for (let leftMs = deadlineMs; leftMs > 0 && this.#busyLoops().length > 0; leftMs = endMs - timers.now()) {
        await this.changed(leftMs, signal)
      }
    } finally {
      const polled = this.#options.consumed === undefined ? [] : this.#polled.keys()
      this.#reportLeft([...polled, ...this.#unacknowledgedInLoops(), ...this.#returned.keys()])
    }
    return true
  }

  drainOthers(callers: readonly Frame[]): Promise<void> | undefined {
    const own = this.#busyLoops().find(
      ({ owner, awaitsShutdown }) => !awaitsShutdown && callers.some(({ location }) => location === owner)
    )
    return own && this.#drainExcept(own)
  }

  async #drainExcept(own: Loop): Promise<void> {
    own.awaitsShutdown = true
    this.notify()
    while (this.#busyLoops().some(loop => !loop.awaitsShutdown)) await this.changed()
  }

  /** With manual commits, a loop body may still commit after it has acknowledged its message. */
  #busyLoops(): Loop[] {
    const commits = this.#options.consumed === undefined
    return [...this.#loops].filter(
      ({ taken, inBody, owner }) => taken.size > 0 || (commits && inBody && owner !== undefined)
    )
  }

  isPaused(queue: ProcessQueue): boolean {
    const holds = (batch: Waiting): boolean => batch.queue === queue && this.#staysHeld(batch)
    return this.#options.paused.has(queue.messageQueue) || this.#buffered().some(holds)
  }

  #buffered(): Waiting[] {
    return [...this.#heldBack, ...this.#waiting.toArray()]
  }

  #putBackResumed(): void {
    if (this.#heldBack.every(batch => this.#staysHeld(batch))) return
    this.#waiting.putBack(this.#heldBack.filter(batch => !this.#staysHeld(batch)))
    this.#heldBack = this.#heldBack.filter(batch => this.#staysHeld(batch))
  }

  #staysHeld({ messages, queue }: Waiting): boolean {
    return !this.#options.paused.isEmpty && !queue.dropped && this.#isHeld(messages.peek(1)[0]!, queue)
  }

  #isHeld(message: MessageExt, { messageQueue }: ProcessQueue): boolean {
    const { paused, retryTopic } = this.#options
    if (paused.isEmpty) return false
    return paused.has(messageQueue) || (messageQueue.topic === retryTopic && paused.holdsRetriesOf(message.topic))
  }

  #pausedCount(): number {
    if (this.#options.paused.isEmpty) return 0
    let count = 0
    for (const { messages, queue } of this.#buffered()) {
      if (this.#isHeld(messages.peek(1)[0]!, queue)) count += messages.length
    }
    return count
  }

  #unacknowledgedInLoops(): MessageExt[] {
    return [...this.#loops].flatMap(({ taken }) => [...taken.keys()])
  }

  #handOut(messages: MessageExt[], queue: ProcessQueue, taken: Taken): MessageExt[] {
    for (const message of messages) {
      queue.began()
      taken.set(message, queue)
    }
    this.#options.deliveryHooks.begin(messages, queue)
    return messages
  }

  #acknowledge(taken: Taken, message: MessageExt): boolean {
    const queue = taken.get(message)
    if (queue === undefined) return false
    taken.delete(message)
    const offset = queue.remove([message])
    if (offset >= 0) this.#options.consumed?.(queue, offset)
    this.#options.deliveryHooks.acknowledged(message)
    queue.stats.consumed++
    if (taken !== this.#returned) queue.ended()
    if (this.#stopped) this.notify()
    return true
  }

  #reportLeft(messages: readonly MessageExt[]): void {
    if (messages.length === 0) return
    const text = `not acknowledged, and will be redelivered: ${firstOf(messages)}; call ack() or commit() for processed messages`
    this.#options.report(new ClientStateError(text), 'shutting down')
  }
}

function splitByTopic(messages: readonly MessageExt[]): MessageExt[][] {
  const topics = new Set(messages.map(({ topic }) => topic))
  return [...topics].map(topic => messages.filter(message => message.topic === topic))
}

import { abortable } from '../../client/abortable.js'
import type { ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { AbortedError, ClientStateError, NotSupportedError, firstOf } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { isReadable } from '../../message/sys-flag.js'
import type { Arrivals } from '../queues/arrivals.js'
import type { DeliveryHooks } from './delivery-hooks.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import { timers } from '../../timers.js'
import type { Frame } from '../queues/call-stack.js'
import type { PausedQueues } from './paused-queues.js'

/** Messages of one pull that nobody has asked for yet: those from `position` on. */
interface Waiting {
  readonly messages: readonly MessageExt[]
  readonly queue: ProcessQueue
  position: number
}

/** What somebody who asks for messages has and has not acknowledged, oldest first. */
export type Taken = Map<MessageExt, ProcessQueue>

/** A loop over the messages. */
export interface Loop {
  readonly taken: Taken
  /** The location of the program's function with the `for await`, if there is one. */
  owner: string | undefined
  /** Whether the program has got a message and not asked for the next. */
  inBody: boolean
  awaitsShutdown: boolean
}

/** What a stream needs of its consumer. */
export interface MessageStreamOptions {
  /** No queue is read on while more messages than this wait here. */
  readonly maxMessages: number
  /** See {@link Arrivals.maxSpan}. */
  readonly maxSpan: number
  /** Queues of which nothing is handed out; {@link MessageStream.notify} when there are fewer. */
  readonly paused: PausedQueues
  readonly retryTopic: string
  /** Everything of the queue below `offset` is consumed; undefined when the program says what the group has consumed. */
  readonly consumed: ((queue: ProcessQueue, offset: number) => void) | undefined
  readonly deliveryHooks: DeliveryHooks
  readonly report: ErrorReporter
}

/**
 * Messages that wait for whoever asks for them: `poll()` and loops (`impl/consumer/DefaultLitePullConsumerImpl.java`,
 * `consumeRequestCache`). What was handed out is consumed when it is acknowledged; until then the offset of its queue does not pass it.
 */
export class MessageStream implements Arrivals {
  /** It calls nobody. */
  readonly concurrency = 0
  readonly #options: MessageStreamOptions
  #waiting: Waiting[] = []
  #messageCount = 0
  /** What the last `poll()` gave. */
  readonly #polled: Taken = new Map()
  /** What loops have. */
  readonly #loops = new Set<Loop>()
  /** What loops had when they were left. It is handed out first. */
  readonly #returned: Taken = new Map()
  #stopped = false
  /** Each ends a wait for a change. */
  readonly #waiters = new Set<() => void>()

  constructor(options: MessageStreamOptions) {
    this.#options = options
  }

  get maxSpan(): number {
    return this.#options.maxSpan
  }

  /** Whether no message comes any more. */
  get stopped(): boolean {
    return this.#stopped
  }

  wants(queue: ProcessQueue): boolean {
    const { maxMessages } = this.#options
    if (this.#options.paused.has(queue.messageQueue)) return false
    // Nobody takes the messages of paused queues, so they must not use up the room of the others.
    return this.#messageCount <= maxMessages || this.#messageCount - this.#pausedCount() <= maxMessages
  }

  take(messages: readonly MessageExt[], queue: ProcessQueue): void {
    if (this.#stopped || queue.dropped) return
    const readable = messages.every(isReadable) ? messages : messages.filter(isReadable)
    // They were reported. Java leaves them out too, with all that came behind them in the same response.
    if (readable.length < messages.length)
      this.#remove(
        queue,
        messages.filter(message => !isReadable(message))
      )
    if (readable.length === 0) return
    // Retries are paused by topic, so each batch has one.
    const batches = queue.messageQueue.topic === this.#options.retryTopic ? splitByTopic(readable) : [readable]
    for (const batch of batches) this.#waiting.push({ messages: batch, queue, position: 0 })
    this.#messageCount += readable.length
    this.notify()
  }

  /**
   * The next messages of one queue. What the last call gave is acknowledged by this one.
   *
   * @returns at most `max`; none after `timeoutMs`, and when no more come
   * @throws AbortedError when the signal fires first
   */
  async poll(max: number, timeoutMs: number, signal: AbortSignal | undefined): Promise<MessageExt[]> {
    this.acknowledgePolled()
    const endMs = timers.now() + timeoutMs
    if (signal?.aborted === true) throw new AbortedError('waiting for messages', signal)
    // It waits once even with no time left: a loop of polls that never wait would let no message in.
    for (let waited = false; ; waited = true) {
      const messages = this.next(this.#polled, max)
      const leftMs = Math.max(0, endMs - timers.now())
      if (messages.length > 0 || this.#stopped || (waited && leftMs === 0)) return messages
      await this.changed(leftMs, signal)
    }
  }

  /** Somebody begins to ask for messages; what `poll()` gave last is acknowledged by that. */
  beginLoop(): Loop {
    this.acknowledgePolled()
    const loop: Loop = { taken: new Map(), owner: undefined, inBody: false, awaitsShutdown: false }
    this.#loops.add(loop)
    return loop
  }

  /** Somebody asks no more: others get what is not acknowledged, unless that happens first. */
  endLoop(loop: Loop): void {
    if (!this.#loops.delete(loop)) return
    for (const [message, queue] of loop.taken) {
      queue.ended()
      this.#returned.set(message, queue)
    }
    this.notify()
  }

  /** The next messages of one queue, at most `max`; none when there are none. */
  next(taken: Taken, max: number): MessageExt[] {
    if (this.#stopped) return []
    for (const [message, queue] of this.#returned) {
      if (this.#isHeld(message, queue)) continue
      this.#returned.delete(message)
      if (!queue.dropped) return this.#handOut([message], queue, taken)
    }
    for (let i = 0; i < this.#waiting.length;) {
      const batch = this.#waiting[i]!
      const { messages, queue, position } = batch
      if (!queue.dropped && this.#isHeld(messages[0]!, queue)) {
        i++
        continue
      }
      batch.position = queue.dropped ? messages.length : Math.min(position + max, messages.length)
      this.#messageCount -= batch.position - position
      if (batch.position === messages.length) this.#waiting.splice(i, 1)
      if (!queue.dropped) return this.#handOut(messages.slice(position, batch.position), queue, taken)
    }
    return []
  }

  /**
   * Waits until {@link next} may have something, or nothing comes any more.
   *
   * @param timeoutMs at most so long; by default without end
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

  /** This message is consumed; false when it was not handed out, or was acknowledged. */
  acknowledge(message: MessageExt): boolean {
    for (const { taken } of this.#loops) if (this.#acknowledge(taken, message)) return true
    return this.#acknowledge(this.#polled, message) || this.#acknowledge(this.#returned, message)
  }

  /** All that somebody has is consumed. */
  acknowledgeAll(taken: Taken): void {
    for (const message of taken.keys()) this.#acknowledge(taken, message)
  }

  /** Acknowledges what the last `poll()` returned, or only that of some queues. */
  acknowledgePolled(only?: (queue: ProcessQueue) => boolean): void {
    for (const [message, queue] of this.#polled) if (only?.(queue) ?? true) this.#acknowledge(this.#polled, message)
  }

  async stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    this.#stopped = true
    this.#waiting = []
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

  async consumeDirectly(message: MessageExt): Promise<ConsumeMessageDirectlyResult> {
    throw new NotSupportedError(`cannot consume ${message.toString()} directly: this consumer has no message listener`)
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

  /** Where the program commits, a loop body may still do so after it has acknowledged its message. */
  #busyLoops(): Loop[] {
    const commits = this.#options.consumed === undefined
    return [...this.#loops].filter(
      ({ taken, inBody, owner }) => taken.size > 0 || (commits && inBody && owner !== undefined)
    )
  }

  isPaused(queue: ProcessQueue): boolean {
    const holds = (batch: Waiting): boolean => batch.queue === queue && this.#isHeld(batch.messages[0]!, queue)
    return this.#options.paused.has(queue.messageQueue) || this.#waiting.some(holds)
  }

  #isHeld(message: MessageExt, { messageQueue }: ProcessQueue): boolean {
    const { paused, retryTopic } = this.#options
    if (paused.isEmpty) return false
    return paused.has(messageQueue) || (messageQueue.topic === retryTopic && paused.holdsRetriesOf(message.topic))
  }

  #pausedCount(): number {
    let count = 0
    for (const { messages, queue, position } of this.#waiting) {
      if (this.#isHeld(messages[0]!, queue)) count += messages.length - position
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
    this.#remove(queue, [message])
    this.#options.deliveryHooks.acknowledged(message)
    queue.stats.consumed++
    if (taken !== this.#returned) queue.ended()
    if (this.#stopped) this.notify()
    return true
  }

  #remove(queue: ProcessQueue, messages: readonly MessageExt[]): void {
    const offset = queue.remove(messages)
    if (offset >= 0) this.#options.consumed?.(queue, offset)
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

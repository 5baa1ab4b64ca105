import { listenToAbort, stopListening } from '../../abort-listeners.js'
import { AbortedError, asRocketMQError, toError } from '../../errors.js'
import { ownTurn } from '../../event-loop.js'
import type { MessageExt } from '../../message/message-ext.js'
import { timers } from '../../timers.js'
import type { DeliveryHooks } from '../lite-pull/delivery-hooks.js'
import type { GroupMember } from '../member/group-member.js'
import type { Arrivals, HeldMessages } from '../queues/arrivals.js'
import type { Frame } from '../queues/call-stack.js'
import { endsWithin } from '../queues/in-flight.js'
import type { SimpleConsumerConfig } from './options.js'
import { ReadAhead } from './read-ahead.js'
import type { Demand, PopSink, Receiver } from './receiver.js'
import { receiverOfTopics } from './topic-sources.js'
import type { ReadingOptions } from '../member/deserializing.js'

/** A message's remaining invisible time may differ by this fraction from what the caller asked for. */
const INVISIBLE_TIME_TOLERANCE = 0.1

export interface ReceiveRequest {
  readonly maxMessages: number
  readonly invisibleTimeMs: number
  readonly waitMs: number
  readonly signal: AbortSignal | undefined
}

/** A `receive()` call that waits for messages. */
interface Waiter extends ReceiveRequest {
  readonly deadlineMs: number
  timer: NodeJS.Timeout | undefined
  /** It has timed out, and only waits for responses in flight. */
  isExpired: boolean
  resolve(messages: MessageExt[] | Promise<MessageExt[]>): void
  reject(error: Error): void
  handleAbort(): void
}

/** Matches the `receive()` calls of a simple consumer with popped messages, first come, first served. */
export class Receives implements Arrivals, PopSink {
  readonly receiver: Receiver
  readonly renews = false
  readonly concurrency = 1
  readonly maxSpan = Infinity
  readonly #member: GroupMember
  readonly #hooks: DeliveryHooks
  readonly #defaultInvisibleTimeMs: number
  readonly #waiters = new Set<Waiter>()
  readonly #readAhead: ReadAhead
  /** Messages that arrived when no call was waiting, oldest first. */
  #buffered: { readonly message: MessageExt; readonly queue: HeldMessages }[] = []
  #isServing = false
  /** The unsettled messages that loop bodies are processing, each with the source location of its loop. */
  readonly #inLoops = new Map<MessageExt, string | undefined>()
  #onLoopProgress: (() => void)[] = []

  constructor(member: GroupMember, config: SimpleConsumerConfig & ReadingOptions, hooks: DeliveryHooks) {
    this.#member = member
    this.#hooks = hooks
    this.#readAhead = new ReadAhead(member, () => this.#handBackUnwanted())
    this.#defaultInvisibleTimeMs = config.invisibleTimeMs
    this.receiver = receiverOfTopics(member, this, config)
  }

  receive(request: ReceiveRequest): Promise<MessageExt[]> {
    const { maxMessages, invisibleTimeMs, waitMs, signal } = request
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) throw new AbortedError('receiving messages', signal)
      const nowMs = timers.now()
      this.#readAhead.receiving(request, nowMs)
      // With a spread, V8 gives each waiter a hidden class of its own, and thousands may wait.
      const waiter: Waiter = {
        maxMessages,
        invisibleTimeMs,
        waitMs,
        signal,
        deadlineMs: nowMs + waitMs,
        timer: undefined,
        isExpired: false,
        resolve,
        reject,
        handleAbort: () => {
          this.#remove(waiter).reject(new AbortedError('receiving messages', signal!))
          if (this.#waiters.size === 0) this.receiver.cancel()
        }
      }
      this.#waiters.add(waiter)
      if (this.#buffered.length > 0) void this.#serve()
      waiter.timer = timers.setTimeout(() => void this.#expire(waiter), waitMs)
      if (signal !== undefined) listenToAbort(signal, waiter)
      this.receiver.wake()
    })
  }

  demand(): Demand {
    let count = -this.#buffered.length
    let deadlineMs = 0
    let invisibleTimeMs: number | undefined
    for (const waiter of this.#waiters) {
      if (waiter.isExpired) continue
      count += waiter.maxMessages
      deadlineMs = Math.max(deadlineMs, waiter.deadlineMs)
      invisibleTimeMs ??= waiter.invisibleTimeMs
    }
    const ahead = this.#readAhead.count
    const next = ahead > 0 ? this.#readAhead.request : undefined
    return {
      count: count + ahead,
      waitMs: Math.max(next?.waitMs ?? 0, deadlineMs - timers.now()),
      invisibleTimeMs: invisibleTimeMs ?? next?.invisibleTimeMs ?? this.#defaultInvisibleTimeMs
    }
  }

  /** See `Leases#acknowledge()`. */
  async acknowledge(message: MessageExt): Promise<boolean> {
    this.#readAhead.ackBegan()
    try {
      return await this.receiver.leases.acknowledge(message)
    } finally {
      this.#readAhead.ackEnded()
    }
  }

  take(messages: readonly MessageExt[], queue: HeldMessages): void {
    for (const message of messages) this.#buffered.push({ message, queue })
    void this.#serve()
  }

  withdraw(isStale: (queue: HeldMessages) => boolean): MessageExt[] {
    // Only a busy event loop has kept the messages from these calls, which might otherwise return none.
    if (this.#waiters.size > 0) return []
    const stale = this.#buffered.filter(({ queue }) => isStale(queue))
    this.#buffered = this.#buffered.filter(({ queue }) => !isStale(queue))
    return stale.map(({ message }) => message)
  }

  /** Rejects the waiting calls after a refusal. They keep waiting through an outage, which may end. */
  failed(error: Error): void {
    if (asRocketMQError(error).retryable) return
    for (const waiter of this.#waiters) this.#remove(waiter).reject(error)
  }

  /** Counts a message that the application has settled, so that `health()` and `doctor` notice a consumer that only fails. */
  count(message: MessageExt, outcome: 'consumed' | 'failed'): void {
    this.#member.stats(this.receiver.leases.checkpointOf(message)!.topic)[outcome]++
  }

  /** A loop passes a message to its body. The shutdown waits until {@link leaveLoop}. */
  enterLoop(message: MessageExt, location: string | undefined): void {
    this.#inLoops.set(message, location)
  }

  /** A message is settled, or its loop has moved on. */
  leaveLoop(message: MessageExt): void {
    if (this.#inLoops.delete(message)) for (const notify of this.#onLoopProgress.splice(0)) notify()
  }

  stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    for (const waiter of this.#waiters) this.#remove(waiter).resolve([])
    // These were kept for the calls above, and would stay hidden until the loops have finished.
    this.receiver.leases.release(this.withdraw(() => true))
    return endsWithin(deadlineMs, this.#loopsFinished([]), signal)
  }

  drainOthers(callers: readonly Frame[]): Promise<void> | undefined {
    const locations = [...this.#inLoops.values()].filter(own => callers.some(({ location }) => location === own))
    return locations.length === 0 ? undefined : this.#loopsFinished(locations)
  }

  #handBackUnwanted(): void {
    if (this.#waiters.size > 0) return
    this.receiver.cancel()
    this.receiver.releaseWaiting(Infinity)
  }

  async #loopsFinished(except: readonly (string | undefined)[]): Promise<void> {
    while ([...this.#inLoops.values()].some(location => !except.includes(location))) {
      await new Promise<void>(resolve => this.#onLoopProgress.push(resolve))
    }
  }

  async #expire(waiter: Waiter): Promise<void> {
    const responded = this.receiver.pollNow()
    waiter.isExpired = true
    await responded
    await ownTurn()
    if (!this.#waiters.has(waiter)) return
    const { error } = this.receiver
    if (this.#buffered.length > 0) this.#remove(waiter).resolve(this.#handOut(waiter))
    else if (error === undefined) this.#remove(waiter).resolve([])
    else this.#remove(waiter).reject(error)
  }

  /** It always waits first: a response arrives as one call of {@link take} for each queue, and a caller should get all of it. */
  async #serve(): Promise<void> {
    if (this.#isServing) return
    this.#isServing = true
    while (this.#buffered.length > 0 && this.#waiters.size > 0) {
      await ownTurn()
      const [waiter] = this.#waiters
      if (waiter !== undefined && this.#buffered.length > 0) this.#remove(waiter).resolve(this.#handOut(waiter))
    }
    this.#isServing = false
  }

  #handOut({ maxMessages, invisibleTimeMs }: Waiter): MessageExt[] | Promise<MessageExt[]> {
    const { leases } = this.receiver
    const nowMs = timers.now()
    const changes: Promise<void>[] = []
    const messages = this.#buffered.splice(0, maxMessages).map(({ message, queue }) => {
      // It may have waited here, or have been popped for a call with another invisible time.
      if (Math.abs(leases.handOut(message, nowMs) - invisibleTimeMs) > invisibleTimeMs * INVISIBLE_TIME_TOLERANCE) {
        changes.push(leases.change(message, invisibleTimeMs))
      }
      this.#hooks.begin([message], queue)
      return message
    })
    if (changes.length === 0) return messages
    return Promise.all(changes)
      .catch((error: unknown) => this.#member.report(toError(error), 'setting the invisible time of received messages'))
      .then(() => messages)
  }

  #remove(waiter: Waiter): Waiter {
    this.#waiters.delete(waiter)
    timers.clearTimeout(waiter.timer)
    if (waiter.signal !== undefined) stopListening(waiter.signal, waiter)
    return waiter
  }
}

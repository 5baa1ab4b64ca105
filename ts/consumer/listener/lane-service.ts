import { toError } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { MessageFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import { hasAttempt } from '../config/attempts.js'
import type { HeldMessages } from '../queues/arrivals.js'
import type { CallContext } from './call-signals.js'
import { Fifo } from './fifo.js'
import { OrderlyLane } from './lane.js'
import type { ListenerServiceOptions } from './listener-service.js'
import { ListenerService } from './listener-service.js'
import { NonRetryableError } from './non-retryable-error.js'
import { ConsumeTimeoutError } from './timeout-error.js'
import type { ListenerWorker } from './worker.js'

/** What a service with lanes needs of its consumer. */
export interface LaneServiceOptions<Context> extends ListenerServiceOptions<Context> {
  /** Whether the application's code decides on the lanes. */
  readonly hasKeyFunctions?: () => boolean
  /** What to record with a message that failed. */
  readonly failureOf?: (message: MessageExt, error: Error) => MessageFailure | undefined
  readonly sendToDeadLetters: (message: MessageExt, failure: MessageFailure | undefined, cause: Error) => Promise<void>
}

/** Messages that wait to be put into their lanes. */
interface Unsorted {
  readonly messages: readonly MessageExt[]
  readonly queue: HeldMessages
  /** Index of the first one that is in no lane yet. */
  position: number
}

/** Delivers the messages of each lane in order, one call at a time. Failed messages are retried here, and block later ones. */
export abstract class LaneService<Context extends CallContext> extends ListenerService<OrderlyLane, Context> {
  readonly #options: LaneServiceOptions<Context>
  /** The non-empty lanes, by {@link OrderlyLane.id}. */
  readonly #lanes = new Map<string, OrderlyLane>()
  /** Oldest first. */
  readonly #unsorted = new Fifo<Unsorted>()
  /** Lanes that wait for a worker. */
  #ready: OrderlyLane[] = []

  constructor(options: LaneServiceOptions<Context>) {
    super(options)
    this.#options = options
  }

  /** Undefined if the message needs no order. */
  protected abstract laneIdOf(message: MessageExt, queue: HeldMessages): string | undefined
  /** Acts on the result of a call that has not thrown. */
  protected abstract judge(lane: OrderlyLane, messages: readonly MessageExt[], context: Context, status: string): void
  /** How many retries a message gets. Never rejects. */
  protected abstract retryLimit(message: MessageExt): number | Promise<number>
  /** The delay before these failed messages are retried, in milliseconds. */
  protected abstract pauseOf(context: Context, messages: readonly MessageExt[]): number

  /** How many more lanes could start a call right now. */
  get capacity(): number {
    return this.gate.isPaused ? 0 : Math.max(0, this.idle.length - this.#ready.length)
  }

  override get idleWorkers(): number {
    return this.#unsorted.length > 0 ? 0 : super.idleWorkers
  }

  take(messages: readonly MessageExt[], queue: HeldMessages): void {
    if (this.stopped || queue.dropped) return
    this.#unsorted.push({ messages, queue, position: 0 })
    if (this.#unsorted.length === 1) this.#sort()
  }

  #sort(): void {
    while (this.#unsorted.length > 0 && this.#addToLanes(this.#unsorted.first!)) this.#unsorted.shift()
    if (this.#unsorted.length > 0) void ownTurn().then(() => this.#sort())
    this.work()
  }

  /** Returns false if the event loop needs its turn before the rest. */
  #addToLanes(unsorted: Unsorted): boolean {
    const { messages, queue } = unsorted
    // A key function is the application's code, and may be as slow as a listener.
    const mayBeSlow = this.#options.hasKeyFunctions?.() === true
    while (unsorted.position < messages.length && !this.stopped && !queue.dropped) {
      if (mayBeSlow && mustYield()) return false
      const message = messages[unsorted.position++]!
      const lane = this.#laneOf(queue, this.laneIdOf(message, queue))
      lane.add(message)
      if (!lane.busy) this.schedule(lane)
    }
    return true
  }

  override stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    this.#ready.length = 0
    return super.stop(deadlineMs, signal)
  }

  protected assign(worker: ListenerWorker<OrderlyLane, Context>): boolean {
    const permits = this.limiter?.available() ?? this.#options.batchMaxSize
    while (this.#ready.length > 0) {
      if (permits === 0) break
      const lane = this.#ready.shift()!
      const { processQueue } = lane
      if (processQueue.dropped || processQueue.lock?.holds === false) {
        this.#end(lane)
        continue
      }
      if (!this.admits(processQueue)) {
        this.heldBack.push(lane)
        continue
      }
      this.watchTimeouts()
      worker.source = lane
      worker.messages = lane.take(Math.min(permits, this.#options.batchMaxSize))
      this.limiter?.take(worker.messages.length)
      this.inFlight.began(processQueue)
      return true
    }
    return false
  }

  protected requeue(lanes: readonly OrderlyLane[]): void {
    this.#ready = [...lanes, ...this.#ready]
  }

  /** The worker asks for its next messages when this returns. */
  ended({ source, messages }: ListenerWorker<OrderlyLane, Context>, context: Context, result: string | Error): void {
    const lane = source!
    // If the offset was released, these messages are redelivered to the queue's next owner.
    if (lane.processQueue.offsetReleased) this.#end(lane)
    else if (typeof result === 'string') this.judge(lane, messages, context, result)
    else void this.retry(lane, messages, context, result)
    this.inFlight.ended(lane.processQueue)
  }

  /** The call is only reported. It keeps its lane, or the order would break. */
  protected timedOut(worker: ListenerWorker<OrderlyLane, Context>, heldMs: number): Error {
    const error = new ConsumeTimeoutError(worker.messages, heldMs, this.#options.timeoutMs, true)
    this.reportCall(worker, error)
    return error
  }

  protected hasWaiting(): boolean {
    return this.#ready.length > 0
  }

  /** Whether a message only waits to become a dead letter. */
  protected isDoomed(_message: MessageExt): boolean {
    return false
  }

  /** Retries failed messages after a delay, and dead-letters those with no attempts left (Java's `checkReconsumeTimes`). */
  protected async retry(
    lane: OrderlyLane,
    messages: readonly MessageExt[],
    context: Context,
    error: Error
  ): Promise<void> {
    const { processQueue } = lane
    const isFinal = error instanceof NonRetryableError
    // The shutdown may have caused the failure, so the messages stay unfinished and use up no attempt.
    if (this.stopped && !isFinal) return
    const [again, dead]: [MessageExt[], MessageExt[]] = [[], []]
    let pauseMs: number | undefined
    processQueue.stats.failed += messages.length
    this.inFlight.began(processQueue)
    for (const message of messages) {
      const failure = this.#options.failureOf?.(message, error)
      const isLast = isFinal || this.isDoomed(message) || !hasAttempt(message, await this.retryLimit(message), 'next')
      if (isLast && (await this.#tryDeadLetter(message, failure, error))) {
        dead.push(message)
      } else {
        pauseMs ??= this.pauseOf(context, messages)
        if (!this.isDoomed(message)) message.countRedelivery(failure)
        again.push(message)
      }
    }
    lane.again(again, messages.length)
    if (dead.length > 0) this.finish(processQueue, dead)
    this.inFlight.ended(processQueue)
    if (pauseMs === undefined) this.advance(lane)
    else this.scheduleAfter(pauseMs, lane)
    this.work()
  }

  /** Goes on after finished messages. */
  protected advance(lane: OrderlyLane): void {
    this.schedule(lane)
  }

  /** Queues the lane for a worker, if it has more messages. */
  protected schedule(lane: OrderlyLane): void {
    if (lane.empty || lane.processQueue.dropped) return this.#end(lane)
    lane.busy = lane.waits && !this.stopped
    if (lane.busy) this.#ready.push(lane)
  }

  protected scheduleAfter(pauseMs: number, lane: OrderlyLane): void {
    if (lane.processQueue.dropped) return this.#end(lane)
    lane.pause = this.after(pauseMs, () => this.resume(lane))
  }

  protected resume(lane: OrderlyLane): void {
    lane.pause = undefined
    this.schedule(lane)
    this.work()
  }

  protected awaitsRetry(id: string): boolean {
    return this.#lanes.get(id)?.pause !== undefined
  }

  /** Closes the lane of a dropped queue now, if it only waits for a retry. */
  protected endPause(id: string): void {
    const lane = this.#lanes.get(id)
    if (lane?.pause === undefined) return
    this.cancel(lane.pause)
    this.#end(lane)
  }

  /** A restarted reader gets new lanes, which wait for the old lanes' calls in flight. */
  #laneOf(queue: HeldMessages, id: string | undefined): OrderlyLane {
    if (id === undefined) return new OrderlyLane(queue, undefined)
    const known = this.#lanes.get(id)
    if (known?.processQueue === queue) return known
    const lane = new OrderlyLane(queue, id)
    this.#lanes.set(id, lane)
    if (known?.busy === true) {
      lane.busy = true
      known.successor = lane
    }
    return lane
  }

  /** Closes a lane: it is empty, or its queue passes to another owner, which resumes at the stored offset. */
  #end(lane: OrderlyLane): void {
    lane.busy = false
    if (lane.successor !== undefined) this.schedule(lane.successor)
    else if (lane.id !== undefined && this.#lanes.get(lane.id) === lane) this.#lanes.delete(lane.id)
  }

  async #tryDeadLetter(message: MessageExt, failure: MessageFailure | undefined, cause: Error): Promise<boolean> {
    try {
      await this.#options.sendToDeadLetters(message, failure, cause)
      return true
    } catch (error) {
      this.#options.report(toError(error), `sending ${message.toString()} to the dead letters`)
      return false
    }
  }
}

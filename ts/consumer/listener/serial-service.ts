import { toError } from '../../errors.js'
import { mustYield, ownTurn } from '../../event-loop.js'
import type { MessageFailure } from '../../message/failure.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageList } from '../../message/message-list.js'
import { timers } from '../../timers.js'
import { hasAttempt } from '../config/attempts.js'
import type { HeldMessages } from '../queues/arrivals.js'
import type { CallContext } from './call-signals.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import type { Lane } from '../queues/rotation.js'
import { Rotation } from '../queues/rotation.js'
import type { Failures } from './failures.js'
import { failuresOf } from './failures.js'
import { SerialQueue } from './serial-queue.js'
import type { ListenerServiceOptions } from './listener-service.js'
import { ListenerService } from './listener-service.js'
import { isNonRetryable } from './non-retryable-error.js'
import { ConsumeTimeoutError } from './timeout-error.js'
import type { ListenerWorker } from './worker.js'

/** A hand-over waits for the first retry of a message, unless that takes longer than this. */
const MAX_AWAITED_PAUSE_MS = 5_000

/** What a service with serial queues needs of its consumer. */
export interface SerialServiceOptions<Context> extends ListenerServiceOptions<Context> {
  /** Whether the application's code decides on the serial queues. */
  readonly hasKeyFunctions?: () => boolean
  /** What to record with a message that failed. */
  readonly failureOf?: (message: MessageExt, error: Error) => MessageFailure | undefined
  readonly sendToDeadLetters: (message: MessageExt, failure: MessageFailure | undefined, cause: Error) => Promise<void>
}

/** Messages that wait to be put into their serial queues. */
interface Unsorted {
  readonly messages: MessageList
  readonly queue: HeldMessages
  readonly lane: Lane
  /** Index of the first one that is in no serial queue yet. */
  position: number
}

/**
 * Delivers the messages of each serial queue in order, one call at a time. Failed messages are retried here, and block
 * later ones.
 */
export abstract class SerialService<Context extends CallContext> extends ListenerService<SerialQueue, Context> {
  protected readonly keepsOrder = true
  readonly #options: SerialServiceOptions<Context>
  /** The non-empty serial queues, by {@link SerialQueue.id}. */
  readonly #serialQueues = new Map<string, SerialQueue>()
  /** Those that wait for a retry, and whether a hand-over waits for that. */
  readonly #pausing = new Map<SerialQueue, boolean>()
  /** A turn is one response. */
  readonly #unsorted = new Rotation<Unsorted>()

  constructor(options: SerialServiceOptions<Context>) {
    super(options)
    this.#options = options
  }

  /** Undefined if the message needs no order. */
  protected abstract serialQueueIdOf(message: MessageExt, queue: HeldMessages): string | undefined
  /** The serial queue of all messages of a queue, if there is only one. They need not be read for it then. */
  protected onlySerialQueueIdOf?(queue: HeldMessages): string | undefined
  /** The error of a status that fails a whole call. */
  protected errorOf?(status: string, context: Context): Error | undefined
  /** Acts on any other status. */
  protected abstract judge(
    serialQueue: SerialQueue,
    messages: readonly MessageExt[],
    context: Context,
    status: string,
    endedMs: number
  ): void
  /** How many retries a message gets. Never rejects. */
  protected abstract retryLimit(message: MessageExt): number | Promise<number>
  /** The delay before these failed messages are retried, in milliseconds. */
  protected abstract pauseOf(context: Context, messages: readonly MessageExt[]): number

  /** How many more serial queues could start a call right now. */
  get capacity(): number {
    return this.gate.isPaused ? 0 : Math.max(0, this.idle.length - this.waiting.length)
  }

  override get idleWorkers(): number {
    return this.#unsorted.length > 0 ? 0 : super.idleWorkers
  }

  take(messages: MessageList, queue: HeldMessages): void {
    if (this.stopped || queue.dropped || messages.length === 0) return
    const onlyId = this.onlySerialQueueIdOf?.(queue)
    if (onlyId !== undefined) {
      const serialQueue = this.#serialQueueOf(queue, this.waiting.laneOf(queue.messageQueue), onlyId)
      serialQueue.add(messages, 0, messages.length, timers.now())
      this.#grew(serialQueue)
      return this.work()
    }
    this.#unsorted.push({ messages, queue, lane: this.#unsorted.laneOf(queue.messageQueue), position: 0 })
    if (this.#unsorted.length === 1) this.#sort()
  }

  #sort(): void {
    while (this.#unsorted.length > 0 && this.#addToSerialQueues(this.#unsorted.first!)) this.#unsorted.shift()
    if (this.#unsorted.length > 0) void ownTurn().then(() => this.#sort())
    this.work()
  }

  /** Returns false if the event loop needs its turn before the rest. */
  #addToSerialQueues(unsorted: Unsorted): boolean {
    const { messages, queue } = unsorted
    const lane = this.waiting.laneOf(queue.messageQueue)
    const { values } = this.#options
    // A key function is the application's code. It may be as slow as a listener, and may need the value.
    const hasKeyFunctions = this.#options.hasKeyFunctions?.() === true
    const nowMs = timers.now()
    while (unsorted.position < messages.length && !this.stopped && !queue.dropped) {
      const index = unsorted.position
      const one = messages.slice(index, index + 1)
      if (hasKeyFunctions && (mustYield() || values?.read(one) === false)) return false
      unsorted.position++
      if (hasKeyFunctions && values?.withoutUnreadable(one, queue).length === 0) continue
      const serialQueue = this.#serialQueueOf(queue, lane, this.serialQueueIdOf(one[0]!, queue))
      // The listener gets the object that the application has seen. Any other need not wait.
      if (hasKeyFunctions) serialQueue.add(one, 0, 1, nowMs)
      else serialQueue.add(messages, index, index + 1, nowMs)
      this.#grew(serialQueue)
    }
    return true
  }

  #grew(serialQueue: SerialQueue): void {
    if (serialQueue.busy) this.batcher.grew(serialQueue)
    else this.schedule(serialQueue)
  }

  protected assign(worker: ListenerWorker<SerialQueue, Context>): boolean {
    const serialQueue = this.waiting.first!
    const { processQueue } = serialQueue
    if (processQueue.dropped || !this.admits(processQueue)) {
      this.waiting.serve(true)
      if (processQueue.dropped) this.#end(serialQueue)
      else this.heldBack.push(serialQueue)
      return false
    }
    const next = this.due(serialQueue.peek(1), processQueue)
    if (next.length === 0) {
      this.#end(this.waiting.shift())
      return false
    }
    const batch = this.readable(next, serialQueue)
    if (batch === undefined) return false
    this.waiting.serve(true)
    serialQueue.messages.skip(next.length)
    this.handedOut(serialQueue, batch)
    return this.begin(worker, serialQueue, batch)
  }

  /** It waits again when its call has ended. */
  protected handedOut(serialQueue: SerialQueue, messages: readonly MessageExt[]): boolean {
    serialQueue.take(messages)
    if (messages.length === 0) this.schedule(serialQueue)
    return false
  }

  override finishGaps(queue: ProcessQueue, timeoutMs: number): Promise<void> | undefined {
    const finished = super.finishGaps(queue, timeoutMs)
    for (const [serialQueue, isAwaited] of this.#pausing) {
      if (!isAwaited && serialQueue.processQueue === queue) endGapsAt(serialQueue.peek(1), queue)
    }
    return finished
  }

  override stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    for (const serialQueue of this.#pausing.keys()) endGapsAt(serialQueue.peek(1), serialQueue.processQueue)
    this.#pausing.clear()
    return super.stop(deadlineMs, signal)
  }

  protected override hasWorkIn(queue: ProcessQueue): boolean {
    return super.hasWorkIn(queue) || [...this.#pausing.keys()].some(({ processQueue }) => processQueue === queue)
  }

  /** The worker asks for its next messages when this returns. */
  ended(worker: ListenerWorker<SerialQueue, Context>, context: Context, result: string | Error): void {
    const { batch, endedMs } = worker
    const own = this.ownFailures(worker, context)
    const outcome = typeof result === 'string' ? (this.errorOf?.(result, context) ?? result) : result
    const failures = typeof outcome === 'string' ? own : failuresOf(worker.messages, outcome, own)
    const status = typeof outcome === 'string' ? outcome : undefined
    if (batch === undefined) this.#settle(worker.source!, worker.messages, context, status, failures, endedMs)
    else for (const { source, messages } of batch) this.#settle(source, messages, context, status, failures, endedMs)
    this.settled(worker)
  }

  /** @param status undefined if the whole call has failed */
  #settle(
    serialQueue: SerialQueue,
    messages: readonly MessageExt[],
    context: Context,
    status: string | undefined,
    failures: Failures | undefined,
    endedMs: number
  ): void {
    const { processQueue } = serialQueue
    // If the offset was released, these messages are redelivered to the queue's next owner.
    if (processQueue.offsetReleased) return this.#end(serialQueue)
    const failed = failures && messages.filter(message => failures.has(message))
    if (failed === undefined || failed.length === 0) return this.judge(serialQueue, messages, context, status!, endedMs)
    if (failed.length < messages.length) {
      processQueue.stats.consumed += messages.length - failed.length
      this.finish(processQueue, serialQueue.commitExcept(failed), endedMs)
    }
    void this.retry(serialQueue, failed, context, failures!)
  }

  /** The call is only reported. It keeps its serial queue, or the order would break. */
  protected timedOut(worker: ListenerWorker<SerialQueue, Context>, heldMs: number): Error {
    const error = new ConsumeTimeoutError(worker.messages, heldMs, this.#options.timeoutMs, true)
    this.reportCall(worker, error)
    return error
  }

  /** Whether a message only waits to become a dead letter. */
  protected isDoomed(_message: MessageExt): boolean {
    return false
  }

  /**
   * Retries failed messages after a delay, and dead-letters those with no attempts left (Java's `checkReconsumeTimes`).
   */
  protected async retry(
    serialQueue: SerialQueue,
    messages: readonly MessageExt[],
    context: Context,
    failures: Failures
  ): Promise<void> {
    const { processQueue } = serialQueue
    const isFinal = (message: MessageExt): boolean => isNonRetryable(failures.get(message)!.error)
    // The shutdown may have caused the failure, so the messages stay unfinished and use up no attempt.
    if (this.stopped && !messages.some(isFinal)) return endGapsAt(messages, processQueue)
    const [again, dead]: [MessageExt[], MessageExt[]] = [[], []]
    let pauseMs: number | undefined
    processQueue.stats.failed += messages.length
    this.inFlight.began(processQueue)
    for (const message of messages) {
      const { error, isShared } = failures.get(message)!
      const isLast =
        isFinal(message) || this.isDoomed(message) || !hasAttempt(message, await this.retryLimit(message), 'next')
      // Only a failure of its own makes a message a dead letter.
      if (isLast && isShared) {
        this.batcher.isolate(message)
        again.push(message)
        continue
      }
      const failure = this.#options.failureOf?.(message, error)
      if (isLast && (await this.#tryDeadLetter(message, processQueue, failure, error))) {
        dead.push(message)
      } else {
        pauseMs ??= this.pauseOf(context, messages)
        if (!this.isDoomed(message)) message.countRedelivery(failure)
        again.push(message)
      }
    }
    serialQueue.again(again, messages.length)
    if (dead.length > 0) this.finish(processQueue, dead)
    if (pauseMs === undefined) this.advance(serialQueue)
    else this.scheduleAfter(pauseMs, serialQueue)
    // This comes last, because it hands a dropped lite topic back, which has to know its wait by then.
    this.inFlight.ended(processQueue)
    this.work()
  }

  /** Goes on after finished messages. */
  protected advance(serialQueue: SerialQueue): void {
    this.schedule(serialQueue)
  }

  /** Lets the serial queue wait for a worker, if it has more messages. */
  protected schedule(serialQueue: SerialQueue): void {
    if (serialQueue.empty || serialQueue.processQueue.dropped) return this.#end(serialQueue)
    serialQueue.busy = serialQueue.waits && (!this.stopped || serialQueue.processQueue.gapsEnd !== undefined)
    if (serialQueue.busy) this.waiting.push(serialQueue)
  }

  protected scheduleAfter(pauseMs: number, serialQueue: SerialQueue): void {
    if (serialQueue.processQueue.dropped) return this.#end(serialQueue)
    serialQueue.pause = this.after(pauseMs, () => {
      this.#pausing.delete(serialQueue)
      this.resume(serialQueue)
    })
    if (serialQueue.pause === undefined) return
    // A message that has failed twice is likely to go on failing, and its queue's other keys would wait in vain.
    const next = serialQueue.peek(1)
    const isAwaited = pauseMs <= MAX_AWAITED_PAUSE_MS && next.every(({ reconsumeTimes }) => reconsumeTimes <= 1)
    this.#pausing.set(serialQueue, isAwaited)
    if (!isAwaited) endGapsAt(next, serialQueue.processQueue)
  }

  protected resume(serialQueue: SerialQueue): void {
    serialQueue.pause = undefined
    // The other parts of its batch come back now too.
    serialQueue.sinceMs = timers.now()
    this.schedule(serialQueue)
    this.work()
  }

  /** Cuts the pause of a serial queue short, if it has one. */
  protected retryNow(serialQueue: SerialQueue): void {
    if (serialQueue.pause === undefined || !this.#pausing.delete(serialQueue)) return
    this.cancel(serialQueue.pause)
    this.resume(serialQueue)
  }

  protected awaitsRetry(id: string): boolean {
    return this.#serialQueues.get(id)?.pause !== undefined
  }

  /** Closes the serial queue of a dropped queue now, if it only waits for a retry. */
  protected endPause(id: string): void {
    const serialQueue = this.#serialQueues.get(id)
    if (serialQueue?.pause === undefined) return
    this.cancel(serialQueue.pause)
    this.#pausing.delete(serialQueue)
    this.#end(serialQueue)
  }

  /** A restarted reader gets new serial queues, which wait for the old serial queues' calls in flight. */
  #serialQueueOf(queue: HeldMessages, lane: Lane, id: string | undefined): SerialQueue {
    if (id === undefined) return new SerialQueue(queue, lane, undefined)
    const known = this.#serialQueues.get(id)
    if (known?.processQueue === queue) return known
    const serialQueue = new SerialQueue(queue, lane, id)
    this.#serialQueues.set(id, serialQueue)
    if (known?.busy === true) {
      serialQueue.busy = true
      known.successor = serialQueue
    }
    return serialQueue
  }

  /** Closes a serial queue: it is empty, or its queue passes to another owner, which resumes at the stored offset. */
  #end(serialQueue: SerialQueue): void {
    serialQueue.busy = false
    if (serialQueue.successor !== undefined) this.schedule(serialQueue.successor)
    else if (serialQueue.id !== undefined && this.#serialQueues.get(serialQueue.id) === serialQueue)
      this.#serialQueues.delete(serialQueue.id)
  }

  async #tryDeadLetter(
    message: MessageExt,
    queue: HeldMessages,
    failure: MessageFailure | undefined,
    cause: Error
  ): Promise<boolean> {
    try {
      await this.confirmed(message, queue, () => this.#options.sendToDeadLetters(message, failure, cause))
      return true
    } catch (error) {
      this.#options.report(toError(error), `sending ${message.toString()} to the dead letters`)
      return false
    }
  }
}

/** The offset will not pass these messages, so the next owner would repeat any gap that is finished after them. */
function endGapsAt([first]: readonly MessageExt[], queue: HeldMessages): void {
  if (queue.gapsEnd !== undefined) queue.gapsEnd = Math.min(queue.gapsEnd, first?.queueOffsetNumber ?? Infinity)
}

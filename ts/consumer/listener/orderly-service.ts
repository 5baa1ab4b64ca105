import type { ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { failedMessage } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { Arrivals } from '../queues/arrivals.js'
import { consumeDirectly, queueOf } from './consume-directly.js'
import { Lane } from './lane.js'
import type { ListenerCalls } from './worker.js'
import { ListenerWorker } from './worker.js'
import type { MessageListenerOrderly } from './orderly-types.js'
import { ConsumeOrderlyContext, ConsumeOrderlyStatus, orderlyStatusOf } from './orderly-types.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import { isShutdownAbort, statusError } from './types.js'
import { InFlight } from '../queues/in-flight.js'
import { timers } from '../../timers.js'
import type { Frame } from '../queues/call-stack.js'
import { CallTimeouts } from './call-timeouts.js'
import { ConsumeTimeoutError } from './timeout-error.js'
import type { MessageFailure } from '../../message/failure.js'
import type { RateLimit } from '../config/rate-limit.js'
import type { KeyOf } from './listeners.js'
import { NonRetryableError } from './non-retryable-error.js'
import { RateLimiter } from './rate-limiter.js'

/** The bounds of the retry delay (`ConsumeMessageOrderlyService.java#submitConsumeRequestLater`). */
const SHORTEST_PAUSE_MS = 10
const LONGEST_PAUSE_MS = 30_000

/** The results reported to an administrator. */
const DIRECTLY = {
  SUCCESS: 'CR_SUCCESS',
  SUSPEND_CURRENT_QUEUE_A_MOMENT: 'CR_LATER',
  COMMIT: 'CR_COMMIT',
  ROLLBACK: 'CR_ROLLBACK'
} as const

type Worker = ListenerWorker<Lane, ConsumeOrderlyContext>

/** What an orderly service needs of its consumer. */
export interface OrderlyServiceOptions {
  readonly listener: MessageListenerOrderly
  /**
   * Messages with the same key are consumed in order; those without a key are unordered. Undefined if the whole queue
   * is consumed in order.
   */
  readonly keyOf: KeyOf | undefined
  /** See {@link Arrivals.maxSpan}. */
  readonly maxSpan: number
  /** The maximum number of concurrent listener calls, each for a different queue or key. */
  readonly concurrency: number
  /** The maximum number of messages per call. */
  readonly batchMaxSize: number
  readonly rateLimit?: RateLimit | undefined
  /** A call that takes longer than this many milliseconds is reported. It keeps its lane, or the order would break. */
  readonly timeoutMs: number
  /** The delay before these failed messages are retried, in milliseconds. */
  suspendMs(messages: readonly MessageExt[]): number
  /** The maximum number of retries before a message is dead-lettered. */
  readonly maxReconsumeTimes: number
  /** What to record with a message that failed. */
  readonly failureOf?: (message: MessageExt, error: Error) => MessageFailure | undefined
  readonly sendToDeadLetters: (message: MessageExt, failure: MessageFailure | undefined) => Promise<void>
  /** Commits the queue up to, but excluding, `offset`. */
  readonly commit: (processQueue: ProcessQueue, offset: number) => void
  readonly report: ErrorReporter
}

/**
 * Delivers the messages of each queue, or of each key in it, in order and one call at a time. Failed messages are
 * retried locally, and block later ones (`impl/consumer/ConsumeMessageOrderlyService.java`, which orders by queue
 * only). The offset of a queue never passes an unfinished message.
 */
export class ConsumeOrderlyService implements Arrivals, ListenerCalls<Lane, ConsumeOrderlyContext> {
  readonly #options: OrderlyServiceOptions
  readonly #idle: Worker[]
  /** The non-empty lanes, by {@link Lane.id}. */
  readonly #lanes = new Map<string, Lane>()
  /** Lanes that wait for a worker. */
  readonly #ready: Lane[] = []
  readonly #inFlight = new InFlight()
  readonly frameName = this.#inFlight.frameName
  readonly #timeouts: CallTimeouts<Worker>
  readonly #pauses = new Set<NodeJS.Timeout>()
  readonly #limiter: RateLimiter | undefined
  #stopped = false

  constructor(options: OrderlyServiceOptions) {
    this.#options = options
    this.#limiter = options.rateLimit && new RateLimiter(options.rateLimit, () => this.#work())
    this.#idle = Array.from({ length: options.concurrency }, () => new ListenerWorker(this, options.listener))
    this.#timeouts = new CallTimeouts([...this.#idle], options.timeoutMs, ({ messages, source }, heldMs) => {
      const error = new ConsumeTimeoutError(messages, heldMs, options.timeoutMs, true)
      options.report(
        error,
        `the message listener (${source!.processQueue.userQueue.toString()})`,
        failedMessage(messages)
      )
    })
  }

  get concurrency(): number {
    return this.#options.concurrency
  }

  get maxSpan(): number {
    return this.#options.maxSpan
  }

  take(messages: readonly MessageExt[], queue: ProcessQueue): void {
    if (this.#stopped || queue.dropped) return
    for (const message of messages) {
      const lane = this.#laneOf(queue, this.#idOf(message, queue))
      lane.add(message)
      if (!lane.busy) this.#schedule(lane)
    }
    this.#work()
  }

  stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    this.#stopped = true
    this.#ready.length = 0
    this.#timeouts.stop()
    this.#limiter?.stop()
    for (const timer of this.#pauses) timers.clearTimeout(timer)
    return this.#inFlight.drain(deadlineMs, signal)
  }

  drainOthers(callers: readonly Frame[]): Promise<void> | undefined {
    return this.#inFlight.drainOthers(callers)
  }

  async consumeDirectly(message: MessageExt): Promise<ConsumeMessageDirectlyResult> {
    const context = new ConsumeOrderlyContext(queueOf(message))
    const consumed = await consumeDirectly(
      () => this.#options.listener([message], context),
      result => DIRECTLY[orderlyStatusOf(result)]
    )
    return { order: true, autoCommit: context.autoCommit, ...consumed }
  }

  next(worker: Worker): boolean {
    const permits = this.#limiter?.available() ?? this.#options.batchMaxSize
    while (this.#ready.length > 0) {
      if (permits === 0) break
      const lane = this.#ready.shift()!
      const { processQueue } = lane
      if (processQueue.dropped || processQueue.lock?.holds === false) {
        this.#end(lane)
        continue
      }
      this.#timeouts.watch()
      worker.source = lane
      worker.messages = lane.take(Math.min(permits, this.#options.batchMaxSize))
      this.#limiter?.take(worker.messages.length)
      this.#inFlight.began(processQueue)
      return true
    }
    this.#idle.push(worker)
    return false
  }

  newContext(mq: MessageQueue): ConsumeOrderlyContext {
    return new ConsumeOrderlyContext(mq, this.#inFlight.signal)
  }

  returned(worker: Worker, context: ConsumeOrderlyContext, result: unknown): void {
    let status: ConsumeOrderlyStatus
    try {
      status = orderlyStatusOf(result)
    } catch (error) {
      this.threw(worker, context, error)
      return
    }
    this.#settle(worker, context, status)
  }

  threw(worker: Worker, context: ConsumeOrderlyContext, thrown: unknown): void {
    const error = toError(thrown)
    if (!isShutdownAbort(context, error)) {
      const doing = `the message listener (${context.messageQueue.toString()})`
      this.#options.report(error, doing, failedMessage(worker.messages))
    }
    this.#settle(worker, context, ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT, error)
  }

  #idOf(message: MessageExt, { messageQueue, userQueue }: ProcessQueue): string | undefined {
    const { keyOf, report } = this.#options
    if (keyOf === undefined) return messageQueue.key
    try {
      const key = keyOf(message)
      return key === undefined ? undefined : `${messageQueue.key}@${key}`
    } catch (error) {
      report(
        toError(error),
        `finding the ordering key of a message (${userQueue.toString()})`,
        failedMessage([message])
      )
      // Messages whose key function throws share one lane, so they stay in order.
      return messageQueue.key
    }
  }

  /** A restarted reader gets new lanes, which wait for the old lanes' calls in flight. */
  #laneOf(queue: ProcessQueue, id: string | undefined): Lane {
    if (id === undefined) return new Lane(queue, undefined)
    const known = this.#lanes.get(id)
    if (known?.processQueue === queue) return known
    const lane = new Lane(queue, id)
    this.#lanes.set(id, lane)
    if (known?.busy === true) {
      lane.busy = true
      known.successor = lane
    }
    return lane
  }

  /** Closes a lane: it is empty, or its queue passes to another owner, which resumes at the stored offset. */
  #end(lane: Lane): void {
    lane.busy = false
    if (lane.successor !== undefined) this.#schedule(lane.successor)
    else if (lane.id !== undefined && this.#lanes.get(lane.id) === lane) this.#lanes.delete(lane.id)
  }

  /** The worker asks for its next messages when this returns. */
  #settle(worker: Worker, context: ConsumeOrderlyContext, status: ConsumeOrderlyStatus, error?: Error): void {
    const lane = worker.source!
    // If the offset was released, these messages are redelivered to the queue's next owner.
    if (lane.processQueue.offsetReleased) this.#end(lane)
    else this.#processConsumeResult(lane, worker.messages, context, status, error)
    this.#inFlight.ended(lane.processQueue)
  }

  /** `ConsumeMessageOrderlyService.java#processConsumeResult`: with `autoCommit` a COMMIT or ROLLBACK is a SUCCESS. */
  #processConsumeResult(
    lane: Lane,
    messages: readonly MessageExt[],
    context: ConsumeOrderlyContext,
    status: ConsumeOrderlyStatus,
    error: Error | undefined
  ): void {
    const { processQueue } = lane
    const { autoCommit } = context
    if (status === ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT) {
      // The shutdown may have caused the failure, so the messages stay unfinished and use up no attempt.
      if (this.#stopped) return
      processQueue.stats.failed += messages.length
      void this.#retry(lane, messages, this.#pauseOf(context, messages), error ?? statusError(status))
    } else if (status === ConsumeOrderlyStatus.ROLLBACK && !autoCommit) {
      lane.rollback()
      this.#scheduleAfter(this.#pauseOf(context, messages), lane)
    } else {
      processQueue.stats.consumed += messages.length
      if (autoCommit || status === ConsumeOrderlyStatus.COMMIT) this.#remove(processQueue, lane.commit())
      this.#schedule(lane)
    }
  }

  /** Retries failed messages after a delay, and dead-letters those with no attempts left (`#checkReconsumeTimes`). */
  async #retry(lane: Lane, messages: readonly MessageExt[], pauseMs: number, error: Error): Promise<void> {
    const { processQueue } = lane
    const [again, dead]: [MessageExt[], MessageExt[]] = [[], []]
    this.#inFlight.began(processQueue)
    for (const message of messages) {
      const failure = this.#options.failureOf?.(message, error)
      const isLast = error instanceof NonRetryableError || message.reconsumeTimes >= this.#options.maxReconsumeTimes
      if (isLast && (await this.#tryDeadLetter(message, failure))) {
        dead.push(message)
      } else {
        message.countRedelivery(failure)
        again.push(message)
      }
    }
    lane.again(again, messages.length)
    if (dead.length > 0) this.#remove(processQueue, dead)
    this.#inFlight.ended(processQueue)
    if (again.length > 0) this.#scheduleAfter(pauseMs, lane)
    else {
      this.#schedule(lane)
      this.#work()
    }
  }

  async #tryDeadLetter(message: MessageExt, failure: MessageFailure | undefined): Promise<boolean> {
    try {
      await this.#options.sendToDeadLetters(message, failure)
      return true
    } catch (error) {
      this.#options.report(toError(error), `sending ${message.toString()} to the dead letters`)
      return false
    }
  }

  #remove(queue: ProcessQueue, messages: readonly MessageExt[]): void {
    const offset = queue.remove(messages)
    if (offset >= 0) this.#options.commit(queue, offset)
  }

  /** Queues the lane for a worker, if it has more messages. */
  #schedule(lane: Lane): void {
    if (lane.empty || lane.processQueue.dropped) {
      this.#end(lane)
      return
    }
    lane.busy = lane.waits && !this.#stopped
    if (lane.busy) this.#ready.push(lane)
  }

  #scheduleAfter(pauseMs: number, lane: Lane): void {
    if (this.#stopped) return
    const timer = timers.setTimeout(() => {
      this.#pauses.delete(timer)
      this.#schedule(lane)
      this.#work()
    }, pauseMs)
    this.#pauses.add(timer)
  }

  #pauseOf({ suspendCurrentQueueTimeMillis: given }: ConsumeOrderlyContext, messages: readonly MessageExt[]): number {
    const ms = given === -1 ? this.#options.suspendMs(messages) : given
    return Math.min(Math.max(ms, SHORTEST_PAUSE_MS), LONGEST_PAUSE_MS)
  }

  /** Dispatches ready lanes to idle workers. */
  #work(): void {
    while (this.#ready.length > 0 && this.#idle.length > 0 && this.#limiter?.available() !== 0) {
      void this.#idle.pop()!.run()
    }
  }
}

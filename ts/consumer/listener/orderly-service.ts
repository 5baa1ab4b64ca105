import type { ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import { failedMessage } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { hasAttempt } from '../config/attempts.js'
import type { Arrivals } from '../queues/arrivals.js'
import { consumeDirectly, queueOf } from './consume-directly.js'
import { OrderlyLane } from './lane.js'
import type { ListenerServiceOptions } from './listener-service.js'
import { ListenerService } from './listener-service.js'
import type { ListenerWorker } from './worker.js'
import { ConsumeOrderlyContext, ConsumeOrderlyStatus } from './orderly-types.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import { statusError } from './types.js'
import { ConsumeTimeoutError } from './timeout-error.js'
import type { MessageFailure } from '../../message/failure.js'
import type { KeyOf } from './listeners.js'
import { NonRetryableError } from './non-retryable-error.js'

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

type Worker = ListenerWorker<OrderlyLane, ConsumeOrderlyContext>

/** What an orderly service needs of its consumer. */
export interface OrderlyServiceOptions extends ListenerServiceOptions<ConsumeOrderlyContext> {
  /**
   * Messages with the same key are consumed in order; those without a key are unordered. Undefined if the whole queue
   * is consumed in order.
   */
  readonly keyOf: KeyOf | undefined
  /** The delay before these failed messages are retried, in milliseconds. */
  suspendMs(messages: readonly MessageExt[]): number
  /** The maximum number of retries before a message is dead-lettered. */
  readonly maxReconsumeTimes: number
  /** What to record with a message that failed. */
  readonly failureOf?: (message: MessageExt, error: Error) => MessageFailure | undefined
  readonly sendToDeadLetters: (message: MessageExt, failure: MessageFailure | undefined) => Promise<void>
}

/**
 * Delivers the messages of each queue, or of each key in it, in order and one call at a time. Failed messages are
 * retried locally, and block later ones (`impl/consumer/ConsumeMessageOrderlyService.java`, which orders by queue
 * only). The offset of a queue never passes an unfinished message.
 */
export class ConsumeOrderlyService extends ListenerService<OrderlyLane, ConsumeOrderlyContext> implements Arrivals {
  readonly #options: OrderlyServiceOptions
  /** The non-empty lanes, by {@link OrderlyLane.id}. */
  readonly #lanes = new Map<string, OrderlyLane>()
  /** Lanes that wait for a worker. */
  readonly #ready: OrderlyLane[] = []

  constructor(options: OrderlyServiceOptions) {
    super(options)
    this.#options = options
  }

  take(messages: readonly MessageExt[], queue: ProcessQueue): void {
    if (this.stopped || queue.dropped) return
    for (const message of messages) {
      const lane = this.#laneOf(queue, this.#idOf(message, queue))
      lane.add(message)
      if (!lane.busy) this.#schedule(lane)
    }
    this.work()
  }

  override stop(deadlineMs: number, signal?: AbortSignal): Promise<boolean> {
    this.#ready.length = 0
    return super.stop(deadlineMs, signal)
  }

  async consumeDirectly(message: MessageExt): Promise<ConsumeMessageDirectlyResult> {
    const context = new ConsumeOrderlyContext(queueOf(message))
    const consumed = await consumeDirectly(
      () => this.#options.listener([message], context),
      result => DIRECTLY[this.statusOf(result) as ConsumeOrderlyStatus]
    )
    return { order: true, autoCommit: context.autoCommit, ...consumed }
  }

  next(worker: Worker): boolean {
    const permits = this.limiter?.available() ?? this.#options.batchMaxSize
    while (this.#ready.length > 0) {
      if (permits === 0) break
      const lane = this.#ready.shift()!
      const { processQueue } = lane
      if (processQueue.dropped || processQueue.lock?.holds === false) {
        this.#end(lane)
        continue
      }
      this.watchTimeouts()
      worker.source = lane
      worker.messages = lane.take(Math.min(permits, this.#options.batchMaxSize))
      this.limiter?.take(worker.messages.length)
      this.inFlight.began(processQueue)
      return true
    }
    this.idle.push(worker)
    return false
  }

  newContext(mq: MessageQueue): ConsumeOrderlyContext {
    return new ConsumeOrderlyContext(mq, this.inFlight.signal)
  }

  returned(worker: Worker, context: ConsumeOrderlyContext, status: ConsumeOrderlyStatus): void {
    this.#settle(worker, context, status)
  }

  protected failed(worker: Worker, context: ConsumeOrderlyContext, error: Error): void {
    this.#settle(worker, context, ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT, error)
  }

  /** The call is only reported. It keeps its lane, or the order would break. */
  protected timedOut(worker: Worker, heldMs: number): Error {
    const error = new ConsumeTimeoutError(worker.messages, heldMs, this.#options.timeoutMs, true)
    this.reportCall(worker, error)
    return error
  }

  protected hasWaiting(): boolean {
    return this.#ready.length > 0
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
  #laneOf(queue: ProcessQueue, id: string | undefined): OrderlyLane {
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
    if (lane.successor !== undefined) this.#schedule(lane.successor)
    else if (lane.id !== undefined && this.#lanes.get(lane.id) === lane) this.#lanes.delete(lane.id)
  }

  /** The worker asks for its next messages when this returns. */
  #settle(worker: Worker, context: ConsumeOrderlyContext, status: ConsumeOrderlyStatus, error?: Error): void {
    const lane = worker.source!
    // If the offset was released, these messages are redelivered to the queue's next owner.
    if (lane.processQueue.offsetReleased) this.#end(lane)
    else this.#processConsumeResult(lane, worker.messages, context, status, error)
    this.inFlight.ended(lane.processQueue)
  }

  /** `ConsumeMessageOrderlyService.java#processConsumeResult`: with `autoCommit` a COMMIT or ROLLBACK is a SUCCESS. */
  #processConsumeResult(
    lane: OrderlyLane,
    messages: readonly MessageExt[],
    context: ConsumeOrderlyContext,
    status: ConsumeOrderlyStatus,
    error: Error | undefined
  ): void {
    const { processQueue } = lane
    const { autoCommit } = context
    if (status === ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT) {
      // The shutdown may have caused the failure, so the messages stay unfinished and use up no attempt.
      if (this.stopped) return
      processQueue.stats.failed += messages.length
      void this.#retry(lane, messages, this.#pauseOf(context, messages), error ?? statusError(status))
    } else if (status === ConsumeOrderlyStatus.ROLLBACK && !autoCommit) {
      lane.rollback()
      this.#scheduleAfter(this.#pauseOf(context, messages), lane)
    } else {
      processQueue.stats.consumed += messages.length
      if (autoCommit || status === ConsumeOrderlyStatus.COMMIT) this.finish(processQueue, lane.commit())
      this.#schedule(lane)
    }
  }

  /** Retries failed messages after a delay, and dead-letters those with no attempts left (`#checkReconsumeTimes`). */
  async #retry(lane: OrderlyLane, messages: readonly MessageExt[], pauseMs: number, error: Error): Promise<void> {
    const { processQueue } = lane
    const [again, dead]: [MessageExt[], MessageExt[]] = [[], []]
    this.inFlight.began(processQueue)
    for (const message of messages) {
      const failure = this.#options.failureOf?.(message, error)
      const isLast = error instanceof NonRetryableError || !hasAttempt(message, this.#options.maxReconsumeTimes, 'next')
      if (isLast && (await this.#tryDeadLetter(message, failure))) {
        dead.push(message)
      } else {
        message.countRedelivery(failure)
        again.push(message)
      }
    }
    lane.again(again, messages.length)
    if (dead.length > 0) this.finish(processQueue, dead)
    this.inFlight.ended(processQueue)
    if (again.length > 0) this.#scheduleAfter(pauseMs, lane)
    else {
      this.#schedule(lane)
      this.work()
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

  /** Queues the lane for a worker, if it has more messages. */
  #schedule(lane: OrderlyLane): void {
    if (lane.empty || lane.processQueue.dropped) {
      this.#end(lane)
      return
    }
    lane.busy = lane.waits && !this.stopped
    if (lane.busy) this.#ready.push(lane)
  }

  #scheduleAfter(pauseMs: number, lane: OrderlyLane): void {
    this.after(pauseMs, () => {
      this.#schedule(lane)
      this.work()
    })
  }

  #pauseOf({ suspendCurrentQueueTimeMillis: given }: ConsumeOrderlyContext, messages: readonly MessageExt[]): number {
    const ms = given === -1 ? this.#options.suspendMs(messages) : given
    return Math.min(Math.max(ms, SHORTEST_PAUSE_MS), LONGEST_PAUSE_MS)
  }
}

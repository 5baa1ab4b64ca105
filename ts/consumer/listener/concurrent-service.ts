import type { ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import { failedMessage } from '../../diagnostics.js'
import { NotSupportedError, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageList } from '../../message/message-list.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { timers } from '../../timers.js'
import type { Arrivals, HeldMessages } from '../queues/arrivals.js'
import { WaitingMessages } from '../queues/waiting-messages.js'
import { consumeDirectly, queueOf } from './consume-directly.js'
import type { Failure, Failures } from './failures.js'
import { failuresOf } from './failures.js'
import { ConsumeTimeoutError, stillRunningError } from './timeout-error.js'
import type { ListenerServiceOptions } from './listener-service.js'
import { ListenerService } from './listener-service.js'
import type { Source } from './worker.js'
import { ListenerWorker } from './worker.js'
import { DEAD_LETTER, REFUSED_RETRY_MS } from '../member/send-back.js'
import { ConsumeConcurrentlyContext, acknowledgedBy, statusError } from './types.js'
import { isNonRetryable } from './non-retryable-error.js'

/** The delay level for messages whose listener call timed out (`impl/consumer/ProcessQueue.java#cleanExpiredMsg`). */
const TIMED_OUT = 3

/** The time that a call gets to end after its `timeoutSignal` has fired. */
const ABORT_GRACE_MS = 1_000

/** A failed message, with the delay level of its retry. */
interface Failed extends Failure {
  readonly message: MessageExt
  readonly delayLevel: number
}

export type ConcurrentWorker = ListenerWorker<Source, ConsumeConcurrentlyContext>

/** What a consume service needs of its consumer. */
export interface ConsumeServiceOptions extends ListenerServiceOptions<ConsumeConcurrentlyContext> {
  /** The delay level of messages whose call timed out. @default 3 */
  readonly timeoutDelayLevel?: number | undefined
  /** Whether the broker chooses among a topic's queues, for example by priority. Its order is then kept. */
  readonly brokerChoosesQueues?: boolean
  /** Asks the broker to deliver a message again later. Without it, messages are retried in this process (broadcasting). */
  readonly sendMessageBack?: ((message: MessageExt, delayLevel: number, error: Error) => Promise<void>) | undefined
  /** The milliseconds before a retry in this process; undefined if the message has no attempt left. */
  readonly localDelayMs?: (message: MessageExt, delayLevel: number) => number | undefined
  /** Whether a message has no attempt left after its current one. Never rejects. */
  readonly isLastAttempt: (message: MessageExt) => Promise<boolean>
}

/**
 * Passes pulled messages to concurrent listener calls, and processes their results
 * (`impl/consumer/ConsumeMessageConcurrentlyService.java`). A synchronous call allocates no promise.
 */
export class ConsumeConcurrentlyService
  extends ListenerService<Source, ConsumeConcurrentlyContext>
  implements Arrivals
{
  protected readonly keepsOrder = false
  readonly #options: ConsumeServiceOptions
  /** Replaced workers whose calls have not ended. */
  readonly #overdue = new Set<ConcurrentWorker>()

  constructor(options: ConsumeServiceOptions) {
    super(options)
    this.#options = options
  }

  override get overdueCalls(): number {
    return this.#overdue.size
  }

  /** How many more messages could start right now, if a call takes `callSize` of them. */
  capacityFor(callSize: number): number {
    if (this.gate.isPaused) return 0
    const { fullestShare, openCount } = this.batcher
    const permits = (this.limiter?.available() ?? Infinity) - openCount
    let free = Math.min(Math.ceil((this.idle.length - fullestShare) * callSize), permits)
    for (const { messages } of this.waiting.toArray()) free -= messages.length
    return free
  }

  /**
   * Removes and returns the messages of the stale queues that have not started.
   *
   * @param isWanted whether a queue's messages may go on waiting for a fuller batch, or for calls of their own
   */
  withdraw(isStaleQueue: (queue: HeldMessages) => boolean, isWanted: (queue: HeldMessages) => boolean): MessageExt[] {
    const mayWait = (queue: HeldMessages): boolean => isWanted(queue) && this.admits(queue)
    this.batcher.release(queue => !mayWait(queue))
    const waiting = [...this.heldBack, ...this.waiting.toArray()]
    // The broker would deliver isolated messages as new ones, which would share a batch again.
    const isStale = ({ processQueue, messages }: Source): boolean =>
      isStaleQueue(processQueue) && !(mayWait(processQueue) && this.batcher.isIsolated(messages.peek(1)[0]!))
    if (!waiting.some(isStale)) return []
    this.heldBack = this.heldBack.filter(pulled => !isStale(pulled))
    for (const pulled of this.waiting.clear()) if (!isStale(pulled)) this.waiting.push(pulled)
    this.#options.onCapacity?.()
    return waiting.filter(isStale).flatMap(({ messages }) => messages.peek(messages.length))
  }

  /** Enqueues messages of one queue, in order. */
  take(messages: MessageList, processQueue: HeldMessages): void {
    if (this.stopped || processQueue.dropped || messages.length === 0) return
    const { topic, key } = processQueue.messageQueue
    const lane = this.waiting.laneOf({ topic, key: this.#options.brokerChoosesQueues === true ? topic : key })
    this.waiting.push({ messages: new WaitingMessages(messages), processQueue, lane, sinceMs: timers.now() })
    this.work()
  }

  startable(messages: readonly MessageExt[]): readonly MessageExt[] {
    return messages
  }

  async consumeDirectly(message: MessageExt): Promise<ConsumeMessageDirectlyResult> {
    const context = new ConsumeConcurrentlyContext(queueOf(message))
    const consumed = await consumeDirectly(
      () => this.callDirectly(message, context),
      result => (acknowledgedBy(this.statusOf(result, message), context, 1) === 1 ? 'CR_SUCCESS' : 'CR_LATER')
    )
    return { order: false, autoCommit: true, ...consumed }
  }

  protected assign(worker: ConcurrentWorker): boolean {
    const pulled = this.waiting.first!
    const { messages, processQueue } = pulled
    if (processQueue.dropped || !this.admits(processQueue)) {
      this.waiting.shift()
      if (!processQueue.dropped) this.heldBack.push(pulled)
      return false
    }
    const next = this.due(messages.peek(1), processQueue)
    if (next.length === 0) {
      this.waiting.shift()
      return false
    }
    const batch = this.readable(next, pulled)
    if (batch === undefined) return false
    messages.skip(next.length)
    this.waiting.serve(messages.length === 0)
    return this.begin(worker, pulled, batch)
  }

  protected handedOut({ messages }: Source): boolean {
    return messages.length > 0
  }

  newContext(mq: MessageQueue): ConsumeConcurrentlyContext {
    return new ConsumeConcurrentlyContext(mq, this.callSignal)
  }

  /** `ConsumeMessageConcurrentlyService.java#processConsumeResult`. A call that has timed out was settled then. */
  ended(worker: ConcurrentWorker, context: ConsumeConcurrentlyContext, result: string | Error): void {
    const own = this.ownFailures(worker, context)
    if (worker.replaced) return void this.#overdue.delete(worker)
    const { messages } = worker
    const acknowledged = typeof result === 'string' ? acknowledgedBy(result, context, messages.length) : 0
    if (acknowledged === messages.length) return this.#settle(worker, own, 0)
    const error = typeof result === 'string' ? statusError('RECONSUME_LATER') : result
    this.#settle(worker, failuresOf(messages, error, own, acknowledged), context.delayLevelWhenNextConsume)
  }

  #settle(worker: ConcurrentWorker, failures: Failures | undefined, delayLevel: number): void {
    const { batch, endedMs } = worker
    if (batch === undefined) this.#settlePart(worker.source!, worker.messages, failures, delayLevel, endedMs)
    else for (const { source, messages } of batch) this.#settlePart(source, messages, failures, delayLevel, endedMs)
    this.settled(worker)
  }

  /**
   * If the queue's offset was released, the result is ignored: all messages are redelivered to the new owner, or to
   * this member after a reset (`ConsumeMessageConcurrentlyService.java#ConsumeRequest`).
   */
  #settlePart(
    { processQueue }: Source,
    messages: readonly MessageExt[],
    failures: Failures | undefined,
    usualLevel: number,
    endedMs: number
  ): void {
    if (processQueue.offsetReleased) return
    const done = failures === undefined ? messages : messages.filter(message => !failures.has(message))
    if (done.length > 0) this.finish(processQueue, done, endedMs)
    processQueue.stats.consumed += done.length
    if (failures === undefined) return
    const failed = messages.flatMap((message): Failed[] => {
      const failure = failures.get(message)
      if (failure === undefined) return []
      const delayLevel = isNonRetryable(failure.error) ? DEAD_LETTER : usualLevel
      // The shutdown may have caused the failure, so the message stays unfinished and uses up no attempt.
      return this.stopped && delayLevel >= 0 ? [] : [{ ...failure, message, delayLevel }]
    })
    if (failed.length > 0) void this.#fail(failed, processQueue)
  }

  /**
   * Fails a call that exceeds `timeoutMs`, and replaces its worker
   * (`ConsumeMessageConcurrentlyService.java#cleanExpireMsg`). Java checks only the oldest messages of each queue, and
   * its thread stays blocked until the listener returns.
   */
  protected timedOut(worker: ConcurrentWorker, heldMs: number): Error {
    const { timeoutMs, timeoutDelayLevel = TIMED_OUT, listener } = this.#options
    const error = new ConsumeTimeoutError(worker.messages, heldMs, timeoutMs)
    this.reportCall(worker, error)
    this.#settle(worker, failuresOf(worker.messages, error), timeoutDelayLevel)
    worker.replace()
    this.#overdue.add(worker)
    this.after(ABORT_GRACE_MS, () => this.#reportIfRunning(worker))
    const replacement = new ListenerWorker(this, listener)
    this.workers[this.workers.indexOf(worker)] = replacement
    void replacement.run()
    return error
  }

  #reportIfRunning(worker: ConcurrentWorker): void {
    if (!this.#overdue.has(worker)) return
    const error = stillRunningError(worker.messages, this.#options.timeoutMs, this.#overdue.size)
    this.#options.report(error, 'aborting a listener call', failedMessage(worker.messages))
  }

  /** The message stays unfinished meanwhile, so the stored offset does not pass it. */
  #retryHere(message: MessageExt, queue: HeldMessages, delayLevel: number): void {
    const delayMs = this.#options.localDelayMs?.(message, delayLevel)
    if (delayMs === undefined) {
      const text = `broadcasting has no dead letters: ${message.toString()} has no attempt left, and is dropped`
      this.#options.report(new NotSupportedError(text), 'consuming')
      return this.finish(queue, [message])
    }
    message.countRedelivery()
    this.after(delayMs, () => this.take([message], queue))
  }

  async #fail(failed: readonly Failed[], queue: HeldMessages): Promise<void> {
    const { sendMessageBack, isLastAttempt, report } = this.#options
    queue.stats.failed += failed.length
    const kept: MessageExt[] = []
    const gone: MessageExt[] = []
    const suspects: MessageExt[] = []
    this.inFlight.began(queue)
    await Promise.all(
      failed.map(async ({ message, error: cause, isShared, delayLevel }) => {
        // Only a failure of its own makes a message a dead letter.
        if (isShared && (delayLevel < 0 || (await isLastAttempt(message)))) return void suspects.push(message)
        if (sendMessageBack === undefined) return this.#retryHere(message, queue, delayLevel)
        try {
          await this.confirmed(message, queue, () => sendMessageBack(message, delayLevel, cause))
          gone.push(message)
        } catch (error) {
          report(toError(error), `sending ${message.toString()} back to the broker for a retry`)
          message.countRedelivery()
          kept.push(message)
        }
      })
    )
    if (gone.length > 0) this.finish(queue, gone)
    for (const message of suspects) this.batcher.isolate(message)
    this.take(suspects, queue)
    this.#options.onCapacity?.()
    if (kept.length > 0) this.after(REFUSED_RETRY_MS, () => this.take(kept, queue))
    this.inFlight.ended(queue)
  }
}

import type { BlockingReport, GiveUpOutcome } from '../../client/blocking.js'
import type { ConsumeMessageDirectlyResult } from '../../client/consumer-info.js'
import { failedMessage } from '../../diagnostics.js'
import { InvalidArgumentError, quoted, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { catchRejection } from '../config/synchronous.js'
import type { Arrivals, HeldMessages } from '../queues/arrivals.js'
import { Blockers } from './blockers.js'
import { consumeDirectly, queueOf } from './consume-directly.js'
import type { SerialServiceOptions } from './serial-service.js'
import { SerialService } from './serial-service.js'
import type { SerialQueue } from './serial-queue.js'
import type { KeyOf } from './listeners.js'
import { ConsumeOrderlyContext, ConsumeOrderlyStatus } from './orderly-types.js'
import { statusError } from './types.js'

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

/** What an orderly service needs of its consumer. */
export interface OrderlyServiceOptions extends SerialServiceOptions<ConsumeOrderlyContext> {
  /**
   * Messages with the same key are consumed in order, and those without one in none. Undefined orders the whole queue.
   */
  readonly keyOf: KeyOf | undefined
  /** The delay before these failed messages are retried, in milliseconds. */
  suspendMs(messages: readonly MessageExt[]): number
  /** The maximum number of retries before a message is dead-lettered. */
  readonly maxReconsumeTimes: number
}

/**
 * Has a serial queue for each queue, or for each key in it (`impl/consumer/ConsumeMessageOrderlyService.java`, which
 * orders by queue only). The offset of a queue never passes an unfinished message.
 */
export class ConsumeOrderlyService extends SerialService<ConsumeOrderlyContext> implements Arrivals {
  readonly #options: OrderlyServiceOptions
  readonly #blockers: Blockers

  constructor(options: OrderlyServiceOptions) {
    const blockers = new Blockers()
    super({
      ...options,
      async sendToDeadLetters(message, failure, cause) {
        await options.sendToDeadLetters(message, failure, cause)
        blockers.becameDead(message)
      }
    })
    this.#options = options
    this.#blockers = blockers
  }

  blocking(): BlockingReport {
    return this.#blockers.report()
  }

  giveUp(offsetMsgId: string): Promise<GiveUpOutcome | undefined> {
    return this.#blockers.giveUp(offsetMsgId, (serialQueue, message) => {
      // Only a failure of its own makes a message a dead letter.
      this.batcher.isolate(message)
      this.retryNow(serialQueue)
    })
  }

  override readmit(): void {
    this.#blockers.forgetDropped()
    super.readmit()
  }

  async consumeDirectly(message: MessageExt): Promise<ConsumeMessageDirectlyResult> {
    const context = new ConsumeOrderlyContext(queueOf(message))
    const consumed = await consumeDirectly(
      () => this.callDirectly(message, context),
      result => DIRECTLY[this.statusOf(result, message) as ConsumeOrderlyStatus]
    )
    return { order: true, autoCommit: context.autoCommit, ...consumed }
  }

  startable(messages: readonly MessageExt[], queue: HeldMessages): readonly MessageExt[] {
    // A key function may need a message's `value`, which these do not have yet.
    if (this.#options.hasKeyFunctions?.() === true) return []
    const taken = new Set<string>()
    return messages.filter(message => {
      const id = this.serialQueueIdOf(message, queue)
      if (id === undefined) return true
      const isFirst = !taken.has(id)
      taken.add(id)
      return isFirst
    })
  }

  newContext(mq: MessageQueue): ConsumeOrderlyContext {
    return new ConsumeOrderlyContext(mq, this.callSignal)
  }

  protected override onlySerialQueueIdOf({ messageQueue }: HeldMessages): string | undefined {
    return this.#options.keyOf === undefined ? messageQueue.key : undefined
  }

  protected serialQueueIdOf(message: MessageExt, { messageQueue, userQueue }: HeldMessages): string | undefined {
    const { keyOf, report } = this.#options
    if (keyOf === undefined) return messageQueue.key
    try {
      const key = keyOf(message)
      return key === undefined ? undefined : `${messageQueue.key}@${textOf(key)}`
    } catch (error) {
      const doing = `finding the ordering key of a message (${userQueue.toString()})`
      report(toError(error), doing, failedMessage([message]))
      // Messages whose key function throws share one serial queue, so they stay in order.
      return messageQueue.key
    }
  }

  /** With `autoCommit`, Java acknowledges the messages of a ROLLBACK, although their work was undone. */
  protected override errorOf(status: string, { autoCommit }: ConsumeOrderlyContext): Error | undefined {
    const isFailure =
      status === ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT ||
      (status === ConsumeOrderlyStatus.ROLLBACK && autoCommit)
    return isFailure ? statusError(status) : undefined
  }

  /** `ConsumeMessageOrderlyService.java#processConsumeResult`: with `autoCommit` a COMMIT is a SUCCESS. */
  protected judge(
    serialQueue: SerialQueue,
    messages: readonly MessageExt[],
    context: ConsumeOrderlyContext,
    status: string,
    endedMs: number
  ): void {
    const { processQueue } = serialQueue
    const { autoCommit } = context
    if (status === ConsumeOrderlyStatus.ROLLBACK) {
      serialQueue.rollback()
      this.scheduleAfter(this.pauseOf(context, messages), serialQueue)
    } else {
      processQueue.stats.consumed += messages.length
      if (autoCommit || status === ConsumeOrderlyStatus.COMMIT) {
        this.finish(processQueue, serialQueue.commit(), endedMs)
      }
      this.advance(serialQueue)
    }
  }

  protected override advance(serialQueue: SerialQueue): void {
    this.#blockers.advanced(serialQueue)
    super.advance(serialQueue)
  }

  protected override scheduleAfter(pauseMs: number, serialQueue: SerialQueue): void {
    this.#blockers.paused(serialQueue)
    super.scheduleAfter(pauseMs, serialQueue)
  }

  protected retryLimit(message: MessageExt): number {
    return this.#blockers.isGivenUp(message) ? 0 : this.#options.maxReconsumeTimes
  }

  protected pauseOf(context: ConsumeOrderlyContext, messages: readonly MessageExt[]): number {
    const given = context.suspendCurrentQueueTimeMillis
    const ms = given === -1 ? this.#options.suspendMs(messages) : given
    return Math.min(Math.max(ms, SHORTEST_PAUSE_MS), LONGEST_PAUSE_MS)
  }
}

/** @throws InvalidArgumentError for a promise or a plain object, all of which have the same text */
function textOf(key: unknown): string {
  const text = String(key)
  if (typeof key !== 'object' || !text.startsWith('[object ')) return text
  catchRejection(key)
  throw new InvalidArgumentError(`the function in orderly must return a string or a number, not ${quoted(key)}`)
}

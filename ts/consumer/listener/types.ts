import { inspect } from 'node:util'
import { InvalidArgumentError, excerpt } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { isDelayLevel } from '../config/retry.js'
import { ListenerContext, timeoutOf } from './call-signals.js'

/** The result of a listener (`client/consumer/listener/ConsumeConcurrentlyStatus.java`). */
export const ConsumeConcurrentlyStatus = {
  /** The messages were processed. */
  CONSUME_SUCCESS: 'CONSUME_SUCCESS',
  /** The messages are retried later. */
  RECONSUME_LATER: 'RECONSUME_LATER'
} as const
/** One of {@link ConsumeConcurrentlyStatus}. */
export type ConsumeConcurrentlyStatus = (typeof ConsumeConcurrentlyStatus)[keyof typeof ConsumeConcurrentlyStatus]

/** The fields that only the context of a concurrent or of an orderly listener has. */
export const CONCURRENT_FIELDS = ['ackIndex', 'delayLevelWhenNextConsume']
export const ORDERLY_FIELDS = ['autoCommit', 'suspendCurrentQueueTimeMillis']

/**
 * Makes it an error to set the fields of another kind of context, which would have no effect.
 *
 * @param where the kind of listener, and what to do instead
 */
export function refuseFields<Context extends object>(
  context: Context,
  names: readonly string[],
  where: string
): Context {
  for (const name of names) {
    Object.defineProperty(context, name, {
      set() {
        throw new InvalidArgumentError(`context.${name} has no effect in ${where}`)
      }
    })
  }
  return context
}

/** The context of one listener call (`listener/ConsumeConcurrentlyContext.java`). */
export class ConsumeConcurrentlyContext extends ListenerContext {
  #delayLevelWhenNextConsume = 0
  #ackIndex = Number.MAX_SAFE_INTEGER

  static {
    refuseFields(this.prototype, ORDERLY_FIELDS, 'a concurrent listener: register it with { orderly: true }')
  }

  /** Fires with a `ConsumeTimeoutError` when this call exceeds `consumeTimeout`. It has then failed, and runs beside its retry unless it stops. */
  get timeoutSignal(): AbortSignal {
    return timeoutOf(this).signal
  }

  /**
   * The delay level of the retry if this call fails: 0 for the default back-off, −1 for the dead letter queue.
   *
   * @default 0
   * @throws InvalidArgumentError if the value is not an integer below 100
   */
  get delayLevelWhenNextConsume(): number {
    return this.#delayLevelWhenNextConsume
  }

  set delayLevelWhenNextConsume(level: number) {
    if (!isDelayLevel(level)) throw invalid('delayLevelWhenNextConsume', 'a delay level, 0 or −1', level)
    this.#delayLevelWhenNextConsume = level
  }

  /**
   * The index of the last message that succeeded, or −1 for none. Later ones are retried, even with CONSUME_SUCCESS.
   *
   * @default the last message
   * @throws InvalidArgumentError if the value is not an integer from −1
   */
  get ackIndex(): number {
    return this.#ackIndex
  }

  set ackIndex(index: number) {
    if (Math.floor(index) !== index || index < -1) throw invalid('ackIndex', 'the index of a message or −1', index)
    this.#ackIndex = index
  }
}

/**
 * Processes messages. Returning or resolving acknowledges them; throwing or rejecting retries them later. A returned
 * Observable or list of promises is awaited. An `Error`, a misspelt status, a function or a generator is a
 * failure. Other values are ignored, unless `strictListenerResult` is set. Up to `consumeThreadMax` calls run
 * concurrently, each with up to `consumeMessageBatchMaxSize` messages of one queue.
 */
export type MessageListenerConcurrently<Message extends MessageExt = MessageExt> = (
  messages: readonly Message[],
  context: ConsumeConcurrentlyContext
) => ListenerResult | Promise<ListenerResult>

/** What a listener may return. */
export type ListenerResult = ConsumeConcurrentlyStatus | undefined | void

/** How many messages a listener call acknowledged, counted from the first. */
export function acknowledgedBy(status: string, context: ConsumeConcurrentlyContext, count: number): number {
  return status === ConsumeConcurrentlyStatus.CONSUME_SUCCESS ? Math.min(context.ackIndex + 1, count) : 0
}

/**
 * The error for a value that a listener must not set or return. For objects it names only the type, because their
 * contents must not be logged.
 */
export function invalid(what: string, expected: string, given: unknown): InvalidArgumentError {
  const text = Object(given) === given ? Object.prototype.toString.call(given) : inspect(given)
  return new InvalidArgumentError(`${what} must be ${expected}, not ${excerpt(text)}; the messages count as failed`)
}

/** The reason for a failure that a listener signalled by its result. */
export function statusError(status: string): Error {
  return Object.assign(new Error(`the listener returned ${status}`), { name: status })
}

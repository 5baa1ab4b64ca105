import { failedMessage } from '../../diagnostics.js'
import { InvalidArgumentError, quoted, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { isReadable } from '../../message/sys-flag.js'
import { hasAttempt, retriesUsed } from '../config/attempts.js'
import { MAX_INVISIBLE_TIME_MS } from '../config/options.js'
import { failureOf } from '../config/record-failure.js'
import { backoffOf } from '../config/retry.js'
import { defaultDelayMs } from '../listener/delay-levels.js'
import { NonRetryableError } from '../listener/non-retryable-error.js'
import { observed } from '../listener/observed.js'
import type { StatusOf } from '../listener/results.js'
import { CONCURRENT_STATUSES, statusReader } from '../listener/results.js'
import type { GroupMember } from '../member/group-member.js'
import type { ConsumerHooks } from '../member/hooks.js'
import { FIRST_DELAY_LEVEL, sendToDeadLetters } from '../member/send-back.js'
import { decompressionError, readValue } from '../member/typed-arrivals.js'
import type { LiteTopicConsumerConfig } from './options.js'

/** The second argument of a `LiteTopicConsumer`'s listener. */
export interface LiteTopicContext {
  /** The message's lite topic. */
  readonly liteTopic: string
  /** The message's queue in the parent. */
  readonly messageQueue: MessageQueue
  /**
   * Pauses this name when the listener returns, and then delivers the same message again. It uses no attempt. Other names go on,
   * unless 10,000 messages wait in this member.
   *
   * @param ms from 0 to 43200000 (12 hours)
   * @throws InvalidArgumentError
   */
  suspend(ms: number): void
}

/** Processes one message. It fails by throwing, or by returning `'RECONSUME_LATER'`. */
export type LiteTopicListener<Message = MessageExt> = (message: Message, context: LiteTopicContext) => unknown

/** The pause before a dead letter that was not accepted is sent again. */
const DEAD_LETTER_RETRY_MS = 5_000

/** Calls the listener for one message, and decides what follows. */
export class Attempts {
  readonly #member: GroupMember
  readonly #config: LiteTopicConsumerConfig
  readonly #statusOf: StatusOf
  readonly #listener: (messages: readonly MessageExt[], context: LiteTopicContext) => unknown
  readonly #deserialized = new WeakSet<MessageExt>()
  /** Messages that have failed for good, and are not dead letters yet. */
  readonly #doomed = new WeakMap<MessageExt, Error>()

  constructor(member: GroupMember, config: LiteTopicConsumerConfig, hooks: ConsumerHooks, listener: LiteTopicListener) {
    const { consumerGroup, namespace, consumeTimeout, strictListenerResult } = config
    const statusOf = statusReader(CONCURRENT_STATUSES, strictListenerResult, member.report)
    const { clientId } = member.instance
    const consumer = { consumerGroup, namespace, clientId, timeoutMs: consumeTimeout * 60_000, hooks, statusOf }
    this.#member = member
    this.#config = config
    this.#statusOf = statusOf
    this.#listener = observed(
      (messages, context: LiteTopicContext) => listener(messages[0]!, context),
      CONCURRENT_STATUSES,
      consumer
    )
  }

  /** Returns how many milliseconds to wait before the next attempt, or undefined if the message is finished. Never rejects. */
  async attemptLiteMessage(message: MessageExt): Promise<number | undefined> {
    const { report, retryLimit } = this.#member
    const fatal = this.#doomed.get(message) ?? this.#unreadable(message)
    if (fatal !== undefined) {
      const skips = this.#config.whenUnreadable === 'skip' && isReadable(message) && !this.#doomed.has(message)
      return skips ? undefined : this.#deadLetter(message, fatal)
    }
    let suspendMs: number | undefined
    const context: LiteTopicContext = {
      liteTopic: message.liteTopic!,
      messageQueue: new MessageQueue(message.topic, message.brokerName, message.queueId),
      suspend: ms => void (suspendMs = checkSuspension(ms))
    }
    let error: Error
    try {
      const status = this.#statusOf(await this.#listener([message], context))
      if (status === CONCURRENT_STATUSES[0] || suspendMs !== undefined) return suspendMs
      error = new Error(`the listener returned ${status}`)
    } catch (thrown) {
      error = toError(thrown)
      report(error, 'consuming', failedMessage([message]))
    }
    if (error instanceof NonRetryableError || !hasAttempt(message, await retryLimit(message.brokerName), 'next')) {
      return this.#deadLetter(message, error)
    }
    const waitMs =
      backoffOf(this.#config.retry, message, report) ?? defaultDelayMs(FIRST_DELAY_LEVEL + retriesUsed(message))
    message.countRedelivery(failureOf(this.#member, message, error))
    return waitMs
  }

  #unreadable(message: MessageExt): Error | undefined {
    const { report } = this.#member
    if (!isReadable(message)) {
      const error = decompressionError()
      report(error, 'consuming', failedMessage([message]))
      return error
    }
    if (this.#config.deserializer === undefined || this.#deserialized.has(message)) return undefined
    this.#deserialized.add(message)
    return readValue(message, this.#config, report)
  }

  async #deadLetter(message: MessageExt, cause: Error): Promise<number | undefined> {
    try {
      await sendToDeadLetters(this.#member, message, failureOf(this.#member, message, cause))
      return undefined
    } catch (error) {
      this.#doomed.set(message, cause)
      this.#member.report(toError(error), `sending ${message.toString()} to the dead letters`)
      return DEAD_LETTER_RETRY_MS
    }
  }
}

function checkSuspension(ms: number): number {
  if (typeof ms === 'number' && ms >= 0 && ms <= MAX_INVISIBLE_TIME_MS) return ms
  throw new InvalidArgumentError(`a suspension must last 0 to ${MAX_INVISIBLE_TIME_MS} ms, not ${quoted(ms)}`)
}

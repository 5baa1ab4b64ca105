import { InvalidArgumentError, quoted, toError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { ConsumeOrderlyService } from './orderly-service.js'
import { ConsumeConcurrentlyService } from './concurrent-service.js'
import type { ConsumerKind, GroupMember } from '../member/group-member.js'
import type { ConsumerHooks } from '../member/hooks.js'
import type { ListenerStatuses, ObservedConsumer } from './observed.js'
import { observed } from './observed.js'
import type { PushConsumerConfig } from '../config/options.js'
import type { MessageListenerOrderly } from './orderly-types.js'
import type { ProcessQueue } from '../queues/process-queue.js'
import { backoffOf } from '../config/retry.js'
import { sendToDeadLetters } from '../member/send-back.js'
import { withValues } from '../member/typed-arrivals.js'
import type { MessageListenerConcurrently } from './types.js'
import { DelayLevels } from './delay-levels.js'
import { queueOf } from './consume-directly.js'
import { queueWithNamespace } from '../../client/namespace.js'

const CONCURRENT_STATUSES: ListenerStatuses = { success: 'CONSUME_SUCCESS', later: 'RECONSUME_LATER', others: [] }
const ORDERLY_STATUSES: ListenerStatuses = {
  success: 'SUCCESS',
  later: 'SUSPEND_CURRENT_QUEUE_A_MOMENT',
  others: ['COMMIT', 'ROLLBACK']
}

/** A listener of which its overload has said what it takes and returns. */
export type AnyListener = (messages: never, context: never) => unknown

type KeyOf = (message: MessageExt) => string | undefined

/** Which messages keep their order. */
export interface OrderlyOptions {
  /**
   * - `true`: the messages of a queue. The next call for the queue comes when the last one has ended. A message that
   *   failed is redelivered before all others.
   * - `'orderingKey'`: the messages with the same `orderingKey`. Other keys of the queue go on meanwhile, and messages
   *   without a key wait for nobody.
   * - a function: the same, with the key that it returns; undefined means no key.
   *
   * One member of the group reads a queue at a time, and the offset of the queue stays below each message that is not
   * done.
   */
  readonly orderly: true | 'orderingKey' | ((message: MessageExt) => string | undefined)
}

/** The kind of a consumer whose listener gets messages as they come, or in their order. */
export function kindOf(
  listener: AnyListener,
  options: OrderlyOptions | undefined,
  config: PushConsumerConfig,
  hooks: ConsumerHooks
): ConsumerKind {
  if (typeof listener !== 'function') throw new InvalidArgumentError('the message listener must be a function')
  const kind =
    options === undefined
      ? concurrent(listener as MessageListenerConcurrently, config, hooks)
      : orderly(listener as MessageListenerOrderly, keyFunction(options), config, hooks)
  return { ...kind, createArrivals: member => withValues(kind.createArrivals(member), member, config) }
}

/** The key of a message; undefined as a whole when all messages of a queue keep their order. */
function keyFunction(options: OrderlyOptions): KeyOf | undefined {
  const by = options?.orderly
  if (by === true) return undefined
  if (by === 'orderingKey') return message => message.orderingKey
  if (typeof by === 'function') return by
  throw new InvalidArgumentError(
    `orderly must be true, 'orderingKey' or a function that finds the key, not ${quoted(by)}`
  )
}

function concurrent(
  listener: MessageListenerConcurrently,
  config: PushConsumerConfig,
  hooks: ConsumerHooks
): ConsumerKind {
  return {
    consumeType: 'CONSUME_PASSIVELY',
    orderly: false,
    hooks,
    createArrivals: member =>
      new ConsumeConcurrentlyService({
        listener: observed(listener, CONCURRENT_STATUSES, observedConsumer(member, config, hooks)),
        concurrency: config.consumeThreadMax,
        batchMaxSize: config.consumeMessageBatchMaxSize,
        timeoutMs: config.consumeTimeout * 60_000,
        timeoutDelayLevel: config.retry.backoff === undefined ? undefined : 0,
        maxSpan: config.consumeConcurrentlyMaxSpan,
        sendMessageBack: member.clustering ? sendingBack(member, config) : undefined,
        commit: committing(member),
        report: member.report
      })
  }
}

function orderly(
  listener: MessageListenerOrderly,
  keyOf: KeyOf | undefined,
  config: PushConsumerConfig,
  hooks: ConsumerHooks
): ConsumerKind {
  return {
    consumeType: 'CONSUME_PASSIVELY',
    orderly: true,
    hooks,
    createArrivals: member =>
      new ConsumeOrderlyService({
        listener: observed(listener, ORDERLY_STATUSES, observedConsumer(member, config, hooks)),
        keyOf,
        // In Java a queue that is consumed in its order has no such limit: what is held of it has no gaps.
        maxSpan: keyOf === undefined ? Infinity : config.consumeConcurrentlyMaxSpan,
        concurrency: config.consumeThreadMax,
        batchMaxSize: config.consumeMessageBatchMaxSize,
        timeoutMs: config.consumeTimeout * 60_000,
        suspendMs: ([message]) => backoffMs(member, config, message!) ?? config.suspendCurrentQueueTimeMillis,
        // As in `ConsumeMessageOrderlyService.java#getMaxReconsumeTimes`.
        maxReconsumeTimes: config.maxReconsumeTimes < 0 ? Infinity : config.maxReconsumeTimes,
        sendToDeadLetters: message => sendToDeadLetters(member, message),
        commit: committing(member),
        report: member.report
      })
  }
}

/** A delay level that the listener chose takes precedence over `retry.backoff`. */
function sendingBack(
  member: GroupMember,
  config: PushConsumerConfig
): (message: MessageExt, delayLevel: number) => Promise<void> {
  const levels = new DelayLevels(member.instance, member.report)
  return async (message, delayLevel) => {
    const ms = delayLevel === 0 ? backoffMs(member, config, message) : undefined
    const brokerName = member.instance.routes.brokerNameOf(queueWithNamespace(config.namespace, queueOf(message)))
    await member.sendMessageBack(message, ms === undefined ? delayLevel : await levels.levelFor(brokerName, ms))
  }
}

/** Undefined without the option `retry.backoff`, and if its function fails. */
function backoffMs({ report }: GroupMember, { retry }: PushConsumerConfig, message: MessageExt): number | undefined {
  try {
    return retry.backoff === undefined ? undefined : backoffOf(retry.backoff, message)
  } catch (error) {
    report(toError(error), 'computing the back-off of a message')
    return undefined
  }
}

function observedConsumer(
  { instance: { clientId } }: GroupMember,
  { consumerGroup, namespace, consumeTimeout }: PushConsumerConfig,
  hooks: ConsumerHooks
): ObservedConsumer {
  return { clientId, consumerGroup, namespace, timeoutMs: consumeTimeout * 60_000, hooks }
}

function committing({ offsets }: GroupMember): (processQueue: ProcessQueue, offset: number) => void {
  return ({ messageQueue }, offset) => offsets.update(messageQueue, offset, true)
}

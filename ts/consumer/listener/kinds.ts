import { queueWithNamespace } from '../../client/namespace.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { PushConsumerConfig } from '../config/options.js'
import { failureOf } from '../config/record-failure.js'
import { backoffOf } from '../config/retry.js'
import type { ConsumerKind, GroupMember } from '../member/group-member.js'
import type { ConsumerHooks } from '../member/hooks.js'
import { sendToDeadLetters } from '../member/send-back.js'
import { withValues } from '../member/typed-arrivals.js'
import type { Arrivals, HeldMessages } from '../queues/arrivals.js'
import type { ConsumeServiceOptions } from './concurrent-service.js'
import { ConsumeConcurrentlyService } from './concurrent-service.js'
import { queueOf } from './consume-directly.js'
import { delayLevels, levelFor } from './delay-levels.js'
import type { Listeners, Ordering } from './listeners.js'
import type { ListenerStatuses, ObservedConsumer } from './observed.js'
import { observed } from './observed.js'
import { ConsumeOrderlyService } from './orderly-service.js'
import type { MessageListenerOrderly } from './orderly-types.js'
import type { MessageListenerConcurrently } from './types.js'

const CONCURRENT_STATUSES: ListenerStatuses = { success: 'CONSUME_SUCCESS', later: 'RECONSUME_LATER', others: [] }
const ORDERLY_STATUSES: ListenerStatuses = {
  success: 'SUCCESS',
  later: 'SUSPEND_CURRENT_QUEUE_A_MOMENT',
  others: ['COMMIT', 'ROLLBACK']
}

/** The listeners of a push consumer, and how they are called. */
export interface ListenerSetup {
  readonly listeners: Listeners
  readonly ordering: Ordering
  readonly batchMaxSize: number
  readonly config: PushConsumerConfig
  readonly hooks: ConsumerHooks
}

/** A push consumer that pulls from the queues assigned to it. */
export function pullKind(setup: ListenerSetup): ConsumerKind {
  const orderly = setup.ordering !== 'none'
  const createService = (member: GroupMember): Arrivals =>
    orderly ? orderlyService(member, setup) : new ConsumeConcurrentlyService(concurrentOptions(member, setup))
  return {
    consumeType: 'CONSUME_PASSIVELY',
    orderly,
    hooks: setup.hooks,
    createArrivals: member => withValues(createService(member), member, setup.config)
  }
}

export function concurrentOptions(member: GroupMember, setup: ListenerSetup): ConsumeServiceOptions {
  const { listeners, batchMaxSize, config } = setup
  const listener = listeners.dispatch as MessageListenerConcurrently
  return {
    listener: observed(listener, CONCURRENT_STATUSES, observedConsumer(member, setup)),
    concurrency: config.consumeThreadMax,
    batchMaxSize,
    rateLimit: config.rateLimit,
    timeoutMs: config.consumeTimeout * 60_000,
    timeoutDelayLevel: config.retry.backoff === undefined ? undefined : 0,
    maxSpan: config.consumeConcurrentlyMaxSpan,
    sendMessageBack: member.clustering ? sendingBack(member, config) : undefined,
    commit: committing(member),
    report: member.report
  }
}

function orderlyService(member: GroupMember, setup: ListenerSetup): ConsumeOrderlyService {
  const { listeners, ordering, batchMaxSize, config } = setup
  const listener = listeners.dispatch as MessageListenerOrderly
  return new ConsumeOrderlyService({
    listener: observed(listener, ORDERLY_STATUSES, observedConsumer(member, setup)),
    keyOf: ordering === 'key' ? listeners.keyOf : undefined,
    // As in Java, a queue that is consumed in order needs no such limit: its unfinished messages have no gaps.
    maxSpan: ordering === 'key' ? config.consumeConcurrentlyMaxSpan : Infinity,
    concurrency: config.consumeThreadMax,
    batchMaxSize,
    rateLimit: config.rateLimit,
    timeoutMs: config.consumeTimeout * 60_000,
    suspendMs: ([message]) => backoffOf(config.retry, message!, member.report) ?? config.suspendCurrentQueueTimeMillis,
    // As in `ConsumeMessageOrderlyService.java#getMaxReconsumeTimes`.
    maxReconsumeTimes: config.maxReconsumeTimes < 0 ? Infinity : config.maxReconsumeTimes,
    failureOf: (message, error) => failureOf(member, message, error),
    sendToDeadLetters: (message, failure) => sendToDeadLetters(member, message, failure),
    commit: committing(member),
    report: member.report
  })
}

/** A delay level that the listener chose takes precedence over `retry.backoff`. */
function sendingBack(
  member: GroupMember,
  config: PushConsumerConfig
): (message: MessageExt, delayLevel: number, error: Error) => Promise<void> {
  const levelsOf = delayLevels(member.instance, member.report)
  return async (message, delayLevel, error) => {
    const ms = delayLevel === 0 ? backoffOf(config.retry, message, member.report) : undefined
    const brokerName = member.instance.routes.brokerNameOf(queueWithNamespace(config.namespace, queueOf(message)))
    const level = ms === undefined ? delayLevel : levelFor(await levelsOf(brokerName), ms)
    await member.sendMessageBack(message, level, { error })
  }
}

function observedConsumer({ instance: { clientId } }: GroupMember, { config, hooks }: ListenerSetup): ObservedConsumer {
  const { consumerGroup, namespace, consumeTimeout } = config
  return { clientId, consumerGroup, namespace, timeoutMs: consumeTimeout * 60_000, hooks }
}

function committing({ offsets }: GroupMember): (queue: HeldMessages, offset: number) => void {
  return ({ messageQueue }, offset) => offsets.update(messageQueue, offset, true)
}

import { queueWithNamespace } from '../../client/namespace.js'
import type { MessageExt } from '../../message/message-ext.js'
import { withRunningJobs } from '../../client/running-jobs.js'
import { MAX_TIMER_MS } from '../../options.js'
import { inOwnContext } from '../../own-context.js'
import { hasAttempt, retriesUsed } from '../config/attempts.js'
import type { PushConsumerConfig } from '../config/options.js'
import { failureOf } from '../config/record-failure.js'
import { backoffOf } from '../config/retry.js'
import type { ConsumerKind, GroupMember } from '../member/group-member.js'
import type { ConsumerHooks } from '../member/hooks.js'
import { DEAD_LETTER, sendCopyOrReference, sendMessageBack } from '../member/send-back.js'
import type { CallGate } from './call-gate.js'
import type { ConsumeServiceOptions } from './concurrent-service.js'
import { ConsumeConcurrentlyService } from './concurrent-service.js'
import { queueOf } from './consume-directly.js'
import { defaultDelayMs, retryDelays } from './delay-levels.js'
import { watchEnabled } from './enabled-watch.js'
import { started } from './lazy-results.js'
import type { SerialServiceOptions } from './serial-service.js'
import type { ListenerServiceOptions } from './listener-service.js'
import type { Listeners, Ordering } from './listeners.js'
import type { QueueContext } from './observed.js'
import { observed } from './observed.js'
import { ConsumeOrderlyService } from './orderly-service.js'
import type { RequestCalls } from './request-calls.js'
import { EventsAndRequests, RequestService } from './request-calls.js'
import type { ListenerStatuses } from './results.js'
import { CONCURRENT_STATUSES, ORDERLY_STATUSES, statusReader } from './results.js'

/** The longest default wait before a broadcasting member retries a message, which holds back its queue's offset. */
const MAX_LOCAL_DELAY_MS = 30_000

/** A listener, and how it is called. */
export interface CallSetup {
  readonly listeners: Pick<Listeners, 'dispatch'> & Partial<Pick<Listeners, 'hasJavaListener'>>
  readonly ordering: Ordering
  readonly config: PushConsumerConfig
  readonly hooks: ConsumerHooks
  readonly gate: CallGate
}

/** That of a push consumer. */
export interface ListenerSetup extends CallSetup {
  readonly listeners: Listeners
  readonly requestCalls: RequestCalls | undefined
}

/** A push consumer that pulls from the queues assigned to it. */
export function pullKind(setup: ListenerSetup): ConsumerKind {
  const orderly = setup.ordering !== 'none'
  return {
    consumeType: 'CONSUME_PASSIVELY',
    orderly,
    reading: { ...setup.config, schemas: setup.listeners },
    createArrivals(member) {
      const options = concurrentOptions(member, setup)
      const events = orderly ? orderlyService(member, setup) : new ConsumeConcurrentlyService(options)
      const { requestCalls } = setup
      return requestCalls ? new EventsAndRequests(events, new RequestService(options, requestCalls)) : events
    }
  }
}

export function concurrentOptions(member: GroupMember, setup: ListenerSetup): ConsumeServiceOptions {
  const { config } = setup
  const retryLimit = ({ brokerName }: MessageExt): number | Promise<number> =>
    member.clustering ? member.retryLimit(brokerName) : localRetryLimit(config)
  return {
    ...serviceOptions(member, setup, CONCURRENT_STATUSES),
    values: member.deserializing,
    batching: setup.listeners,
    isLastAttempt: async message => !hasAttempt(message, await retryLimit(message), 'next'),
    timeoutDelayLevel: config.retry.backoff === undefined ? undefined : 0,
    ...(member.clustering
      ? { sendMessageBack: sendingBack(member, config) }
      : { localDelayMs: localDelays(member, config) })
  }
}

export function serialOptions(
  member: GroupMember,
  setup: CallSetup,
  statuses: ListenerStatuses
): SerialServiceOptions<QueueContext> {
  return {
    ...serviceOptions(member, setup, statuses),
    failureOf: (message, error) => failureOf(member, message, error),
    sendToDeadLetters: (message, failure) => sendCopyOrReference(member, message, { delayLevel: DEAD_LETTER, failure })
  }
}

function orderlyService(member: GroupMember, setup: ListenerSetup): ConsumeOrderlyService {
  const { listeners, ordering, config } = setup
  return new ConsumeOrderlyService({
    ...serialOptions(member, setup, ORDERLY_STATUSES),
    values: member.deserializing,
    batching: listeners,
    keyOf: ordering === 'key' ? listeners.keyOf : undefined,
    hasKeyFunctions: () => listeners.hasKeyFunctions,
    suspendMs: ([message]) => backoffOf(config.retry, message!, member.report) ?? config.suspendCurrentQueueTimeMillis,
    maxReconsumeTimes: localRetryLimit(config)
  })
}

/** For messages that are retried in this process, as in `ConsumeMessageOrderlyService.java#getMaxReconsumeTimes`. */
function localRetryLimit({ maxReconsumeTimes }: PushConsumerConfig): number {
  return maxReconsumeTimes < 0 ? Infinity : maxReconsumeTimes
}

/** A delay level that the listener chose takes precedence over `retry.backoff`. */
function sendingBack(
  member: GroupMember,
  config: PushConsumerConfig
): (message: MessageExt, delayLevel: number, error: Error) => Promise<void> {
  const delayOf = retryDelays(member.instance, member.report)
  return async (message, delayLevel, error) => {
    const ms = delayLevel === 0 ? backoffOf(config.retry, message, member.report) : undefined
    const brokerName = member.instance.routes.brokerNameOf(queueWithNamespace(config.namespace, queueOf(message)))
    const level = ms === null ? DEAD_LETTER : delayLevel
    const delay = typeof ms === 'number' ? await delayOf(brokerName, ms) : { delayLevel: level }
    await sendMessageBack(member, message, { ...delay, failure: failureOf(member, message, error) })
  }
}

/** A broadcasting member has no dead letters, so like an orderly one it gives a message up only at a limit that is set. */
function localDelays(
  { report }: GroupMember,
  config: PushConsumerConfig
): (message: MessageExt, delayLevel: number) => number | undefined {
  const { retry, suspendCurrentQueueTimeMillis } = config
  return (message, delayLevel) => {
    if (delayLevel < 0 || !hasAttempt(message, localRetryLimit(config), 'next')) return undefined
    if (delayLevel > 0) return defaultDelayMs(delayLevel)
    const growingMs = suspendCurrentQueueTimeMillis * 2 ** retriesUsed(message)
    return Math.min(backoffOf(retry, message, report) ?? Math.min(growingMs, MAX_LOCAL_DELAY_MS), MAX_TIMER_MS)
  }
}

function serviceOptions(
  member: GroupMember,
  { listeners, ordering, config, hooks, gate }: CallSetup,
  statuses: ListenerStatuses
): ListenerServiceOptions<QueueContext> {
  const { instance, offsets, report } = member
  const { consumerGroup, namespace } = config
  const timeoutMs = config.consumeTimeoutMs ?? config.consumeTimeout * 60_000
  const statusOf = statusReader(statuses, config.strictListenerResult, report, listeners.hasJavaListener)
  const { dispatch } = listeners
  const call: typeof dispatch = (messages, context) => started(dispatch(messages, context))
  const { namespaceV2 } = instance.config
  const consumer = { clientId: instance.clientId, consumerGroup, namespace, namespaceV2, timeoutMs, hooks, statusOf }
  return {
    listener: inOwnContext(observed(withRunningJobs(call), statuses, consumer)),
    statusOf,
    concurrency: config.consumeThreadMax,
    rateLimit: config.rateLimit,
    gate,
    watchGroup: stopped => watchEnabled(member, gate, stopped),
    timeoutMs,
    // As in Java, a queue that is consumed in order needs no such limit: its unfinished messages have no gaps.
    maxSpan: ordering === 'queue' ? Infinity : config.consumeConcurrentlyMaxSpan,
    commit: ({ messageQueue }, offset) => offsets.update(messageQueue, offset, true),
    report
  }
}

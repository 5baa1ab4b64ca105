import { randomUUID } from 'node:crypto'
import type { ClientInstance } from '../../client/client-instance.js'
import type { InnerMessage } from '../../client/inner-producer.js'
import { CLIENT_INNER_PRODUCER_GROUP } from '../../client/inner-producer.js'
import { wrapNamespace } from '../../client/namespace.js'
import { idleTimeout } from '../../client/idle-timeout.js'
import { suggestsFailover } from '../../client/send/route/broker-faults.js'
import { outcomeOfError } from '../../client/send/model/errors.js'
import { repeatWhile } from '../../client/wait-out.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError, NotSupportedError, type RocketMQError, asRocketMQError, hasCause, toError } from '../../errors.js'
import type { MessageFailure } from '../../message/failure.js'
import { encodeFailure } from '../../message/failure.js'
import { MAX_PROPERTIES_BYTES, MessageConst, checkPropertiesLength, encodeProperty } from '../../message/properties.js'
import { createUniqueId } from '../../message/message-id.js'
import type { MessageExt } from '../../message/message-ext.js'
import { COMPRESSION_FLAGS } from '../../message/sys-flag.js'
import { DEFAULT_TOPIC, deadLetterTopicOf } from '../../message/topics.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { sendRequest } from '../../remoting/send-header.js'
import { isLogical } from '../../route/logical-queues.js'
import { timers } from '../../timers.js'
import type { MemberConfig } from '../config/options.js'
import { hasAttempt, retriesUsed } from '../config/attempts.js'
import type { RetryLimit } from './retry-limits.js'
import { DEFAULT_MAX_RECONSUME_TIMES } from './retry-limits.js'

/** The timeout of a send-back request (`DefaultMQPushConsumerImpl.java#sendMessageBack`). */
const TIMEOUT_MS = 5_000
/** The delay level of the first retry. Each later retry uses the next level. */
export const FIRST_DELAY_LEVEL = 3
/** The delay level that means "do not retry". */
export const DEAD_LETTER = -1
/** The pause before a retry or dead letter that the broker has not taken is tried again, as in Java. */
export const REFUSED_RETRY_MS = 5_000
/** For how long our broker recognizes a repeated request. */
const RECOGNIZED_MS = 15 * 60_000
/** Left free for the properties that a broker adds to a delayed message. */
const BROKER_PROPERTIES_BYTES = 1_024

/**
 * Properties of the earlier delivery. Those of timers would delay the copy again, or disable its own delay. Brokers put WAIT=false
 * on every retry, with which the copy would be acknowledged before it is replicated.
 */
const STALE_PROPERTIES = [
  MessageConst.WAIT,
  MessageConst.MIN_OFFSET,
  MessageConst.MAX_OFFSET,
  MessageConst.DELAY,
  MessageConst.POP_CK,
  MessageConst.INNER_MULTI_DISPATCH,
  MessageConst.INNER_MULTI_QUEUE_OFFSET,
  'TRAN_MSG',
  'TIMER_DELIVER_MS',
  'TIMER_DELAY_MS',
  'TIMER_DELAY_SEC',
  'TIMER_OUT_MS',
  'TIMER_ENQUEUE_MS',
  'TIMER_DEQUEUE_MS',
  'TIMER_ROLL_TIMES'
]

/** When a failed message is redelivered, and why it failed. */
export interface Retry {
  /** −1 for the dead letter queue, 0 for the next level in turn. */
  readonly delayLevel: number
  /** Replaces the delay level with a timer. Apache's broker ignores it in a send-back request. */
  readonly delayMs?: number | undefined
  readonly failure: MessageFailure | undefined
}

/** A retry or dead letter that no broker has confirmed yet. */
interface Unconfirmed {
  readonly copyId: string
  /** When its first request was made. */
  readonly sinceMs: number
  /** See {@link awaitsConfirmation}. */
  isAwaited: boolean
}

const unconfirmed = new WeakMap<MessageExt, Unconfirmed>()

/**
 * Whether a message's broker may have stored its retry or dead letter, and would recognize the request if it came
 * again. Until the broker has responded, any other way to retry the message could deliver it twice.
 */
export function awaitsConfirmation(message: MessageExt): boolean {
  const copy = unconfirmed.get(message)
  return copy?.isAwaited === true && timers.now() - copy.sinceMs < RECOGNIZED_MS
}

/** Sends one request for a copy. All have one id until one succeeds, so that the broker stores the copy once. */
async function once(
  { instance }: Sending,
  message: MessageExt,
  send: (copyId: string, retryAgeMs?: number) => Promise<unknown>
): Promise<void> {
  const first = unconfirmed.get(message)
  const copy = first ?? { copyId: randomUUID(), sinceMs: timers.now(), isAwaited: false }
  const isRecognized = instance.features.latest(instance.routes.masterAddress(message.brokerName) ?? '')?.isOwn === true
  unconfirmed.set(message, copy)
  try {
    await send(copy.copyId, first && Math.ceil(timers.now() - first.sinceMs))
  } catch (thrown) {
    const error = asRocketMQError(thrown)
    const mayBeStored = error.mayBeStored ?? outcomeOfError(error) === 'unknown'
    copy.isAwaited = isOutage(error) && (copy.isAwaited || (isRecognized && mayBeStored))
    throw thrown
  }
  unconfirmed.delete(message)
}

/** Whether the broker is away, and has not refused the request for what it asks. */
function isOutage(error: RocketMQError): boolean {
  return error instanceof BrokerError ? suggestsFailover(error) || hasCause(error, 'notMaster') : error.retryable
}

/** The member that sends messages back. */
export interface SendBackContext {
  readonly instance: ClientInstance
  readonly config: MemberConfig
  /** The group's retry topic. */
  readonly retryTopic: string
  readonly retryLimit: RetryLimit
  readonly report: ErrorReporter
}

type Sending = Pick<SendBackContext, 'instance' | 'config'>

/**
 * Asks a message's broker to redeliver it to the group, and sends a copy if the broker refuses
 * (`impl/consumer/DefaultMQPushConsumerImpl.java#sendMessageBack`). After `maxReconsumeTimes` it becomes a dead letter. Local
 * retries count as well as the broker's.
 *
 * @throws BrokerError if the broker has no delayed delivery; NotSupportedError for a message that came over gRPC;
 * AbortedError; the error of sending the copy
 */
export async function sendMessageBack(
  context: SendBackContext,
  message: MessageExt,
  wanted: Retry,
  signal?: AbortSignal
): Promise<void> {
  const { maxReconsumeTimes: limit } = context.config
  const retry = limit >= 0 && !hasAttempt(message, limit, 'next') ? { ...wanted, delayLevel: DEAD_LETTER } : wanted
  if (message.commitLogOffset.isNegative()) {
    throw new NotSupportedError(
      `${message.toString()} came through Apache's proxy, which cannot pop what is sent back; fail it in the listener`
    )
  }
  // Brokers do not accept a send-back for a logical queue.
  if (isLogical(message.brokerName)) return sendCopy(context, message, retry)
  // Apache's broker ignores the failure in a send-back request, so only a copy takes it to the dead letter queue.
  if (retry.failure !== undefined && signal?.aborted !== true && (await isLastAttempt(context, message, retry))) {
    return sendCopyOrReference(context, message, retry)
  }
  try {
    return await sendReference(context, message, retry, signal)
  } catch (error) {
    if (signal?.aborted === true || awaitsConfirmation(message)) throw error
    if (cannotBeDelayed(error)) {
      if (limit >= 0 || hasAttempt(message, DEFAULT_MAX_RECONSUME_TIMES, 'next')) throw error
      return sendReference(context, message, { ...retry, delayLevel: DEAD_LETTER }, signal)
    }
    context.report(
      toError(error),
      `sending ${message.toString()} back; it is sent to the group as a new message instead`
    )
    return sendCopy(context, message, retry)
  }
}

/**
 * A copy carries the failure, the count of local retries and an exact delay on every broker. If it is refused, for example as
 * too large, the broker is asked to use its own record.
 */
export async function sendCopyOrReference(context: SendBackContext, message: MessageExt, retry: Retry): Promise<void> {
  // A copy could go to another broker, which knows nothing of the first.
  if (awaitsConfirmation(message)) return sendReference(context, message, retry)
  try {
    await sendCopy(context, message, retry)
  } catch (error) {
    if (isLogical(message.brokerName)) throw error
    const target = retry.delayLevel < 0 ? 'the dead letters' : 'the retry topic'
    context.report(toError(error), `copying ${message.toString()} to ${target}; falling back to a send-back request`)
    await sendReference(context, message, retry)
  }
}

async function isLastAttempt({ retryLimit }: SendBackContext, message: MessageExt, retry: Retry): Promise<boolean> {
  return retry.delayLevel < 0 || !hasAttempt(message, await retryLimit(message.brokerName), 'next')
}

/** Identifies the message by its commit log offset, so that its body is not sent. */
function sendReference(
  context: SendBackContext,
  message: MessageExt,
  retry: Retry,
  signal?: AbortSignal
): Promise<void> {
  const isPassing = (): boolean => awaitsConfirmation(message) && signal?.aborted !== true
  return repeatWhile(isPassing, TIMEOUT_MS, () => requestSendBack(context, message, retry, signal))
}

async function requestSendBack(
  { instance, config }: SendBackContext,
  message: MessageExt,
  { delayLevel, delayMs, failure }: Retry,
  signal?: AbortSignal
): Promise<void> {
  const stored = config.namespace === undefined ? message : message.withTopic(wireTopic(config, message))
  const maxReconsumeTimes = limitToSend({ instance, config }, message)
  const retry = { delayLevel, delayMs, maxReconsumeTimes, failure: failure && encodeFailure(failure) }
  const limits = idleTimeout(TIMEOUT_MS, signal)
  await once({ instance, config }, message, (copyId, retryAge) =>
    instance.brokerApi.consumerSendMessageBack(
      instance.requireMaster(message.brokerName),
      config.consumerGroup,
      stored,
      { ...retry, copyId, retryAge, storeId: instance.routes.storeId(message.brokerName) },
      limits
    )
  )
}

/** Undefined lets the broker apply the group's `retryMaxTimes`. */
function limitToSend({ instance, config }: Sending, { brokerName }: MessageExt): number | undefined {
  if (config.maxReconsumeTimes >= 0) return config.maxReconsumeTimes
  const broker = instance.features.latest(instance.routes.masterAddress(brokerName) ?? '')
  return broker?.needsRetryLimit === true ? DEFAULT_MAX_RECONSUME_TIMES : undefined
}

function wireTopic({ namespace }: MemberConfig, message: MessageExt): string {
  return wrapNamespace(namespace, message.topic)
}

/** Whether the broker has no delayed delivery, so that a delayed copy would be delivered immediately. */
function cannotBeDelayed(error: unknown): boolean {
  return error instanceof BrokerError && error.responseCode === ResponseCode.REQUEST_CODE_NOT_SUPPORTED
}

/**
 * Sends a copy to the group's retry topic, on the message's broker if that takes it
 * (`impl/consumer/DefaultMQPushConsumerImpl.java#sendMessageBackAsNormalMessage`).
 *
 * @throws what `InnerProducer.send` throws
 */
async function sendCopy(context: SendBackContext, message: MessageExt, retry: Retry): Promise<void> {
  const { instance, config, retryTopic } = context
  // A group that reads its own dead letters would copy this one forever.
  const isOwnLetter = wireTopic(config, message) === deadLetterTopicOf(config.consumerGroup)
  if (isOwnLetter && (await isLastAttempt(context, message, retry))) return
  const copy = copyOf(context, message, retry)
  await once(context, message, (copyId, retryAgeMs) =>
    instance.innerProducer.send(retryTopic, { ...copy, copyId, retryAgeMs }, { brokerName: message.brokerName })
  )
}

/**
 * Sends a dead letter to the message's broker, in one attempt and without a route. Behind a proxy no heartbeat creates
 * the group's retry topic, and a user may not be allowed to look up the template for new topics.
 */
export async function sendLetterWithoutRoute(
  { instance, config, retryTopic }: SendBackContext,
  message: MessageExt,
  failure: MessageFailure
): Promise<void> {
  const { brokerName } = message
  const copy = copyOf({ instance, config }, message, { delayLevel: DEAD_LETTER, failure })
  const template = {
    producerGroup: CLIENT_INNER_PRODUCER_GROUP,
    defaultTopic: DEFAULT_TOPIC,
    defaultTopicQueueNums: 1,
    brokerName,
    unitMode: config.unitMode,
    producerId: ''
  }
  const kind = { batch: false, reply: false, deduplicationIds: undefined, compress: false, bodyBytes: copy.body.length }
  const request = sendRequest(template, { topic: retryTopic, queueId: 0 }, { ...copy, ...kind }, copy)
  const address = instance.requireMaster(brokerName)
  const { code, remark, extFields } = await instance.remoting.invoke(address, request, idleTimeout(TIMEOUT_MS))
  if (code !== ResponseCode.SUCCESS) throw new BrokerError(code, remark, address, request.code, extFields)
}

function copyOf(context: Sending, message: MessageExt, retry: Retry): InnerMessage {
  return {
    // Keeps the compression type, and the flag of a body that could not be decompressed.
    sysFlag: message.sysFlag & COMPRESSION_FLAGS,
    flag: message.flag,
    bornTimestampMs: message.bornTimestamp,
    properties: propertiesOfCopy(message, wireTopic(context.config, message), retry),
    body: message.body,
    reconsumeTimes: retriesUsed(message) + 1,
    // A limit that the message has already exceeded makes it a dead letter.
    maxReconsumeTimes: retry.delayLevel < 0 ? retriesUsed(message) : limitToSend(context, message)
  }
}

function propertiesOfCopy(message: MessageExt, topic: string, { delayLevel, delayMs, failure }: Retry): string {
  const properties = new Map(message.properties)
  for (const name of STALE_PROPERTIES) properties.delete(name)
  properties.set('ORIGIN_MESSAGE_ID', properties.get('ORIGIN_MESSAGE_ID') ?? message.msgId)
  properties.set(MessageConst.RETRY_TOPIC, topic)
  if (!properties.has(MessageConst.UNIQ_KEY)) properties.set(MessageConst.UNIQ_KEY, createUniqueId(Date.now()))
  if (delayLevel >= 0 && delayMs === undefined) {
    properties.set(MessageConst.DELAY, String(delayLevel || FIRST_DELAY_LEVEL + retriesUsed(message)))
  } else if (delayLevel >= 0 && delayMs! > 0) {
    properties.set(MessageConst.TIMER_DELAY_MS, String(delayMs))
  }
  if (failure !== undefined) properties.delete(MessageConst.FAILURE)
  let encoded = ''
  for (const [name, value] of properties) encoded += encodeProperty(name, value)
  if (failure !== undefined) {
    const withFailure = encoded + encodeProperty(MessageConst.FAILURE, encodeFailure(failure))
    // The message matters more than its reason.
    if (Buffer.byteLength(withFailure) + BROKER_PROPERTIES_BYTES <= MAX_PROPERTIES_BYTES) return withFailure
  }
  return checkPropertiesLength(encoded)
}

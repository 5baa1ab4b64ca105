import type { ClientInstance } from '../../client/client-instance.js'
import { wrapNamespace } from '../../client/namespace.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError, toError } from '../../errors.js'
import { MessageConst, checkPropertiesLength, encodeProperty } from '../../message/properties.js'
import { createUniqueId } from '../../message/message-id.js'
import type { MessageExt } from '../../message/message-ext.js'
import { COMPRESSION_FLAGS } from '../../message/sys-flag.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { isLogical } from '../../route/logical-queues.js'
import type { MemberConfig } from '../config/options.js'

/** Time allowed for sending a message back (`DefaultMQPushConsumerImpl.java#sendMessageBack`). */
const TIMEOUT_MS = 5_000
/** The limit where the broker cannot retry, and so cannot apply that of the group. */
const DEFAULT_MAX_RECONSUME_TIMES = 16
/** The delay of the first delivery that was sent back: level 3, then one more each time. */
const FIRST_DELAY_LEVEL = 3
/** The delay level of what is not to be delivered again. */
export const DEAD_LETTER = -1

/** Properties of the earlier delivery. Those of timers would delay the copy again. */
const STALE_PROPERTIES = [
  MessageConst.MIN_OFFSET,
  MessageConst.MAX_OFFSET,
  MessageConst.DELAY,
  'TRAN_MSG',
  'TIMER_DELIVER_MS',
  'TIMER_DELAY_MS',
  'TIMER_DELAY_SEC'
]

interface Retry {
  readonly delayLevel: number
  /** Undefined lets the broker apply the group's `retryMaxTimes`. */
  readonly maxReconsumeTimes: number | undefined
}

/** The member that sends messages back. */
export interface SendBackContext {
  readonly instance: ClientInstance
  readonly config: MemberConfig
  /** The retry topic of the group. */
  readonly retryTopic: string
  readonly report: ErrorReporter
}

/**
 * Asks the broker of a message to deliver it to the group again; where it does not, the message goes there as a new one
 * (`impl/consumer/DefaultMQPushConsumerImpl.java#sendMessageBack`). After `maxReconsumeTimes` it is a dead letter. Brokers count
 * deliveries of their own; those that a refusing one left to this client count as well.
 *
 * @param delayLevel −1 dead letter queue, 0 as the broker sees fit, above 0 that delay level
 * @throws what the broker says, if it has no delayed delivery; AbortedError; the failure to send it as a new message
 */
export async function sendMessageBack(
  context: SendBackContext,
  given: MessageExt,
  delayLevel: number,
  signal?: AbortSignal
): Promise<void> {
  const { maxReconsumeTimes: limit, namespace } = context.config
  const message = asStored(given, namespace)
  const retry: Retry = {
    delayLevel: limit >= 0 && message.reconsumeTimes >= limit ? DEAD_LETTER : delayLevel,
    maxReconsumeTimes: limit < 0 ? undefined : limit
  }
  // Brokers take nothing back from a logical queue.
  if (isLogical(message.brokerName)) return sendCopy(context, message, retry)
  try {
    return await sendReference(context, message, retry, signal)
  } catch (error) {
    if (signal?.aborted === true) throw error
    if (cannotBeDelayed(error)) {
      if (limit >= 0 || message.reconsumeTimes < DEFAULT_MAX_RECONSUME_TIMES) throw error
      return sendReference(context, message, { ...retry, delayLevel: DEAD_LETTER }, signal)
    }
    context.report(
      toError(error),
      `giving ${message.toString()} back; it is sent to the group as a new message instead`
    )
    return sendCopy(context, message, retry)
  }
}

/**
 * Makes a message of an orderly listener a dead letter (`impl/consumer/ConsumeMessageOrderlyService.java#sendMessageBack`).
 * A copy keeps the count of local retries. If it is refused, say as too large, the broker moves its own record instead.
 */
export async function sendToDeadLetters(context: SendBackContext, given: MessageExt): Promise<void> {
  const message = asStored(given, context.config.namespace)
  const retry = { delayLevel: DEAD_LETTER, maxReconsumeTimes: 0 }
  try {
    await sendCopy(context, message, retry)
  } catch (error) {
    if (isLogical(message.brokerName)) throw error
    context.report(toError(error), `copying ${message.toString()} to the dead letters; its broker is asked to move it`)
    await sendReference(context, message, retry)
  }
}

/** Names the message by its place in the commit log, so its body does not travel. */
async function sendReference(
  { instance, config }: SendBackContext,
  message: MessageExt,
  retry: Retry,
  signal?: AbortSignal
): Promise<void> {
  const address = instance.routes.masterAddress(message.brokerName)
  if (address === undefined) throw instance.brokerNotExist(message.brokerName)
  await instance.brokerApi.consumerSendMessageBack(address, config.consumerGroup, message, retry, {
    timeoutMs: TIMEOUT_MS,
    signal
  })
}

/** The message with the name that its topic has on the wire. */
function asStored(message: MessageExt, namespace: string | undefined): MessageExt {
  return namespace === undefined ? message : message.withTopic(wrapNamespace(namespace, message.topic))
}

/** Whether the broker has no delayed delivery at all: a message sent there to come later would come at once. */
function cannotBeDelayed(error: unknown): boolean {
  return error instanceof BrokerError && error.responseCode === ResponseCode.REQUEST_CODE_NOT_SUPPORTED
}

/**
 * Sends a message that its broker did not take back to the group's retry topic, wherever that lies
 * (`impl/consumer/DefaultMQPushConsumerImpl.java#sendMessageBackAsNormalMessage`). What Java
 * first writes into the properties RECONSUME_TIME and MAX_RECONSUME_TIMES is in the header on the wire, as here
 * (`impl/producer/DefaultMQProducerImpl.java#sendKernelImpl`).
 *
 * @throws what `InnerProducer.send` throws
 */
async function sendCopy(
  { instance, retryTopic }: SendBackContext,
  message: MessageExt,
  { delayLevel, maxReconsumeTimes }: Retry
): Promise<void> {
  const isDead = delayLevel < 0
  const properties = new Map(message.properties)
  for (const name of STALE_PROPERTIES) properties.delete(name)
  properties.set('ORIGIN_MESSAGE_ID', properties.get('ORIGIN_MESSAGE_ID') ?? message.msgId)
  properties.set(MessageConst.RETRY_TOPIC, message.topic)
  if (!isDead) properties.set(MessageConst.DELAY, String(delayLevel || FIRST_DELAY_LEVEL + message.reconsumeTimes))
  if (!properties.has(MessageConst.UNIQ_KEY)) properties.set(MessageConst.UNIQ_KEY, createUniqueId(Date.now()))
  let encoded = ''
  for (const [name, value] of properties) encoded += encodeProperty(name, value)
  const fields = {
    // Keeps the compression type, and the flag of a body that could not be decompressed.
    sysFlag: message.sysFlag & COMPRESSION_FLAGS,
    flag: message.flag,
    bornTimestampMs: Date.now(),
    properties: checkPropertiesLength(encoded),
    body: message.body,
    reconsumeTimes: message.reconsumeTimes + 1
  }
  // A limit that the message has already exceeded makes it a dead letter.
  await instance.innerProducer.send(retryTopic, fields, isDead ? message.reconsumeTimes : maxReconsumeTimes)
}

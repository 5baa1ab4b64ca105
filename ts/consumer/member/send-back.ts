import type { ClientInstance } from '../../client/client-instance.js'
import type { InnerProducer } from '../../client/inner-producer.js'
import { wrapNamespace } from '../../client/namespace.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError, toError } from '../../errors.js'
import { MessageConst, checkPropertiesLength, encodeProperty } from '../../message/properties.js'
import { createUniqueId } from '../../message/message-id.js'
import type { MessageExt } from '../../message/message-ext.js'
import { COMPRESSION_FLAGS, isReadable } from '../../message/sys-flag.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { isLogical } from '../../route/logical-queues.js'
import type { MemberConfig } from '../config/options.js'

/** Time allowed for giving a message back (`DefaultMQPushConsumerImpl.java#sendMessageBack`). */
const TIMEOUT_MS = 5_000
/** What `maxReconsumeTimes` −1 means for a concurrent listener. */
const DEFAULT_MAX_RECONSUME_TIMES = 16
/** The delay of the first delivery that was given back: level 3, then one more each time. */
const FIRST_DELAY_LEVEL = 3
/** The delay level of what is not to be delivered again. */
export const DEAD_LETTER = -1

/** The member that gives messages back. */
export interface Returner {
  readonly instance: ClientInstance
  readonly config: MemberConfig
  /** The topic of messages that come again. */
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
  { instance, config, retryTopic, report }: Returner,
  given: MessageExt,
  delayLevel: number,
  signal?: AbortSignal
): Promise<void> {
  const { consumerGroup, maxReconsumeTimes: most, namespace } = config
  const message = asStored(given, namespace)
  const maxReconsumeTimes = most < 0 ? DEFAULT_MAX_RECONSUME_TIMES : most
  const retry = { delayLevel: message.reconsumeTimes < maxReconsumeTimes ? delayLevel : DEAD_LETTER, maxReconsumeTimes }
  const sendAsNew = (): Promise<void> =>
    sendBackAsNormalMessage(instance.innerProducer, retryTopic, message, maxReconsumeTimes)
  // Brokers take nothing back from a logical queue.
  if (isLogical(message.brokerName)) return sendAsNew()
  try {
    const address = instance.routes.masterAddress(message.brokerName)
    if (address === undefined) throw instance.brokerNotExist(message.brokerName)
    await instance.brokerApi.consumerSendMessageBack(address, consumerGroup, message, retry, {
      timeoutMs: TIMEOUT_MS,
      signal
    })
  } catch (error) {
    if (signal?.aborted === true || cannotBeDelayed(error)) throw error
    report(toError(error), `giving ${message.toString()} back; it is sent to the group as a new message instead`)
    await sendAsNew()
  }
}

/**
 * Makes a message that was consumed in vain a dead letter of the group (`impl/consumer/ConsumeMessageOrderlyService.java#sendMessageBack`).
 *
 * @throws what {@link InnerProducer.send} throws
 */
export function sendToDeadLetters({ instance, config, retryTopic }: Returner, given: MessageExt): Promise<void> {
  const message = asStored(given, config.namespace)
  // The broker sees by the last argument that no further delivery is wanted.
  return sendBackAsNormalMessage(instance.innerProducer, retryTopic, message, message.reconsumeTimes)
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
 * @throws what {@link InnerProducer.send} throws
 */
async function sendBackAsNormalMessage(
  producer: InnerProducer,
  retryTopic: string,
  message: MessageExt,
  maxReconsumeTimes: number
): Promise<void> {
  const properties = new Map(message.properties)
  for (const name of [MessageConst.MIN_OFFSET, MessageConst.MAX_OFFSET, 'TRAN_MSG']) properties.delete(name)
  properties.set('ORIGIN_MESSAGE_ID', properties.get('ORIGIN_MESSAGE_ID') ?? message.msgId)
  properties.set(MessageConst.RETRY_TOPIC, message.topic)
  properties.set(MessageConst.DELAY, String(FIRST_DELAY_LEVEL + message.reconsumeTimes))
  if (!properties.has(MessageConst.UNIQ_KEY)) properties.set(MessageConst.UNIQ_KEY, createUniqueId(Date.now()))
  let encoded = ''
  for (const [name, value] of properties) encoded += encodeProperty(name, value)
  const fields = {
    // A body that does not inflate goes on as it is; with other flags it would pass for a readable one.
    sysFlag: isReadable(message) ? 0 : message.sysFlag & COMPRESSION_FLAGS,
    flag: message.flag,
    bornTimestampMs: Date.now(),
    properties: checkPropertiesLength(encoded),
    body: message.body,
    reconsumeTimes: message.reconsumeTimes + 1
  }
  await producer.send(retryTopic, fields, maxReconsumeTimes)
}

import type { Attributes } from '@opentelemetry/api'
import type { Instrumented } from '../diagnostics.js'
import type { RocketMQError } from '../errors.js'
import { SendError, toError } from '../errors.js'
import { MessageType, messageTypeOf } from '../message/message-type.js'
import type { Message } from '../message/message.js'
import type { MessageExt } from '../message/message-ext.js'
import { KEY_SEPARATOR } from '../message/properties.js'
import type { MessageQueue } from '../message/message-queue.js'
import type { ProcessEvent } from '../consumer/listener/process-event.js'
import type { SendEvent } from '../producer/send/event.js'

/**
 * Attributes that follow OpenTelemetry's semantic conventions for messaging and for RocketMQ. The conventions have
 * renamed `messaging.system` to `messaging.system.name`, and `messaging.rocketmq.*` to `rocketmq.*`. Tools read either
 * name, so both are set.
 *
 * @packageDocumentation
 */

/** The name of the tracer and the meter. */
export const SCOPE = 'rocketmq-native'

/** In the names of spans, and in `messaging.operation.name`. */
export const SEND = 'send'
export const PROCESS = 'process'

const SYSTEM = 'rocketmq'

/** What the spans and metrics of sends share. */
function sendAttributes({ topic }: SendEvent): Attributes {
  return {
    'messaging.system': SYSTEM,
    'messaging.system.name': SYSTEM,
    'messaging.operation.name': SEND,
    'messaging.operation.type': SEND,
    'messaging.destination.name': topic
  }
}

/** All that is known at the start of a send, since a sampler may decide by any of it. */
export function sendStartAttributes({ event, namespace }: Instrumented<SendEvent>): Attributes {
  const { clientId, bodyBytes, batch, messages } = event
  const attributes = sendAttributes(event)
  addClient(clientId, namespace, attributes)
  attributes['messaging.message.body.size'] = bodyBytes
  if (batch) attributes['messaging.batch.message_count'] = messages.length
  else addSentMessage(messages[0]!, attributes)
  return attributes
}

function addClient(clientId: string, namespace: string | undefined, attributes: Attributes): void {
  attributes['messaging.client.id'] = clientId
  if (namespace !== undefined) attributes['messaging.rocketmq.namespace'] = attributes['rocketmq.namespace'] = namespace
}

function addSentMessage(message: Message, attributes: Attributes): void {
  const { delayTimeLevel, deliverTimeMs } = message
  attributes['messaging.rocketmq.message.type'] = attributes['rocketmq.message.type'] = typeOf(message)
  addLabels(message, attributes)
  if (delayTimeLevel > 0) {
    attributes['messaging.rocketmq.message.delay_time_level'] = delayTimeLevel
    attributes['rocketmq.message.delay_time_level'] = delayTimeLevel
  }
  if (deliverTimeMs > 0) {
    attributes['messaging.rocketmq.message.delivery_timestamp'] = deliverTimeMs
    attributes['rocketmq.message.delivery_timestamp'] = deliverTimeMs
  }
}

function typeOf(message: Message): 'normal' | 'fifo' | 'delay' | 'transaction' {
  const type = messageTypeOf(message)
  if (type === MessageType.Delay_Msg) return 'delay'
  if (type === MessageType.Trans_Msg_Half) return 'transaction'
  return message.orderingKey === undefined ? 'normal' : 'fifo'
}

function addLabels({ tags, keys, orderingKey }: Message | MessageExt, attributes: Attributes): void {
  if (tags !== undefined) attributes['messaging.rocketmq.message.tag'] = attributes['rocketmq.message.tag'] = tags
  if (keys !== undefined) {
    attributes['messaging.rocketmq.message.keys'] = attributes['rocketmq.message.keys'] = keys.split(KEY_SEPARATOR)
  }
  if (orderingKey !== undefined) {
    attributes['messaging.rocketmq.message.group'] = attributes['rocketmq.message.group'] = orderingKey
  }
}

/** The attributes added on completion. */
export function sendEndAttributes(event: SendEvent): Attributes {
  const attributes: Attributes = {}
  addOutcome(event, attributes)
  if (event.result !== undefined && !event.batch) attributes['messaging.message.id'] = event.result.msgId
  return attributes
}

/** The dimensions of send metrics. */
export function sendMetricAttributes(event: SendEvent): Attributes {
  const attributes = sendAttributes(event)
  addOutcome(event, attributes)
  return attributes
}

/** Adds the queue and the broker of the last attempt, and the failure. */
function addOutcome({ messageQueue, brokerAddr, result, error }: SendEvent, attributes: Attributes): void {
  const mq = result?.messageQueue ?? messageQueue
  if (mq !== undefined) attributes['messaging.destination.partition.id'] = partitionId(mq)
  if (brokerAddr !== undefined) {
    const colon = brokerAddr.lastIndexOf(':')
    attributes['server.address'] = brokerAddr.slice(0, colon).replace(/^\[(.*)\]$/, '$1')
    attributes['server.port'] = Number(brokerAddr.slice(colon + 1))
  }
  if (error !== undefined) attributes['error.type'] = sendErrorType(error)
}

/** The response code if a broker rejected the send, else the error code of the last attempt. */
function sendErrorType(error: RocketMQError): string {
  if (!(error instanceof SendError)) return error.code
  if (error.responseCode !== undefined) return String(error.responseCode)
  return error.attempts.at(-1)?.error.code ?? error.code
}

function areOfOneQueue(messages: readonly MessageExt[]): boolean {
  const { brokerName, queueId } = messages[0]!
  return messages.every(message => message.queueId === queueId && message.brokerName === brokerName)
}

/** What the spans and metrics of listener calls share. */
function processAttributes({ topic, consumerGroup, messageQueue, messages }: ProcessEvent): Attributes {
  const attributes = queueAttributes(topic, consumerGroup, messageQueue)
  if (messages.length > 1 && !areOfOneQueue(messages)) delete attributes['messaging.destination.partition.id']
  attributes['messaging.system'] = attributes['messaging.system.name'] = SYSTEM
  attributes['messaging.operation.name'] = PROCESS
  attributes['messaging.operation.type'] = PROCESS
  return attributes
}

/** All that is known at the start of a listener call, as for a send. */
export function processStartAttributes({ event, namespace }: Instrumented<ProcessEvent>): Attributes {
  const { clientId, messages } = event
  const attributes = processAttributes(event)
  addClient(clientId, namespace, attributes)
  attributes['messaging.message.body.size'] = messages.reduce((sum, { bodyLength }) => sum + bodyLength, 0)
  if (messages.length > 1) attributes['messaging.batch.message_count'] = messages.length
  else {
    attributes['messaging.message.id'] = messages[0]!.msgId
    addLabels(messages[0]!, attributes)
  }
  return attributes
}

/** The dimensions of listener metrics. */
export function processMetricAttributes(event: ProcessEvent): Attributes {
  const attributes = processAttributes(event)
  if (!event.success) attributes['error.type'] = processErrorType(event)
  return attributes
}

/** Why a listener call has failed. */
export function processErrorType({ error }: ProcessEvent): string {
  return error === undefined ? 'RECONSUME_LATER' : toError(error).name
}

/** Identifies a group's queue. */
export function queueAttributes(topic: string, consumerGroup: string, mq: MessageQueue): Attributes {
  return {
    'messaging.destination.name': topic,
    'messaging.consumer.group.name': consumerGroup,
    'messaging.destination.partition.id': partitionId(mq)
  }
}

function partitionId({ brokerName, queueId }: MessageQueue): string {
  return `${brokerName}:${queueId}`
}

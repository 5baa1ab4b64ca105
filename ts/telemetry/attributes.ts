import type { Attributes } from '@opentelemetry/api'
import type { RocketMQError } from '../errors.js'
import { SendError } from '../errors.js'
import { messageTypeOf } from '../message/message-type.js'
import type { Message } from '../message/message.js'
import { KEY_SEPARATOR } from '../message/properties.js'
import type { MessageQueue } from '../message/message-queue.js'
import type { ProcessEvent } from '../consumer/listener/process-event.js'
import type { SendEvent } from '../producer/send/event.js'

/**
 * Attributes that follow OpenTelemetry's semantic conventions for messaging and for RocketMQ (`messaging.rocketmq.*`,
 * which the newest draft calls `rocketmq.*`).
 *
 * @packageDocumentation
 */

/** In the names of spans, and in `messaging.operation.name`. */
export const SEND = 'send'
export const PROCESS = 'process'

/** The buckets of duration histograms, in seconds, as the conventions advise. */
export const DURATION_BUCKETS = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10]

const MESSAGE_TYPES: Readonly<Record<string, string>> = {
  Normal_Msg: 'normal',
  Delay_Msg: 'delay',
  Trans_Msg_Half: 'transaction'
}

/** The attributes known at the start of a send, which samplers use. */
export function startAttributes(event: SendEvent): Attributes {
  const attributes: Attributes = {
    'messaging.system': 'rocketmq',
    'messaging.operation.name': SEND,
    'messaging.operation.type': SEND,
    'messaging.destination.name': event.topic,
    'messaging.client.id': event.clientId,
    'messaging.message.body.size': event.bodyBytes
  }
  if (event.batch) attributes['messaging.batch.message_count'] = event.messages.length
  else messageAttributes(event.messages[0]!, attributes)
  return attributes
}

function messageAttributes(message: Message, attributes: Attributes): void {
  const { tags, keys, delayTimeLevel, deliverTimeMs } = message
  const type = MESSAGE_TYPES[messageTypeOf(message)]
  if (type !== undefined) attributes['messaging.rocketmq.message.type'] = type
  if (tags !== undefined) attributes['messaging.rocketmq.message.tag'] = tags
  if (keys !== undefined) attributes['messaging.rocketmq.message.keys'] = keys.split(KEY_SEPARATOR)
  if (delayTimeLevel > 0) attributes['messaging.rocketmq.message.delay_time_level'] = delayTimeLevel
  if (deliverTimeMs > 0) attributes['messaging.rocketmq.message.delivery_timestamp'] = deliverTimeMs
}

/** The attributes added on completion. */
export function endAttributes(event: SendEvent): Attributes {
  const attributes = placeAttributes(event)
  if (event.result !== undefined && !event.batch) attributes['messaging.message.id'] = event.result.msgId
  return attributes
}

/** The dimensions of send metrics. */
export function metricAttributes(event: SendEvent): Attributes {
  return {
    'messaging.system': 'rocketmq',
    'messaging.operation.name': SEND,
    'messaging.operation.type': SEND,
    'messaging.destination.name': event.topic,
    ...placeAttributes(event)
  }
}

/** The queue and the broker of the last attempt, and the failure. */
function placeAttributes({ messageQueue, brokerAddr, result, error }: SendEvent): Attributes {
  const attributes: Attributes = {}
  const mq = result?.messageQueue ?? messageQueue
  if (mq !== undefined) attributes['messaging.destination.partition.id'] = partitionId(mq)
  if (brokerAddr !== undefined) {
    const colon = brokerAddr.lastIndexOf(':')
    attributes['server.address'] = brokerAddr.slice(0, colon).replace(/^\[(.*)\]$/, '$1')
    attributes['server.port'] = Number(brokerAddr.slice(colon + 1))
  }
  if (error !== undefined) attributes['error.type'] = errorType(error)
  return attributes
}

/** The response code if a broker rejected the send, else the error code of the last attempt. */
function errorType(error: RocketMQError): string {
  if (!(error instanceof SendError)) return error.code
  if (error.responseCode !== undefined) return String(error.responseCode)
  return error.attempts.at(-1)?.error.code ?? error.code
}

/** The dimensions of listener metrics; their spans have these and more. */
export function processAttributes({ topic, consumerGroup, messageQueue }: ProcessEvent): Attributes {
  return {
    'messaging.system': 'rocketmq',
    'messaging.operation.name': PROCESS,
    'messaging.operation.type': PROCESS,
    ...queueAttributes(topic, consumerGroup, messageQueue)
  }
}

/** The additional attributes of listener spans. */
export function processSpanAttributes({ clientId, messages }: ProcessEvent): Attributes {
  const attributes: Attributes = {
    'messaging.client.id': clientId,
    'messaging.message.body.size': messages.reduce((sum, { bodyLength }) => sum + bodyLength, 0)
  }
  if (messages.length > 1) attributes['messaging.batch.message_count'] = messages.length
  else {
    const [message] = messages
    const { msgId, tags, keys } = message!
    attributes['messaging.message.id'] = msgId
    if (tags !== undefined) attributes['messaging.rocketmq.message.tag'] = tags
    if (keys !== undefined) attributes['messaging.rocketmq.message.keys'] = keys.split(KEY_SEPARATOR)
  }
  return attributes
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

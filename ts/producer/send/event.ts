import { Tracing } from '../../diagnostics.js'
import type { RocketMQError } from '../../errors.js'
import { asRocketMQError } from '../../errors.js'
import type { Message } from '../../message/message.js'
import { checkPropertiesOf } from '../../message/sent-properties.js'
import type { MessageQueue } from '../../message/message-queue.js'
import type { ResultListener } from '../../client/send/types.js'
import type { CommunicationMode } from '../hooks.js'
import type { SendArguments } from './arguments.js'
import type { ProducerContext } from './context.js'
import type { Sendable } from './content.js'
import { isList, toMessage } from './content.js'
import type { SendResult } from '../../client/send/result.js'

/**
 * The event of the tracing channel `rocketmq-native:send`. The same object is published from start to end. `start` and `end` enclose the
 * synchronous part of the send, in which stores that are bound to `start` are active. A subscriber that throws does not stop the send.
 */
export interface SendEvent {
  /** `ip@instanceName` of the client. */
  readonly clientId: string
  readonly producerGroup: string
  readonly topic: string
  /** The message, or the messages of a batch. */
  readonly messages: readonly Message[]
  /** Whether an array was passed. */
  readonly batch: boolean
  readonly communicationMode: CommunicationMode
  /** Total size of the bodies in bytes, before compression. */
  readonly bodyBytes: number
  /**
   * Entries that `start` subscribers add here become properties of each message, unless the message already has that
   * property. The caller's messages are not modified.
   */
  readonly properties: Record<string, string>
  /** The queue of the last attempt. */
  messageQueue: MessageQueue | undefined
  /** `host:port` of the broker of the last attempt. Undefined for a message in an automatic batch. */
  brokerAddr: string | undefined
  /** The number of attempts so far. It stays 0 for a message in an automatic batch. */
  attempts: number
  /** Set on completion. Undefined after an error or a one-way send. */
  result?: SendResult | undefined
  /** Set on failure. */
  error?: RocketMQError | undefined
}

/** `tracing:rocketmq-native:send:start`, `:end`, `:asyncStart`, `:asyncEnd` and `:error`. */
export const sendTracing = new Tracing<SendEvent>('rocketmq-native:send')

/**
 * The event for the start of a send.
 *
 * @throws InvalidArgumentError if the input is not a valid message
 */
export function newSendEvent<Body>(
  { instance, config }: ProducerContext,
  given: Sendable<Body> | readonly Sendable<Body>[],
  communicationMode: CommunicationMode
): SendEvent {
  const batch = isList(given)
  const messages = (batch ? given : [given]).map(each => toMessage(each, config.serializer))
  let bodyBytes = 0
  for (const message of messages) bodyBytes += message.body.length
  return {
    clientId: instance.clientId,
    producerGroup: config.producerGroup,
    topic: messages[0]?.topic ?? '',
    messages,
    batch,
    communicationMode,
    bodyBytes,
    properties: {},
    messageQueue: undefined,
    brokerAddr: undefined,
    attempts: 0,
    result: undefined,
    error: undefined
  }
}

/** Runs a send, and publishes it on the tracing channel. */
export function traceSend(
  event: SendEvent,
  args: SendArguments,
  send: (given: Message | readonly Message[], args: SendArguments) => Promise<SendResult> | undefined
): Promise<SendResult> | undefined {
  const { callback } = args
  const traced = callback === undefined ? args : { ...args, callback: tracedCallback(event, callback) }
  let promise: Promise<SendResult> | undefined
  try {
    promise = sendTracing.run(event, () => send(toBeSent(event), traced))
  } catch (error) {
    throw failed(event, error)
  }
  return promise?.then(
    result => {
      event.result = result
      // An auto-batched send learns its queue only from the result.
      event.messageQueue ??= result.messageQueue
      sendTracing.ended(event)
      return result
    },
    (error: unknown) => {
      throw failed(event, error)
    }
  )
}

/** Runs a one-way send, and publishes it on the tracing channel. */
export async function traceOneway(event: SendEvent, send: (given: Message) => Promise<unknown>): Promise<void> {
  try {
    await sendTracing.run(event, () => send(withEventProperties(event)[0]!))
  } catch (error) {
    throw failed(event, error)
  }
  sendTracing.ended(event)
}

function tracedCallback(event: SendEvent, callback: ResultListener<SendResult>): ResultListener<SendResult> {
  return {
    notify(error, result) {
      event.error = error
      event.result = result
      sendTracing.ended(event)
      callback.notify(error, result)
    }
  }
}

function failed(event: SendEvent, thrown: unknown): RocketMQError {
  event.error = asRocketMQError(thrown)
  sendTracing.ended(event)
  return event.error
}

function toBeSent(event: SendEvent): Message | readonly Message[] {
  const messages = withEventProperties(event)
  return event.batch ? messages : messages[0]!
}

/**
 * Copies of the messages with the properties that subscribers added. Invalid ones are dropped: a subscriber must not
 * fail a send.
 */
function withEventProperties({ messages, properties }: SendEvent): readonly Message[] {
  const names = Object.keys(properties)
  if (names.length === 0) return messages
  return messages.map(message => {
    try {
      const copy = message.clone()
      for (const name of names) {
        if (message.getProperty(name) === undefined) copy.putUserProperty(name, properties[name]!)
      }
      checkPropertiesOf(copy)
      return copy
    } catch {
      return message
    }
  })
}

import type { ResultListener, SendOutcome } from '../../client/send/model/plan.js'
import type { SendResult } from '../../client/send/model/result.js'
import { type Instrumented, Tracing } from '../../diagnostics.js'
import { type RocketMQError, asRocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { Message, bodyBytesOf, copyOf } from '../../message/message.js'
import { checkPropertiesOf } from '../../message/sent-properties.js'
import type { CommunicationMode } from '../hooks.js'
import type { ProducerContext } from './context.js'
import { instrumentedSends } from './instrumented.js'
import { type Sendable, isList, toMessage } from './sendable.js'

/**
 * The event of the tracing channel `rocketmq-native:send`. The same object is published from start to end. `start` and
 * `end` enclose the synchronous part of the send, in which stores that are bound to `start` are active. A subscriber
 * that throws does not stop the send.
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
  /** `host:port` of the broker of the last attempt. */
  brokerAddr: string | undefined
  /** The number of attempts so far. */
  attempts: number
  /** Set on completion. Undefined after an error or a one-way send. */
  result?: SendResult | undefined
  /** Set on failure. */
  error?: RocketMQError | undefined
}

/** `tracing:rocketmq-native:send:start`, `:end`, `:asyncStart`, `:asyncEnd` and `:error`. */
const sendTracing = new Tracing<SendEvent>('rocketmq-native:send')

type InstrumentedSend = Instrumented<SendEvent>

/** Whether anybody wants the events of sends. */
export function isTraced(): boolean {
  return instrumentedSends.hasSubscribers || sendTracing.active
}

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
  const messages = batch ? given.map(each => toMessage(each, config.serializer)) : [toMessage(given, config.serializer)]
  let bodyBytes = 0
  for (const message of messages) bodyBytes += bodyBytesOf(message)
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

type Listener = ResultListener<SendResult> | undefined

/** Starts a send, and records its attempts in the event if it gets one. */
type Start = (given: Message | readonly Message[], callback: Listener, event: SendEvent | undefined) => SendOutcome

/** Runs a send, and publishes it. */
export function traceSend(
  event: SendEvent,
  callback: Listener,
  { namespace, namespaceV2 }: ProducerContext['config'],
  start: Start
): SendOutcome {
  const instrumented: InstrumentedSend = { event, namespace: namespace ?? namespaceV2, onEnd: [] }
  instrumentedSends.publish(instrumented)
  if (instrumented.onEnd.length > 0 || sendTracing.active) return follow(instrumented, callback, namespace, start)
  return start(toBeSent(event, namespace), callback, undefined)
}

function follow(send: InstrumentedSend, callback: Listener, namespace: string | undefined, start: Start): SendOutcome {
  const { event } = send
  const traced = callback && tracedCallback(send, callback)
  let promise: SendOutcome
  try {
    promise = sendTracing.run(event, () => start(toBeSent(event, namespace), traced, event))
  } catch (error) {
    throw failed(send, error)
  }
  // A promise gives the subscribers the caller's async context, and its end always follows the channel `end`.
  return promise?.then(
    result => {
      ended(send, undefined, result)
      return result
    },
    (error: unknown) => {
      throw failed(send, error)
    }
  )
}

function tracedCallback(send: InstrumentedSend, callback: ResultListener<SendResult>): ResultListener<SendResult> {
  return {
    notify(error, result) {
      ended(send, error, result)
      callback.notify(error, result)
    }
  }
}

function failed(send: InstrumentedSend, thrown: unknown): RocketMQError {
  const error = asRocketMQError(thrown)
  ended(send, error, undefined)
  return error
}

function ended(
  { event, onEnd }: InstrumentedSend,
  error: RocketMQError | undefined,
  result: SendResult | undefined
): void {
  event.error = error
  event.result = result
  // `autoBatch` may have put it into a list for another queue of its broker.
  if (result !== undefined) event.messageQueue = result.messageQueue
  for (const listener of onEnd) listener()
  sendTracing.ended(event)
}

function toBeSent(
  { messages, properties, batch }: SendEvent,
  namespace: string | undefined
): Message | readonly Message[] {
  if (!batch) return withAdded(messages[0]!, properties, namespace)
  return messages.map(message => withAdded(message, properties, namespace))
}

/** A copy with the properties that subscribers added. Invalid ones are dropped: a subscriber must not fail a send. */
function withAdded(
  message: Message,
  properties: Readonly<Record<string, string>>,
  namespace: string | undefined
): Message {
  const names = Object.keys(properties)
  if (names.length === 0) return message
  try {
    const copy = message.constructor === Message ? copyOf(message) : message.clone()
    for (const name of names) {
      if (message.getProperty(name) === undefined) copy.putUserProperty(name, properties[name]!)
    }
    checkPropertiesOf(copy, namespace)
    return copy
  } catch {
    return message
  }
}

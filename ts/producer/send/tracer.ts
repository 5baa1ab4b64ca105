import type { ClientInstance } from '../../client/client-instance.js'
import { withoutNamespace } from '../../client/namespace.js'
import type { SendTrace } from '../../client/send/types.js'
import type { Message } from '../../message/message.js'
import { type MessageType, messageTypeOf } from '../../message/message-type.js'
import type { AsyncTraceDispatcher } from '../../trace/async-trace-dispatcher.js'
import type { ProducerConfig } from '../options.js'
import type { PublishTable } from '../../client/send/publish-table.js'
import { type SendResult, SendStatus } from '../../client/send/result.js'

/** What the trace keeps of a message while it is sent. */
export class TracedSend implements SendTrace {
  readonly #tracer: SendTracer
  readonly tags: string | undefined
  readonly keys: string | undefined
  readonly msgType: MessageType

  constructor(
    tracer: SendTracer,
    readonly topic: string,
    message: Message,
    public timeStamp: number
  ) {
    this.#tracer = tracer
    this.tags = message.tags
    this.keys = message.keys
    this.msgType = messageTypeOf(message)
  }

  restart(): void {
    this.timeStamp = Date.now()
  }

  stored(result: SendResult, bodyBytes: number): void {
    this.#tracer.stored(this, result, bodyBytes)
  }
}

/**
 * Records sends in the message trace (`client/trace/hook/SendMessageTraceHookImpl.java`). It is no hook, because hooks
 * need a copy of each message and rule out automatic batches.
 */
export class SendTracer {
  readonly #dispatcher: AsyncTraceDispatcher
  readonly #namespace: string | undefined
  readonly #groupName: string
  readonly #instance: ClientInstance
  readonly #table: PublishTable

  constructor(dispatcher: AsyncTraceDispatcher, config: ProducerConfig, instance: ClientInstance, table: PublishTable) {
    this.#dispatcher = dispatcher
    this.#namespace = config.namespace
    this.#groupName = plainName(config.namespace, config.producerGroup)
    this.#instance = instance
    this.#table = table
  }

  /** Undefined for a message that is itself a trace. */
  begin(message: Message, timeStamp: number): TracedSend | undefined {
    const topic = plainName(this.#namespace, message.topic)
    if (topic.startsWith(this.#dispatcher.traceTopicName)) return undefined
    return new TracedSend(this, topic, message, timeStamp)
  }

  /** Attempts without a response leave no record, as in Java. */
  stored({ timeStamp, topic, tags, keys, msgType }: TracedSend, result: SendResult, bodyLength: number): void {
    if (!result.traceOn) return
    const brokerName = this.#table.brokerNameOf(result.messageQueue)
    const address = this.#instance.routes.masterAddress(brokerName)
    this.#dispatcher.append({
      traceType: 'Pub',
      timeStamp,
      regionId: result.regionId,
      groupName: this.#groupName,
      topic,
      msgId: result.msgId,
      tags,
      keys,
      storeHost: address === undefined ? brokerName : this.#instance.sendAddress(address),
      bodyLength,
      costTime: Date.now() - timeStamp,
      msgType,
      offsetMsgId: result.offsetMsgId,
      success: result.sendStatus === SendStatus.SEND_OK
    })
  }
}

/** Traces do not have namespaces. */
export function plainName(namespace: string | undefined, name: string): string {
  return namespace === undefined ? name : withoutNamespace(namespace, name)
}

import type { ClientInstance } from '../../client/client-instance.js'
import { withoutNamespace } from '../../client/namespace.js'
import type { SendContent } from '../../client/send/model/content.js'
import type { SendTrace } from '../../client/send/model/plan.js'
import { type SendResult, SendStatus } from '../../client/send/model/result.js'
import type { PublishTable } from '../../client/send/route/publish-table.js'
import { MessageType, messageTypeOf } from '../../message/message-type.js'
import type { Message } from '../../message/message.js'
import type { AsyncTraceDispatcher } from '../../trace/async-trace-dispatcher.js'
import type { ProducerConfig } from '../options.js'

/** What the trace keeps of a message while it is sent. */
export class TracedSend implements SendTrace {
  readonly #tracer: SendTracer
  readonly tags: string | undefined
  readonly keys: string | undefined
  timeStamp: number

  constructor(
    tracer: SendTracer,
    readonly topic: string,
    content: SendContent,
    readonly msgType: MessageType
  ) {
    this.#tracer = tracer
    this.tags = content.tags
    this.keys = content.keys
    this.timeStamp = content.bornTimestampMs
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

  /** Undefined for a message that is itself a trace. @param message undefined for a plain one, and for a batch */
  begin(content: SendContent, message: Message | undefined): TracedSend | undefined {
    const topic = plainName(this.#namespace, content.topic)
    if (topic.startsWith(this.#dispatcher.traceTopicName)) return undefined
    return new TracedSend(this, topic, content, message === undefined ? MessageType.Normal_Msg : messageTypeOf(message))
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

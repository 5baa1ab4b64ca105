import { AsyncResource } from 'node:async_hooks'
import { InvalidArgumentError, type RocketMQError } from '../../errors.js'
import { messageTypeOf } from '../../message/message-type.js'
import type { Message } from '../../message/message.js'
import { withProperties } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { MessageConst, checkPropertiesLength, decodeProperties, encodeProperty } from '../../message/properties.js'
import type { CommunicationMode, HookOwner, ProducerHooks, SendMessageContext } from '../hooks.js'
import type { AttemptObserver, SendContent } from '../../client/send/types.js'
import type { SendEvent } from './event.js'
import type { SendResult } from '../../client/send/result.js'

/**
 * Reports one send to hooks and tracing subscribers. Unobserved sends have no observer.
 *
 * As in Java, hooks are called around each attempt of a send with a promise, and once around a whole send with a
 * callback (`impl/MQClientAPIImpl.java#onExceptionImpl` keeps the context). Where Java calls `sendMessageAfter` of an
 * asynchronous send twice, the first time before there is a result, it is called once here, at the end.
 */
export class SendObserver implements AttemptObserver {
  readonly #hooks: ProducerHooks
  readonly #owner: HookOwner
  readonly #mode: CommunicationMode
  readonly #message: Message
  readonly #event: SendEvent | undefined
  /** The caller's async context, if there are hooks. A send that waits is resumed in that of another. */
  readonly #caller: AsyncResource | undefined
  /** The context of the attempt in flight. */
  #open: SendMessageContext | undefined
  /** The encoded properties before any hook ran; empty if the send started without hooks (later ones do not apply). */
  readonly #encoded: string
  #properties: SendContent['properties']

  /** @param message the message, or a batch as one message */
  constructor(
    hooks: ProducerHooks,
    owner: HookOwner,
    mode: CommunicationMode,
    message: Message,
    content: SendContent,
    event: SendEvent | undefined
  ) {
    this.#hooks = hooks
    this.#owner = owner
    this.#mode = mode
    // The caller may reuse the message before the last attempt.
    this.#message = hooks.any ? asSent(message, content, owner) : message
    this.#event = event
    this.#caller = hooks.any ? new AsyncResource('ROCKETMQ_SEND_HOOK') : undefined
    this.#encoded = hooks.any ? this.#encode() : ''
    this.#properties = content.properties
  }

  attempt(mq: MessageQueue, brokerAddr: string, bodyBytes: number): SendContent['properties'] {
    if (this.#event !== undefined) {
      this.#event.messageQueue = mq
      this.#event.brokerAddr = brokerAddr
      this.#event.attempts++
    }
    if (this.#open === undefined) this.#caller?.runInAsyncScope(this.#callHooks, this, mq, brokerAddr, bodyBytes)
    return this.#properties
  }

  /** An attempt has ended; others may follow. */
  attemptEnded(error: RocketMQError | undefined, result: SendResult | undefined): void {
    if (this.#mode === 'SYNC') this.ended(error, result)
  }

  /** The send has ended. */
  ended(error: RocketMQError | undefined, result: SendResult | undefined): void {
    const context = this.#open
    if (context === undefined) return
    this.#open = undefined
    context.exception = error
    context.sendResult = result
    this.#caller!.runInAsyncScope(this.#hooks.after, this.#hooks, context, this.#owner.report)
  }

  #callHooks(mq: MessageQueue, brokerAddr: string, bodyBytes: number): void {
    const { producerGroup, nameSrvAddr, bornHost, unitMode, namespace, report } = this.#owner
    const message = this.#message
    const communicationMode = this.#mode
    this.#hooks.checkForbidden({
      nameSrvAddr,
      group: producerGroup,
      message,
      mq,
      brokerAddr,
      communicationMode,
      unitMode
    })
    this.#open = {
      producerGroup,
      message,
      mq,
      brokerAddr,
      bornHost,
      communicationMode,
      msgType: messageTypeOf(message),
      namespace,
      bodyBytes,
      sendResult: undefined,
      exception: undefined,
      mqTraceContext: undefined,
      props: undefined
    }
    this.#hooks.before(this.#open, report)
    this.#readProperties()
  }

  /** Applies the hooks' changes to the properties. */
  #readProperties(): void {
    const encoded = this.#encode()
    if (encoded === this.#encoded) return
    // It has chosen the broker and the request.
    if (this.#message.deduplicationId !== decodeProperties(this.#encoded).get(MessageConst.DEDUPLICATION_ID))
      throw new InvalidArgumentError('a hook cannot change the deduplicationId; set it on the message')
    this.#properties = checkPropertiesLength(encoded)
  }

  #encode(): string {
    let encoded = ''
    for (const [name, value] of this.#message.properties) encoded += encodeProperty(name, value)
    return encoded
  }
}

/**
 * A copy with the properties that the send adds, as Java's hooks see it
 * (`impl/producer/DefaultMQProducerImpl.java#sendKernelImpl`).
 */
function asSent(message: Message, { uniqueId }: SendContent, { namespace }: HookOwner): Message {
  return withProperties(message, {
    [MessageConst.UNIQ_KEY]: uniqueId,
    [MessageConst.INSTANCE_ID]: namespace
  })
}

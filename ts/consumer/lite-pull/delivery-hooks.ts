import type { MessageExt } from '../../message/message-ext.js'
import type { ConsumeMessageContext, ConsumerHooks } from '../member/hooks.js'
import { consumeContext } from '../member/hooks.js'
import type { HeldMessages } from '../queues/arrivals.js'

/** Messages that were delivered together. */
interface Delivery {
  readonly context: ConsumeMessageContext
  unacknowledged: number
}

/**
 * Calls hooks when messages are delivered to the application, and again when it acknowledges them. Java calls both at
 * once (`impl/consumer/DefaultLitePullConsumerImpl.java#poll`), so its traces lack the processing time.
 */
export class DeliveryHooks {
  readonly #hooks: ConsumerHooks
  readonly #group: string
  readonly #namespace: string | undefined
  readonly #open = new WeakMap<MessageExt, Delivery>()

  /** @param group including the namespace */
  constructor(hooks: ConsumerHooks, group: string, namespace: string | undefined) {
    this.#hooks = hooks
    this.#group = group
    this.#namespace = namespace
  }

  /** Called when messages of one queue are delivered. */
  begin(messages: readonly MessageExt[], { userQueue }: HeldMessages): void {
    if (!this.#hooks.anyConsume) return
    const context = consumeContext(messages, userQueue, this.#group, this.#namespace)
    this.#hooks.before(context)
    const handOut = { context, unacknowledged: messages.length }
    for (const message of messages) this.#open.set(message, handOut)
  }

  /** Called when the application acknowledges a message. */
  acknowledged(message: MessageExt): void {
    const handOut = this.#open.get(message)
    if (handOut === undefined || --handOut.unacknowledged !== 0) return
    Object.assign(handOut.context, { success: true, status: 'CONSUME_SUCCESS', returnType: 'SUCCESS' })
    this.#hooks.after(handOut.context)
  }

  /** Called when the application fails a message that was delivered on its own. */
  failed(message: MessageExt): void {
    const handOut = this.#open.get(message)
    if (handOut === undefined) return
    this.#open.delete(message)
    Object.assign(handOut.context, { success: false, status: 'RECONSUME_LATER', returnType: 'FAILED' })
    this.#hooks.after(handOut.context)
  }
}

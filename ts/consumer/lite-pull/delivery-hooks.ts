import type { MessageExt } from '../../message/message-ext.js'
import type { ConsumeMessageContext, ConsumerHooks } from '../member/hooks.js'
import { consumeContext } from '../member/hooks.js'
import type { HeldMessages } from '../queues/arrivals.js'

/** Messages that were handed out together. */
interface Delivery {
  readonly context: ConsumeMessageContext
  unacknowledged: number
}

/**
 * Tells hooks when messages are handed out to a program that asks for them, and when the program has acknowledged them. Java tells both at
 * once (`impl/consumer/DefaultLitePullConsumerImpl.java#poll`), so that its traces know no time that consuming took.
 */
export class DeliveryHooks {
  readonly #hooks: ConsumerHooks
  readonly #group: string
  readonly #namespace: string | undefined
  readonly #open = new WeakMap<MessageExt, Delivery>()

  /** @param group its name on the wire */
  constructor(hooks: ConsumerHooks, group: string, namespace: string | undefined) {
    this.#hooks = hooks
    this.#group = group
    this.#namespace = namespace
  }

  /** The program gets these messages of one queue. */
  begin(messages: readonly MessageExt[], { userQueue }: HeldMessages): void {
    if (!this.#hooks.anyConsume) return
    const context = consumeContext(messages, userQueue, this.#group, this.#namespace)
    this.#hooks.before(context)
    const handOut = { context, unacknowledged: messages.length }
    for (const message of messages) this.#open.set(message, handOut)
  }

  /** The program is done with a message. */
  acknowledged(message: MessageExt): void {
    const handOut = this.#open.get(message)
    if (handOut === undefined || --handOut.unacknowledged !== 0) return
    Object.assign(handOut.context, { success: true, status: 'CONSUME_SUCCESS', returnType: 'SUCCESS' })
    this.#hooks.after(handOut.context)
  }

  /** The application has failed to process a message that was handed out alone. */
  failed(message: MessageExt): void {
    const handOut = this.#open.get(message)
    if (handOut === undefined) return
    this.#open.delete(message)
    Object.assign(handOut.context, { success: false, status: 'RECONSUME_LATER', returnType: 'FAILED' })
    this.#hooks.after(handOut.context)
  }
}

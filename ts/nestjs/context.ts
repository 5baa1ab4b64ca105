import { BaseRpcContext } from '@nestjs/microservices'
import type { ConsumeConcurrentlyContext, ConsumeOrderlyContext, MessageExt } from '../index.js'

/** The context of a consumer's call. Its kind depends on the server's option `orderly`. */
export type ConsumeContext = ConsumeConcurrentlyContext | ConsumeOrderlyContext

/** What `@Ctx()` gives a handler. */
export class RocketMQContext extends BaseRpcContext<[message: MessageExt, pattern: string, call: ConsumeContext]> {
  /** The message, with its keys, tag, properties and `reconsumeTimes`. */
  getMessage(): MessageExt {
    return this.args[0]
  }

  /** The pattern of the handler. An object pattern is JSON with sorted keys. */
  getPattern(): string {
    return this.args[1]
  }

  /** The context of the consumer's call. Its `signal` fires when the shutdown starts. */
  getConsumeContext(): ConsumeContext {
    return this.args[2]
  }

  /** All properties of the message. The metadata of a client's dispatch hook is among them. */
  getMetadata(): Record<string, string> {
    return Object.fromEntries(this.getMessage().properties)
  }
}

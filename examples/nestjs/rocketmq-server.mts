import { type CustomTransportStrategy, Server } from '@nestjs/microservices'
import { type MessageExt, Producer, PushConsumer, createReplyMessage, getReplyToClient } from 'rocketmq-native'
import { lastValueFrom } from 'rxjs'

/**
 * Passes messages to the handlers of an application. Their patterns are topics: `@EventPattern('Parcels')` handles the messages
 * of one, `@MessagePattern('Prices')` replies to the requests in another. `@Ctx()` is the message.
 */
export class RocketMQServer extends Server implements CustomTransportStrategy {
  readonly #consumer: PushConsumer
  readonly #producer: Producer

  /** @param options without `namesrvAddr`, the environment variable NAMESRV_ADDR names the name servers */
  constructor({ namesrvAddr, consumerGroup }: { namesrvAddr?: string | undefined; consumerGroup: string }) {
    super()
    this.#consumer = new PushConsumer({ namesrvAddr, consumerGroup, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
    this.#producer = new Producer({ namesrvAddr, producerGroup: consumerGroup })
  }

  async listen(callback: (error?: unknown) => void): Promise<void> {
    for (const topic of this.messageHandlers.keys()) this.#consumer.subscribe(topic)
    this.#consumer.eachMessage(message => this.#handle(message))
    try {
      await this.#producer.start()
      await this.#consumer.start()
      callback()
    } catch (error) {
      callback(error)
    }
  }

  /** Waits for the running handlers. */
  async close(): Promise<void> {
    await this.#consumer.shutdown()
    await this.#producer.shutdown()
  }

  on(): never {
    throw new Error('RocketMQServer has no events')
  }

  unwrap<T>(): T {
    return this.#consumer as T
  }

  async #handle(message: MessageExt): Promise<'CONSUME_SUCCESS' | 'RECONSUME_LATER'> {
    const handler = this.messageHandlers.get(message.topic)!
    const isRequest = getReplyToClient(message) !== undefined
    let reply: object
    try {
      const result = this.transformToObservable(handler(message.json(), message))
      reply = { response: await lastValueFrom(result, { defaultValue: null }) }
    } catch (err) {
      // NestJS has logged it. A failed request gets an error reply; a failed event is redelivered.
      if (!isRequest) return 'RECONSUME_LATER'
      reply = { err }
    }
    if (isRequest) await this.#producer.send(createReplyMessage(message, JSON.stringify(reply)))
    return 'CONSUME_SUCCESS'
  }
}

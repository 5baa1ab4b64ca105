/** Our push consumer, for messages that are told apart by their texts. */
import {
  type MessageExt,
  type MessageListenerConcurrently,
  PushConsumer,
  type PushConsumerOptions
} from '../../../ts/index.js'
import '../background-errors.js'
import { until } from '../until.js'

/** How a consumer of texts is not like the others. */
export interface TextConsumerOptions extends Partial<PushConsumerOptions> {
  /** Says what becomes of the messages, which count as received all the same. */
  readonly listener?: MessageListenerConcurrently
}

/** A consumer that is started, and what it has received. It reads the topic from the first message. */
export class TextConsumer {
  readonly received: MessageExt[] = []
  readonly #consumer: PushConsumer

  private constructor(namesrvAddr: string, topic: string, { listener, ...options }: TextConsumerOptions) {
    this.#consumer = new PushConsumer({
      namesrvAddr,
      consumerGroup: `texts_${topic}`,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      ...options
    })
    this.#consumer.subscribe(topic)
    this.#consumer.registerMessageListener((messages, context) => {
      this.received.push(...messages.map(message => message.clone()))
      return listener?.(messages, context)
    })
  }

  static async start(namesrvAddr: string, topic: string, options: TextConsumerOptions = {}): Promise<TextConsumer> {
    const consumer = new TextConsumer(namesrvAddr, topic, options)
    await consumer.#consumer.start()
    return consumer
  }

  /** The texts received so far, in order. */
  get texts(): string[] {
    return this.received.map(message => message.body.toString())
  }

  /** Waits for the message with this text. */
  untilReceived(text: string): Promise<MessageExt> {
    return until(`${text} is received`, () => this.received.find(message => message.body.toString() === text))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#consumer.shutdown()
  }
}

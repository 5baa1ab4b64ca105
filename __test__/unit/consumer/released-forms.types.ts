/** Compiled, never run: forms that programs for released versions use. */
import type {
  Deserializer,
  MessageSelector,
  PushConsumerInit,
  PushConsumerOptions,
  StandardSchema
} from '../../../ts/index.js'
import { PushConsumer, jsonSerializer } from '../../../ts/index.js'

interface Order {
  readonly id: number
}
type Subscription = Parameters<PushConsumer['subscribe']>

/** `subscribe` as a value has its short forms, and the longest. */
export function subscribeAsValue(consumer: PushConsumer, other: PushConsumer, given: Subscription): void {
  const subscriptions: Subscription[] = [['T'], ['T', 'a || b'], ['T', '*', () => 1, { orderly: true }]]
  for (const each of subscriptions) consumer.subscribe(...each)
  const [topic, expression] = given
  consumer.subscribe(topic, expression)
  consumer.subscribe.call(other, 'T')
  consumer.subscribe.call(other, 'T', 'a')
  consumer.subscribe.call(other, 'T', '*', () => 1, { orderly: true })
  consumer.subscribe.apply(consumer, given)
  consumer.subscribe.bind(consumer)('T')
  // @ts-expect-error a status of the other kind of listener
  consumer.subscribe('T', '*', async () => 'CONSUME_SUCCESS', { orderly: true })
}

export class TagsOnly extends PushConsumer {
  override subscribe(topic: string, expression?: string): void {
    super.subscribe(`app-${topic}`, expression)
  }
}

export class AnyExpression<Value> extends PushConsumer<Value> {
  override subscribe(topic: string, expression: string | null | MessageSelector = '*'): void {
    super.subscribe(`app-${topic}`, expression)
  }
}

export class WithHandler extends PushConsumer {
  override subscribe(
    topic: string,
    expression?: Subscription[1],
    handler?: (message: never, context: never) => unknown,
    _options?: object
  ): void {
    super.subscribe(`app-${topic}`, expression, handler as () => void)
  }
}

export class Forwarding extends PushConsumer {
  override subscribe(...given: Subscription): void {
    super.subscribe(...given)
  }
}

/** Shared options do not hide the type of the values. */
export function sharedOptions(base: PushConsumerOptions, schema: StandardSchema<Order>): void {
  const deserializer = jsonSerializer<Order>()
  const own = { deserialize: (body: Buffer): Order => ({ id: body.length }) }
  new PushConsumer({ deserializer, ...base }).eachMessage(message => void message.value.id.toFixed())
  new PushConsumer({ deserializer: schema, ...base }).eachMessage(message => void message.value.id.toFixed())
  new PushConsumer({ deserializer: own, ...base }).eachMessage(message => void message.value.id.toFixed())
  new PushConsumer({ ...base, deserializer }).eachMessage(message => void message.value.id.toFixed())
  new PushConsumer<Order>({ deserializer, ...base }).eachMessage(message => void message.value.id.toFixed())
  // @ts-expect-error the value has no such field
  new PushConsumer({ deserializer, ...base }).eachMessage(message => void message.value.name)
  // @ts-expect-error without a deserializer there is no value
  new PushConsumer(base).eachMessage(message => void message.value)
  // @ts-expect-error it gives another type
  void new PushConsumer<string>({ consumerGroup: 'g', deserializer })
  // @ts-expect-error it is no deserializer
  void new PushConsumer({ consumerGroup: 'g', deserializer: { parse: JSON.parse } })
}

/** Options with and without a value type hold a deserializer. */
export function optionsWithDeserializer<Value>(deserializer: Deserializer<Value>, orders: PushConsumerInit<Order>) {
  const typed: PushConsumerOptions<Value> = { consumerGroup: 'g', deserializer }
  const untyped: PushConsumerOptions[] = [
    typed,
    orders,
    { consumerGroup: 'g', deserializer: jsonSerializer<Order>() },
    { consumerGroup: 'g', deserializer: { deserialize: body => body.toString() } }
  ]
  new PushConsumer(orders).eachMessage(message => void message.value.id.toFixed())
  new PushConsumer({ ...orders }).eachMessage(message => void message.value.id.toFixed())
  new PushConsumer({ consumerGroup: 'g', deserializer: { deserialize: body => body.length } }).eachMessage(
    message => void message.value.toFixed()
  )
  const consumers = [new PushConsumer(typed), new PushConsumer({ ...typed }), create(typed)] as const
  create(orders).eachMessage(message => void message.value.id.toFixed())
  create({ consumerGroup: 'g', deserializer: jsonSerializer<Order>() }).eachMessage(({ value }) => void value.id)
  return [consumers satisfies readonly PushConsumer<Value>[], untyped]
}

function create<Value>(options: PushConsumerOptions<Value>): PushConsumer<Value> {
  return new PushConsumer(options)
}

/** Subclasses had these names before the consumers did. */
export class OwnPauseField extends PushConsumer {
  override paused = false

  override async pause(ms: number): Promise<number> {
    this.paused = true
    return ms
  }
}

export class OwnPauseGetter extends PushConsumer {
  override get paused(): boolean {
    return this.suspended
  }

  override pause = (): void => this.suspend()
}

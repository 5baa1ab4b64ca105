/**
 * Compiled, never run: what a topic's definition accepts and infers. `package/compiler-messages` has the wrong
 * programs.
 */
import { pipeline } from 'node:stream/promises'
import { z } from 'zod'
import type {
  Admin,
  FollowOptions,
  FollowedMessage,
  MessageExt,
  MessageInit,
  MessageQueue,
  ProducerOptions,
  PushConsumer,
  SendBatchOptions,
  SendResult,
  Sendable,
  SimpleConsumer,
  TopicDefinition,
  TopicMessage,
  TopicMessageInit,
  TransactionProducer
} from '../../../ts/index.js'
import {
  LitePullConsumer,
  LiteTopicConsumer,
  MessageSelector,
  Producer,
  defineTopic,
  follow,
  jsonSerializer
} from '../../../ts/index.js'
import { threadHandler } from '../../../ts/threads/threads.js'

const Paid = z.object({
  id: z.number(),
  at: z.string().transform(text => new Date(text)),
  total: z.number().default(0)
})
const Orders = defineTopic('Orders', { paid: Paid, cancelled: jsonSerializer<{ reason: string }>() })
const Counts = defineTopic<number>('Counts')
const Payments = defineTopic('Payments', Paid)
const Odd = defineTopic('Odd', { toString: Paid, schema: Paid, handler: Paid })
const body = { id: 1, at: 'now' }

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false
declare function is<Wanted>(): <Given>(given: Given, ...same: Same<Given, Wanted> extends true ? [] : [never]) => void

export async function sends(producer: Producer, own: TransactionProducer<Date>, mq: MessageQueue, admin: Admin) {
  const paid = { topic: Orders, tags: 'paid', body } as const
  is<SendResult>()(await producer.send({ topic: Orders, tags: 'paid', body, keys: 'k', delayMs: 5 }))
  await producer.send({ topic: Counts, body: 1 }, mq, 1_000)
  await producer.send({ topic: Counts, tags: 'any', body: 1 }, (queues, _message, id) => queues[id]!, 0)
  await producer.send([
    { topic: Orders, tags: 'paid', body },
    { topic: Orders, tags: 'cancelled', body: { reason: 'late' } }
  ])
  producer.send(paid, (_error, result) => is<SendResult | undefined>()(result))
  producer.send(paid, 1_000, (_error, result) => is<SendResult | undefined>()(result))
  await producer.sendBatch([paid, { topic: Orders, tags: 'cancelled', body: { reason: 'late' } }])
  await producer.sendBatch([1, 2].map(count => ({ topic: Counts, body: count })))
  await producer.sendBatch([1, 2].map(id => ({ topic: Orders, tags: 'paid', body: { id, at: '' } })))
  await producer.send([1, 2].map(count => ({ topic: Counts, body: count })))
  await producer.send([1, 2].map(id => ({ topic: Orders, tags: 'paid' as const, body: { id, at: '' } })))
  await producer.sendOneway(paid)
  await producer.request(paid, 1_000)
  await own.send(paid)
  await own.send({ topic: 'Dates', body: new Date() })
  await own.sendMessageInTransaction(paid, async () => 'COMMIT_MESSAGE')
  void new Producer({ producerGroup: 'g', topics: [Orders, 'Other'] })
  await admin.schedules.set('tick', { everyMs: 1_000, waitFor: 'g', message: { topic: Orders, tags: 'paid', body } })
  // @ts-expect-error the body of another tag
  await admin.schedules.set('tick', { everyMs: 1_000, message: { topic: Orders, tags: 'cancelled', body } })
  // @ts-expect-error the body of another tag
  await producer.sendBatch([{ topic: Orders, tags: 'cancelled', body }])
  // @ts-expect-error text is no body of this topic
  await producer.sendBatch([{ topic: Counts, body: 'text' }])
  // @ts-expect-error a sender gives the input of a schema
  await own.sendMessageInTransaction({ topic: Payments, body: { id: 1, at: new Date() } })
}

export function publish<Topic extends TopicDefinition>(producer: Producer, message: TopicMessageInit<Topic>) {
  return producer.send(message)
}

export function publishEither(producer: Producer, message: TopicMessageInit<typeof Orders | typeof Counts>) {
  return producer.send(message)
}

export async function streams(producer: Producer): Promise<void> {
  const [counts, orders] = [producer.asWritable({ topic: Counts }), producer.asWritable({ topic: Orders })]
  await pipeline([1, 2], counts)
  counts.write(1, () => undefined)
  counts.end({ body: 1, keys: 'k' })
  orders.write({ tags: 'paid', body })
  // @ts-expect-error text is no body of this topic
  counts.write({ body: 'text' })
  // @ts-expect-error the same
  counts.end('text')
  // @ts-expect-error it needs a tag
  orders.write(body)
}

export async function anyTopic(topic: TopicDefinition, consumer: PushConsumer, simple: SimpleConsumer, admin: Admin) {
  consumer.subscribe(topic, '*', message => is<unknown>()(message.value))
  simple.subscribe(topic)
  for (const each of [Orders, Counts]) consumer.subscribe(each)
  for (const each of [Orders, Counts, 'Other']) simple.unsubscribe(each)
  await admin.messages.find(topic, 'id')
  for await (const message of follow({ topic })) is<unknown>()(message.value)
}

export function handlers(consumer: PushConsumer<string>): void {
  consumer.subscribe(Orders, {
    paid: ({ value }, context) => [is<Date>()(value.at), is<number>()(value.total), is<number>()(context.ackIndex)],
    cancelled: message => is<'cancelled'>()(message.tags)
  })
  consumer.subscribe(Orders, { paid: message => is<Date>()(message.value.at) }, { partial: true })
  consumer.subscribe(Orders, {
    paid: threadHandler('handler.js'),
    '*': message => is<{ reason: string } | undefined>()(message.value)
  })
  consumer.subscribe(Orders, {
    '*': message => {
      if (Orders.matches(message, 'paid')) is<Date>()(message.value.at)
      else if (message.value === undefined) is<Buffer>()(message.body)
      else is<string>()(message.value.reason)
    }
  })
  consumer.subscribe(
    Orders,
    { paid: (_message, context) => is<boolean>()(context.autoCommit) },
    { partial: true, orderly: message => message.value.id }
  )
  consumer.subscribe(
    Orders,
    { paid: () => undefined, cancelled: (_message, context) => context.autoCommit },
    { orderly: true }
  )
  consumer.subscribe(Orders, 'paid', message => is<Date>()(message.value.at))
  consumer.subscribe(Orders, ['paid'], message => is<Date>()(message.value.at), {
    orderly: message => message.value.id
  })
  consumer.subscribe(Orders, '*', message => {
    is<'paid' | 'cancelled'>()(message.tags)
    if (message.tags === 'cancelled') is<string>()(message.value.reason)
  })
  consumer.subscribe(Orders, MessageSelector.bySql('a > 1'), message => is<'paid' | 'cancelled'>()(message.tags))
  consumer.subscribe(Counts, '*', message => is<number>()(message.value))
  consumer.subscribe(Counts, {
    big: message => is<number>()(message.value),
    '*': message => is<number>()(message.value)
  })
  consumer.subscribe(Orders)
  consumer.unsubscribe(Orders)
  consumer.subscribe(Odd, { toString: message => is<Date>()(message.value.at), schema() {}, handler() {} })
  // @ts-expect-error the method of Object is no handler
  consumer.subscribe(Odd, { schema() {}, handler() {} })
  // @ts-expect-error it has messages with other tags too
  consumer.subscribe(Counts, { big() {} })
  // @ts-expect-error it is not partial
  consumer.subscribe(Orders, { paid() {} }, { partial: false })
  // @ts-expect-error order does not make it partial
  consumer.subscribe(Orders, { paid() {} }, { orderly: true })
}

export async function loops(pull: LitePullConsumer, simple: SimpleConsumer, dead: MessageExt): Promise<void> {
  pull.subscribe(Orders, ['paid', 'cancelled'])
  simple.subscribe(Counts)
  // @ts-expect-error no such tag
  simple.subscribe(Orders, 'payed')
  // @ts-expect-error no such tag
  pull.setSubExpressionForAssign(Orders, 'payed')
  for await (const message of pull.messages()) {
    if (Counts.matches(message)) is<number>()(message.value)
    else if (Orders.matches(message) && message.tags === 'paid') is<Date>()(message.value.at)
    else is<string>()(message.topic)
  }
  is<TopicMessage<typeof Orders>>()(Orders.read(dead))
  for await (const { value, cursor } of follow({ topic: Orders, filter: 'paid' }))
    is<string>()(cursor + value.at.toJSON())
  for await (const { value } of follow({ topic: Orders, filter: ['paid'] })) is<Date>()(value.at)
  for await (const message of follow({ topic: Orders })) if (message.tags === 'paid') is<Date>()(message.value.at)
  const lite = new LiteTopicConsumer({ consumerGroup: 'g', topic: Orders })
  lite.eachMessage(message => message.tags === 'paid' && is<Date>()(message.value.at))
}

/** Programs for released versions see only names. */
export function released<Name extends string>(producer: Producer, topic: Name, options: ProducerOptions, loose: never) {
  void producer.send({ topic, body: 'text' })
  void producer.send(JSON.parse('{}'))
  void producer.send({ topic: JSON.parse('""'), body: 'text' })
  const [given] = loose as Parameters<Producer['sendOneway']>
  is<string>()(given.topic)
  for (const each of (loose as Parameters<Producer['sendBatch']>)[0]) is<string>()(each.topic)
  for (const each of options.topics ?? []) is<string>()(each)
  is<AsyncIterableIterator<FollowedMessage>>()(loose as ReturnType<typeof follow>)
  const fake: typeof follow = (_options: FollowOptions): AsyncIterableIterator<FollowedMessage> => loose
  const mock: Pick<Producer, 'sendOneway' | 'sendBatch' | 'recallMessage'> = {
    sendOneway: async (_message: MessageInit) => undefined,
    sendBatch: async (_messages: Iterable<Sendable>) => [],
    recallMessage: async (name: string) => name
  }
  const port: { send(message: MessageInit): Promise<SendResult> } = producer
  return [fake, mock, port]
}

type Messages = Admin['messages']
type First<Method extends (...given: never[]) => unknown> = Parameters<Method>[0]
declare function name(topic: string): never

/** What the typed mocks of test frameworks see. Any method that takes more than a name would widen the union. */
export function releasedParameters(
  topic: First<
    | Producer['recallMessage' | 'fetchPublishMessageQueues']
    | PushConsumer['subscribe' | 'unsubscribe' | 'viewMessage' | 'queryMessage' | 'fetchSubscribeMessageQueues']
    | SimpleConsumer['subscribe' | 'unsubscribe']
    | LitePullConsumer['subscribe' | 'unsubscribe' | 'setSubExpressionForAssign' | 'fetchMessageQueues']
    | LitePullConsumer['registerTopicMessageQueueChangeListener']
    | Messages['find' | 'findByKey' | 'status']
  >,
  from: First<Messages['read']>
): void {
  is<string>()(topic)
  is<string | MessageQueue>()(from)
}

/** The parameters of a fake get their types from the method. */
export function releasedFakes(real: SimpleConsumer, either: PushConsumer | LitePullConsumer | SimpleConsumer) {
  either.subscribe('Orders', 'a || b')
  real.subscribe(5 as never, 'a || b')
  return [
    {
      recallMessage: topic => name(topic),
      fetchPublishMessageQueues: topic => name(topic),
      sendBatch: messages => name([...messages][0]!.topic),
      asWritable: options => name(options?.topic ?? '')
    } satisfies Partial<Producer>,
    { unsubscribe: topic => name(topic), viewMessage: topic => name(topic) } satisfies Partial<PushConsumer>,
    { subscribe: (topic, expression) => real.subscribe(topic, expression) } satisfies Partial<SimpleConsumer>,
    {
      subscribe: topic => name(topic),
      setSubExpressionForAssign: topic => name(topic)
    } satisfies Partial<LitePullConsumer>,
    {
      find: topic => name(topic),
      read: from => name(typeof from === 'string' ? from : from.topic)
    } satisfies Partial<Messages>,
    { set: (_name, { message }) => name(message.topic) } satisfies Partial<Admin['schedules']>,
    (options => name(options.topic)) satisfies typeof follow,
    (options => follow(options)) satisfies typeof follow
  ]
}

type Followed = First<typeof follow>
export interface OwnFollowOptions extends Followed {
  readonly label: string
}

export class OwnProducer<Body> extends Producer<Body> {
  override sendBatch(messages: Iterable<Sendable<Body>>, options?: SendBatchOptions): Promise<SendResult[]> {
    return super.sendBatch(messages, options)
  }

  override sendOneway(message: Sendable<Body>): Promise<void> {
    return super.sendOneway(message)
  }
}

export class OwnPull extends LitePullConsumer {
  override subscribe(topic: string, expression?: string): void {
    super.subscribe(topic, expression)
  }

  override unsubscribe(topic: string): void {
    super.unsubscribe(topic)
  }
}

export class OwnLite<Value> extends LiteTopicConsumer<Value> {}

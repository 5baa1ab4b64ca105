/** Compiled, never run: what listeners may return, synchronously or not. */
import type { MessageExt, MessageListenerConcurrently, StandardSchema } from '../../../../ts/index.js'
import { Producer, PushConsumer } from '../../../../ts/index.js'

const either: MessageListenerConcurrently = messages => (messages.length > 1 ? 'CONSUME_SUCCESS' : Promise.resolve())

/** Fails to compile when a listener that is right is refused, or one that is wrong is not. */
export function listenerForms(consumer: PushConsumer, handle: (message: MessageExt) => void): void {
  consumer.subscribe('T', null)
  consumer.registerMessageListener(() => 'CONSUME_SUCCESS')
  consumer.registerMessageListener(async () => 'CONSUME_SUCCESS')
  consumer.registerMessageListener(messages => {
    messages.forEach(handle)
    return 'RECONSUME_LATER'
  })
  consumer.registerMessageListener(async (messages, context) => {
    context.ackIndex = messages.length - 2
    return 'CONSUME_SUCCESS'
  })
  consumer.registerMessageListener(async messages => (messages.length > 1 ? 'CONSUME_SUCCESS' : undefined))
  consumer.registerMessageListener(messages => messages.forEach(handle))
  consumer.registerMessageListener(async messages => messages.forEach(handle))
  consumer.registerMessageListener(() => {
    throw new Error('later')
  })
  consumer.registerMessageListener(either)
  // @ts-expect-error no status of Apache's, so nobody knows whether it was consumed: SUCCESS is CONSUME_SUCCESS
  consumer.registerMessageListener(() => 'SUCCESS')
  // @ts-expect-error the same behind a promise: an async listener must not hide it
  consumer.registerMessageListener(async () => 'SUCCESS')
  consumer.registerMessageListener(() => null)
  consumer.eachMessage(async message => ({ id: message.msgId }))
  consumer.eachMessage(async message => message.msgId)
  consumer.eachMessage((message): Promise<unknown> => Promise.resolve(message), { orderly: true })
  consumer.registerMessageListener(messages => messages.length)
}

/** The same for listeners that get messages in their order. */
export function orderlyForms(consumer: PushConsumer, handle: (message: MessageExt) => void): void {
  consumer.registerMessageListener(messages => messages.forEach(handle), { orderly: true })
  consumer.registerMessageListener(async () => 'SUCCESS', { orderly: 'orderingKey' })
  consumer.registerMessageListener(
    async (_messages, context) => {
      context.suspendCurrentQueueTimeMillis = 100
      return 'SUSPEND_CURRENT_QUEUE_A_MOMENT'
    },
    { orderly: message => message.keys }
  )
  // @ts-expect-error a status of the other kind of listener
  consumer.registerMessageListener(() => 'CONSUME_SUCCESS', { orderly: true })
  // @ts-expect-error the same behind a promise
  consumer.registerMessageListener(async () => 'CONSUME_SUCCESS', { orderly: true })
}

/** One schema types what a producer sends, and what handlers and key functions get. */
export function schemaForms(schema: StandardSchema<{ id: number; at: Date }, { id: number; at: string }>): void {
  const producer = new Producer({ producerGroup: 'p', serializer: schema })
  void producer.send({ topic: 'T', body: { id: 1, at: 'noon' } })
  // @ts-expect-error producers send the schema's input
  void producer.send({ topic: 'T', body: { id: 1, at: new Date() } })
  const consumer = new PushConsumer({ consumerGroup: 'c', deserializer: schema })
  consumer.eachMessage(async m => void m.value.at.getTime(), { orderly: m => m.value.id })
  consumer.registerMessageListener(() => 'SUCCESS', { orderly: m => m.value.id })
  consumer.subscribe('T', '*', async m => m.value.at.getTime(), { orderly: m => m.value.id })
  consumer.subscribe('T', null, (m, context) => void (context.ackIndex = m.value.id))
  consumer.subscribe('T', '*', async () => 'RECONSUME_LATER')
  // @ts-expect-error the value has no such field
  consumer.subscribe('T', '*', () => undefined, { orderly: m => m.value.name })
  // @ts-expect-error a status of the other kind of listener
  consumer.subscribe('T', '*', async () => 'SUCCESS')
}

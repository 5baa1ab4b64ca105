/** Compiled, never run: an error for a field of a message points at that field, in every form of a send. */
import type { MessageInit, MessageQueue, Producer, TransactionProducer } from '../../../ts/index.js'

interface Order {
  readonly id: number
}

/** Fails to compile when a misspelt field is taken, or when something else is blamed for it. */
export function sendForms(
  producer: Producer,
  orders: Producer<Order>,
  transactions: TransactionProducer,
  queue: MessageQueue
): void {
  void producer.send({
    topic: 'T',
    body: 'b',
    // @ts-expect-error it is keys
    key: 'k'
  })
  void producer.send(
    {
      topic: 'T',
      body: 'b',
      properties: { a: 'b' },
      // @ts-expect-error it is tags
      tag: 'A'
    },
    queue,
    30
  )
  producer.send(
    {
      topic: 'T',
      body: 'b',
      // @ts-expect-error it is properties
      headers: { a: 'b' }
    },
    () => undefined
  )
  void producer.send([
    {
      topic: 'T',
      body: 'b',
      // @ts-expect-error it is delayMs
      delayMS: 5
    }
  ])
  void producer.sendOneway({
    topic: 'T',
    body: 'b',
    // @ts-expect-error it is keys
    key: 'k'
  })
  void producer.request({
    topic: 'T',
    body: 'b',
    // @ts-expect-error it is keys
    key: 'k'
  })
  void orders.send({
    topic: 'T',
    body: { id: 1 },
    // @ts-expect-error it is keys
    key: 'k'
  })
  void orders.send({
    topic: 'T',
    // @ts-expect-error the body is wrong here
    body: { name: 'x' }
  })
  void transactions.sendMessageInTransaction({
    topic: 'T',
    body: 'b',
    // @ts-expect-error it is keys
    key: 'k'
  })
}

interface Ticket extends MessageInit {
  readonly priority: 'high' | 'low'
}

/** An application's own field `priority` may have any type. */
export function priorities(
  producer: Producer,
  ticket: Ticket,
  row: { topic: string; body: string; priority: unknown }
) {
  return [producer.send({ topic: 'T', body: 'b', priority: 3 }), producer.send(ticket), producer.sendBatch([row])]
}

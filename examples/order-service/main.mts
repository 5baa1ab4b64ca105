/** Charges orders: a transient failure is retried, a permanent one becomes a dead letter, and SIGTERM stops it cleanly. */
import { once } from 'node:events'
import { NonRetryableError, Producer, PushConsumer, defineTopic, startServer } from 'rocketmq-native'
import { z } from 'zod'

const Order = z.object({ id: z.string(), card: z.enum(['good', 'expired', 'bank is busy']) })
type Order = z.infer<typeof Order>

// The topic types and validates the messages of the producer and of the consumers.
const Orders = defineTopic('Orders', Order)

class CardError extends NonRetryableError {}

/** Stands in for your payment provider. */
async function charge({ card }: Order, earlierAttempts: number): Promise<void> {
  if (card === 'expired') throw new CardError('the card has expired')
  if (card === 'bank is busy' && earlierAttempts === 0) throw new Error('the bank timed out')
}

const orders: Order[] = [
  { id: '1', card: 'good' },
  { id: '2', card: 'bank is busy' },
  { id: '3', card: 'expired' }
]
const open = new Set(orders.map(order => order.id))

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress

const stop = new AbortController()
const stopped = once(stop.signal, 'abort')
process.once('SIGINT', () => stop.abort()).once('SIGTERM', () => stop.abort())

await using producer = new Producer({ namesrvAddr, producerGroup: 'shop' })
await producer.start()

// `await using` shuts these down in reverse order, so consumers finish their current orders first.
await using billing = new PushConsumer({
  namesrvAddr,
  consumerGroup: 'billing',
  consumeMode: 'POP', // run as many copies of this service as you like
  consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', // a new group starts with the existing orders
  retry: { attempts: 6, backoff: attempt => 1_000 * attempt },
  rateLimit: { max: 50 }, // charges per second
  onError: (error, doing, failed) =>
    console.log(failed ? `  order ${failed.keys}, attempt ${failed.attempt}: ${error.message}` : `${doing}: ${error}`)
})
billing.subscribe(Orders, '*', async ({ value: order, reconsumeTimes }) => {
  // A message can be delivered twice: give your payment provider the order's id as an idempotency key.
  await charge(order, reconsumeTimes)
  console.log(`order ${order.id}: charged`)
  open.delete(order.id)
  if (open.size === 0) stop.abort() // a real service runs until it gets a signal
})
await billing.start()

await using support = new PushConsumer({
  namesrvAddr,
  consumerGroup: 'support',
  consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
})
support.subscribe(
  defineTopic(billing.deadLetterTopic, Order),
  '*',
  async ({ value: order, failure }) => {
    console.log(`order ${order.id}: dead letter (${failure?.name}: ${failure?.message}); trying another card`)
    await producer.send({ topic: Orders, keys: order.id, body: { ...order, card: 'good' } })
  },
  { orderly: message => message.value.id } // one dead letter of an order at a time
)
await support.start()

for (const order of orders) await producer.send({ topic: Orders, keys: order.id, body: order })

await stopped
console.log('stopping')

// The same program for rocketmq-native.
import { setTimeout } from 'node:timers/promises'
import { Producer, PushConsumer, jsonSerializer, startServer } from 'rocketmq-native'

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
const server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress

const booked = new Set<number>()
const consumer = new PushConsumer({
  namesrvAddr,
  consumerGroup: 'accounting',
  consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
  consumeThreadMax: 4
})
consumer.subscribe('Payments')
consumer.eachMessage(
  async message => {
    const payment = message.json<{ id: number }>()
    console.log(`payment ${payment.id} of ${message.orderingKey}, by ${message.getUserProperty('device')}`)
    booked.add(payment.id)
  },
  { orderly: 'orderingKey' }
)
await consumer.start()

const producer = new Producer({ namesrvAddr, producerGroup: 'shop', serializer: jsonSerializer<{ id: number }>() })
await producer.start()
await producer.sendBatch([
  { topic: 'Payments', orderingKey: 'anna', body: { id: 1 }, properties: { device: 'phone' } },
  { topic: 'Payments', orderingKey: 'ben', body: { id: 2 }, properties: { device: 'desktop' } }
])

while (booked.size < 2) await setTimeout(10)
await consumer.shutdown()
await producer.shutdown()
await server?.shutdown()

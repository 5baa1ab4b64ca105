// The same program for rocketmq-native.
import { setTimeout } from 'node:timers/promises'
import { Producer, PushConsumer, startServer } from 'rocketmq-native'

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
const server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const { ACCESS_KEY: accessKey, SECRET_KEY: secretKey } = process.env
const options = {
  namesrvAddr: server?.nameServerAddress,
  credentials: accessKey && secretKey ? { accessKey, secretKey } : undefined
}

const seen = new Set<string | undefined>()
const consumer = new PushConsumer({
  ...options,
  consumerGroup: 'reminders',
  consumeThreadMax: 4,
  onError: error => console.error(error.message)
})
consumer.subscribe('Invoices', 'paid || refunded')
consumer.eachMessage(async message => {
  console.log(`${message.keys} is ${message.tags}: ${message.body.toString()}`)
  seen.add(message.keys)
})
await consumer.start()

const producer = new Producer({ ...options, producerGroup: 'shop' })
await producer.start()
await producer.send({ topic: 'Invoices', tags: 'paid', body: '3.20', keys: ['invoice-1'] })

while (seen.size < 1) await setTimeout(10)
await consumer.shutdown()
await producer.shutdown()
await server?.shutdown()

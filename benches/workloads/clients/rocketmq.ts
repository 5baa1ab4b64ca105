import { Producer, PushConsumer } from '../../../ts/index.js'
import type { Driver } from './driver.js'

/** Our client with its default options. */
export async function rocketmqDriver(namesrvAddr: string): Promise<Driver> {
  const producer = new Producer({ namesrvAddr, producerGroup: 'workloads', sendMsgTimeout: 30_000 })
  await producer.start()
  return {
    send: (topic, body) => producer.send({ topic, body }),
    async consume(consumerGroup, topics, onMessage) {
      const consumer = new PushConsumer({ namesrvAddr, consumerGroup, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
      for (const topic of topics) consumer.subscribe(topic)
      consumer.eachMessage(message => onMessage(message.body))
      await consumer.start()
      return () => consumer.shutdown()
    }
  }
}

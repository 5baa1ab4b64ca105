/** This package's clients with their default options. Arguments: NAME_SERVER. */
import { Admin, Producer, PushConsumer } from '../../../ts/index.js'
import { QUEUES, serve } from './workload.js'

const [namesrvAddr = ''] = process.argv.slice(2)
const PROPERTIES = { tenant: 'tenant-7', region: 'eu-west', version: '3' }
const producer = new Producer({ namesrvAddr, producerGroup: 'cold', sendMsgTimeout: 60_000 })

void producer.start().then(() =>
  serve({
    async createTopics(topics) {
      await using admin = new Admin({ namesrvAddr })
      await admin.start()
      for (const topic of topics) await admin.topics.create(topic, { readQueueNums: QUEUES, writeQueueNums: QUEUES })
    },
    send: messages =>
      Promise.all(
        messages.map(({ topic, key, body }) =>
          producer.send({ topic, body, keys: key, tags: 'paid', properties: PROPERTIES })
        )
      ),
    async consume(topics, from, onBody) {
      const consumeFromWhere = from === 'first' ? 'CONSUME_FROM_FIRST_OFFSET' : 'CONSUME_FROM_TIMESTAMP'
      const consumer = new PushConsumer({
        namesrvAddr,
        consumerGroup: `cold_${process.pid}`,
        consumeFromWhere,
        consumeTimestamp: from === 'first' ? undefined : new Date()
      })
      for (const topic of topics) consumer.subscribe(topic, '*', ({ body }) => void onBody(body))
      await consumer.start()
    }
  })
)

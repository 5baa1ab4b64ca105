/** The clients of `@platformatic/kafka`. Arguments: PACKAGE_DIRECTORY BROKER. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { QUEUES, serve } from './workload.js'

interface Stream {
  on(event: 'data', listener: (message: { value: Buffer }) => void): void
}

/** What is used of the package. */
interface Kafka {
  Admin: new (options: object) => { createTopics(options: object): Promise<unknown>; close(): Promise<void> }
  Producer: new (options: object) => { send(options: object): Promise<object> }
  Consumer: new (options: object) => { consume(options: object): Promise<Stream> }
}

const [packageDirectory = '', broker = ''] = process.argv.slice(2)
const kafka = createRequire(join(packageDirectory, 'package.json'))('@platformatic/kafka') as Kafka
/** A new broker listens before it can serve, and a new topic has no leader at first. */
const client = { clientId: 'cold', bootstrapBrokers: [broker], retries: 120, retryDelay: 500 }
const headers = { tag: 'paid', tenant: 'tenant-7', region: 'eu-west', version: '3' }
const text = (value?: string) => (value === undefined ? undefined : Buffer.from(value))
const producer = new kafka.Producer({ ...client, serializers: { key: text, headerKey: text, headerValue: text } })

void serve({
  async createTopics(topics) {
    const admin = new kafka.Admin(client)
    await admin.createTopics({ topics, partitions: QUEUES, replicas: 1 })
    await admin.close()
  },
  send: messages =>
    producer.send({ messages: messages.map(({ topic, key, body }) => ({ topic, key, value: body, headers })) }),
  async consume(topics, from, onBody) {
    // With its default of 50 MiB a fetch, it reads a large backlog several times more slowly.
    const consumer = new kafka.Consumer({ ...client, groupId: `cold_${process.pid}`, maxBytes: 1024 * 1024 })
    const stream = await consumer.consume({ topics, mode: from === 'first' ? 'earliest' : 'latest', autocommit: 1_000 })
    stream.on('data', ({ value }) => onBody(value))
  }
})

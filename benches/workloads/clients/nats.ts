import { createRequire } from 'node:module'
import type { Driver } from './driver.js'

/** What is used of the package `nats`. */
interface Nats {
  connect(options: { servers: string }): Promise<{
    jetstreamManager(): Promise<{
      streams: { add(config: object): Promise<unknown> }
      consumers: { add(stream: string, config: object): Promise<unknown> }
    }>
    close(): Promise<void>
    jetstream(options: { timeout: number }): {
      publish(subject: string, body: Uint8Array): Promise<unknown>
      consumers: { get(stream: string, name: string): Promise<Consumer> }
    }
  }>
}

interface Consumer {
  consume(options: {
    max_messages: number
    callback(message: { data: Uint8Array; ack(): void }): void
  }): Promise<{ close(): Promise<unknown> }>
}

/**
 * JetStream with file storage. The topics of a workload are subjects of one stream, as NATS recommends. Each group has
 * a connection of its own, as with the other systems, because groups stand for different applications.
 */
export async function natsDriver(servers: string, packageDirectory: string): Promise<Driver> {
  const nats = createRequire(__filename)(packageDirectory) as Nats
  const connection = await nats.connect({ servers })
  const manager = await connection.jetstreamManager()
  const stream = connection.jetstream({ timeout: 30_000 })
  return {
    async createTopics(topics) {
      await manager.streams.add({ name: topics[0], subjects: topics, storage: 'file' })
    },
    send: (topic, body) => stream.publish(topic, body),
    async consume(group, [name = ''], onMessage) {
      await manager.consumers.add(name, { durable_name: group, ack_policy: 'explicit', max_ack_pending: 20_000 })
      const own = await nats.connect({ servers })
      const consumer = await own.jetstream({ timeout: 30_000 }).consumers.get(name, group)
      const messages = await consumer.consume({
        max_messages: 1_000,
        callback(message) {
          onMessage(message.data)
          message.ack()
        }
      })
      return async () => {
        await messages.close()
        await own.close()
      }
    }
  }
}

import { EventEmitter, on } from 'node:events'
import { createRequire } from 'node:module'
import { startNats } from '../workloads/systems.js'
import type { Contender } from './contender.js'

/** What is used of the package `nats`. */
interface Nats {
  connect(options: { servers: string; reconnect: boolean }): Promise<{
    jetstreamManager(): Promise<{ streams: { add(config: object): Promise<unknown> } }>
    jetstream(options: { timeout: number }): {
      publish(subject: string, body: Uint8Array): Promise<unknown>
      consumers: {
        get(
          stream: string,
          options: { filterSubjects: string }
        ): Promise<{ consume(options: { callback(message: { data: Uint8Array }): void }): Promise<{ stop(): void }> }>
      }
    }
    close(): Promise<void>
  }>
}

/** JetStream on files, with one subject for each name. A reader is an ordered consumer, which also leaves nothing behind. */
export async function startJetStream(): Promise<Contender> {
  const server = await startNats()
  const nats = createRequire(__filename)(server.client) as Nats
  const connect = () => nats.connect({ servers: server.address, reconnect: false })
  let connection = await connect()
  let client = connection.jetstream({ timeout: 30_000 })
  const { streams } = await connection.jetstreamManager()
  await streams.add({ name: 'Sessions', subjects: ['s.*'], storage: 'file', max_consumers: 1_000_000 })
  await streams.add({ name: 'Ordinary', subjects: ['ordinary'], storage: 'file' })
  return {
    get pid() {
      return server.pids[0]!
    },
    send: (name, body) => client.publish(name === undefined ? 'ordinary' : `s.${name}`, body),
    async *read(name, signal) {
      // The client's own iterator does not always end when it is stopped.
      const arrivals = new EventEmitter()
      const bodies = on(arrivals, 'body', { signal })
      const consumer = await client.consumers.get('Sessions', { filterSubjects: `s.${name}` })
      const consuming = await consumer.consume({ callback: ({ data }) => arrivals.emit('body', data) })
      try {
        for await (const [body] of bodies) yield body as Uint8Array
      } catch (error) {
        if (!signal.aborted) throw error
      } finally {
        consuming.stop()
      }
    },
    kill: () => server.kill(),
    async restart() {
      await connection.close()
      await server.restart()
      connection = await connect()
      client = connection.jetstream({ timeout: 30_000 })
    },
    async [Symbol.asyncDispose]() {
      await connection.close()
      await server[Symbol.asyncDispose]()
    }
  }
}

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
        ): Promise<{ consume(): Promise<AsyncIterable<{ data: Uint8Array }> & { stop(): void }> }>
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
  await streams.add({ name: 'Sessions', subjects: ['s.*'], storage: 'file' })
  await streams.add({ name: 'Ordinary', subjects: ['ordinary'], storage: 'file' })
  return {
    get pid() {
      return server.pids[0]!
    },
    send: (name, body) => client.publish(name === undefined ? 'ordinary' : `s.${name}`, body),
    async *read(name, signal) {
      const messages = await (await client.consumers.get('Sessions', { filterSubjects: `s.${name}` })).consume()
      signal.addEventListener('abort', () => messages.stop())
      for await (const { data } of messages) yield data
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

/** A durable consumer of `@nats-io/jetstream`. Arguments: PACKAGE_DIRECTORY SERVER. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { awaitEach, serveConsumer } from './meter.js'
import type { Way } from './ways.js'

/** What is used of the packages. */
interface NatsMessage {
  readonly seq: number
  readonly subject: string
  readonly data: Uint8Array
  readonly headers: { get(name: string): string }
  json(): { id: string }
  ack(): void
}

interface Consumer {
  consume(options: object): Promise<AsyncIterable<NatsMessage>>
}

interface JetStream {
  jetstreamManager(
    connection: object
  ): Promise<{ consumers: { add(stream: string, config: object): Promise<unknown> } }>
  jetstream(connection: object): { consumers: { get(stream: string, name: string): Promise<Consumer> } }
}

/** Like an offset, an acknowledgement covers all earlier messages. One for each message would be NATS's POP. */
const ACKNOWLEDGE_EVERY = 500

const [packageDirectory = '', servers] = process.argv.slice(2)
const requirePackage = createRequire(join(packageDirectory, 'package.json'))
const { connect } = requirePackage('@nats-io/transport-node') as { connect(options: object): Promise<object> }
const { jetstream, jetstreamManager } = requirePackage('@nats-io/jetstream') as JetStream

const READS: Partial<Record<Way, (message: NatsMessage) => unknown>> = {
  fields: ({ seq, subject, headers }) => seq && subject && headers.get('key') && headers.get('tenant'),
  json: message => message.json().id,
  awaited: message => message.json().id
}

void serveConsumer(async ({ way, topic, group }, meter) => {
  const connection = await connect({ servers, noAsyncTraces: true })
  const { consumers } = await jetstreamManager(connection)
  await consumers.add(topic, { durable_name: group, ack_policy: 'all', max_ack_pending: 20_000 })
  const consumer = await jetstream(connection).consumers.get(topic, group)
  const read = READS[way] ?? (({ data }) => data.length)
  let received = 0
  function handle(message: NatsMessage): void {
    meter.count(read(message))
    if (++received % ACKNOWLEDGE_EVERY === 0) message.ack()
  }
  const options = { max_messages: 2_000 }
  if (way === 'awaited') return awaitEach(await consumer.consume(options), handle)
  if (way !== 'loop') return void (await consumer.consume({ ...options, callback: handle }))
  for await (const message of await consumer.consume(options)) handle(message)
})

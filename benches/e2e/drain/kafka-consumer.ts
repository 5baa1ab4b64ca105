/** The consumer of `@platformatic/kafka`, which commits once a second. Arguments: PACKAGE_DIRECTORY BROKER. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { awaitEach, serveConsumer } from './meter.js'
import type { Way } from './ways.js'

/** What is used of the package. */
interface KafkaMessage {
  readonly offset: bigint
  readonly key: string
  readonly value: Buffer
  readonly headers: Map<string, string>
}

interface Stream extends AsyncIterable<KafkaMessage> {
  on(event: 'data', listener: (message: KafkaMessage) => void): void
}

interface Kafka {
  Consumer: new (options: object) => { consume(options: object): Promise<Stream> }
}

const [packageDirectory = '', broker = ''] = process.argv.slice(2)
const { Consumer } = createRequire(join(packageDirectory, 'package.json'))('@platformatic/kafka') as Kafka

const text = (bytes?: Buffer) => bytes?.toString()
const TEXTS = { key: text, headerKey: text, headerValue: text }

const readJson = ({ value }: KafkaMessage) => (JSON.parse(value.toString()) as { id: string }).id

const READS: Partial<Record<Way, (message: KafkaMessage) => unknown>> = {
  fields: ({ offset, key, headers }) => offset >= 0n && key && headers.get('tag') && headers.get('tenant'),
  json: readJson,
  awaited: readJson
}

void serveConsumer(async ({ way, topic, group }, meter) => {
  const consumer = new Consumer({
    clientId: 'drain',
    groupId: group,
    bootstrapBrokers: [broker],
    // The first group waits for the topic of the offsets.
    retries: 120,
    retryDelay: 500,
    // With its default of 50 MiB a fetch, it reads a large backlog several times more slowly.
    maxBytes: 1024 * 1024,
    // Only the row that reads the texts pays for them.
    deserializers: way === 'fields' ? TEXTS : {}
  })
  const stream = await consumer.consume({ topics: [topic], mode: 'earliest', autocommit: 1_000 })
  const read = READS[way] ?? (({ value }) => value.length)
  const handle = (message: KafkaMessage) => meter.count(read(message))
  if (way === 'awaited') return awaitEach(stream, handle)
  if (way !== 'loop') return stream.on('data', handle)
  for await (const message of stream) handle(message)
})

/**
 * `node-rdkafka` as a load, with the requests "prepare", "saturate", "follow" and "followed" of load-client.ts.
 * Arguments: PACKAGE_DIRECTORY BROKERS [CA_FILE USER PASSWORD].
 */
import { type EventEmitter, once } from 'node:events'
import { createRequire } from 'node:module'
import type { FollowRequest } from '../load.js'
import { type RowRequest, bodiesOf, keyOf, tagOf, tenantOf } from '../real/messages.js'
import { type Sender, saturate } from '../real/saturate.js'
import { serveRequests } from '../serve-requests.js'

type Client = EventEmitter & { connect(): void }

/** What is used of the package. */
interface Kafka {
  Producer: new (config: object) => Client & {
    setPollInterval(ms: number): void
    produce(topic: string, partition: null, value: Buffer, key: string, at: null, report: Report, headers: object): void
  }
  KafkaConsumer: new (
    config: object,
    topicConfig: object
  ) => Client & {
    subscribe(topics: string[]): void
    setDefaultConsumeTimeout(ms: number): void
    consume(count: number, done: (error: Error | null, messages: { value: Buffer }[]) => void): void
  }
}

type Report = (error: Error | null) => void

type Request =
  | ({ readonly op: 'prepare' } & RowRequest)
  | { readonly op: 'saturate'; readonly seconds: number }
  | ({ readonly op: 'follow' } & FollowRequest)
  | { readonly op: 'followed' }

const [packageDirectory = '', brokers, caFile, username, password] = process.argv.slice(2)
const { Producer, KafkaConsumer } = createRequire(__filename)(packageDirectory) as Kafka
const security = {
  'security.protocol': 'sasl_ssl',
  'ssl.ca.location': caFile,
  'sasl.mechanisms': 'PLAIN',
  'sasl.username': username,
  'sasl.password': password
}
const connection = { 'bootstrap.servers': brokers, ...(caFile === undefined ? {} : security) }
/** This process is paused while other systems are measured. */
const SURVIVES_PAUSES = { 'session.timeout.ms': 1_800_000, 'max.poll.interval.ms': 1_800_000 }
/** As librdkafka's introduction advises for throughput. With the default of 5 ms, its batches have only a few messages. */
const TUNED_PRODUCER = { 'linger.ms': 100, 'socket.nagle.disable': true, 'enable.idempotence': true }
/** With the default of a second, a consumer whose queue was full would rest that long. */
const TUNED_CONSUMER = { 'fetch.queue.backoff.ms': 10 }

async function connect(client: Client): Promise<void> {
  client.connect()
  await once(client, 'ready')
}

/** Its batches have up to 1 MB by default. */
async function startSender(request: RowRequest): Promise<Sender> {
  const producer = new Producer({ ...connection, ...(request.row.librdkafka ?? TUNED_PRODUCER), dr_cb: true })
  producer.on('delivery-report', (error: Error | null, { opaque }: { opaque: Report }) => opaque(error))
  await connect(producer)
  producer.setPollInterval(1)
  const bodyOf = bodiesOf(request)
  let next = 0
  const send = () =>
    new Promise<object>((resolve, reject) => {
      const n = next++
      const headers = [{ tag: tagOf(n) }, { tenant: tenantOf(n) }, { region: 'eu-west' }, { version: '3' }]
      const report: Report = error => (error ? reject(error) : resolve(producer))
      producer.produce(request.topic, null, bodyOf(n), keyOf(n), null, report, headers)
    })
  await send()
  return { callsInFlight: request.inFlight, messagesPerCall: 1, send }
}

let sender: Sender | undefined
let followed = 0

/** A failure ends the program, because the driver would otherwise wait for its messages. */
async function follow({ topic, group, parses }: FollowRequest): Promise<void> {
  const config = { ...connection, ...SURVIVES_PAUSES, ...TUNED_CONSUMER, 'group.id': group }
  const consumer = new KafkaConsumer(config, { 'auto.offset.reset': 'earliest' })
  await connect(consumer)
  consumer.subscribe([topic])
  consumer.setDefaultConsumeTimeout(10)
  const read = (): void =>
    consumer.consume(1_024, (error, messages) => {
      if (error) throw error
      if (parses) for (const { value } of messages) JSON.parse(value.toString())
      followed += messages.length
      read()
    })
  read()
}

async function perform(request: Request): Promise<unknown> {
  switch (request.op) {
    case 'prepare':
      sender = await startSender(request)
      return null
    case 'saturate':
      return saturate(sender!, request.seconds)
    case 'follow':
      return follow(request)
    case 'followed':
      return followed
  }
}

void serveRequests(perform).then(() => process.exit(0))

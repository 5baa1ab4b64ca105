/**
 * `@platformatic/kafka` as a load, with the requests "prepare" and "saturate" of load-client.ts. Arguments: PACKAGE_DIRECTORY BROKER.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { type RowRequest, bodiesOf, customerOf, keyOf, tagOf, tenantOf } from './messages.js'
import type { Row } from './rows.js'
import type { Sender } from './saturate.js'
import { serveSender } from './serve-sender.js'

/** What is used of the package. */
interface Kafka {
  Admin: new (options: object) => {
    listTopics(): Promise<string[]>
    createTopics(options: object): Promise<unknown>
    close(): Promise<void>
  }
  Producer: new (options: object) => { send(options: object): Promise<object> }
}

const ALL_REPLICAS = -1
const COMPRESSION = { ZLIB: 'gzip', LZ4: 'lz4' }

const [packageDirectory = '', broker = ''] = process.argv.slice(2)
// By name, because the package has only `exports`, which a path does not resolve.
const { Admin, Producer } = createRequire(join(packageDirectory, 'package.json'))('@platformatic/kafka') as Kafka
/** A new broker listens before it can serve, and a new topic has no leader at first. */
const client = { clientId: 'real', bootstrapBrokers: [broker], retries: 120, retryDelay: 500 }

const text = (value?: string) => (value === undefined ? undefined : Buffer.from(value))
const headersOf = (n: number) => ({ tag: tagOf(n), tenant: tenantOf(n), region: 'eu-west', version: '3' })

function shapesOf(request: RowRequest): Partial<Record<Row['shape'], (n: number) => object>> {
  const { topic } = request
  const bodyOf = bodiesOf(request)
  const event = (n: number) => ({ topic, value: bodyOf(n), key: keyOf(n), headers: headersOf(n) })
  return {
    bare: n => ({ topic, value: bodyOf(n) }),
    event,
    spread: n => ({ ...event(n), metadata: 1 }),
    ordered: n => ({ topic, value: bodyOf(n), key: customerOf(n), headers: headersOf(n) })
  }
}

async function ensureTopic(topic: string): Promise<void> {
  const admin = new Admin(client)
  if (!(await admin.listTopics()).includes(topic)) {
    await admin.createTopics({ topics: [topic], partitions: 4, replicas: 1 })
  }
  await admin.close()
}

async function startSender(request: RowRequest): Promise<Sender> {
  const { shape, compressType, kafkaCall = 1 } = request.row
  await ensureTopic(request.topic)
  const producer = new Producer({ ...client, serializers: { key: text, headerKey: text, headerValue: text } })
  const message = shapesOf(request)[shape]!
  const compression = compressType === undefined ? 'none' : COMPRESSION[compressType]
  let next = 0
  const send = () => {
    const messages = []
    for (let i = 0; i < kafkaCall; i++) messages.push(message(next++))
    return producer.send({ messages, acks: ALL_REPLICAS, compression })
  }
  await send()
  return { callsInFlight: request.inFlight / kafkaCall, messagesPerCall: kafkaCall, send }
}

void serveSender(startSender)

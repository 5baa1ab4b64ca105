/**
 * `@nats-io/jetstream` as a load, with the requests "prepare" and "saturate" of load-client.ts. Arguments:
 * PACKAGE_DIRECTORY SERVER.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { type RowRequest, bodiesOf, keyOf, propertiesOf, tagOf } from '../real/messages.js'
import type { Sender } from '../real/saturate.js'
import { serveSender } from '../real/serve-sender.js'

interface Headers {
  set(name: string, value: string): void
}

/** What is used of the packages. */
interface Transport {
  connect(options: object): Promise<object>
  headers(): Headers
}

interface JetStream {
  jetstreamManager(connection: object): Promise<{ streams: { add(config: object): Promise<unknown> } }>
  startFastIngest(
    connection: object,
    subject: string,
    body: Buffer,
    options: object
  ): Promise<{
    add(subject: string, body: Buffer, options: object): Promise<unknown>
    end(): Promise<{ count: number }>
  }>
}

const [packageDirectory = '', servers] = process.argv.slice(2)
const requirePackage = createRequire(join(packageDirectory, 'package.json'))
const { connect, headers } = requirePackage('@nats-io/transport-node') as Transport
// The package exports fast ingest only here.
const { jetstreamManager, startFastIngest } = requirePackage('@nats-io/jetstream/internal') as JetStream

/** The tag is in the subject, which is what consumers of NATS filter by. */
function headersOf(n: number): Headers {
  const all = headers()
  all.set('key', keyOf(n))
  for (const [name, value] of Object.entries(propertiesOf(n))) all.set(name, value)
  return all
}

/** A batch counts once the server has acknowledged its end. A gap would fail it. */
async function startSender(request: RowRequest): Promise<Sender> {
  const { topic, row } = request
  const { natsBatch = 1 } = row
  const connection = await connect({ servers, noAsyncTraces: true })
  const { streams } = await jetstreamManager(connection)
  await streams.add({ name: topic, subjects: [`${topic}.*`], storage: 'file', allow_batched: true })
  const bodyOf = bodiesOf(request)
  const subjectOf = (n: number) => `${topic}.${tagOf(n)}`
  let next = 0
  async function send(): Promise<object> {
    const first = next
    next += natsBatch
    const options = { allowGaps: false, ackInterval: natsBatch, headers: headersOf(first) }
    const batch = await startFastIngest(connection, subjectOf(first), bodyOf(first), options)
    for (let n = first + 1; n < first + natsBatch; n++) {
      await batch.add(subjectOf(n), bodyOf(n), { headers: headersOf(n) })
    }
    const ack = await batch.end()
    if (ack.count !== natsBatch) throw new Error(`NATS has stored ${ack.count} of ${natsBatch} messages`)
    return ack
  }
  return { callsInFlight: request.inFlight / natsBatch, messagesPerCall: natsBatch, send }
}

void serveSender(startSender)

/**
 * Apache's client for Node.js as a load, with the requests and answers of load-client.ts. It sends one message after another for each
 * sender, as it has neither callbacks nor batches. Arguments: PACKAGE_DIRECTORY PROXY TOPIC BODY_BYTES.
 */
import { randomBytes } from 'node:crypto'
import { createRequire } from 'node:module'
import { mainThreadSeconds } from './process-usage.js'
import { sendWaiting } from './waiting-senders.js'
import { serveRequests } from './serve-requests.js'

/** What is used of the package. */
interface Rival {
  readonly Producer: new (options: object) => {
    startup(): Promise<void>
    send(message: { topic: string; tag: string; body: Buffer }): Promise<unknown>
  }
}

/** Its own logger writes to a file in the home directory. */
const logger = { debug() {}, info() {}, warn() {}, error: (what: unknown) => console.error(String(what)) }

async function main(): Promise<void> {
  const [directory = '', endpoints = '', topic = '', bodyBytes = ''] = process.argv.slice(2)
  const { Producer } = createRequire(__filename)(directory) as Rival
  const producer = new Producer({ endpoints, topics: [topic], requestTimeout: 10_000, logger })
  await producer.startup()
  const message = { topic, tag: 'TagA', body: randomBytes(Number(bodyBytes)) }
  // A broker that is busy refuses messages. The client logs that.
  const send = () =>
    producer.send(message).then(
      () => true,
      () => false
    )
  await serveRequests(async ({ inFlight, seconds }: { inFlight: number; seconds: number }) => {
    const cpuBefore = mainThreadSeconds()
    const start = performance.now()
    const counted = await sendWaiting(inFlight, start + seconds * 1_000, send)
    const took = (performance.now() - start) / 1_000
    return { ...counted, seconds: took, mainThreadSeconds: mainThreadSeconds() - cpuBefore }
  })
  process.exit(0)
}

void main()

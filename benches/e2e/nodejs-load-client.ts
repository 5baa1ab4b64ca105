/**
 * Apache's client for Node.js as a load, with the requests and answers of load-client.ts. It sends one message after another for each
 * sender, as it has neither callbacks nor batches. Arguments: PACKAGE_DIRECTORY PROXY TOPIC BODY_BYTES.
 */
import { randomBytes } from 'node:crypto'
import { createRequire } from 'node:module'
import type { SendOutcome } from './load.js'
import { mainThreadSeconds } from './process-usage.js'
import { type RowRequest, bodiesOf, keyOf, propertiesOf, tagOf } from './real/messages.js'
import { type Sender, saturate } from './real/saturate.js'
import { sendWaiting } from './waiting-senders.js'
import { serveRequests } from './serve-requests.js'

/** What is used of the package. */
interface Rival {
  readonly Producer: new (options: object) => {
    startup(): Promise<void>
    send(message: { topic: string; tag: string; body: Buffer }): Promise<object>
  }
}

/** Its own logger writes to a file in the home directory. */
const logger = { debug() {}, info() {}, warn() {}, error: (what: unknown) => console.error(String(what)) }

type Request =
  | { readonly op: 'send'; readonly inFlight: number; readonly seconds: number }
  | ({ readonly op: 'prepare' } & RowRequest)
  | { readonly op: 'saturate'; readonly seconds: number }

const [directory = '', endpoints = '', topic = '', bodyBytes = ''] = process.argv.slice(2)
const { Producer } = createRequire(__filename)(directory) as Rival
const producer = new Producer({ endpoints, topics: [topic], requestTimeout: 10_000, logger })

async function sendBuffers(inFlight: number, seconds: number): Promise<SendOutcome> {
  const message = { topic, tag: 'TagA', body: randomBytes(Number(bodyBytes)) }
  // A broker that is busy refuses messages. The client logs that.
  const send = () =>
    producer.send(message).then(
      () => true,
      () => false
    )
  const cpuBefore = mainThreadSeconds()
  const start = performance.now()
  const counted = await sendWaiting(inFlight, start + seconds * 1_000, send)
  const took = (performance.now() - start) / 1_000
  return { ...counted, seconds: took, mainThreadSeconds: mainThreadSeconds() - cpuBefore }
}

function senderOf(request: RowRequest): Sender {
  const bodyOf = bodiesOf(request)
  const event = (n: number) => ({
    topic,
    body: bodyOf(n),
    tag: tagOf(n),
    keys: [keyOf(n)],
    properties: new Map(Object.entries(propertiesOf(n)))
  })
  let next = 0
  return { callsInFlight: request.inFlight, messagesPerCall: 1, send: () => producer.send(event(next++)) }
}

async function main(): Promise<void> {
  await producer.startup()
  let sender: Sender | undefined
  await serveRequests(async (request: Request) => {
    if (request.op === 'send') return sendBuffers(request.inFlight, request.seconds)
    if (request.op === 'saturate') return saturate(sender!, request.seconds)
    sender = senderOf(request)
    return null
  })
  process.exit(0)
}

void main()

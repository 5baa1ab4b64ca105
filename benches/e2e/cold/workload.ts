/** The topics of the scenario, and the work that its clients do on either system. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { serveRequests } from '../serve-requests.js'

export const QUEUES = 8
export const LIVE_TOPIC = 'Live'
/** The first three are named after their share of the messages. */
export const TOPICS = ['Thousandth', 'Hundredth', 'Tenth', ...Array.from({ length: 89 }, (_, n) => `Other${n}`)]

const BODY = randomBytes(1_024)
const LIVE_PAUSE_MS = 2
const FILL_CALLS = 4
const FILL_CALL_MESSAGES = 512

export interface Message {
  readonly topic: string
  readonly key: string
  readonly body: Buffer
}

export interface Client {
  createTopics(topics: readonly string[]): Promise<void>
  send(messages: readonly Message[]): Promise<unknown>
  /** Starts a new group. */
  consume(topics: readonly string[], from: 'first' | 'last', onBody: (body: Buffer) => void): Promise<void>
}

export type Request =
  | { readonly op: 'fill'; readonly messages: number }
  | { readonly op: 'drain'; readonly topics: string[]; readonly messages: number; readonly seconds: number }
  | { readonly op: 'startLive' }
  | { readonly op: 'takeLive' }

export interface Drained {
  readonly messages: number
  readonly bodyBytes: number
  /** From the first message on, so that the forming of a group does not count. */
  readonly seconds: number
}

/** The topics alternate message by message, without a pattern. */
export function topicOf(n: number): string {
  const lot = (Math.imul(n ^ (n >>> 11), 0x9e3779b1) >>> 8) % 1_000
  if (lot < 1) return TOPICS[0]!
  if (lot < 11) return TOPICS[1]!
  return TOPICS[lot < 111 ? 2 : 3 + (lot % 89)]!
}

const messageAt = (n: number): Message => ({ topic: topicOf(n), key: `order-${n}`, body: BODY })

async function fill(client: Client, messages: number): Promise<void> {
  await client.createTopics([...TOPICS, LIVE_TOPIC])
  let next = 0
  async function sendOn(): Promise<void> {
    while (next < messages) {
      const first = next
      next = Math.min(messages, first + FILL_CALL_MESSAGES)
      await client.send(Array.from({ length: next - first }, (_, index) => messageAt(first + index)))
    }
  }
  await Promise.all(Array.from({ length: FILL_CALLS }, sendOn))
}

async function drain(client: Client, topics: string[], stored: number, seconds: number): Promise<Drained> {
  let [messages, firstMs, lastMs] = [0, Infinity, 0]
  await client.consume(topics, 'first', () => {
    lastMs = performance.now()
    if (messages++ === 0) firstMs = lastMs
  })
  const isOver = (): boolean => messages >= stored || performance.now() > firstMs + seconds * 1_000
  while (!isOver()) await sleep(5)
  return { messages, bodyBytes: messages * BODY.length, seconds: (lastMs - firstMs) / 1_000 }
}

/** Sends one message after the other, and adds the time until each is received to `latencies`. */
async function startLive(client: Client, latencies: number[]): Promise<void> {
  await client.consume([LIVE_TOPIC], 'last', body => latencies.push(performance.now() - body.readDoubleLE()))
  async function sendForEver(): Promise<never> {
    for (let n = 0; ; n++) {
      const body = Buffer.from(BODY)
      body.writeDoubleLE(performance.now())
      await Promise.all([client.send([{ topic: LIVE_TOPIC, key: `live-${n}`, body }]), sleep(LIVE_PAUSE_MS)])
    }
  }
  // A failure ends the program.
  void sendForEver()
  while (latencies.length === 0) await sleep(5)
}

/** Does the driver's requests with a client. */
export function serve(client: Client): Promise<void> {
  const latencies: number[] = []
  return serveRequests<Request>(async request => {
    if (request.op === 'fill') return fill(client, request.messages)
    if (request.op === 'drain') return drain(client, request.topics, request.messages, request.seconds)
    return request.op === 'startLive' ? startLive(client, latencies) : latencies.splice(0)
  })
}

/** Sends over a link, and checks that each message is stored once, unaltered, and in the order of its key. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Admin } from '../../../ts/index.js'
import { startProducer } from '../../support/clients/clients.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import { storedIn } from '../../support/clients/stored.js'
import { type LinkFault, type Transfer, progresses, strike } from '../../support/link-faults.js'
import type { LinkShape } from '../../support/network-link.js'
import { type LinkedServer, startBehindLink } from '../../support/servers/linked-server.js'
import type { Connection } from '../../support/tcp-proxy.js'
import { until } from '../../support/until.js'
import type { TextMessage, Way } from './ways-to-send.js'

const TOPIC = 'Rows'
/** At 2 Mbit/s this takes twice the default timeout. */
const BYTES = 1_500_000
export const BODY_BYTES = 3_000

/** The tests mostly wait for their links. */
export const CONCURRENTLY = { concurrency: 12 }

export interface Conditions {
  readonly shape: LinkShape
  readonly bytes: number
  /** Resolves with whether it has acted before the end of the transfer. */
  disturb?(transfer: Transfer, server: LinkedServer): Promise<boolean>
}

export const SLOW: Conditions = { shape: { mbits: 2 }, bytes: BYTES }
export const DISTANT: Conditions = { shape: { mbits: 100, roundTripMs: 200 }, bytes: BYTES }
export const SLOWING_DOWN: Conditions = {
  shape: { mbits: 20, roundTripMs: 20 },
  bytes: 2 * BYTES,
  async disturb(transfer) {
    const isRunning = await progresses(transfer, 0.5)
    transfer.link.shape(SLOW.shape)
    return isRunning
  }
}

export function brokenTwice(fault: LinkFault): Conditions {
  return {
    shape: { mbits: 10, roundTripMs: 20 },
    bytes: BYTES,
    async disturb(transfer, { connections }) {
      const broken = await strike(transfer, fault, connections)
      await strike(transfer, fault, connections)
      return broken.length > 0
    }
  }
}

/** The first request is lost, so the client does not know yet what kind of broker it has. */
export function brokenAtFirst(breaks: 'reset' | 'silence', bytes = 20 * BODY_BYTES): Conditions {
  return {
    shape: { mbits: 100 },
    bytes,
    async disturb(_transfer, server) {
      const connection = await new Promise<Connection>(resolve => server.onBrokerConnection(resolve))
      connection.silence()
      if (breaks === 'reset') connection.client.once('data', () => connection.reset())
      return true
    }
  }
}

/** Each connection to the broker passes its first bytes after more than half of the default timeout. */
export const SLOW_HANDSHAKES: Conditions = {
  shape: { mbits: 100 },
  bytes: 20 * BODY_BYTES,
  async disturb(_transfer, server) {
    server.onBrokerConnection(connection => {
      connection.silence()
      void sleep(1_700).then(() => connection.deliverLate())
    })
    return true
  }
}

/** Each body begins with its index. Compression leaves about three quarters of `bytes`. */
function createMessages({ keys, bodies }: Way, bytes: number): TextMessage[] {
  const bodyBytes = bodies === 'huge' ? BYTES : BODY_BYTES
  return Array.from({ length: bytes / bodyBytes }, (_, at) => {
    const noise = randomBytes(bodyBytes).toString('base64').slice(0, bodyBytes)
    // The small bodies between the compressed ones could overtake them.
    const body = `${at} ${noise.repeat(bodies === 'compressible' && at % 2 === 0 ? 4 : 1)}`
    return { topic: TOPIC, body, ...(keys !== undefined && { orderingKey: `key-${at % keys}` }) }
  })
}

async function assertStored(admin: Admin, topic: string, sent: TextMessage[], failed: TextMessage[]): Promise<void> {
  const readAll = async (): Promise<string[]> => {
    const bodies = (await storedIn(admin, topic)).map(({ body }) => body.toString())
    const found = new Set(bodies)
    const missing = sent.filter(message => !found.has(message.body) && !failed.includes(message))
    assert.equal(missing.length, 0, `${missing.length} of ${sent.length} are missing`)
    return bodies
  }
  const bodies = await until('all messages are stored', readAll, { everyMs: 250 })
  assert.equal(bodies.length, new Set(bodies).size, 'messages are stored twice')
  const lastOfKey = new Map<string, number>()
  for (const body of bodies) {
    const at = Number.parseInt(body)
    assert.ok(sent[at]?.body === body, `message ${at} is altered`)
    const { orderingKey } = sent[at]
    if (orderingKey === undefined) continue
    const last = lastOfKey.get(orderingKey) ?? -1
    assert.ok(last < at, `message ${at} is stored behind ${last}`)
    lastOfKey.set(orderingKey, at)
  }
}

export async function sendOverLink(way: Way, { shape, bytes, disturb }: Conditions): Promise<void> {
  await using server = await startBehindLink(shape, way.server)
  await using admin = new Admin({ namesrvAddr: server.direct.nameServerAddress, mqClientApiTimeout: LONG_MS })
  await admin.start()
  const topic = way.producer?.namespace ? `${way.producer.namespace}%${TOPIC}` : TOPIC
  await admin.topics.create(topic, { readQueueNums: 4, writeQueueNums: 4 })
  await using producer = await startProducer(server, way.producer)
  const messages = createMessages(way, bytes)

  // One-way sends may end while their bytes are still on the link, so the transfer includes the check.
  const done = way.send(producer, messages, server).then(failed => assertStored(admin, topic, messages, failed ?? []))
  const [wasDisturbed] = await Promise.all([disturb?.({ link: server.link, bytes, done }, server), done])
  assert.notEqual(wasDisturbed, false, 'the sends ended before the link was disturbed')
  assert.ok(server.link.up.carriedBytes > bytes / 4, 'the messages did not cross the link')
}

/** `wireCompression`, judged by the bytes that cross a link. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { describe, it } from 'node:test'
import { type ProducerOptions, type Server, encodeFrame, startServer } from '../../../ts/index.js'
import { allow } from '../../support/background-errors.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { RECEIVERS } from '../../support/clients/receivers.js'
import { StaleClient } from '../../support/clients/stale-client.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { type LinkedServer, startBehindLink } from '../../support/servers/linked-server.js'
import { portOf } from '../../support/servers/peer-nodes.js'
import { TcpProxy } from '../../support/tcp-proxy.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

const TOPIC = 'Orders'
const ON = { wireCompression: true }
/** They are too small to be compressed one by one. */
const BODIES = numbered('order ', 1_000).map(name => `${name};`.repeat(200))
const BODY_BYTES = BODIES.join('').length
const MARK = Buffer.from('\x80LZ4', 'latin1')

async function sendBodies(server: Pick<Server, 'nameServerAddress'>, options: Partial<ProducerOptions>): Promise<void> {
  await using producer = await startProducer(server, options)
  await producer.sendBatch(BODIES.map(body => ({ topic: TOPIC, body })))
}

/** Sends and receives all bodies. Returns the share of their size that has crossed the link, upwards and downwards. */
async function roundTrip(server: LinkedServer, options: Partial<ProducerOptions>): Promise<[number, number]> {
  await sendBodies(server, options)
  await using consumer = await TestConsumer.start(server, { topic: TOPIC, ...options })
  await consumer.untilReceived(BODIES.length)
  assert.deepEqual(consumer.bodies, BODIES)
  return [server.link.up.carriedBytes / BODY_BYTES, server.link.down.carriedBytes / BODY_BYTES]
}

describe('sends and pulls take a fraction of their size', () => {
  const tls = { cert: tlsFixture('server.pem'), key: tlsFixture('server.key') }
  const ways = {
    'over plain TCP': [{}, {}],
    'over TLS': [{ tls }, { tls: { ca: tlsFixture('ca.pem') } }],
    'through a tunnel': [{ allowTunnels: true }, { tunnel: true }]
  } as const
  for (const [name, [ofServer, ofClient]] of Object.entries(ways)) {
    it(name, async () => {
      await using server = await startBehindLink({}, { ...ofServer, config: ON })
      for (const share of await roundTrip(server, { ...ofClient, ...ON })) assert.ok(share < 0.3, `${share}`)
    })
  }
})

describe('frames stay plain', () => {
  for (const [name, config, options] of [
    ['without the setting', {}, ON],
    ['without the option', ON, {}]
  ] as const) {
    it(name, async () => {
      await using server = await startBehindLink({}, { config })
      for (const share of await roundTrip(server, options)) assert.ok(share > 1, `${share}`)
    })
  }
})

it('logs a warning for a broker that does not compress', async () => {
  for (const wireCompression of [false, true]) {
    await using server = await startServer({ config: { wireCompression } })
    const warnings: string[] = []
    const logger = { debug() {}, info() {}, error() {}, warn: (_: object, text: string) => warnings.push(text) }
    await sendBodies(server, { ...ON, logger })
    const about = warnings.filter(text => text.includes(`${server.brokerAddress} is not compressed`))
    assert.equal(about.length, wireCompression ? 0 : 1)
  }
})

describe('a backlog is compressed for', () => {
  for (const kind of ['pop', 'litePull', 'simple', 'follow', 'adminRead'] as const) {
    it(kind, async () => {
      using directory = new TemporaryDirectory()
      await using server = await startBehindLink({}, { config: ON })
      await sendBodies(server.direct, {})
      const received = new Set<string>()
      const stop = await RECEIVERS[kind]({
        topic: TOPIC,
        client: { namesrvAddr: server.nameServerAddress, instanceName: kind, onError: allow(), ...ON },
        directory: directory.path,
        onMessage: ({ msgId }) => received.add(msgId)
      })
      await until('all messages arrive', () => received.size === BODIES.length).finally(stop)
      assert.ok(server.link.down.carriedBytes < BODY_BYTES / 2, `${server.link.down.carriedBytes} bytes`)
    })
  }
})

/** A master whose log and forwarded requests reach a slave over one link. */
async function replicate(ofMaster: object, ofSlave: object, work: (slave: Server) => Promise<void>): Promise<number> {
  using toLog = await new TcpProxy().listen()
  using toBroker = await new TcpProxy().listen()
  toBroker.link = toLog.link
  toLog.target = await freePort()
  const ports = { haListenPort: toLog.target, haAdvertisedPort: toLog.port, advertisedPort: toBroker.port }
  await using master = await startServer({
    config: {
      brokerName: 'a',
      brokerRole: 'SYNC_MASTER',
      listenPort: (toBroker.target = await freePort()),
      ...ports,
      ...ofMaster
    }
  })
  await using slave = await startServer({
    nameServers: [master.nameServerAddress],
    config: { brokerName: 'a', brokerRole: 'SLAVE', brokerId: 1, ...ofSlave }
  })
  await work(slave)
  return Math.max(toLog.link.up.carriedBytes, toLog.link.down.carriedBytes) / BODY_BYTES
}

/** A success means that the slave has confirmed its copy. */
async function sendThroughSlave(slave: Server): Promise<void> {
  using client = new StaleClient(slave.brokerAddress)
  await until('the slave forwards and copies', async () => (await client.send(TOPIC, 'first')).code === 0)
  const responses = await Promise.all(BODIES.map(body => client.send(TOPIC, body)))
  assert.deepEqual(new Set(responses.map(({ code }) => code)), new Set([0]))
}

describe('replicas', () => {
  it('compress the log and the requests that they forward', async () => {
    const share = await replicate(ON, ON, sendThroughSlave)
    assert.ok(share < 0.3, `${share}`)
  })

  it('stay plain unless both have the setting', async () => {
    assert.ok((await replicate(ON, {}, sendThroughSlave)) > 1)
    assert.ok((await replicate({}, ON, sendThroughSlave)) > 1)
  })
})

const head = (stored: number, plain: number): Buffer => Buffer.from(new Uint32Array([stored, plain]).buffer).swap32()

describe('the broker closes a connection, and serves the others', () => {
  const asking = encodeFrame({
    serializeType: 'JSON',
    code: 0,
    language: 0,
    version: 0,
    body: Buffer.alloc(0),
    flag: 1,
    opaque: -1,
    extFields: { dialedHost: '', compression: 'lz4' }
  })
  const inputs = {
    'that compresses without having asked': [MARK, head(1, 1), Buffer.from('a')],
    'whose block is above the limit': [asking, MARK, head(16, 2 ** 30)],
    'whose block is no LZ4': [asking, MARK, head(2, 100), Buffer.from([0xff, 0xff])],
    'whose inflated frame is above the limit': [asking, MARK, head(4, 4), Buffer.from([0x7f, 0, 0, 0])]
  }
  for (const [name, parts] of Object.entries(inputs)) {
    it(name, async () => {
      await using server = await startServer({ config: ON })
      const socket = connect(portOf(server.brokerAddress), '127.0.0.1').resume()
      socket.write(Buffer.concat(parts))
      await once(socket, 'close')
      await sendBodies(server, ON)
    })
  }
})

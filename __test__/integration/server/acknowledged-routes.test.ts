/** What an acknowledgement implies about routes is true when it arrives, also with a name server that is far away. */
import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { Admin, NameServer, SimpleConsumer, startCluster, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { type Connection, TcpProxy } from '../../support/tcp-proxy.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

/** The latency of the link, so that a registration is slower than a client's lookup. No test waits for this time. */
const DISTANCE_MS = 50

/** The way from a broker to a name server, which clients reach directly. */
class LongWay extends TcpProxy {
  hangs = false

  constructor(readonly nameServer: NameServer) {
    super()
    this.target = Number(nameServer.address.split(':')[1])
  }

  protected override intercept({ up }: Connection): void {
    up.onBytes = bytes => {
      if (!this.hangs) setTimeout(() => up.pass(bytes), DISTANCE_MS)
    }
  }
}

async function distantNameServer(): Promise<LongWay> {
  return new LongWay(await NameServer.start({ port: 0 })).listen()
}

async function setUp(t: TestContext) {
  const [used, other] = [await distantNameServer(), await distantNameServer()]
  const broker = await startServer({ nameServers: [used.address, other.address], grpcPort: 0 })
  const server = { nameServerAddress: used.nameServer.address }
  const producer = await startProducer(server, { retryTimesWhenSendFailed: 0 })
  const admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  t.after(async () => {
    for (const each of [admin, producer, used.nameServer, other.nameServer, broker]) await each.shutdown()
    for (const way of [used, other]) way[Symbol.dispose]()
  })
  const assertRouted = async (topic: string) => assert.equal((await admin.topics.route(topic)).queueDatas.length, 1)
  return { server, broker, producer, admin, other, assertRouted }
}

describe('a new topic has its route', () => {
  it('when any of its first sends is acknowledged', async t => {
    const { producer, assertRouted } = await setUp(t)
    const sends = {
      Single: (topic: string) => producer.send({ topic, body: 'x' }),
      List: (topic: string) => producer.send([1, 2].map(() => ({ topic, body: 'x' }))),
      Delayed: (topic: string) => producer.send({ topic, body: 'x', delayTimeLevel: 5 })
    }
    for (const [topic, send] of Object.entries(sends)) {
      await Promise.all([1, 2, 3].map(() => send(topic).then(() => assertRouted(topic))))
    }
  })

  it('when each of several equal creations is acknowledged', async t => {
    const { admin, assertRouted } = await setUp(t)
    await Promise.all([1, 2, 3].map(() => admin.topics.create('Shared').then(() => assertRouted('Shared'))))
  })

  it("when a group's first member has started", async t => {
    const { server, admin, assertRouted } = await setUp(t)
    await admin.topics.create('Orders')
    await using _ = await TestConsumer.start(server, { topic: 'Orders', consumerGroup: 'g' })
    await assertRouted('%RETRY%g')
  })

  it("when a group's first gRPC heartbeat is acknowledged", async t => {
    const { broker, assertRouted } = await setUp(t)
    using client = new GrpcClient(broker.grpcAddress!)
    assert.equal(await client.code('Heartbeat', { group: { name: 'g' }, clientType: 'SIMPLE_CONSUMER' }), 'OK')
    await assertRouted('%RETRY%g')
  })

  it('when the first POP retry arrives, and when the first dead letter is acknowledged', async t => {
    const { server, producer, admin, assertRouted } = await setUp(t)
    await admin.groups.create('g', { retryMaxTimes: 1 })
    await producer.send({ topic: 'Jobs', body: 'x' })
    await using worker = new SimpleConsumer({ namesrvAddr: server.nameServerAddress, consumerGroup: 'g' })
    worker.subscribe('Jobs', '*')
    await worker.start()
    const next = () => until('a job arrives', async () => (await worker.receive())[0])
    await worker.nack(await next(), { delayMs: 0 })
    const retry = await next()
    await assertRouted('%RETRY%g_Jobs')
    await worker.nack(retry)
    await assertRouted('%DLQ%g')
  })

  it('while another name server hangs, which fails no send', async t => {
    const { producer, other, assertRouted } = await setUp(t)
    other.hangs = true
    for (const topic of ['A', 'B', 'C', 'D']) {
      assert.equal((await producer.send({ topic, body: 'x' })).sendStatus, 'SEND_OK')
      await assertRouted(topic)
    }
  })
})

it('a broker that stops acknowledges the send that waits for a route', async t => {
  const { broker, producer, other, assertRouted } = await setUp(t)
  other.hangs = true
  const sent = producer.send({ topic: 'Last', body: 'x' })
  await until('one name server has it', () => assertRouted('Last').then(() => true))
  const [{ sendStatus }] = await Promise.all([sent, broker.shutdown()])
  assert.equal(sendStatus, 'SEND_OK')
})

it('every name server lists the new master when a hand-over is acknowledged', async () => {
  await using cluster = await startCluster()
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await admin.start()
  const { master } = await admin.replicas.handOver(cluster.brokerNames[0]!)
  for (const view of (await admin.nameServers.brokers()).values()) {
    assert.equal('length' in view && view[0]!.brokerAddrs.get(0), master!.address)
  }
})

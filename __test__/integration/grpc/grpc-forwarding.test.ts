/** One gRPC port serves the queues of every broker, wherever its master is. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { Admin, type Server, startCluster, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { type Decoded, GrpcClient, message } from '../../support/clients/grpc.js'
import { freePort } from '../../support/ports.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const handleOf = (received: Decoded): string => received.systemProperties.receiptHandle
const at = (topic: string, name: string) => ({ messageQueue: { topic: { name: topic }, broker: { name } } })
const WAITS = { longPollingTimeout: { seconds: 20 } }

describe('the gRPC port of one of two brokers', () => {
  let a: Server
  let b: Server
  let admin: Admin
  let client: GrpcClient

  /** Returns once the port knows both brokers of the topic. */
  async function create(topic: string): Promise<void> {
    await admin.topics.create(topic, { attributes: { 'message.type': 'MIXED' } })
    await until('both have it', async () => (await client.route(topic)).messageQueues.length === 16)
  }

  async function countsOf(topic: string): Promise<number[]> {
    const { queues } = await admin.topics.stats(topic)
    return ['a', 'b'].map(name =>
      queues.reduce((sum, each) => sum + (each.queue.brokerName === name ? each.maxOffset.toNumber() : 0), 0)
    )
  }

  before(async () => {
    const config = { recallMessageEnable: true, transactionCheckInterval: 200, transactionTimeOut: 200 }
    a = await startServer({ grpcPort: 0, config: { ...config, brokerName: 'a' } })
    b = await startServer({
      port: await freePort(),
      grpcPort: await freePort(),
      nameServers: [a.nameServerAddress],
      config: { ...config, brokerName: 'b' }
    })
    admin = new Admin({ namesrvAddr: a.nameServerAddress })
    await admin.start()
    client = new GrpcClient(a.grpcAddress!)
  })
  after(async () => {
    client[Symbol.dispose]()
    await Promise.all([admin.shutdown(), b.shutdown()])
    await a.shutdown()
  })

  it("names the client's access point for both, spreads sends, and takes one ack for both", async () => {
    await create('Spread')
    const { messageQueues } = await client.route('Spread', ['127.0.0.1:18081'])
    const brokers = messageQueues.map(({ broker }: Decoded) => `${broker.name} ${broker.endpoints.addresses[0].port}`)
    assert.deepEqual(new Set(brokers), new Set(['a 18081', 'b 18081']))
    for (const body of ['1', '2']) assert.equal((await client.send(message('Spread', body))).status.code, 'OK')
    assert.deepEqual(await countsOf('Spread'), [1, 1])

    const received = await Promise.all(['b', 'a'].map(name => client.receive('Spread', 'g', at('Spread', name))))
    assert.deepEqual(received.flatMap(({ bodies }) => bodies).sort(), ['1', '2'])
    const [ofB, ofA] = received.map(({ messages }) => handleOf(messages[0])) as [string, string]
    const changed = await client.call('ChangeInvisibleDuration', {
      topic: { name: 'Spread' },
      group: { name: 'g' },
      receiptHandle: ofB,
      invisibleDuration: { seconds: 60 }
    })
    const { entries } = await client.ack('Spread', 'g', changed.receiptHandle, 'nonsense', ofA)
    assert.deepEqual(
      entries.map(({ status }: Decoded) => status.code),
      ['OK', 'INVALID_RECEIPT_HANDLE', 'OK']
    )
    assert.equal((await client.receive('Spread', 'g', at('Spread', 'nobody'))).code, 'HA_NOT_AVAILABLE')
  })

  it('keeps a message group on one broker, whichever port a send comes to', async () => {
    await create('Ordered')
    using other = new GrpcClient(b.grpcAddress!)
    const groups = Array.from({ length: 12 }, (_, index) => `customer ${index}`)
    for (const messageGroup of groups) {
      const offsets = []
      for (const via of [client, other, client]) {
        offsets.push((await via.send(message('Ordered', 'x', { messageGroup }))).entries[0].offset ?? 0)
      }
      assert.deepEqual(offsets, [offsets[0], offsets[0] + 1, offsets[0] + 2], messageGroup)
    }
    assert.ok((await countsOf('Ordered')).every(count => count > 0))
    const mixed = await client.send(...groups.map(messageGroup => message('Ordered', 'x', { messageGroup })))
    assert.match(mixed.status.message, /on different brokers/)
  })

  it('follows a change of the queues with the first send after a pause, and keeps the groups of an ordered topic', async () => {
    await Promise.all([create('Grown'), admin.nameServers.updateConfig({ orderMessageEnable: 'true' })])
    await admin.topics.create('Fixed', { order: true, attributes: { 'message.type': 'FIFO' } })
    const groups = Array.from({ length: 12 }, (_, index) => ({ messageGroup: `customer ${index}` }))
    const codesOf = (topic: string) =>
      Promise.all(groups.map(async group => (await client.send(message(topic, 'x', group))).status.code))
    assert.deepEqual(new Set(await codesOf('Fixed')), new Set(['OK']))
    for (const topic of ['Grown', 'Fixed']) await admin.topics.update(topic, { perm: 4 }, { brokers: ['b'] })
    // The pause is the subject: without calls, nothing refreshes the port's routes.
    await pause(3_100)
    assert.deepEqual(new Set(await codesOf('Grown')), new Set(['OK']))
    assert.deepEqual(new Set(await codesOf('Fixed')), new Set(['OK', 'FORBIDDEN']))
  })

  it('ends transactions and recalls timers on both, also through the other port', async () => {
    await create('Later')
    using other = new GrpcClient(b.grpcAddress!)
    const topic = { name: 'Later' }
    for (const body of ['1', '2']) {
      const [{ messageId, transactionId }] = (await client.send(message('Later', body, { messageType: 'TRANSACTION' })))
        .entries
      assert.equal(await other.code('EndTransaction', { topic, messageId, transactionId, resolution: 'COMMIT' }), 'OK')
    }
    await until('both are committed', async () => String(await countsOf('Later')) === '1,1')
    const deliveryTimestamp = { seconds: Math.round(Date.now() / 1000) + 3600 }
    for (const body of ['3', '4']) {
      const [{ recallHandle }] = (await client.send(message('Later', body, { deliveryTimestamp }))).entries
      assert.equal(await client.code('RecallMessage', { topic, recallHandle }), 'OK')
    }
  })

  it('passes on the transaction checks of both', async () => {
    await create('Open')
    using producer = new GrpcClient(a.grpcAddress!)
    const next = producer.telemetry({ clientType: 'PRODUCER', publishing: {} })
    await next()
    for (const body of ['1', '2']) await producer.send(message('Open', body, { messageType: 'TRANSACTION' }))
    for (const asked = new Set(); asked.size < 2;) {
      const { message: half, transactionId } = (await next()).recoverOrphanedTransactionCommand
      const end = { topic: half.topic, messageId: half.systemProperties.messageId, transactionId }
      await producer.call('EndTransaction', { ...end, resolution: 'COMMIT' })
      asked.add(end.messageId)
    }
    await until('both are committed', async () => String(await countsOf('Open')) === '1,1')
  })

  it('releases the messages of the other broker when a push consumer leaves', async () => {
    await create('Pushed')
    for (const body of ['1', '2']) await client.send(message('Pushed', body))
    using push = new GrpcClient(a.grpcAddress!)
    const { bodies } = await push.receive('Pushed', 'pushed', { ...at('Pushed', 'b'), autoRenew: true })
    await push.call('NotifyClientTermination', {})
    const released = await client.receive('Pushed', 'pushed', { ...at('Pushed', 'b'), ...WAITS })
    assert.deepEqual([released.bodies, bodies.length], [bodies, 1])
  })

  it('sends to the remaining broker when the other has stopped, but moves no message group at once', async () => {
    await create('Left')
    await b.shutdown()
    for (const body of ['1', '2']) assert.equal((await client.send(message('Left', body))).status.code, 'OK')
    await until('the route lacks it', async () => (await client.route('Left')).messageQueues.length === 8)
    const ordered = Array.from({ length: 12 }, (_, index) =>
      message('Left', 'x', { messageGroup: `customer ${index}` })
    )
    const codes = await Promise.all(ordered.map(async each => (await client.send(each)).status.code))
    assert.deepEqual(new Set(codes), new Set(['OK', 'HA_NOT_AVAILABLE']))
  })
})

it('the gRPC port of a node fails no call while the role moves, and keeps a message in flight', async () => {
  await using cluster = await startCluster({ grpcPort: 0 })
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await admin.start()
  const first = await cluster.master()
  const [second, third] = cluster.nodes.filter(node => node !== first)
  using client = new GrpcClient(first.grpcAddress!)
  await client.send(message('Orders', 'in flight'))
  const [received] = (await client.receive('Orders', 'g', { invisibleDuration: { seconds: 600 } })).messages

  const codes: string[] = []
  const handOvers = { areOver: false }
  const keepSending = async () => {
    while (!handOvers.areOver) codes.push((await client.send(message('Busy', 'x'))).status.message)
  }
  const senders = Promise.all([keepSending(), keepSending()])
  for (const next of [second!, third!, first, second!]) {
    const waiting = client.receive('Orders', 'g', WAITS)
    await admin.replicas.handOver('broker-a', { to: next.brokerAddress })
    await client.send(message('Orders', 'after the hand-over'))
    assert.deepEqual((await waiting).bodies, ['after the hand-over'])
  }
  handOvers.areOver = true
  await senders
  assert.deepEqual(new Set(codes), new Set(['OK']))

  await second!.stop()
  await until('the ack is accepted', async () => {
    return (await client.ack('Orders', 'g', handleOf(received))).status.code === 'OK'
  })
})

it('a receive gets the messages that it has taken, although a slave delays them beyond its wait', async () => {
  const config = { brokerName: 'a', brokerRole: 'SYNC_MASTER', slaveTimeout: 600 } as const
  await using master = await startServer({ grpcPort: 0, config })
  using client = new GrpcClient(master.grpcAddress!)
  assert.equal((await client.send(message('Orders', 'stored'))).status.code, 'SLAVE_PERSISTENCE_TIMEOUT')
  const { bodies } = await client.receive('Orders', 'g', { longPollingTimeout: { nanos: 50_000_000 } })
  assert.deepEqual(bodies, ['stored'])
})

describe('a forwarded gRPC call', () => {
  const ROOT = { accessKey: 'root', secretKey: 'root-secret' }
  const SHOP = { accessKey: 'shop', secretKey: 'shop-secret' }

  for (const nodesTrustEachOther of [true, false]) {
    it(`has its caller's permissions, ${nodesTrustEachOther ? 'with' : 'without'} credentials of the nodes`, async () => {
      const tls = {
        mode: 'permissive' as const,
        cert: tlsFixture('server.pem'),
        key: tlsFixture('server.key'),
        nameServerCa: tlsFixture('ca.pem')
      }
      const shared = { grpcPort: 0, tls, auth: { admin: ROOT }, nameServerCredentials: ROOT }
      const config = nodesTrustEachOther ? { innerClientAuthenticationCredentials: JSON.stringify(ROOT) } : {}
      await using a = await startServer({ ...shared, config: { ...config, brokerName: 'a' } })
      const nameServers = [a.nameServerAddress]
      await using b = await startServer({ ...shared, nameServers, config: { ...config, brokerName: 'b' } })
      await using admin = new Admin({ namesrvAddr: a.nameServerAddress, credentials: ROOT })
      await admin.start()
      await admin.topics.create('Orders')
      await admin.access.createUser('shop', { password: SHOP.secretKey })
      const allow = (sourceIps: string[]) =>
        admin.access.allow(
          'User:shop',
          ['Topic:Orders', 'Group:g'].map(resource => ({ resource, actions: ['Sub'], sourceIps, decision: 'Allow' }))
        )
      const receive = async (server: Server, metadata = {}) => {
        using shop = new GrpcClient(server.grpcAddress!, { ...SHOP, metadata })
        return (await shop.receive('Orders', 'g', at('Orders', 'b'))).code
      }

      await allow([])
      assert.equal(await receive(a), 'MESSAGE_NOT_FOUND')
      await allow(['127.0.0.1'])
      assert.equal(await receive(a), nodesTrustEachOther ? 'MESSAGE_NOT_FOUND' : 'UNAUTHORIZED')
      await allow(['10.0.0.1'])
      assert.equal(await receive(b, { 'x-mq-forwarded-for': '10.0.0.1:1' }), 'UNAUTHORIZED')
    })
  }
})

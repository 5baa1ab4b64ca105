/** The gRPC port, by requests made from Apache's .proto files. The SDKs themselves are in the interop tests. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { gzipSync } from 'node:zlib'
import { status } from '@grpc/grpc-js'
import { Admin, Broker, Producer, type Server, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import '../../support/background-errors.js'
import { type Decoded, GrpcClient, message } from '../../support/clients/grpc.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { until } from '../../support/until.js'

const handleOf = (received: Decoded): string => received.systemProperties.receiptHandle
const portsOf = (route: Decoded): number[] => [
  ...new Set<number>(
    route.messageQueues
      .flatMap((queue: Decoded) => queue.broker.endpoints.addresses)
      .map((address: Decoded) => address.port)
  )
]
const codes = ({ status: overall, entries }: Decoded) =>
  [overall, ...entries.map((entry: Decoded) => entry.status)].map(({ code }) => code)
const portOf = (address: string | undefined) => Number(address!.split(':')[1])

async function logEnd({ brokerAddress }: Server): Promise<number> {
  const { body } = await rawCommand(portOf(brokerAddress), RequestCode.GET_BROKER_RUNTIME_INFO)
  return Number(JSON.parse(String(body)).table.commitLogMaxOffset)
}

const untilLogPasses = (server: Server, end: number) =>
  until('the commit log grows', async () => (await logEnd(server)) > end)

describe('the gRPC port', () => {
  let server: Server
  let admin: Admin
  let client: GrpcClient

  before(async () => {
    server = await startServer({ grpcPort: 0, clock: 'virtual', config: { transactionCheckInterval: 1_000 } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    client = new GrpcClient(server.grpcAddress!)
  })

  after(async () => {
    client[Symbol.dispose]()
    await admin.shutdown()
    await server.shutdown()
  })

  it('is off by default', async () => {
    await using plain = await startServer()
    assert.equal(plain.grpcAddress, undefined)
  })

  it('routes a client to the address by which it came, as behind a mapped port, and creates the topic', async () => {
    const route = await client.route('Mapped', ['127.0.0.1:18081'])
    assert.deepEqual(portsOf(route), [18_081])
    assert.deepEqual(route.messageQueues[0].acceptMessageTypes, ['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION', 'PRIORITY'])
    assert.ok((await admin.topics.list()).includes('Mapped'))
  })

  it('creates no topic without autoCreateTopicEnable', async () => {
    await using strict = await Broker.start({
      grpcPort: 0,
      config: { listenPort: 0, autoCreateTopicEnable: false, storePathRootDir: `${server.dataDir}/strict` }
    })
    using other = new GrpcClient(strict.grpcAddress!)
    assert.equal((await other.route('Unknown')).status.code, 'TOPIC_NOT_FOUND')
    assert.equal((await other.send(message('Unknown', 'x'))).status.code, 'TOPIC_NOT_FOUND')
  })

  it('refuses invalid messages with the status for the cause, and stores none of them', async () => {
    await admin.topics.create('Plain')
    const many = Object.fromEntries(Array.from({ length: 129 }, (_, index) => [`p${index}`, 'v']))
    const cases: [string, object][] = [
      ['MESSAGE_BODY_EMPTY', message('Plain', '')],
      ['MESSAGE_BODY_TOO_LARGE', message('Plain', Buffer.alloc(4 * 2 ** 20 + 1))],
      ['MESSAGE_BODY_TOO_LARGE', message('Plain', Buffer.alloc(12 * 2 ** 20))],
      ['MESSAGE_BODY_TOO_LARGE', message('Plain', gzipSync(Buffer.alloc(2 ** 23)), { bodyEncoding: 'GZIP' })],
      ['MESSAGE_CORRUPTED', message('Plain', 'not gzip', { bodyEncoding: 'GZIP' })],
      ['MESSAGE_PROPERTIES_TOO_LARGE', message('Plain', 'x', {}, many)],
      ['MESSAGE_PROPERTIES_TOO_LARGE', message('Plain', 'x', { keys: Array(600_000).fill('') })],
      ['ILLEGAL_MESSAGE_PROPERTY_KEY', message('Plain', 'x', {}, { DELAY: '3' })],
      ['ILLEGAL_MESSAGE_PROPERTY_KEY', message('Plain', 'x', {}, { a: 'b\u0002DELAY\u00013' })],
      ['ILLEGAL_MESSAGE_TAG', message('Plain', 'x', { tag: 'a|b' })],
      ['ILLEGAL_MESSAGE_KEY', message('Plain', 'x', { keys: [' '] })],
      ['ILLEGAL_MESSAGE_GROUP', message('Plain', 'x', { messageGroup: 'g'.repeat(64) })],
      ['ILLEGAL_MESSAGE_ID', message('Plain', 'x', { messageId: '' })],
      ['ILLEGAL_DELIVERY_TIME', message('Plain', 'x', { deliveryTimestamp: { seconds: 2 ** 40 } })],
      ['MESSAGE_PROPERTY_CONFLICT_WITH_TYPE', message('Plain', 'x', { messageGroup: 'g' })],
      ['ILLEGAL_TOPIC', message('SCHEDULE_TOPIC_XXXX', 'x')],
      ['ILLEGAL_TOPIC', message('a b', 'x')],
      ['MESSAGE_PROPERTY_CONFLICT_WITH_TYPE', message('Plain', 'x', { liteTopic: 'lite' })]
    ]
    for (const [code, invalid] of cases) assert.equal((await client.send(invalid)).status.code, code)
    assert.equal((await client.receive('Plain', 'refusals')).code, 'MESSAGE_NOT_FOUND')
  })

  it('refuses a client with a namespace, which would take the messages of the others', async () => {
    using named = new GrpcClient(client.address, { metadata: { 'x-mq-namespace': 'test' } })
    assert.match((await named.route('Plain')).status.message, /no namespaces for gRPC/)
    using blank = new GrpcClient(client.address, { metadata: { 'x-mq-namespace': '' } })
    assert.equal((await blank.route('Plain')).status.code, 'OK')
  })

  it('refuses malformed requests', async () => {
    using nameless = new GrpcClient(client.address, { clientId: '' })
    assert.equal((await nameless.route('T')).status.code, 'CLIENT_ID_REQUIRED')
    assert.equal(await client.code('SendMessage', Buffer.from([0x0a, 0xff])), 'BAD_REQUEST')
    assert.equal(await client.code('SendMessage', Buffer.from('0a00'.repeat(5_000), 'hex')), 'PAYLOAD_TOO_LARGE')
    assert.equal(await client.code('SendMessage', {}), 'MESSAGE_CORRUPTED')
    assert.equal(await client.code('Heartbeat', {}), 'UNRECOGNIZED_CLIENT_TYPE')
    assert.equal(await client.code('SyncLiteSubscription', {}), 'ILLEGAL_TOPIC')
    assert.equal(
      await client.code('EndTransaction', { topic: { name: 'T' }, transactionId: '7' }),
      'INVALID_TRANSACTION_ID'
    )
    await assert.rejects(client.call('GetOffset', {}), { code: status.UNIMPLEMENTED })
    await assert.rejects(client.telemetry({})(), { code: status.INVALID_ARGUMENT })
    for (const [code, fields] of [
      ['ILLEGAL_INVISIBLE_TIME', { invisibleDuration: { seconds: 9 } }],
      ['ILLEGAL_FILTER_EXPRESSION', { filterExpression: { type: 'SQL', expression: 'a >' } }],
      ['ILLEGAL_CONSUMER_GROUP', { group: { name: 'CID_RMQ_SYS_X' } }],
      ['BAD_REQUEST', { batchSize: 0 }]
    ] as const) {
      assert.equal((await client.receive('T', 'g', fields)).code, code)
    }
  })

  it('gives each message of a request, and each ack, a result of its own', async () => {
    const sent = await client.send(message('Several', 'a'), message('Several', ''), message('Several', 'b'))
    assert.deepEqual(codes(sent), ['MULTIPLE_RESULTS', 'OK', 'MESSAGE_BODY_EMPTY', 'OK'])
    const [first, second] = (await client.receive('Several', 'several')).messages
    const acked = await client.ack('Several', 'several', handleOf(first), 'garbled')
    assert.deepEqual(codes(acked), ['MULTIPLE_RESULTS', 'OK', 'INVALID_RECEIPT_HANDLE'])
    server.clock.advance('31s')
    assert.equal((await client.ack('Several', 'several', handleOf(second))).status.code, 'INVALID_RECEIPT_HANDLE')
    const again = await client.receive('Several', 'several', { longPollingTimeout: { seconds: 20 } })
    assert.deepEqual(again.bodies, [String(second.body)])
    assert.equal(again.messages[0].systemProperties.deliveryAttempt, 2)
  })

  it('takes the largest legal body, and sends it with its MD5', async () => {
    const body = randomBytes(4 * 2 ** 20)
    assert.equal((await client.send(message('Large', body))).status.code, 'OK')
    const [received] = (await client.receive('Large', 'large')).messages
    assert.ok(body.equals(received.body))
    assert.equal(
      received.systemProperties.bodyDigest.checksum,
      createHash('md5').update(body).digest('hex').toUpperCase()
    )
  })

  it('passes messages to and from remoting clients whatever their compression', async () => {
    const text = 'compressible '.repeat(1_000)
    for (const compressType of ['ZLIB', 'LZ4', 'ZSTD'] as const) {
      await using producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'p', compressType })
      await producer.start()
      await producer.send({ topic: 'Crossing', body: text })
    }
    await client.send(message('Crossing', gzipSync(text), { bodyEncoding: 'GZIP' }))
    const { bodies, messages } = await client.receive('Crossing', 'crossing')
    assert.deepEqual(bodies, [text, text, text, text])
    assert.ok(messages.every(({ systemProperties }) => systemProperties.bodyEncoding === 'IDENTITY'))
    const read = []
    for await (const { body } of admin.messages.read('Crossing')) read.push(String(body))
    assert.deepEqual(read, bodies)
  })

  it('delivers no message whose tag merely has the hash of the wanted one', async () => {
    await client.send(message('Hashes', 'wrong', { tag: 'BB' }), message('Hashes', 'right', { tag: 'Aa' }))
    const { bodies } = await client.receive('Hashes', 'hashes', { filterExpression: { type: 'TAG', expression: 'Aa' } })
    assert.deepEqual(bodies, ['right'])
  })

  it('ends a wait in real time while a virtual clock stands still, and gives a cancelled one no message', async () => {
    assert.equal(
      (await client.receive('Waits', 'waits', { longPollingTimeout: { nanos: 1e8 } })).code,
      'MESSAGE_NOT_FOUND'
    )
    const cancel = new AbortController()
    const cancelled = client.receive('Waits', 'waits', { longPollingTimeout: { seconds: 20 } }, cancel.signal)
    await client.route('Waits')
    cancel.abort()
    await assert.rejects(cancelled, { code: status.CANCELLED })
    const waiting = client.receive('Waits', 'waits', { longPollingTimeout: { seconds: 20 } })
    await client.route('Waits')
    await client.send(message('Waits', 'arrived'))
    assert.deepEqual((await waiting).bodies, ['arrived'])
  })

  it("renews a push consumer's messages, accepts their first handle, and releases them when it leaves", async () => {
    using push = new GrpcClient(client.address)
    await client.send(message('Renewed', 'a'), message('Renewed', 'b'))
    const [done, abandoned] = (await push.receive('Renewed', 'renewed', { autoRenew: true })).messages
    let beforeRenewal = 0
    for (let second = 1; second <= 130; second++) {
      // A lease of 60 s is renewed in its last 20 s, by a task that the clock must not outrun. A renewal writes to the log.
      if (second === 40 || second === 80) beforeRenewal = await logEnd(server)
      server.clock.advance('1s')
      if (second === 50 || second === 90) await untilLogPasses(server, beforeRenewal)
      assert.deepEqual((await client.receive('Renewed', 'renewed')).bodies, [])
    }
    assert.equal((await push.ack('Renewed', 'renewed', handleOf(done))).status.code, 'OK')
    await push.call('NotifyClientTermination', {})
    server.clock.advance('2s')
    const released = await client.receive('Renewed', 'renewed', { longPollingTimeout: { seconds: 20 } })
    assert.deepEqual(released.bodies, [String(abandoned.body)])
    await client.ack('Renewed', 'renewed', handleOf(released.messages[0]))
    server.clock.advance('2m')
    assert.deepEqual((await client.receive('Renewed', 'renewed')).bodies, [])
  })

  it('asks a producer about a transaction even if its settings omit the topic, and ends only the right one', async () => {
    using producer = new GrpcClient(client.address)
    const next = producer.telemetry({ clientType: 'PRODUCER', publishing: {} })
    assert.equal((await next()).settings.publishing.maxBodySize, 4 * 2 ** 20)
    const half = message('Halves', 'half', { messageType: 'TRANSACTION' })
    await producer.send(half)
    server.clock.advance('10s')
    const { message: asked, transactionId } = (await next()).recoverOrphanedTransactionCommand
    const end = { topic: asked.topic, messageId: half.systemProperties.messageId, transactionId, resolution: 'COMMIT' }
    assert.equal(await producer.code('EndTransaction', { ...end, topic: { name: 'Plain' } }), 'INVALID_TRANSACTION_ID')
    assert.equal(await producer.code('EndTransaction', { ...end, messageId: 'other' }), 'INVALID_TRANSACTION_ID')
    assert.equal(await producer.code('EndTransaction', end), 'OK')
    assert.deepEqual((await client.receive('Halves', 'halves')).bodies, ['half'])
  })

  it('responds to waiting receives when it shuts down', async () => {
    await using stopping = await startServer({ grpcPort: 0 })
    using other = new GrpcClient(stopping.grpcAddress!)
    const waiting = other.receive('T', 'g', { longPollingTimeout: { seconds: 20 } })
    await other.route('T')
    await stopping.shutdown()
    assert.equal((await waiting).code, 'MESSAGE_NOT_FOUND')
  })
})

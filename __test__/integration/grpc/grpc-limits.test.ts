/** What the gRPC port holds for a client, and how large messages and refused settings affect the rest. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:http2'
import type { Readable } from 'node:stream'
import { describe, it } from 'node:test'
import { gzipSync } from 'node:zlib'
import { startProducer } from '../../support/clients/clients.js'
import { GrpcClient, framed, message } from '../../support/clients/grpc.js'
import { setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

const MIB = 1024 * 1024
/** After this time the broker ends a receive without messages, also one that waits for room. */
const MAX_WAIT_MS = 20_000
const WAIT = { longPollingTimeout: { seconds: 15 } }

/** A connection that sends calls and reads no response. */
function stalledConnection(address: string) {
  const session = connect(`http://${address}`).on('error', () => undefined)
  const call = (method: string, request: object) =>
    session
      .request({
        ':method': 'POST',
        ':path': `/apache.rocketmq.v2.MessagingService/${method}`,
        'x-mq-client-id': 'stalled'
      })
      .on('error', () => undefined)
      .pause()
      .end(framed(method, request))
  const receive = (group: string) =>
    call('ReceiveMessage', {
      group: { name: group },
      messageQueue: { topic: { name: 'T' } },
      batchSize: 32,
      invisibleDuration: { seconds: 600 }
    })
  return { session, receive, [Symbol.dispose]: () => session.destroy() }
}

const hasMessage = async (call: Readable) => Buffer.concat(await call.toArray()).length > 3 * MIB

describe('unread responses', () => {
  it('of one connection stop its receives at 64 MiB, until it reads them', async () => {
    await using setup = await setUp(['T'], { grpcPort: 0 })
    using other = new GrpcClient(setup.server.grpcAddress!)
    await other.send(message('T', Buffer.alloc(3 * MIB)))
    using stalled = stalledConnection(setup.server.grpcAddress!)
    const startedAt = performance.now()
    /** By group: whether its response came so late that the receive may have expired, as it does on a slow machine. */
    const isLate = new Map<string, boolean>()
    const groups = Array.from({ length: 60 }, (_, index) => `g${index}`)
    const calls = groups.map(group =>
      stalled.receive(group).on('response', () => isLate.set(group, performance.now() - startedAt >= MAX_WAIT_MS))
    )
    await until('the limit is reached', () => isLate.size >= 10)
    await until('the last has arrived', () => setup.admin.groups.members('g59'))
    assert.equal((await other.receive('T', 'other')).messages.length, 1)
    const unread = [...isLate.values()].filter(late => !late).length
    assert.ok(unread <= 23, `${unread} responses of 3 MiB are unread`)
    const isSlow = performance.now() - startedAt > MAX_WAIT_MS / 2
    const received = await Promise.all(calls.map(hasMessage))
    for (const group of groups.filter((_, index) => !received[index])) {
      assert.ok(isLate.get(group), `the receive of ${group} ended early`)
      assert.ok(await hasMessage(stalled.receive(group)), `${group} lost its message`)
    }
    assert.ok(received.filter(Boolean).length > 23 || isSlow, 'no waiting receive resumed')
  })

  it('of all connections are limited too, and those that read nothing are closed for the others', async () => {
    await using setup = await setUp(['T'], { grpcPort: 0 })
    using other = new GrpcClient(setup.server.grpcAddress!)
    await other.send(message('T', Buffer.alloc(3 * MIB)))
    const stalled = Array.from({ length: 6 }, () => stalledConnection(setup.server.grpcAddress!))
    try {
      for (const [number, { receive }] of stalled.entries()) {
        for (let index = 0; index < 24; index++) receive(`g${number}_${index}`)
      }
      await Promise.any(stalled.map(({ session }) => once(session, 'goaway')))
      // On a busy machine, closing enough of them takes longer than one receive waits.
      const isServed = async (): Promise<boolean> => (await other.receive('T', 'other', WAIT)).messages.length === 1
      await until('the other client gets its message', isServed, { timeoutMs: 120_000, retryOn: () => false })
    } finally {
      for (const { session } of stalled) session.destroy()
    }
  })
})

it('a message above 4 MiB has a response of its own, and costs its neighbours no attempt', async () => {
  await using setup = await setUp(['T'], { grpcPort: 0 })
  await using producer = await startProducer(setup.server, { maxMessageSize: 16 * MIB })
  for (const body of ['before', Buffer.alloc(8 * MIB), 'after']) await producer.send({ topic: 'T', body })
  using client = new GrpcClient(setup.server.grpcAddress!)
  const responses: string[] = []
  while (responses.length < 3) {
    const { messages } = await client.receive('T', 'g', WAIT)
    responses.push(messages.map(each => `${each.body.length}#${each.systemProperties.deliveryAttempt}`).join())
    if (messages.length !== 1) break
  }
  assert.deepEqual(responses.toSorted(), ['5#1', '6#1', `${8 * MIB}#1`])
})

it('compressed messages reach a client that reads, without being stored again', async () => {
  await using setup = await setUp(['T'], { grpcPort: 0 })
  for (let sent = 0; sent < 40; sent++) await setup.producer.send({ topic: 'T', body: Buffer.alloc(2 * MIB) })
  using client = new GrpcClient(setup.server.grpcAddress!)
  const responses = await Promise.all([client.receive('T', 'g', WAIT), client.receive('T', 'g', WAIT)])
  assert.deepEqual(responses.map(({ messages }) => messages.length).toSorted(), [32, 8])
})

it('a send is stored whole up to its limit, and not at all above it', async () => {
  await using setup = await setUp(['T'], { grpcPort: 0 })
  using client = new GrpcClient(setup.server.grpcAddress!)
  const body = Buffer.alloc(100 * 1024)
  const compressed = Array.from({ length: 52 }, () => message('T', gzipSync(body), { bodyEncoding: 'GZIP' }))
  assert.equal((await client.send(...compressed)).status.code, 'MESSAGE_BODY_TOO_LARGE')
  const { status, entries } = await client.send(...Array.from({ length: 50 }, () => message('T', body)))
  assert.deepEqual([status.code, entries[0].offset ?? 0, entries[49].offset], ['OK', 0, 49])
})

it('refused settings end the stream, with the cause', async () => {
  await using setup = await setUp([], { grpcPort: 0 })
  using client = stalledConnection(setup.server.grpcAddress!)
  const stream = client.session.request({
    ':method': 'POST',
    ':path': '/apache.rocketmq.v2.MessagingService/Telemetry',
    'x-mq-client-id': 'go'
  })
  stream.resume().write(framed('Telemetry', { settings: { subscription: { group: { name: 'not valid' } } } }))
  const [trailers] = await once(stream, 'trailers')
  assert.match(decodeURIComponent(trailers['grpc-message']), /not valid/)
})

it('a MIXED topic lists priority messages for the SDKs for C# that know them', async () => {
  await using setup = await setUp([], { grpcPort: 0 })
  await setup.admin.topics.create('Mixed', { attributes: { 'message.type': 'MIXED' } })
  for (const [version, isListed] of [
    ['5.1.0', false],
    ['5.2.1', true],
    ['5.3.0-preview', true]
  ] as const) {
    const metadata = { 'x-mq-language': 'DOTNET', 'x-mq-client-version': version }
    using client = new GrpcClient(setup.server.grpcAddress!, { metadata })
    const [{ acceptMessageTypes }] = (await client.route('Mixed')).messageQueues
    assert.deepEqual([acceptMessageTypes.includes('FIFO'), acceptMessageTypes.includes('PRIORITY')], [true, isListed])
  }
})

import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { test } from 'node:test'
import { AbortedError, ClientStateError } from '../../../ts/errors.js'
import { NativeChannels, type NativeFrame, encodeFrame } from '../../../ts/native.js'
import { Compressor } from '../../../ts/message/compressor.js'
import { viewRecord } from '../../../ts/message/view-record.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import type { RemotingCommand } from '../../../ts/remoting/types.js'
import { FakeServer, reply } from '../../support/fakes/fake-server.js'
import { until } from '../../support/until.js'
import { HEADER, entriesOf, sendEntries } from '../helpers/entries.js'

class Client extends RemotingClient {
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }
}

const LONG = { timeoutMs: 20_000 }

for (const serializeType of ['JSON', 'ROCKETMQ'] as const) {
  test(`a request and its answer keep code, header, remark and body with ${serializeType} headers`, async () => {
    await using server = await FakeServer.start((request, socket) => {
      assert.equal(request.serializeType, serializeType)
      assert.equal(request.language, 13)
      const body = Buffer.concat([Buffer.from('re:'), request.body])
      socket.write(reply(request, { code: 17, remark: 'no – 无', extFields: request.extFields, body }))
    })
    await using client = new Client({ serializeType })
    const answer = await client.invoke(
      server.address,
      {
        code: RequestCode.GET_ROUTEINFO_BY_TOPIC,
        extFields: { topic: 'Tä', n: 7, on: true, none: undefined },
        body: Buffer.from('hi')
      },
      LONG
    )
    assert.deepEqual(
      { ...answer, body: answer.body.toString() },
      { code: 17, version: 513, remark: 'no – 无', extFields: { topic: 'Tä', n: '7', on: 'true' }, body: 're:hi' }
    )
  })
}

test('thousands of requests in one tick are all answered, each with its own answer', async () => {
  await using server = await FakeServer.start((request, socket) => socket.write(reply(request, { body: request.body })))
  await using client = new Client()
  const calls = Array.from({ length: 5000 }, (_, n) =>
    client.invoke(server.address, { code: 1, body: Buffer.from(`${n}`) }, LONG)
  )
  const answers = await Promise.all(calls)
  assert.deepEqual(
    answers.map(answer => answer.body.toString()),
    answers.map((_, n) => `${n}`)
  )
  assert.equal(server.connections, 1)
})

test('an answer of several megabytes arrives whole', async () => {
  const body = Buffer.alloc(9_000_000, 5)
  await using server = await FakeServer.start((request, socket) => socket.write(reply(request, { body })))
  await using client = new Client()
  const answer = await client.invoke(server.address, { code: 1, body: Buffer.alloc(3_000_000, 1) }, LONG)
  assert.ok(answer.body.equals(body))
})

test('answers cut into single bytes and answers glued together are understood', async () => {
  const held: NativeFrame[] = []
  await using server = await FakeServer.start((request, socket) => {
    held.push(request)
    if (held.length < 3) return
    const [first, second, third] = held as [NativeFrame, NativeFrame, NativeFrame]
    for (const byte of reply(first, { remark: 'one' })) socket.write(Buffer.of(byte))
    socket.write(Buffer.concat([reply(third, { remark: 'three' }), reply(second, { remark: 'two' })]))
  })
  await using client = new Client()
  const answers = await Promise.all([1, 2, 3].map(code => client.invoke(server.address, { code }, LONG)))
  assert.deepEqual(
    answers.map(answer => answer.remark),
    ['one', 'two', 'three']
  )
})

test('a request without an answer times out, and its late answer hurts nobody', async () => {
  let late: NativeFrame | undefined
  await using server = await FakeServer.start((request, socket) => {
    if (request.code === 1) late = request
    else
      socket.write(
        Buffer.concat([...(late ? [reply(late)] : []), reply({ ...request, opaque: 999_999 }), reply(request)])
      )
  })
  await using client = new Client()
  await assert.rejects(client.invoke(server.address, { code: 1 }, { timeoutMs: 50 }), {
    name: 'TimeoutError',
    code: 'RMQ_TIMEOUT',
    timeoutMs: 50,
    address: server.address
  })
  assert.equal((await client.invoke(server.address, { code: 2 }, LONG)).code, 0)
})

const endings: Record<string, (socket: Socket) => void> = {
  'half a frame and then the end': socket => socket.end(Buffer.from([0, 0, 1, 0, 0, 0])),
  'a reset': socket => socket.resetAndDestroy(),
  'something that is no frame': socket => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'),
  'a frame with an unknown header encoding': socket => socket.write(Buffer.from([0, 0, 0, 8, 9, 0, 0, 4, 0, 0, 0, 0])),
  'a frame that announces more than the limit': socket => socket.write(Buffer.from([0x7f, 0xff, 0xff, 0xff]))
}
for (const [name, end] of Object.entries(endings)) {
  test(`${name} fails the requests of that connection, and the next request makes a new one`, async () => {
    await using server = await FakeServer.start((request, socket) => {
      if (request.code === 1) end(socket)
      else socket.write(reply(request))
    })
    await using client = new Client()
    const closed = new Promise<string>(resolve => client.setCloseHandler(address => resolve(address)))
    await assert.rejects(client.invoke(server.address, { code: 1 }, LONG), { code: 'RMQ_CONNECTION', retryable: true })
    assert.equal(await closed, server.address)
    assert.equal((await client.invoke(server.address, { code: 2 }, LONG)).code, 0)
    assert.equal(server.connections, 2)
  })
}

test('an address where nobody listens fails at once and says so', async () => {
  const server = await FakeServer.start(() => undefined)
  const { address } = server
  await server[Symbol.asyncDispose]()
  await using client = new Client()
  await assert.rejects(client.invoke(address, { code: 1 }, LONG), error => {
    assert.ok(error instanceof Error)
    assert.match(error.message, new RegExp(`cannot connect to ${address}`))
    return true
  })
})

test('an aborted request rejects with the reason, and the answer that follows is dropped', async () => {
  const controller = new AbortController()
  await using server = await FakeServer.start((request, socket) => {
    if (request.code === 1) controller.abort(new Error('changed my mind'))
    socket.write(reply(request))
  })
  await using client = new Client()
  const call = client.invoke(server.address, { code: 1 }, { ...LONG, signal: controller.signal })
  await assert.rejects(call, error => error instanceof AbortedError && error.cause === controller.signal.reason)
  await assert.rejects(client.invoke(server.address, { code: 1 }, { ...LONG, signal: controller.signal }), {
    code: 'RMQ_ABORTED'
  })
  assert.equal((await client.invoke(server.address, { code: 2 }, LONG)).code, 0)
})

test('requests of the server are answered by the handler, with its error when it throws, or as not supported', async () => {
  const answers: NativeFrame[] = []
  let done: () => void
  const all = new Promise<void>(resolve => (done = resolve))
  await using server = await FakeServer.start((request, socket) => {
    if ((request.flag & 1) === 1) {
      answers.push(request)
      if (answers.length === 3) done()
      return
    }
    for (const code of [220, 221, 222]) {
      socket.write(encodeFrame({ ...request, code, opaque: code, flag: 0, extFields: { group: 'g' } }))
    }
    socket.write(
      encodeFrame({ ...request, code: RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, opaque: 40, flag: 2, extFields: {} })
    )
    socket.write(reply(request))
  })
  await using client = new Client()
  client.setRequestHandler((address, request) => {
    assert.equal(address, server.address)
    if (request.code === RequestCode.RESET_CONSUMER_CLIENT_OFFSET)
      return { code: 0, extFields: { seen: request.extFields['group'] }, body: Buffer.from('ok') }
    if (request.code === RequestCode.GET_CONSUMER_STATUS_FROM_CLIENT) throw new Error('cannot')
    return undefined
  })
  await client.invoke(server.address, { code: 1 }, LONG)
  await all
  const byOpaque = Object.fromEntries(answers.map(answer => [answer.opaque, answer]))
  assert.deepEqual(byOpaque[220]?.extFields, { seen: 'g' })
  assert.equal(byOpaque[220]?.body.toString(), 'ok')
  assert.deepEqual([byOpaque[221]?.code, byOpaque[221]?.remark], [1, 'cannot'])
  assert.equal(byOpaque[222]?.code, 3)
})

test('a reply that the server pushes comes as a record, or with the reason why it is none', async () => {
  const header = { topic: 'R', queueId: '2', flag: '1', bornTimestamp: '5', storeTimestamp: '6', bname: 'a' }
  const hosts = { bornHost: '[::2]:4000', storeHost: '0:0:0:0:0:0:0:1:10911' }
  const pushes = [{ ...header, ...hosts, properties: 'CORRELATION_ID\u0001id' }, {}, { ...header, flag: 'x' }]
  await using server = await FakeServer.start((request, socket) => {
    const push = { ...request, code: RequestCode.PUSH_REPLY_MESSAGE_TO_CLIENT, flag: 2, body: Buffer.from('pong') }
    for (const extFields of pushes) socket.write(encodeFrame({ ...push, extFields }))
    socket.write(reply(request))
  })
  await using client = new Client()
  const got: RemotingCommand[] = []
  client.setRequestHandler((_address, request) => void got.push(request))
  await client.invoke(server.address, { code: 1 }, LONG)
  assert.deepEqual(
    got.map(({ remark }) => remark),
    [undefined, 'a reply has no topic', 'the field flag of a reply is not a number']
  )
  assert.deepEqual(got[0]!.extFields, { bname: 'a' })
  const message = viewRecord(got[0]!.body, { brokerName: 'a' })
  const { topic, queueId, flag, bornTimestamp, storeTimestamp, bornHost, storeHost, body } = message
  assert.deepEqual([topic, queueId, flag, bornTimestamp, storeTimestamp, `${body}`], ['R', 2, 1, 5, 6, 'pong'])
  assert.deepEqual([bornHost, storeHost], ['[0:0:0:0:0:0:0:2]:4000', '[0:0:0:0:0:0:0:1]:10911'])
  assert.equal(message.getProperty('CORRELATION_ID'), 'id')
  assert.ok(Number(message.getProperty('ARRIVE_TIME')) > 0)
})

test('a send is told of its storing in numbers and of everything else as a response', async () => {
  const codes = [0, 10, 1]
  const series: unknown[] = []
  const waits = { userWaitMs: '99999', topicWaitMs: '1234' }
  await using server = await FakeServer.start((request, socket) => {
    assert.equal(request.code, RequestCode.SEND_MESSAGE_V2)
    assert.equal(request.extFields['producerId'], HEADER.producerId)
    series.push(request.extFields['series'])
    const code = codes.shift() ?? 0
    const extFields = { msgId: 'ID', queueId: '3', queueOffset: '4294967298', TRACE_ON: 'false', MSG_REGION: 'R' }
    socket.write(
      reply(request, code === 1 ? { code, remark: 'broken' } : { code, extFields: { ...extFields, ...waits } })
    )
  })
  await using client = new Client()
  const [stored, late, broken] = await sendEntries(client, server.address, false, [{}, {}, { series: 7 }])
  const sent = {
    queueId: 3,
    queueOffsetLow: 2,
    queueOffsetHigh: 1,
    offsetMsgId: 'ID',
    traceOn: false,
    regionId: 'R',
    recallHandle: undefined,
    bodyBytes: 0,
    userWaitMs: 2000,
    topicWaitMs: 1234
  }
  assert.deepEqual(
    [stored, late],
    [
      { code: 0, ...sent },
      { code: 10, ...sent }
    ]
  )
  assert.deepEqual([broken!['code'], broken!['remark']], [1, 'broken'])
  assert.deepEqual(series, [undefined, undefined, '7'])
})

/** The compact response for these entries. */
function storedEntries(...entries: number[]) {
  const records = entries.map(entry => {
    const record = Buffer.alloc(24)
    record.writeUInt16BE(entry)
    record.writeBigInt64BE(BigInt(0xa0 + entry), 14)
    return record
  })
  return { flag: 0x41, extFields: { idPrefix: '7F00000100002A9F' }, body: Buffer.concat(records) }
}

test('sends that share a frame get their responses in any order and any number of frames', async () => {
  await using server = await FakeServer.start((request, socket) => {
    assert.equal(request.code, 21023)
    socket.write(reply(request, { flag: 0x41, code: 16, remark: 'no', extFields: { entry: '1' } }))
    socket.write(reply(request, { ...storedEntries(3), code: 14 }))
    socket.write(reply(request, storedEntries(2, 0)))
  })
  await using client = new Client()
  const outcomes = await sendEntries(client, server.address, true, [{}, {}, {}, {}])
  assert.deepEqual(
    outcomes.map(({ code, offsetMsgId, extFields }) => [code, offsetMsgId ?? extFields]),
    [
      [0, '7F00000100002A9F00000000000000A0'],
      [16, { entry: '1' }],
      [0, '7F00000100002A9F00000000000000A2'],
      [14, { msgId: '7F00000100002A9F00000000000000A3' }]
    ]
  )
})

for (const [what, response] of Object.entries({
  'names an entry twice': storedEntries(0, 0),
  'names an entry that does not exist': storedEntries(0, 2),
  'is cut short': { ...storedEntries(0, 1), body: storedEntries(0, 1).body.subarray(0, 30) }
})) {
  test(`a compact response that ${what} fails the sends that are still open`, async () => {
    await using server = await FakeServer.start((request, socket) => void socket.write(reply(request, response)))
    await using client = new Client()
    const [first, second] = await sendEntries(client, server.address, true, [{}, {}])
    assert.equal(first!['code'], 0)
    assert.match(`${second!['error']}`, /invalid response to sends that share a frame/)
  })
}

test('closing fails what waits and refuses what comes later', async () => {
  await using server = await FakeServer.start(() => undefined)
  const client = new RemotingClient()
  const call = client.invoke(server.address, { code: 1 }, LONG)
  const rejected = assert.rejects(call, { code: 'RMQ_STATE' })
  await client.close()
  await rejected
  await assert.rejects(client.invoke(server.address, { code: 2 }, LONG), { code: 'RMQ_STATE' })
})

for (const serializeType of ['JSON', 'ROCKETMQ'] as const) {
  test(`the remark of a request and the code of a reply travel with ${serializeType} headers`, async () => {
    const requests: NativeFrame[] = []
    await using server = await FakeServer.start((request, socket) => {
      requests.push(request)
      if (request.flag === 0) socket.write(reply(request))
    })
    await using client = new Client({ serializeType })
    client.invokeOneway(server.address, {
      code: RequestCode.END_TRANSACTION,
      remark: 'no mönéy',
      extFields: { a: 'b' },
      body: Buffer.from('x')
    })
    const waiter = { isEnded: true, onFailed: () => assert.fail('it was dropped') }
    client.sendOneway(
      server.address,
      client.sendTemplate(HEADER, new Compressor(5)),
      entriesOf({ topic: 'Logs' }),
      waiter
    )
    await client.invoke(server.address, { code: 1 }, { ...LONG, isBehindSends: true })
    const [end, sent] = requests
    assert.deepEqual([end?.code, end?.flag, end?.remark, end?.extFields], [37, 2, 'no mönéy', { a: 'b' }])
    assert.equal(end?.body.toString(), 'x')
    assert.deepEqual([sent?.code, sent?.flag, sent?.extFields['b']], [310, 2, 'Logs'])
  })
}

test('a request is rejected by the close even if its outcome arrives a moment too late', async t => {
  await using server = await FakeServer.start(() => undefined)
  const client = new RemotingClient()
  let outcome: unknown
  client.invoke(server.address, { code: RequestCode.HEART_BEAT }, LONG).catch((error: unknown) => (outcome = error))
  // This is what the close finds while the I/O thread is between its table of requests and its queue of outcomes.
  t.mock.method(NativeChannels.prototype, 'fetch', () => 0)
  await client.close()
  assert.ok((await until('it is rejected', () => outcome, { timeoutMs: 5_000 })) instanceof ClientStateError)
})

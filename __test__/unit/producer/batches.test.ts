/** The batches in which all sends leave. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ConnectionError } from '../../../ts/errors.js'
import { decodeProperties } from '../../../ts/message/properties.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { ALL_ENTRIES, type RequestWaiter } from '../../../ts/remoting/types.js'
import type { FakeSend } from '../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'

function store({ pending, template }: FakeSend): void {
  pending.onSent(0, template.queueId, 0, 0, 'ID', true, undefined)
}

async function setUp(
  options: Partial<ProducerOptions> = {},
  heartbeat: Record<string, string> = { sharedSends: 'true', checksOrder: 'true' }
) {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 4 }, U: { a: 4 } })
  remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: heartbeat }))
  remoting.onSend = store
  const all = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', topics: ['T', 'U'], ...options }
  const producer = new Producer(all, registryOf(remoting))
  await producer.start()
  await settle()
  return { remoting, producer }
}

describe('the sends of one tick', () => {
  for (const mayShare of [true, false]) {
    it(`leave in one batch, which ${mayShare ? 'shares a frame on our' : 'has a request for each on another'} broker`, async () => {
      const { remoting, producer } = await setUp({}, mayShare ? undefined : {})
      await Promise.all(['T', 'U', 'T'].map(topic => producer.send({ topic, body: 'b' })))
      assert.deepEqual(
        remoting.batches.map(batch => [batch.count, batch.mayShare]),
        [[3, mayShare]]
      )
      await producer.shutdown()
    })
  }

  it('give back their room one by one', async () => {
    const limits = { backPressureForAsyncSendSize: 1 << 20, compressMsgBodyOverHowmuch: 1 << 20 }
    const { remoting, producer } = await setUp(limits)
    remoting.onSend = () => undefined
    const sends = Array.from({ length: 64 }, () => producer.send({ topic: 'T', body: Buffer.alloc(1 << 14) }))
    assert.equal(producer.writableNeedDrain, true)
    store(remoting.sends[0]!)
    assert.equal(producer.writableNeedDrain, false)
    remoting.sends.forEach(store)
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('are repeated with the bytes that they had, although later sends have used the same memory', async () => {
    // The first send has to outlast all the others, also on a busy machine.
    const { remoting, producer } = await setUp({ sendMsgTimeout: 120_000 })
    remoting.onSend = send => void (send.fields.flag === 0 && store(send))
    const failing = producer.send({ topic: 'T', body: 'grüße', keys: 'ä', flag: 1 })
    const [first] = remoting.sends
    for (let round = 0; round < 600; round++) await producer.send({ topic: 'T', body: Buffer.alloc(2_000) })
    remoting.onSend = store
    first!.pending.onResponse({ code: 2, version: 0, remark: 'busy', extFields: {}, body: Buffer.alloc(0) })
    const { msgId } = await failing
    assert.deepEqual(remoting.sends.at(-1)!.fields, first!.fields)
    assert.equal(decodeProperties(first!.fields.properties).get('UNIQ_KEY'), msgId)
    await producer.shutdown()
  })

  it('are repeated in order as single requests if the broker was replaced by an older one', async () => {
    const { remoting, producer } = await setUp()
    remoting.onSend = () => undefined
    const sends = ['1', '2', '3'].map(body => producer.send({ topic: 'T', body, orderingKey: 'k' }))
    await settle()
    remoting.sends.length = 0
    remoting.onSend = store
    const refusal = { code: 3, version: 0, remark: 'not supported', extFields: {}, body: Buffer.alloc(0) }
    remoting.batches.pop()!.waiter.onResponse!(ALL_ENTRIES, refusal)
    await Promise.all(sends)
    assert.equal(remoting.sends.map(({ fields }) => fields.body).join(), '1,2,3')
    assert.ok(remoting.batches.every(({ mayShare }) => !mayShare))
    await producer.shutdown()
  })
})

describe('one-way sends', () => {
  it('count for back-pressure until they are written, and are reported if they are dropped', async () => {
    const reports: string[] = []
    const onError = ({ message }: Error): void => void reports.push(message)
    const { remoting, producer } = await setUp({ backPressureForAsyncSendNum: 10, onError })
    const unwritten: RequestWaiter[] = []
    remoting.onOneways = waiter => unwritten.push(waiter)
    const sendFive = () => Promise.all(Array.from({ length: 5 }, () => producer.sendOneway({ topic: 'T', body: 'b' })))
    await sendFive()
    await sendFive()
    assert.equal(producer.writableNeedDrain, true)
    await producer.send({ topic: 'U', body: 'is not held back by them' })
    unwritten[0]!.onWritten!()
    assert.equal(producer.writableNeedDrain, false)
    unwritten[1]!.onFailed(ALL_ENTRIES, new ConnectionError('connection to a:10911 lost', 'a:10911'))
    await settle()
    assert.match(
      reports.join(),
      /^5 one-way sends to broker a may not have left this process: connection to a:10911 lost/
    )
    await producer.shutdown()
  })
})

describe('a send that a blocked event loop has kept from leaving', () => {
  it('still gets its attempt', async () => {
    const { producer } = await setUp()
    const sent = producer.send({ topic: 'T', body: Buffer.alloc(100_000) }, 300)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400)
    assert.equal((await sent).sendStatus, 'SEND_OK')
    await producer.shutdown()
  })

  it('gets no more time if its broker is unavailable anyway', async () => {
    const { remoting, producer } = await setUp()
    const refused = new ConnectionError('refused', 'a:10911', { outage: true })
    remoting.onSend = ({ pending }) => pending.onFailed(refused)
    const send = (timeoutMs: number) =>
      assert.rejects(producer.send({ topic: 'T', body: 'b', orderingKey: 'k' }, timeoutMs))
    const first = send(60_000)
    await settle()
    let hasFailed = false
    void send(1_000).then(() => (hasFailed = true))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_100)
    await settle()
    assert.ok(hasFailed)
    await producer.shutdown()
    await first
  })
})

describe('sendBatch()', () => {
  it('starts with a small request, and keeps what would fit into one in one queue', async () => {
    const { remoting, producer } = await setUp()
    await producer.sendBatch(Array.from({ length: 1_000 }, () => ({ topic: 'T', body: 'x'.repeat(1_000) })))
    const sizes = remoting.sends.map(({ fields }) => fields.body.length)
    assert.ok(sizes[0]! <= 128 * 1024 && Math.max(...sizes) > sizes[0]! && sizes.length < 8, `${sizes}`)
    assert.equal(new Set(remoting.sends.map(({ template }) => template.queueId)).size, 1)
    await producer.shutdown()
  })
})

describe('a stream', () => {
  const serializer = { serialize: (value: unknown) => JSON.stringify(value) }
  const mail = { recipient: 'r', body: 'Thank you' }

  it('sends the bytes that a buffer had when it was written', async () => {
    const { remoting, producer } = await setUp({ compressMsgBodyOverHowmuch: 1 << 20, backPressureForAsyncSendNum: 10 })
    const stream = producer.asWritable({ topic: 'T' })
    const buffer = Buffer.alloc(10)
    for (let flag = 0; flag < 20; flag++) stream.write({ flag, body: buffer.fill(flag) })
    await new Promise(resolve => stream.end(resolve))
    assert.ok(remoting.sends.length === 20 && remoting.sends.every(({ fields }) => fields.body[0] === fields.flag))
    await producer.shutdown()
  })

  for (const [chunks, body] of [
    ['messages', '"Thank you"'],
    ['values', JSON.stringify(mail)]
  ] as const) {
    it(`with a serializer and chunks: ${chunks} sends ${body}`, async () => {
      const { remoting, producer } = await setUp({ serializer })
      const stream = producer.asWritable({ topic: 'T', chunks })
      stream.write(mail)
      await new Promise<void>(resolve => stream.end(mail, resolve))
      assert.deepEqual(
        remoting.sends.map(({ fields }) => `${fields.body}`),
        [body, body]
      )
      await producer.shutdown()
    })
  }
})

describe('a topic that sends create', () => {
  it('is spread over all brokers of the template, although its first route has only one', async () => {
    const { remoting, producer } = await setUp()
    remoting.route({ TBW102: { a: 4, b: 4 } })
    await producer.send({ topic: 'New', body: 'b' })
    remoting.route({ TBW102: { a: 4, b: 4 }, New: { a: 4 } })
    await remoting.requestHandler('127.0.0.1:9876', {
      code: RequestCode.GET_ROUTEINFO_BY_TOPIC,
      version: 0,
      remark: undefined,
      extFields: { topic: 'New' },
      body: Buffer.alloc(0)
    })
    await settle()
    const results = await Promise.all(Array.from({ length: 8 }, () => producer.send({ topic: 'New', body: 'b' })))
    assert.equal(results.filter(({ messageQueue }) => messageQueue.brokerName === 'b').length, 4)
    await producer.shutdown()
  })
})

/** Bulk and one-way sends on a link and a broker that run on the test's clock. */
import assert from 'node:assert/strict'
import { finished, pipeline } from 'node:stream/promises'
import { type TestContext, describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ConnectionError, TimeoutError } from '../../../ts/errors.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { ALL_ENTRIES, type RequestWaiter } from '../../../ts/remoting/types.js'
import { pause, timers } from '../../../ts/timers.js'
import { FakeRemoting, type FakeSend, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { mockTimers } from '../helpers/mock-timers.js'

const OURS = { sharedSends: 'true', checksOrder: 'true' }
const rows = (count: number, more = {}) =>
  Array.from({ length: count }, (_, flag) => ({ topic: 'T', flag, body: 'x'.repeat(3_000), ...more }))

function respond({ pending }: FakeSend, code: number, remark?: string, fields = {}): void {
  const stored = code === 0 && { msgId: 'ID', queueId: '0', queueOffset: '0' }
  pending.onResponse({ code, version: 0, remark, extFields: { ...stored, ...fields }, body: Buffer.alloc(0) })
}

async function setUp(t: TestContext, heartbeat: Record<string, string> = OURS) {
  mockTimers(t)
  timers.elapsed = () => Date.now()
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 4 }, U: { a: 4 } })
  remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: heartbeat }))
  const reports: string[] = []
  const onError = ({ message }: Error): void => void reports.push(message)
  const options = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', topics: ['T', 'U'], onError }
  const producer = new Producer(options, registryOf(remoting))
  await producer.start()
  await settle()
  t.after(() => producer.shutdown({ signal: AbortSignal.abort() }))
  /** Runs the clock until the work has ended, and returns its milliseconds. */
  const time = async (work: Promise<unknown>): Promise<number> => {
    const startMs = Date.now()
    const state = { isDone: false }
    void Promise.allSettled([work]).then(() => (state.isDone = true))
    for (await nextTurn(); !state.isDone; await nextTurn()) {
      assert.ok(Date.now() - startMs < 120_000, 'it never ends')
      t.mock.timers.tick(5)
    }
    await work
    return Date.now() - startMs
  }
  return { remoting, producer, time, reports }
}

/** `waitsMs` has the time that each send has queued. */
function shape(remoting: FakeRemoting, bytesPerMs: number, roundTripMs: number) {
  const link = { bytesPerMs, roundTripMs, waitsMs: [] as number[] }
  let freeAtMs = 0
  remoting.onSend = send => {
    link.waitsMs.push(Math.max(0, freeAtMs - Date.now()))
    freeAtMs = Math.max(freeAtMs, Date.now()) + send.fields.body.length / link.bytesPerMs
    timers.setTimeout(() => respond(send, 0), freeAtMs + link.roundTripMs - Date.now())
  }
  return link
}

describe('the window of a connection', () => {
  for (const [bytesPerMs, roundTripMs] of [
    [250, 1],
    [250, 200],
    [2_500, 200]
  ] as const) {
    it(`lets a stream and a list fill ${bytesPerMs / 125} Mbit/s at ${roundTripMs} ms`, async t => {
      const { remoting, producer, time } = await setUp(t)
      shape(remoting, bytesPerMs, roundTripMs)
      const tenSeconds = rows(Math.floor((10 * bytesPerMs) / 3))
      const times = [
        await time(pipeline(tenSeconds, producer.asWritable())),
        await time(producer.sendBatch(tenSeconds))
      ]
      assert.ok(Math.max(...times) < 11_500, `${times}`)
    })
  }

  it('keeps the queue short for 20 streams, also after the link has slowed down', async t => {
    const { remoting, producer, time } = await setUp(t)
    const link = shape(remoting, 2_500, 10)
    timers.setTimeout(() => (link.bytesPerMs = 250), 1_000)
    await time(Promise.all(Array.from({ length: 20 }, () => pipeline(rows(100), producer.asWritable()))))
    const longestMs = Math.max(...link.waitsMs.slice(-500))
    assert.ok(longestMs < 500, `${longestMs} ms`)
  })

  it('fills the link again after its round trip has grown', async t => {
    const { remoting, producer, time } = await setUp(t)
    const link = shape(remoting, 2_500, 1)
    timers.setTimeout(() => (link.roundTripMs = 300), 1_000)
    const ms = await time(pipeline(rows(8_000), producer.asWritable()))
    assert.ok(ms < 13_000, `${ms} ms`)
  })

  it('gives lists their whole timeout however long they have waited, and does not hold a single send', async t => {
    const { remoting, producer, time } = await setUp(t)
    shape(remoting, 250, 10)
    const lists = Promise.all(Array.from({ length: 30 }, () => producer.sendBatch(rows(30))))
    assert.ok((await time(producer.send({ topic: 'U', body: 'small' }))) < 1_000)
    assert.ok((await time(lists)) > 9_000)
    assert.deepEqual(new Set(remoting.sends.map(({ timeoutMs }) => timeoutMs)), new Set([3_000]))
  })

  it('does not make lists fail one after another if their broker is gone', async t => {
    const { remoting, producer, time } = await setUp(t)
    remoting.onSend = ({ pending }) => pending.onFailed(new ConnectionError('refused', 'a:10911', { outage: true }))
    const lists = Array.from({ length: 30 }, (_, n) => producer.sendBatch(rows(30, n % 2 ? { orderingKey: 'k' } : {})))
    const ms = await time(Promise.all(lists.map(list => assert.rejects(list, /refused/))))
    assert.ok(ms >= 15_000 && ms <= 15_200, `${ms} ms`)
  })

  it('lets a stream outlast a reset and then two connections that go silent', async t => {
    const { remoting, producer, time } = await setUp(t)
    const delaysMs = [0, 3_100, 3_100]
    remoting.onSend = send => {
      if (delaysMs.length === 0) return respond(send, 0)
      const lost = new ConnectionError('lost', 'a:10911', { outage: true })
      timers.setTimeout(() => send.pending.onFailed(lost), send.fields.flag === 0 ? delaysMs.shift() : 0)
    }
    const stream = producer.asWritable()
    for (const row of rows(5, { orderingKey: 'k' })) stream.write(row)
    assert.ok((await time(finished(stream.end()))) > 6_200)
  })

  it("shrinks to what Apache's broker takes when that is busy", async t => {
    const { remoting, producer, time } = await setUp(t, {})
    let queued = 0
    remoting.onSend = send => {
      if (queued === 5) return respond(send, 2, '[OVERLOAD]system busy, start flow control for a while')
      timers.setTimeout(() => (queued--, respond(send, 0)), 5 * ++queued)
    }
    await time(pipeline(rows(1_000), producer.asWritable()))
    assert.ok(remoting.sends.length < 1_200, `${remoting.sends.length} attempts`)
  })

  it('holds one-way sends until it has stalled for their timeout, and few reports cover all dropped ones', async t => {
    const { remoting, producer, time, reports } = await setUp(t)
    const unwritten: RequestWaiter[] = []
    remoting.onOneways = waiter => unwritten.push(waiter)
    const sendAll = async (): Promise<void> => {
      for (const row of rows(300)) await producer.sendOneway(row)
    }
    const ms = await time(sendAll())
    assert.ok(ms >= 3_000 && ms < 3_500, `${ms} ms`)
    for (const waiter of unwritten) {
      waiter.onFailed(ALL_ENTRIES, new ConnectionError('lost', 'a:10911'))
      await nextTurn()
    }
    await producer.shutdown()
    assert.deepEqual(
      reports.map(text => text.split(' ')[0]),
      ['a', '299']
    )
  })
})

describe('the wait that a quota asks for', () => {
  for (const [field, otherMs] of [
    ['topicWaitMs', 0],
    ['userWaitMs', 800]
  ] as const) {
    it(`in ${field} holds the next sends, and not the acknowledgement`, async t => {
      const { remoting, producer, time } = await setUp(t)
      remoting.onSend = send => respond(send, 0, undefined, remoting.sends.length === 1 && { [field]: '800' })
      const send = (topic: string) => time(producer.send({ topic, body: 'b' }))
      assert.deepEqual([await send('T'), await send('U'), await send('T')], [0, otherMs, 800 - otherMs])
    })
  }

  it('leaves a single send a third of its time', async t => {
    const { remoting, producer, time } = await setUp(t)
    remoting.onSend = send => respond(send, 0, undefined, { topicWaitMs: '2000' })
    await producer.send({ topic: 'T', body: 'b' })
    const ms = await time(producer.send({ topic: 'T', body: 'b' }, 900))
    assert.ok(ms >= 600 && ms <= 605, `${ms} ms`)
  })

  it('is repeated for a stream however long that is refused, until it is destroyed, but a list is refused whole', async t => {
    const { remoting, producer, time } = await setUp(t)
    const untilMs = Date.now() + 20_000
    remoting.onSend = send =>
      Date.now() < untilMs ? respond(send, 2, '[QUOTA sendBytesPerSecond]', { topicWaitMs: '2000' }) : respond(send, 0)
    const stream = producer.asWritable()
    for (const row of rows(20, { topic: 'U', orderingKey: 'k' })) stream.write(row)
    timers.setTimeout(() => stream.destroy(), 9_000)
    await assert.rejects(time(producer.sendBatch(rows(2))), { quota: 'sendBytesPerSecond' })
    await time(pipeline(rows(2), producer.asWritable()))
    await time(producer.shutdown())
    assert.equal(stream.acknowledged, 0)
    assert.ok(remoting.sends.length < 45, `${remoting.sends.length} attempts`)
  })

  it('does not keep a single send behind the refused messages of a stream, unless it has their key', async t => {
    const { remoting, producer, time } = await setUp(t)
    const wait = { topicWaitMs: '500' }
    remoting.onSend = send => respond(send, 2, '[QUOTA sendBytesPerSecond]', wait)
    const stream = producer.asWritable()
    for (const row of rows(20, { orderingKey: 'k' })) stream.write(row)
    await settle()
    const queue = new MessageQueue('T', 'a', remoting.sends[0]!.template.queueId)
    remoting.onSend = send => respond(send, 0, undefined, wait)
    const send = (orderingKey: string) => producer.send({ topic: 'T', body: 'b', orderingKey, flag: 99 }, queue, 60_000)
    assert.ok((await time(send('other'))) < 2_000)
    await time(Promise.all([send('k'), finished(stream.end())]))
    assert.equal(remoting.sends.at(-1)!.fields.flag, 99)
  })
})

describe('a stream that fails', () => {
  it('repeats nothing once it is destroyed', async t => {
    const { remoting, producer, time } = await setUp(t)
    const stream = producer.asWritable()
    stream.write(rows(1, { orderingKey: 'k' })[0])
    stream.destroy()
    remoting.sends.shift()!.pending.onFailed(new ConnectionError('lost', 'a:10911'))
    await time(producer.shutdown())
    assert.deepEqual(remoting.sends, [])
  })

  it('sends nothing behind an invalid message', async t => {
    const { remoting, producer } = await setUp(t)
    const stream = producer.asWritable().on('error', () => undefined)
    for (const row of [...rows(1), ...rows(1, { topic: 'no topic' }), ...rows(3)]) stream.write(row)
    await settle()
    assert.equal(remoting.sends.length, 1)
  })

  it('does not wait for a hung broker once more for each of its other messages, nor do lists behind it', async t => {
    const { remoting, producer, time } = await setUp(t)
    const stream = pipeline(rows(30, { orderingKey: 'k' }), producer.asWritable())
    await settle()
    const lists = Promise.allSettled(rows(10, { orderingKey: 'k' }).map(row => producer.sendBatch([row])))
    await settle()
    const timeout = new TimeoutError('no response', 3_000)
    remoting.answers.set(RequestCode.HEART_BEAT, () => pause(3_000).then(() => timeout))
    remoting.closeHandler('a:10911', 'silent')
    for (const { pending } of remoting.sends) pending.onFailed(timeout)
    const streamMs = await time(assert.rejects(stream, /no response/))
    const allMs = streamMs + (await time(Promise.all([lists, producer.shutdown()])))
    assert.ok(streamMs >= 15_000 && allMs <= 15_200, `${streamMs} and ${allMs} ms`)
  })
})

describe('a stream whose requests get no response', () => {
  it('outlasts two silent connections, although each also takes a retry with it', async t => {
    const { remoting, producer, time } = await setUp(t)
    remoting.onSend = send => {
      const attempt = remoting.sends.length
      if (attempt > 4) return respond(send, 0)
      if (attempt % 2 === 0) return send.pending.onFailed(new ConnectionError('closed as silent', 'a:10911'))
      timers.setTimeout(() => send.pending.onFailed(new TimeoutError('no response', 3_000)), 3_000)
    }
    await time(pipeline(rows(1), producer.asWritable()))
    assert.equal(remoting.sends.length, 5)
  })

  it('fails after five timeouts if the broker responds only to heartbeats', async t => {
    const { remoting, producer, time } = await setUp(t)
    remoting.onSend = ({ pending }) =>
      void timers.setTimeout(() => pending.onFailed(new TimeoutError('no response', 3_000)), 3_000)
    await assert.rejects(time(pipeline(rows(1), producer.asWritable())), /after 15\d{3} ms/)
    assert.equal(remoting.sends.length, 5)
  })
})

describe('a stream that has sent nothing yet', () => {
  it('outlasts a balancer that closes every connection for a while', async t => {
    const { remoting, producer, time } = await setUp(t)
    shape(remoting, 2_500, 1)
    const backAtMs = Date.now() + 2_000
    remoting.answers.set(RequestCode.HEART_BEAT, () =>
      Date.now() < backAtMs ? new ConnectionError('reset', 'a:10911') : { extFields: OURS }
    )
    remoting.closeHandler('a:10911', 'reset')
    await time(pipeline(rows(30, { orderingKey: 'k' }), producer.asWritable()))
    assert.equal(remoting.sends.length, 30)
  })

  it('outlasts a silent connection to the name server', async t => {
    const { remoting, producer, time } = await setUp(t)
    shape(remoting, 2_500, 1)
    remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, async () => {
      await pause(3_100)
      remoting.route({ V: { a: 4 } })
      return new TimeoutError('no response', 3_000)
    })
    await time(pipeline(rows(30, { topic: 'V' }), producer.asWritable()))
    assert.equal(remoting.sends.length, 30)
  })

  it('fails within five timeouts if no name server responds', async t => {
    const { remoting, producer, time } = await setUp(t)
    const timeout = new TimeoutError('no response', 3_000)
    remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => pause(3_000).then(() => timeout))
    const stream = pipeline(rows(30, { topic: 'V' }), producer.asWritable())
    assert.ok((await time(assert.rejects(stream, /no name server responds/))) <= 15_100)
  })
})

describe('the overlapping requests of a list', () => {
  it('are not repeated behind one that has failed for good', async t => {
    const { remoting, producer, time } = await setUp(t)
    const list = producer.sendBatch(rows(4), { maxBytes: 4_000, messageQueue: new MessageQueue('T', 'a', 0) })
    await settle()
    respond(remoting.sends.shift()!, 0)
    await settle()
    const [refused, ...later] = remoting.sends.splice(0)
    assert.equal(later.length, 2)
    respond(refused!, 13, 'illegal')
    for (const send of later) respond(send, 2, 'out of sequence', { cause: 'outOfSequence' })
    await assert.rejects(time(list), { stored: [0], responseCode: 13 })
    assert.deepEqual(remoting.sends, [])
  })
})

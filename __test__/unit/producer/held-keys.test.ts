/** A call holds its keys until its messages have their places, so no later call overtakes it. */
import assert from 'node:assert/strict'
import { finished } from 'node:stream/promises'
import { type TestContext, describe, it } from 'node:test'
import { BusyError, TimeoutError } from '../../../ts/errors.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import type { RequestWaiter } from '../../../ts/remoting/types.js'
import { newProducer, warmProducer } from '../../support/fakes/apache-producer.js'
import { routeBody, settle } from '../../support/fakes/fake-remoting.js'
import { bodiesOf, refused, stored } from '../../support/fakes/lists.js'
import { mockTimers } from '../helpers/mock-timers.js'

const keyed = (body: string, orderingKey = 'k') => ({ topic: 'T', body, orderingKey })
const numbered = (count: number, prefix = '') => Array.from({ length: count }, (_, n) => `${prefix}${n}`)
const listOf = (count: number, prefix = '') => numbered(count, prefix).map(body => keyed(body))

async function setUp(t: TestContext, options: Partial<ProducerOptions> = {}, isOwn = true) {
  const at = await newProducer(options)
  const extFields = isOwn ? { sharedSends: 'true', checksOrder: 'true' } : {}
  at.remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields }))
  t.after(() => at.producer.shutdown({ signal: AbortSignal.abort() }))
  await at.producer.send(keyed('first'))
  await settle()
  at.remoting.sends.length = 0
  return at
}

describe('a list', () => {
  for (const isOwn of [true, false]) {
    it(`is followed by later calls with its key in their order, on ${isOwn ? 'our' : "Apache's"} broker`, async t => {
      const { producer, requests } = await setUp(t, {}, isOwn)
      const stream = producer.asWritable()
      await Promise.all([
        producer.sendBatch(listOf(20), { maxBytes: 400 }),
        producer.send(keyed('send')),
        finished(stream.end(keyed('chunk'))),
        producer.sendBatch(listOf(20, 'next'), { maxBytes: 400 }),
        producer.send([keyed('array'), keyed('other key', 'l')]),
        producer.send(keyed('last', 'l'))
      ])
      const expected = [...numbered(20), 'send', 'chunk', ...numbered(20, 'next'), 'array', 'other key', 'last']
      assert.deepEqual((await requests()).flat(), expected)
    })
  }

  it('holds no send with another key, or with none', async t => {
    const { producer, hold, requests } = await setUp(t)
    hold()
    const calls = [
      producer.sendBatch(listOf(2)),
      producer.send(keyed('l', 'l')),
      producer.send({ topic: 'T', body: 'n' })
    ]
    for (const call of calls) call.catch(() => undefined)
    assert.deepEqual(await requests(), [['0', '1'], ['l'], ['n']])
  })

  it('keeps its key while it is split for a broker that refuses its size', async t => {
    const { remoting, producer, requests } = await setUp(t)
    remoting.onSend = send => (bodiesOf(send).length > 2 ? refused(send, 13, 'message size exceeded') : stored(send))
    await Promise.all([producer.sendBatch(listOf(4)), producer.send(keyed('send'))])
    assert.deepEqual((await requests()).slice(1).flat(), [...numbered(4), 'send'])
  })

  it('lets the next list leave before its response, once the broker has stored a list of that size', async t => {
    const { producer, hold, requests } = await setUp(t)
    await producer.sendBatch(listOf(3, 'a'))
    hold()
    for (const prefix of 'bcd') producer.sendBatch(listOf(3, prefix)).catch(() => undefined)
    assert.deepEqual(
      await requests(),
      [...'abcd'].map(prefix => numbered(3, prefix))
    )
  })

  it('is named by a send that times out behind it', async t => {
    mockTimers(t)
    const { producer, hold } = await setUp(t)
    hold()
    producer.sendBatch(listOf(2)).catch(() => undefined)
    const sent = producer.send(keyed('send'), 100).catch((error: unknown) => error)
    t.mock.timers.tick(100)
    const error = await sent
    assert.ok(error instanceof TimeoutError)
    assert.deepEqual([error.mayBeStored, /earlier sendBatch\(\)/.test(error.message)], [false, true])
  })

  it('holds only the keys of the queue that has not responded', async t => {
    const { remoting, producer } = await warmProducer({}, { a: 1, b: 1 })
    t.after(() => producer.shutdown({ signal: AbortSignal.abort() }))
    const keyOn: Record<string, string> = {}
    for (const key of numbered(20)) keyOn[(await producer.send(keyed('probe', key))).messageQueue.brokerName] = key
    remoting.onSend = send => void (bodiesOf(send).includes('hangs') || stored(send))
    producer.sendBatch([keyed('stored', keyOn['a']), keyed('hangs', keyOn['b'])]).catch(() => undefined)
    await producer.send(keyed('send', keyOn['a']))
    assert.equal((await producer.sendBatch([keyed('list', keyOn['a'])])).length, 1)
  })

  it('counts for back-pressure while it waits for an earlier list', async t => {
    const { producer } = await setUp(t, { onBackPressure: 'fail', backPressureForAsyncSendNum: 10 })
    const lists = numbered(11).map(prefix => producer.sendBatch(listOf(2, prefix)))
    assert.equal(producer.writableNeedDrain, true)
    await assert.rejects(producer.sendBatch(listOf(2)), BusyError)
    await Promise.all(lists)
    assert.equal(producer.writableNeedDrain, false)
  })

  it("has no more sends behind it than back-pressure allows with onBackPressure: 'fail'", async t => {
    const { producer } = await setUp(t, { onBackPressure: 'fail', backPressureForAsyncSendNum: 10 })
    const list = producer.sendBatch(listOf(20), { maxBytes: 400 })
    const sends = numbered(10).map(body => producer.send(keyed(body)))
    assert.equal(producer.writableNeedDrain, true)
    await assert.rejects(producer.send(keyed('too many')), BusyError)
    await Promise.all([list, ...sends])
  })
})

it('a one-way send that waits for room is not overtaken by a send with its key', async t => {
  const { remoting, producer } = await setUp(t, { backPressureForAsyncSendNum: 10 })
  const unwritten: RequestWaiter[] = []
  remoting.onOneways = waiter => void unwritten.push(waiter)
  await Promise.all(numbered(10).map(body => producer.sendOneway({ topic: 'T', body })))
  const calls = [producer.sendOneway(keyed('one-way')), producer.send(keyed('send'))]
  await producer.send(keyed('other key', 'l'))
  assert.deepEqual(remoting.sends.flatMap(bodiesOf), ['other key'])
  remoting.onOneways = waiter => {
    assert.deepEqual(remoting.sends.flatMap(bodiesOf), ['other key'])
    waiter.onWritten!()
  }
  for (const waiter of unwritten) waiter.onWritten!()
  await Promise.all(calls)
  assert.equal(`${remoting.onewaySends.at(-1)!.fields.body}`, 'one-way')
})

it('a send to a queue does not overtake a send that waits for the route', async t => {
  const { remoting, producer, requests } = await setUp(t)
  const route = Promise.withResolvers<{ body: Buffer }>()
  remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => route.promise)
  const sends = [
    producer.send({ ...keyed('by key'), topic: 'Cold' }),
    producer.send({ ...keyed('by queue'), topic: 'Cold' }, new MessageQueue('Cold', 'a', 0))
  ]
  assert.deepEqual(await requests(), [])
  route.resolve({ body: routeBody({ a: 1 }) })
  await Promise.all(sends)
  assert.deepEqual(await requests(), [['by key'], ['by queue']])
})

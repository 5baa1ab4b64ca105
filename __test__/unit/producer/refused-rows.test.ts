/** A bulk load names its bad row, or goes on past it. */
import assert from 'node:assert/strict'
import { finished } from 'node:stream/promises'
import { type TestContext, describe, it } from 'node:test'
import { InvalidArgumentError, type RocketMQError, type SendError, WriteError } from '../../../ts/errors.js'
import { PartialBatchError } from '../../../ts/producer/batch/send-batch.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { warmProducer } from '../../support/fakes/apache-producer.js'
import { settle } from '../../support/fakes/fake-remoting.js'
import { bodiesOf, refused, stored } from '../../support/fakes/lists.js'
import { mockTimers } from '../helpers/mock-timers.js'

/** The producer refuses the empty body, and the broker the illegal one. */
const BODIES = ['0', '1', '', '3', 'illegal', '5', '6', '7']
const GOOD = ['0', '1', '3', '5', '6', '7']
const rows = (bodies: readonly string[]) => bodies.map(body => ({ topic: 'T', body, orderingKey: 'k' }))

async function setUp(t: TestContext) {
  const at = await warmProducer()
  t.after(() => at.producer.shutdown({ signal: AbortSignal.abort() }))
  const bodies: string[] = []
  at.remoting.onSend = send => {
    if (bodiesOf(send).includes('illegal')) return refused(send, 13, 'the message is illegal')
    bodies.push(...bodiesOf(send))
    stored(send)
  }
  const refusals: unknown[] = []
  const onRefused = (error: RocketMQError, row: unknown, index: number): void =>
    void refusals.push([error.name, (row as { body: string }).body, index])
  return { ...at, bodies, refusals, onRefused }
}

const REFUSALS = [
  ['InvalidArgumentError', '', 2],
  ['SendError', 'illegal', 4]
]

describe('a stream', () => {
  it('fails with the index of a bad row, and takes none of the rows that are buffered behind it', async t => {
    const { producer, bodies } = await setUp(t)
    const stream = producer.asWritable()
    stream.cork()
    for (const row of rows(BODIES)) stream.write(row)
    await assert.rejects(finished(stream.end()), { name: 'WriteError', index: 2, acknowledgedUpTo: 0 })
    await producer.flush()
    assert.deepEqual([bodies, stream.acknowledgedUpTo], [['0', '1'], 2])
  })

  it('gives bad rows to onRefused, and stores the others in order', async t => {
    const { producer, bodies, refusals, onRefused } = await setUp(t)
    const stream = producer.asWritable({ onRefused })
    for (const row of rows(BODIES)) stream.write(row)
    await finished(stream.end())
    assert.deepEqual([bodies, refusals], [GOOD, REFUSALS])
    assert.deepEqual([stream.acknowledged, stream.acknowledgedUpTo], [6, 8])
  })

  it('does not pass a row until onRefused is done with it, and fails if that throws', async t => {
    const { producer } = await setUp(t)
    const saved = Promise.withResolvers<void>()
    const stream = producer.asWritable({ onRefused: () => saved.promise })
    for (const row of rows(['0', '', '2'])) stream.write(row)
    const ended = finished(stream.end()).catch((error: unknown) => error)
    await producer.flush()
    assert.deepEqual([stream.acknowledged, stream.acknowledgedUpTo], [2, 1])
    saved.reject(new Error('the disk is full'))
    const error = await ended
    assert.ok(error instanceof WriteError)
    assert.deepEqual([error.index, error.acknowledgedUpTo, /disk is full/.test(error.message)], [1, 1, true])
  })

  it('does not give onRefused a row that has failed for another reason', async t => {
    const { remoting, producer, refusals, onRefused } = await setUp(t)
    remoting.onSend = send => refused(send, 16, 'no permission')
    await assert.rejects(finished(producer.asWritable({ onRefused }).end(rows(['0'])[0])), /no permission/)
    assert.deepEqual(refusals, [])
  })
})

describe('sendBatch()', () => {
  it('fails with the index of an invalid row, before anything is sent', async t => {
    const { producer, requests } = await setUp(t)
    await assert.rejects(producer.sendBatch(rows(BODIES)), (error: unknown) => {
      assert.ok(error instanceof InvalidArgumentError)
      assert.deepEqual([error.index, error.message], [2, 'the message body is empty (at index 2)'])
      return true
    })
    assert.deepEqual(await requests(), [])
  })

  it('gives bad rows to onRefused, and returns the results of the others', async t => {
    const { producer, bodies, refusals, onRefused } = await setUp(t)
    const results = await producer.sendBatch(rows(BODIES), { onRefused })
    assert.deepEqual([bodies, refusals, results.length], [GOOD, REFUSALS, 6])
    assert.deepEqual(await producer.sendBatch(rows(['']), { onRefused }), [])
  })

  it('lists the stored rows by their index in the input if onRefused fails', async t => {
    const { producer } = await setUp(t)
    const options = { onRefused: () => Promise.reject(new Error('the disk is full')) }
    await assert.rejects(producer.sendBatch(rows(['0', '', '2']), options), (error: unknown) => {
      assert.ok(error instanceof PartialBatchError)
      assert.deepEqual([error.stored, /disk is full/.test(error.message)], [[0, 2], true])
      return true
    })
  })
})

describe('the timeoutMs of sendBatch()', () => {
  it('ends a list that a broker keeps refusing, with that refusal', async t => {
    mockTimers(t)
    const { remoting, producer } = await setUp(t)
    remoting.onSend = send => refused(send, 14, 'not now')
    let outcome: unknown
    producer.sendBatch(rows(GOOD), { timeoutMs: 1_000 }).catch((error: unknown) => (outcome = error))
    for (let ms = 0; ms < 1_000; ms += 100) {
      await settle()
      assert.equal(outcome, undefined)
      t.mock.timers.tick(100)
    }
    await settle()
    assert.match(String(outcome), /SendError.*not now/)
  })

  it('ends a list that still makes progress, and says what is stored', async t => {
    mockTimers(t)
    const { remoting, producer, hold } = await setUp(t)
    hold()
    const sent = producer.sendBatch(rows(GOOD), { timeoutMs: 1_000, maxBytes: 1 }).catch((error: unknown) => error)
    await settle()
    t.mock.timers.tick(600)
    stored(remoting.sends[0]!)
    await settle()
    t.mock.timers.tick(400)
    const error = await sent
    assert.ok(error instanceof PartialBatchError)
    assert.deepEqual([error.stored, (error.cause as RocketMQError).mayBeStored], [[0], true])
    assert.match(error.message, /within 1000 ms/)
  })

  it('ends a list that waits for its route', async t => {
    mockTimers(t)
    const { remoting, producer } = await setUp(t)
    remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => new Promise(() => undefined))
    const sent = producer.sendBatch([{ topic: 'Cold', body: 'b', orderingKey: 'k' }], { timeoutMs: 1_000 })
    t.mock.timers.tick(1_000)
    await assert.rejects(sent, { name: 'TimeoutError', mayBeStored: false })
  })
})

describe('the callback of a list', () => {
  it('does not make the list read a reused row late', async t => {
    const { producer, bodies, onRefused } = await setUp(t)
    const row = { topic: 'T', body: '' }
    await producer.sendBatch(
      GOOD.values().map(body => Object.assign(row, { body })),
      { onRefused }
    )
    assert.deepEqual(bodies, GOOD)
  })

  it('stops the list when it rejects', async t => {
    const { producer, bodies } = await setUp(t)
    const options = { onRefused: () => Promise.reject(new Error('too many bad rows')), maxBytes: 1 }
    await assert.rejects(producer.sendBatch(rows(['', ...GOOD]), options), /too many bad rows/)
    assert.ok(bodies.length <= 1, bodies.join())
  })

  it('may wait for flush()', async t => {
    const { producer } = await setUp(t)
    assert.equal((await producer.sendBatch(rows(['0', '']), { onRefused: () => producer.flush() })).length, 1)
  })

  it('does not outlast the deadline', async t => {
    mockTimers(t)
    const { producer } = await setUp(t)
    const sent = producer.sendBatch(rows(['']), { timeoutMs: 1_000, onRefused: () => new Promise(() => undefined) })
    t.mock.timers.tick(1_000)
    await assert.rejects(sent, { name: 'TimeoutError' })
  })
})

it('a list names the row that the broker has refused', async t => {
  const { producer } = await setUp(t)
  const error = await producer.sendBatch(rows(['0', 'illegal']), { maxBytes: 1 }).catch((cause: unknown) => cause)
  assert.equal(((error as PartialBatchError).cause as SendError).index, 1)
})

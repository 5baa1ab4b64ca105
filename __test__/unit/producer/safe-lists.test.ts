/** A producer makes lists of its own accord only where they are known to be safe. */
import assert from 'node:assert/strict'
import { pipeline } from 'node:stream/promises'
import { describe, it } from 'node:test'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import type { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { numbered } from '../../support/clients/clients.js'
import { newProducer, warmProducer } from '../../support/fakes/apache-producer.js'
import { type FakeSend, settle } from '../../support/fakes/fake-remoting.js'
import { bodiesOf, messagesOf, refused, stored } from '../../support/fakes/lists.js'
import { mockTimers } from '../helpers/mock-timers.js'

const V4_8_0 = 373
const V4_9_7 = 407
const V5_0_0 = 413
const V5_1_0 = 433
const SIGNED = { credentials: { accessKey: 'shop', secretKey: 'its-secret' } }
const BODIES = numbered('m', 20)

const messages = (more = {}) => BODIES.map(body => ({ topic: 'T', body, ...more }))
const burst = (producer: Producer, more = {}) => Promise.all(messages(more).map(message => producer.send(message)))
const sizesOf = (sends: FakeSend[]): number[] => sends.map(send => bodiesOf(send).length)
const isList = ({ template }: FakeSend): boolean => template.batch

const WAYS: Record<string, (producer: Producer, more?: object) => Promise<unknown>> = {
  'concurrent sends': burst,
  'sends with a key': (producer, more) => burst(producer, { ...more, orderingKey: 'k' }),
  'a stream': (producer, more) => pipeline(messages(more), producer.asWritable()),
  'sendBatch()': (producer, more) => producer.sendBatch(messages(more))
}

async function producerOn(version: number, options: Partial<ProducerOptions> = {}, extFields = {}) {
  const started = await newProducer(options)
  started.remoting.answers.set(RequestCode.HEART_BEAT, () => ({ version, extFields }))
  started.remoting.answers.set(RequestCode.GET_TOPIC_CONFIG, () => ({ version, body: Buffer.from('{}') }))
  return started
}

describe('lists by default', () => {
  for (const [server, version, options, expected] of [
    ['4.8.0', V4_8_0, {}, false],
    ['4.9.7', V4_9_7, {}, true],
    ['5.1.0 with credentials', V5_1_0, SIGNED, true],
    ['a server without a version', 0, {}, false],
    ['a server with a version beyond 5.x', 9_999, {}, false]
  ] as const) {
    for (const [way, send] of Object.entries(WAYS)) {
      it(`are ${expected ? 'made' : 'not made'} on ${server}: ${way}`, async () => {
        const { remoting, producer } = await producerOn(version, options)
        await send(producer)
        assert.deepEqual(remoting.sends.flatMap(bodiesOf), BODIES)
        await send(producer)
        assert.equal(remoting.sends.some(isList), expected)
        await producer.shutdown()
      })
    }
  }

  for (const version of [V4_9_7, V5_0_0]) {
    it(`follow a single message of their sendBatch() where they would pass the permissions: ${version}`, async () => {
      const { remoting, producer } = await producerOn(version, SIGNED)
      for (const way of ['concurrent sends', 'sends with a key', 'a stream']) await WAYS[way]!(producer)
      assert.equal(remoting.sends.splice(0).some(isList), false)
      await producer.sendBatch(messages())
      assert.deepEqual(sizesOf(remoting.sends.splice(0)), [1, 19])
      remoting.onSend = send => (isList(send) ? stored(send) : refused(send, 16, 'No permission for topic:T'))
      await assert.rejects(producer.sendBatch(messages()), { responseCode: 16, mayBeStored: false })
      assert.equal(remoting.sends.some(isList), false)
      await producer.shutdown()
    })
  }

  it('never reach the old one of two brokers', async () => {
    const { remoting, producer } = await newProducer({}, { old: 1, new: 1 })
    remoting.answers.set(RequestCode.HEART_BEAT, ({ address }) => ({
      version: address.startsWith('old') ? V4_8_0 : V5_1_0
    }))
    for (let round = 0; round < 3; round++) for (const send of Object.values(WAYS)) await send(producer)
    assert.deepEqual([...new Set(remoting.sends.filter(isList).map(({ template }) => template.brokerName))], ['new'])
    await producer.shutdown()
  })

  it("do not get a proxy's own switch for traces", async () => {
    const { remoting, producer } = await producerOn(0, {}, { MSG_REGION: '' })
    remoting.onSend = send => send.pending.onSent(0, 0, 0, 0, 'ID', false, undefined)
    await burst(producer)
    const listed = remoting.sends.filter(isList).flatMap(messagesOf)
    assert.deepEqual([...new Set(listed.map(({ properties }) => properties.get('TRACE_ON')))], ['true'])
    await producer.shutdown()
  })
})

describe('lists that the application asks for on 4.8.0', () => {
  for (const [way, options, send] of [
    ['autoBatch: true', { autoBatch: true }, burst],
    ['send() of an array', {}, (producer: Producer) => producer.send(messages())]
  ] as const) {
    it(`are sent, with one warning: ${way}`, async () => {
      const warnings: string[] = []
      const { remoting, producer } = await producerOn(V4_8_0, {
        ...options,
        onError: ({ message }) => void warnings.push(message)
      })
      for (let round = 0; round < 3; round++) await send(producer)
      await settle()
      assert.deepEqual(sizesOf(remoting.sends), [20, 20, 20])
      assert.equal(warnings.length, 1)
      assert.match(warnings[0]!, /broker a is older than 4\.9\.0.*DLedger.*use sendBatch\(\)/)
      await producer.shutdown()
    })
  }
})

describe('a property that a server may act on', () => {
  for (const [way, send] of Object.entries(WAYS)) {
    it(`keeps its message out of lists, unless it is known to mean the same there: ${way}`, async () => {
      const { remoting, producer } = await warmProducer()
      for (const name of ['__STARTDELIVERTIME', '__NOT_YET_INVENTED', 'INNER_NUM']) {
        await send(producer, { properties: { [name]: '1' } })
      }
      assert.equal(remoting.sends.splice(0).some(isList), false)
      await send(producer, { properties: { __CONTENT_TYPE: 'text/plain', __TypeId__: 'Order', own: '__value' } })
      assert.deepEqual(sizesOf(remoting.sends), [20])
      await producer.shutdown()
    })
  }

  it('splits sendBatch() around its message, in order', async () => {
    const { remoting, producer } = await warmProducer()
    await producer.sendBatch(messages().with(5, messages({ properties: { __STARTDELIVERTIME: '1' } })[5]!))
    assert.deepEqual(sizesOf(remoting.sends), [5, 1, 14])
    assert.deepEqual(remoting.sends.flatMap(bodiesOf), BODIES)
    await producer.shutdown()
  })

  it("is reported if it is the hosts' delay in the list of send()", async () => {
    const warnings: string[] = []
    const { producer } = await warmProducer({ onError: ({ message }) => void warnings.push(message) })
    await producer.send(messages({ properties: { __STARTDELIVERTIME: '1' } }))
    assert.match(warnings.join(), /no broker delays a message with __STARTDELIVERTIME.*use sendBatch\(\)/)
    await producer.shutdown()
  })
})

describe('a server that refuses every list', () => {
  for (const [code, retries] of [
    [13, 0],
    [29, 0],
    [16, 0],
    [14, 2],
    [1, 2]
  ] as const) {
    it(`with code ${code} gets the messages singly and in order, and then no lists for a while`, async t => {
      const { remoting, producer } = await warmProducer({ retryTimesWhenSendFailed: retries })
      mockTimers(t)
      remoting.onSend = send => (isList(send) ? refused(send, code, 'not here') : stored(send))
      const listsOfBurst = async (): Promise<number> => {
        await burst(producer, { orderingKey: 'k' })
        const sends = remoting.sends.splice(0)
        assert.deepEqual(sends.filter(send => !isList(send)).flatMap(bodiesOf), BODIES)
        return sends.filter(isList).length
      }
      const counts = []
      for (const pauseMs of [0, 9_000, 1_000, 19_000, 1_000]) {
        t.mock.timers.tick(pauseMs)
        counts.push(await listsOfBurst())
      }
      // Sends with a key try a second list, unless the first may be stored.
      const lists = code === 1 ? 1 : 2
      assert.deepEqual(counts, [lists, 0, lists, 0, lists])
      await producer.shutdown()
    })
  }

  it('gets the messages of sendBatch() singly', async () => {
    const { remoting, producer } = await warmProducer()
    remoting.onSend = send => (isList(send) ? refused(send, 29, 'not here') : stored(send))
    assert.equal((await producer.sendBatch(messages())).length, 20)
    assert.deepEqual(remoting.sends.slice(1).flatMap(bodiesOf), BODIES)
    await producer.shutdown()
  })

  it('for its rate gets ever smaller ones from sendBatch()', async t => {
    mockTimers(t)
    const { remoting, producer } = await warmProducer()
    remoting.onSend = send => (bodiesOf(send).length > 6 ? refused(send, 215, 'over the limit') : stored(send))
    const sent = producer.sendBatch(messages())
    for (let step = 0; step < 40; step++) {
      await settle()
      t.mock.timers.tick(100)
    }
    const accepted = remoting.sends.map(bodiesOf).filter(({ length }) => length <= 6)
    assert.deepEqual(accepted.flat(), BODIES)
    await sent
    await producer.shutdown()
  })

  it('goes on getting lists if it has refused one only for an invalid message', async () => {
    const { remoting, producer } = await warmProducer()
    remoting.onSend = send => (bodiesOf(send).includes(BODIES[3]!) ? refused(send, 13, 'invalid') : stored(send))
    const outcomes = await Promise.allSettled(messages().map(message => producer.send(message)))
    assert.equal(outcomes.filter(({ status }) => status === 'rejected').length, 1)
    remoting.sends.length = 0
    remoting.onSend = stored
    await burst(producer)
    assert.deepEqual(sizesOf(remoting.sends), [20])
    await producer.shutdown()
  })
})

describe('a message with a deduplication id', () => {
  it('is refused without a request that 4.8.0 would never respond to', async () => {
    const { remoting, producer } = await producerOn(V4_8_0)
    await assert.rejects(producer.send({ topic: 'T', body: 'b', deduplicationId: 'once' }), {
      code: 'RMQ_NOT_SUPPORTED',
      mayBeStored: false
    })
    assert.equal(remoting.sends.length, 0)
    await producer.shutdown()
  })
})

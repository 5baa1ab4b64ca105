/** Sends with the usual options stay positions in their batch, and lose nothing when a failure gives them state. */
import assert from 'node:assert/strict'
import { channel } from 'node:diagnostics_channel'
import { getEventListeners } from 'node:events'
import { finished } from 'node:stream/promises'
import { describe, it } from 'node:test'
import { Send } from '../../../ts/client/send/send.js'
import { Slabs } from '../../../ts/client/send/transport/slab.js'
import { AbortedError } from '../../../ts/errors.js'
import { Message } from '../../../ts/message/message.js'
import type { MessageQueue } from '../../../ts/message/message-queue.js'
import { decodeProperties, userProperties } from '../../../ts/message/properties.js'
import type { SendMessageContext } from '../../../ts/producer/hooks.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { Producer } from '../../../ts/producer/producer.js'
import { selectMessageQueueByHash } from '../../../ts/producer/queue-selector.js'
import type { SendEvent } from '../../../ts/producer/send/event.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, type FakeSend, registryOf, settle } from '../../support/fakes/fake-remoting.js'

const MESSAGE = { topic: 'T', body: 'body' }

function store({ pending, template }: FakeSend): void {
  pending.onSent(0, template.queueId, 0, 0, 'ID', true, undefined)
}

function refuse({ pending }: FakeSend): void {
  pending.onResponse({ code: 2, version: 0, remark: 'busy', extFields: {}, body: Buffer.alloc(0) })
}

async function setUp(options: Partial<ProducerOptions> = {}) {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 4 }, 'shop%T': { a: 4 }, Cold: { a: 4 } })
  remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: { sharedSends: 'true', checksOrder: 'true' } }))
  remoting.onSend = store
  const all = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', topics: ['T'], sendMsgTimeout: 60_000, ...options }
  const producer = new Producer(all, registryOf(remoting))
  await producer.start()
  await settle()
  return { remoting, producer, [Symbol.asyncDispose]: () => producer.shutdown() }
}

function hookOf(sendMessageBefore: (context: SendMessageContext) => void, ends: unknown[] = []) {
  const sendMessageAfter = ({ exception, sendResult }: SendMessageContext) =>
    ends.push(exception?.name ?? sendResult?.sendStatus)
  return { hookName: 'test', sendMessageBefore, sendMessageAfter }
}

describe('a send that need not wait', () => {
  it('gets no state of its own, whatever its options', async t => {
    await using at = await setUp({ namespace: 'shop', autoBatch: true })
    const { producer } = at
    const { mock } = t.mock.method(Send.prototype, 'begin')
    const sends = [
      producer.send(new Message(MESSAGE)),
      producer.send([MESSAGE, MESSAGE]),
      producer.send(MESSAGE, { signal: new AbortController().signal }),
      producer.send(MESSAGE, selectMessageQueueByHash, 1),
      producer.send({ ...MESSAGE, deduplicationId: 'id' }),
      producer.send({ ...MESSAGE, liteTopic: 'name' }),
      producer.send({ ...MESSAGE, body: Buffer.alloc(8_192) })
    ]
    producer.registerSendMessageHook(hookOf(() => undefined))
    await Promise.all([...sends, producer.send(MESSAGE)])
    assert.deepEqual([mock.callCount(), at.remoting.batches.length], [0, 1])
  })

  for (const [kind, given] of Object.entries({
    'text with all widths of characters': { ...MESSAGE, body: 'aä订😀\ud800' },
    'a deduplication id': { ...MESSAGE, deduplicationId: 'id' },
    'a body to compress': { ...MESSAGE, body: Buffer.alloc(8_192, 'abc') },
    'a list': [MESSAGE, MESSAGE]
  })) {
    it(`is repeated unchanged with ${kind}`, async () => {
      await using at = await setUp({ namespace: 'shop' })
      at.remoting.onSend = send => (at.remoting.sends.length === 1 ? refuse(send) : store(send))
      const { transactionId, duplicate } = await at.producer.send(given)
      const [first, second] = at.remoting.sends.map(({ template, fields }) => ({ ...template, ...fields, queueId: 0 }))
      assert.deepEqual(second, first)
      assert.equal(decodeProperties(first!.properties).get('UNIQ_KEY'), transactionId)
      assert.equal(duplicate, first!.once ? false : undefined)
    })
  }

  it('has the UTF-8 of its text as its body', async () => {
    await using at = await setUp()
    const texts = ['ascii', 'größe', '订单', '😀', 'half \ud800']
    await Promise.all(texts.map(body => at.producer.send({ topic: 'T', body })))
    assert.deepEqual(
      at.remoting.sends.map(({ fields }) => fields.body),
      texts.map(text => Buffer.from(text))
    )
  })
})

describe('a signal', () => {
  it('has one listener for all its sends, and none after them', async () => {
    await using at = await setUp()
    const { signal } = new AbortController()
    const sends = Array.from({ length: 1_000 }, () => at.producer.send(MESSAGE, { signal }))
    assert.equal(getEventListeners(signal, 'abort').length, 1)
    await Promise.all(sends)
    assert.equal(getEventListeners(signal, 'abort').length, 0)
  })

  it('ends a send for good that its selector aborts after a wait', async () => {
    await using at = await setUp()
    const abort = new AbortController()
    const select = (queues: readonly MessageQueue[]) => (abort.abort(), queues[0]!)
    const sent = at.producer.send({ topic: 'Cold', body: 'a' }, select, 1, { signal: abort.signal })
    await assert.rejects(sent, AbortedError)
    await settle()
    assert.equal(at.remoting.sends.length, 0)
  })

  it('ends a send for good that a hook aborts before it is stored again elsewhere', async () => {
    await using at = await setUp({ retryAnotherBrokerWhenNotStoreOK: true })
    const abort = new AbortController()
    at.producer.registerSendMessageHook({ ...hookOf(() => undefined), sendMessageAfter: () => abort.abort() })
    at.remoting.onSend = ({ pending }) => pending.onSent(10, 0, 0, 0, 'ID', true, undefined)
    await assert.rejects(at.producer.send(MESSAGE, { signal: abort.signal }), AbortedError)
    await settle()
    assert.equal(at.remoting.sends.length, 1)
  })

  it('ends its own sends once, in their batch or in a retry, and no others', async () => {
    await using at = await setUp()
    const ends: unknown[] = []
    at.producer.registerSendMessageHook(hookOf(() => undefined, ends))
    at.remoting.onSend = () => undefined
    const abort = new AbortController()
    const aborted = [1, 2].map(() => assert.rejects(at.producer.send(MESSAGE, { signal: abort.signal }), AbortedError))
    const other = at.producer.send(MESSAGE, { signal: new AbortController().signal })
    refuse(at.remoting.sends[0]!)
    abort.abort()
    await Promise.all(aborted)
    at.remoting.sends.forEach(store)
    await other
    assert.deepEqual(ends, ['BrokerError', 'AbortedError', 'AbortedError', 'SEND_OK'])
  })
})

it('the chunks of a stream may share a buffer, whether they leave at once, wait or are repeated', async () => {
  await using at = await setUp({ compressMsgBodyOverHowmuch: 1 << 20 })
  const toRefuse = new Set(Buffer.from('ab'))
  at.remoting.onSend = send => (toRefuse.delete(send.fields.body[0]!) ? refuse(send) : store(send))
  const scratch = Buffer.alloc(70_000)
  const stream = at.producer.asWritable()
  for (const [topic, letter, bytes] of [
    ['T', 'a', 10],
    ['T', 'b', 70_000],
    ['Cold', 'c', 10],
    ['T', 'd', 10]
  ] as const) {
    await new Promise(resolve => stream.write({ topic, body: scratch.fill(letter).subarray(0, bytes) }, resolve))
  }
  scratch.fill('-')
  await finished(stream.end())
  const bodies = at.remoting.sends.map(({ fields }) => [...new Set(`${fields.body}`)].join(''))
  assert.equal(bodies.toSorted().join(), 'a,a,b,b,c,d')
})

it('a serializer may reuse its buffer, however long the message is kept', async () => {
  const scratch = Buffer.alloc(100_000)
  const serialize = (value: unknown) => scratch.subarray(0, scratch.write(`${value}`))
  await using at = await setUp({ serializer: { serialize }, compressMsgBodyOverHowmuch: 1 << 20 })
  const large = 'large'.repeat(15_000)
  at.remoting.onSend = send => (send === at.remoting.sends[0] ? refuse(send) : store(send))
  await Promise.all([
    at.producer.send({ topic: 'T', body: large }),
    at.producer.send({ topic: 'Cold', body: 'waits' }),
    at.producer.send(['first', 'other'].map(body => ({ topic: 'T', body })))
  ])
  const bodies = at.remoting.sends.map(({ fields }) => `${fields.body}`)
  assert.equal(bodies.filter(body => body === large).length, 2)
  assert.ok(bodies.includes('waits'))
  assert.match(bodies[1]!, /first.*other/s)
})

it('delayed sends keep only their own bytes, and are repeated with those', async t => {
  await using at = await setUp()
  const { remoting, producer } = at
  const { mock } = t.mock.method(Slabs.prototype, 'hold')
  remoting.onSend = send => void (send.fields.flag === 0 && store(send))
  const texts = Array.from({ length: 20 }, (_, index) => `delayed ${index}`)
  const delayed = []
  for (const body of texts) {
    delayed.push(producer.send({ topic: 'T', body, flag: 1 }))
    await Promise.all(Array.from({ length: 130 }, () => producer.send({ topic: 'T', body: Buffer.alloc(4_000) })))
  }
  const held = new Set(mock.calls.map(({ result }) => result!).filter(slab => slab.holders.size > 0))
  remoting.onSend = store
  remoting.sends.splice(0).forEach(refuse)
  await Promise.all(delayed)
  assert.ok(held.size <= 4, `${held.size} slabs were held`)
  assert.deepEqual(
    remoting.sends.map(({ fields }) => `${fields.body}`),
    texts
  )
})

it('a loop that awaits one-way sends lets timers run', async () => {
  await using at = await setUp()
  const timer = { hasRun: false }
  setTimeout(() => (timer.hasRun = true))
  for (let sent = 0; sent < 100_000 && !timer.hasRun; sent++) await at.producer.sendOneway(MESSAGE)
  assert.ok(timer.hasRun)
})

it("a hook's own send follows the one that it sees, and its edit of the body is sent", async () => {
  await using at = await setUp()
  const send = (body: string) => at.producer.send({ topic: 'T', body, orderingKey: 'k' })
  const nested: Promise<unknown>[] = []
  at.producer.registerSendMessageHook(
    hookOf(({ message }) => {
      if (`${message.body}` === 'first') nested.push(send('second'))
      message.body.write('*')
    })
  )
  await send('first')
  await Promise.all(nested)
  assert.equal(at.remoting.sends.map(({ fields }) => fields.body).join(), '*irst,*econd')
})

describe('a batch that the addon compresses', () => {
  const large = { topic: 'T', body: Buffer.alloc(50_000) }

  it('keeps a later one-way send from ending before it has left', async () => {
    await using at = await setUp()
    at.remoting.onSend = () => undefined
    const unwritten: (() => void)[] = []
    at.remoting.onOneways = waiter => unwritten.push(() => waiter.onWritten!())
    const bulk = at.producer.send(large)
    const oneway = at.producer.sendOneway(MESSAGE)
    const early = await Promise.race([oneway.then(() => 'ended'), settle()])
    unwritten[0]!()
    await oneway
    at.remoting.sends.forEach(store)
    await bulk
    assert.equal(early, undefined)
  })

  for (const options of [{ compressLevel: 9 }, { sendMsgMaxTimeoutPerRequest: 1_000 }]) {
    it(`is not made with ${Object.keys(options)}, so other queues do not wait`, async () => {
      await using at = await setUp(options)
      await Promise.all([at.producer.send(large), at.producer.send(MESSAGE)])
      assert.equal(`${at.remoting.sends[0]!.fields.body}`, MESSAGE.body)
    })
  }
})

it('messages that repeat only some names and values of their properties each get their own', async () => {
  await using at = await setUp()
  const all: Record<string, string>[] = [{ a: '1', größe: '2' }, { a: '1' }, { größe: '1', a: 'ä'.repeat(20) }, {}]
  const repeated = all.flatMap(properties => [properties, properties, properties])
  await Promise.all(repeated.map(properties => at.producer.send({ ...MESSAGE, properties })))
  assert.deepEqual(
    at.remoting.sends.map(({ fields }) => userProperties(decodeProperties(fields.properties))),
    repeated
  )
  for (const a of [' ', '1\u0002', `${'x'.repeat(20)}\u0001`]) {
    await at.producer.send({ ...MESSAGE, properties: { a: '1' } })
    await assert.rejects(at.producer.send({ ...MESSAGE, properties: { a } }), { name: 'InvalidArgumentError' })
  }
})

const addProperty = (event: unknown) => ((event as SendEvent).properties['added'] = 'yes')

it('a traced send has the body that a subclass of Message computes', async t => {
  class Computed extends Message {
    override get body() {
      return Buffer.from('computed')
    }
    override clone() {
      return new Computed(MESSAGE)
    }
  }
  const start = channel('tracing:rocketmq-native:send:start')
  start.subscribe(addProperty)
  t.after(() => start.unsubscribe(addProperty))
  await using at = await setUp()
  await at.producer.send(new Computed(MESSAGE))
  assert.equal(`${at.remoting.sends[0]!.fields.body}`, 'computed')
})

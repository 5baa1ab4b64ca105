/** A key has one request in flight on a broker that checks no order. */
import assert from 'node:assert/strict'
import { finished, pipeline } from 'node:stream/promises'
import { describe, it } from 'node:test'
import { AbortedError, type SendError, TimeoutError } from '../../../ts/errors.js'
import { Producer } from '../../../ts/producer/producer.js'
import { selectMessageQueueByHash } from '../../../ts/producer/queue-selector.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { timers } from '../../../ts/timers.js'
import { newProducer, warmProducer } from '../../support/fakes/apache-producer.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { bodiesOf, refused, stored } from '../../support/fakes/lists.js'
import { until } from '../../support/until.js'
import { mockTimers } from '../helpers/mock-timers.js'

const keyed = (body: string, orderingKey = 'k') => ({ topic: 'T', body, orderingKey })

describe("the sends of a key on Apache's broker", () => {
  it('wait for the request in flight, and then leave as one list, whatever their tags and timeouts', async () => {
    const { remoting, producer, hold, requests } = await warmProducer()
    hold()
    const sends = [producer.send(keyed('1')), producer.send(keyed('2'))]
    for (const [index, body] of ['3', '4', '5'].entries()) {
      await settle()
      sends.push(producer.send({ ...keyed(body), tags: body }, 20_000 - index))
    }
    assert.deepEqual(await requests(), [['1', '2']])
    stored(remoting.sends[0]!)
    assert.deepEqual((await requests())[1], ['3', '4', '5'])
    stored(remoting.sends[1]!)
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('hold up no other key of their queue, and no send without a key', async () => {
    const { remoting, producer, hold, requests } = await warmProducer()
    hold()
    const sends = [producer.send(keyed('1'))]
    await settle()
    sends.push(
      producer.send(keyed('2')),
      producer.send(keyed('other', 'l')),
      producer.send({ topic: 'T', body: 'any' })
    )
    assert.deepEqual(await requests(), [['1'], ['other'], ['any']])
    remoting.onSend = stored
    remoting.sends.forEach(send => stored(send))
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('go one at a time with autoBatch: false, and from the first send of a producer', async () => {
    const { remoting, producer, hold, requests } = await newProducer({ autoBatch: false })
    hold()
    const sends = ['1', '2', '3'].map(body => producer.send(keyed(body)))
    for (const count of [1, 2, 3]) {
      assert.deepEqual(await requests(), [['1'], ['2'], ['3']].slice(0, count))
      stored(remoting.sends.at(-1)!)
    }
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('leave behind what a list has no room for, until that list is stored', async () => {
    const { remoting, producer, hold, requests } = await warmProducer({ batchMaxMessages: 2 })
    hold()
    const sends = ['1', '2', '3'].map(body => producer.send(keyed(body)))
    assert.deepEqual(await requests(), [['1', '2']])
    remoting.onSend = stored
    stored(remoting.sends[0]!)
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('may fill a list beyond the default batchMaxBytes, but not beyond a given one', async () => {
    const counts = []
    for (const options of [{}, { batchMaxBytes: 32 * 1024 }]) {
      const { remoting, producer } = await warmProducer(options)
      await Promise.all(Array.from({ length: 50 }, () => producer.send(keyed('x'.repeat(1_000)))))
      counts.push(remoting.sends.length)
      await producer.shutdown()
    }
    assert.deepEqual(counts, [1, 2])
  })

  it('include callbacks, lists, streams, one-way sends and delayed messages', async () => {
    const { remoting, producer, hold, requests } = await warmProducer()
    hold()
    const sends = [
      producer.send({ ...keyed('1'), delayTimeLevel: 1 }),
      producer.send([keyed('2'), keyed('3', 'l')]),
      new Promise(resolve => producer.send(keyed('4', 'l'), resolve)),
      producer.sendOneway(keyed('5', 'l')),
      pipeline([keyed('6', 'l')], producer.asWritable())
    ]
    const expected = [['1'], ['2', '3'], ['4', '5', '6']]
    for (const count of [1, 2, 3]) {
      assert.deepEqual(await requests(), expected.slice(0, count))
      stored(remoting.sends.at(-1)!)
    }
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('include those of the hash selector with one argument', async () => {
    const { remoting, producer, hold, requests } = await warmProducer({ autoBatch: false })
    hold()
    const sends = [7, 7, 8].map((arg, n) => producer.send(keyed(`${n}`, `own${n}`), selectMessageQueueByHash, arg))
    assert.deepEqual(await requests(), [['0'], ['2']])
    remoting.onSend = stored
    remoting.sends.forEach(send => stored(send))
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('do not hold up a list with other keys', async () => {
    const { remoting, producer, hold, requests } = await warmProducer()
    hold()
    const sends = ['ab', 'cd', 'ef'].map(keys => producer.send([...keys].map(key => keyed(key, key))))
    assert.equal((await requests()).length, 3)
    remoting.sends.forEach(send => stored(send))
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('go on behind one that was aborted while it waited', async () => {
    const { remoting, producer, hold, requests } = await warmProducer({ autoBatch: false })
    hold()
    const controller = new AbortController()
    const sends = [
      producer.send(keyed('1')),
      assert.rejects(producer.send(keyed('2'), { signal: controller.signal }), AbortedError),
      producer.send(keyed('3'))
    ]
    controller.abort()
    remoting.onSend = stored
    await Promise.all(sends)
    assert.deepEqual(await requests(), [['1'], ['3']])
    await producer.shutdown()
  })

  it('wait for the request of an aborted one, which may still be stored', async () => {
    const { remoting, producer, hold, requests } = await warmProducer()
    hold()
    const controller = new AbortController()
    const aborted = assert.rejects(producer.send(keyed('1'), { signal: controller.signal }), AbortedError)
    await settle()
    controller.abort()
    const later = producer.send(keyed('2'))
    assert.deepEqual(await requests(), [['1']])
    remoting.onSend = stored
    stored(remoting.sends[0]!)
    await Promise.all([aborted, later])
    await producer.shutdown()
  })

  it('do not join a list that a hook has closed', async () => {
    const { remoting, producer, hold, requests } = await warmProducer()
    hold()
    const sends = []
    producer.registerSendMessageHook({
      hookName: 'delays',
      sendMessageBefore: ({ message }) => void (`${message.body}` === '2' && (message.delayTimeLevel = 1)),
      sendMessageAfter: () => undefined
    })
    sends.push(producer.send(keyed('1')), producer.send(keyed('2')))
    assert.deepEqual(await requests(), [['1']])
    remoting.onSend = stored
    stored(remoting.sends[0]!)
    await Promise.all(sends)
    assert.deepEqual(await requests(), [['1'], ['2']])
    await producer.shutdown()
  })

  it('each end at their own timeout, although their list has longer', async t => {
    const { remoting, producer, hold, requests } = await warmProducer()
    mockTimers(t)
    hold()
    const first = producer.send(keyed('1'))
    await settle()
    const early = producer.send(keyed('2')).catch((error: SendError) => error)
    t.mock.timers.tick(1_000)
    const late = producer.send(keyed('3'))
    stored(remoting.sends[0]!)
    assert.deepEqual([(await requests())[1], remoting.sends[1]!.timeoutMs], [['2', '3'], 3_000])
    t.mock.timers.tick(2_000)
    const error = (await early) as SendError
    assert.ok(error.cause instanceof TimeoutError && error.mayBeStored)
    stored(remoting.sends[1]!)
    await Promise.all([first, late])
    await producer.shutdown()
  })

  it('say what they have waited for when they time out', async t => {
    const { remoting, producer, hold } = await warmProducer()
    mockTimers(t)
    hold()
    const first = producer.send(keyed('1'))
    await settle()
    const failed = assert.rejects(producer.send(keyed('2'), 100), {
      message: /earlier sends with its key/,
      mayBeStored: false
    })
    t.mock.timers.tick(100)
    stored(remoting.sends[0]!)
    await Promise.all([first, failed])
    await producer.shutdown()
  })

  it('go one at a time if they are compressed, until they have waited for a third of their time', async t => {
    const { remoting, producer, hold } = await warmProducer()
    const requests = (count: number) => until(`${count} requests`, () => remoting.sends.length === count)
    let skippedMs = 0
    t.mock.method(timers, 'now', () => Date.now() + skippedMs)
    hold()
    const sends = [...'1234'].map(digit => producer.send(keyed(digit.repeat(5_000)), 60_000))
    await requests(1)
    stored(remoting.sends[0]!)
    await requests(2)
    skippedMs = 21_000
    stored(remoting.sends[1]!)
    await requests(3)
    assert.deepEqual(
      remoting.sends.map(send => [send.fields.sysFlag & 1, bodiesOf(send).length]),
      [
        [1, 1],
        [1, 1],
        [1, 2]
      ]
    )
    stored(remoting.sends[2]!)
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('go on after a timeout, although the request lasts longer for another send', async t => {
    const { remoting, producer, hold, requests } = await warmProducer()
    mockTimers(t)
    hold()
    const sends = [assert.rejects(producer.send(keyed('1'), 500)), producer.send({ topic: 'T', body: 'any' }, 60_000)]
    await settle()
    sends.push(producer.send(keyed('2')))
    t.mock.timers.tick(500)
    assert.deepEqual(await requests(), [['1'], ['any'], ['2']])
    remoting.sends.forEach(send => stored(send))
    await Promise.all(sends)
    await producer.shutdown()
  })

  it('hold up no other key while a list waits for one of its keys', async () => {
    const { remoting, producer, hold, requests } = await warmProducer()
    hold()
    const sends = [producer.send(keyed('a1', 'a'))]
    await settle()
    sends.push(producer.send([keyed('a2', 'a'), keyed('b1', 'b')]), producer.send(keyed('b2', 'b')))
    sends.push(producer.send(keyed('c1', 'c')))
    assert.deepEqual(await requests(), [['a1'], ['c1']])
    remoting.onSend = stored
    remoting.sends.forEach(send => stored(send))
    await Promise.all(sends)
    assert.deepEqual((await requests()).slice(2), [['a2', 'b1'], ['b2']])
    await producer.shutdown()
  })

  it('resolve when they have left if they are one-way, and a refusal is reported', async () => {
    const errors: Error[] = []
    const { remoting, producer, hold } = await warmProducer({ onError: error => void errors.push(error) })
    hold()
    assert.equal(await producer.sendOneway(keyed('1')), undefined)
    refused(remoting.sends[0]!, 13, 'no such message')
    await until('the loss is reported', () => errors.length > 0)
    assert.match(errors[0]!.message, /a one-way send to broker a .*no such message/)
    await producer.shutdown()
  })
})

describe('the sends of a key on our broker', () => {
  it('wait until the broker is known, so that no key overtakes another', async () => {
    const { remoting, producer, hold, requests } = await newProducer()
    let respond!: () => void
    const heartbeat = new Promise<void>(resolve => (respond = resolve))
    const extFields = { sharedSends: 'true', checksOrder: 'true' }
    remoting.answers.set(RequestCode.HEART_BEAT, () => heartbeat.then(() => ({ extFields })))
    hold()
    const sends = [keyed('1'), keyed('2'), keyed('3', 'l')].map(message => producer.send(message))
    const oneway = producer.sendOneway(keyed('4'))
    assert.deepEqual(await requests(), [])
    respond()
    await oneway
    assert.deepEqual((await requests()).flat(), ['1', '2', '3', '4'])
    remoting.sends.forEach(send => stored(send))
    await Promise.all(sends)
    await producer.shutdown()
  })
})

for (const isRepeating of [false, true]) {
  it(`on our broker, a one-way send stays behind a send of its key that ${isRepeating ? 'is' : 'will be'} repeated`, async () => {
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: { sharedSends: 'true', checksOrder: 'true' } }))
    await using producer = new Producer({ namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg' }, registryOf(remoting))
    await producer.start()
    remoting.onSend = send => stored(send)
    await producer.send(keyed('0'))
    remoting.onSend = () => undefined
    const sends: Promise<unknown>[] = [producer.send(keyed('1'))]
    await until('it has left', () => remoting.sends.length === 2)
    if (isRepeating) refused(remoting.sends[1]!, 2, 'busy')
    sends.push(producer.sendOneway(keyed('2')))
    await settle()
    assert.equal(remoting.onewaySends.length, 0)
    remoting.onSend = send => stored(send)
    const [, , third] = remoting.sends
    if (isRepeating) {
      stored(third!)
    } else {
      refused(remoting.sends[1]!, 2, 'busy')
      const extFields = { cause: 'outOfSequence' }
      third!.pending.onResponse({ code: 2, version: 0, remark: '', extFields, body: Buffer.alloc(0) })
    }
    await Promise.all(sends)
    await settle()
    assert.deepEqual(remoting.sends.flatMap(bodiesOf).slice(1), isRepeating ? ['1', '1', '2'] : ['1', '2', '1', '2'])
    await producer.sendOneway(keyed('3'))
    assert.equal(remoting.onewaySends.length, 1)
  })
}

it('a thousand queues with a few sends take no large buffers, even after larger lists', async () => {
  const { remoting, producer, hold } = await warmProducer({}, { a: 1_000 })
  const large = { topic: 'T', body: Buffer.alloc(3_000) }
  for (const mq of await producer.fetchPublishMessageQueues('T')) {
    await Promise.all(Array.from({ length: 8 }, () => producer.send(large, mq)))
  }
  remoting.sends.length = 0
  hold()
  const before = process.memoryUsage().arrayBuffers
  const sends = Array.from({ length: 2_000 }, () => producer.send({ topic: 'T', body: 'small' }))
  await settle()
  const grownBytes = process.memoryUsage().arrayBuffers - before
  assert.deepEqual([remoting.sends.length, grownBytes < 8 << 20], [1_000, true], `${grownBytes} bytes`)
  for (const send of remoting.sends) stored(send)
  await Promise.all(sends)
  await producer.shutdown()
})

describe('the sends of a key need no round trip each', () => {
  const BODIES = Array.from({ length: 10 }, (_, index) => `${index}`)

  it('if they come from several streams, lists and single sends', async () => {
    const { remoting, producer, hold, requests } = await warmProducer()
    hold()
    const streams = [producer.asWritable(), producer.asWritable()]
    const sends: Promise<unknown>[] = [producer.send(keyed('first'))]
    for (const [index, body] of BODIES.entries()) {
      await settle()
      if (index % 4 < 2) streams[index % 4]!.write(keyed(body))
      else sends.push(index % 4 === 2 ? producer.send(keyed(body)) : producer.sendBatch([keyed(body)]))
    }
    await settle()
    remoting.onSend = send => stored(send)
    stored(remoting.sends[0]!)
    await Promise.all([...sends, ...streams.map(stream => finished(stream.end()))])
    assert.deepEqual(await requests(), [['first'], BODIES])
    await producer.shutdown()
  })

  it('after their list was refused once', async () => {
    const { remoting, producer, requests } = await warmProducer()
    remoting.onSend = send => (send === remoting.sends[0] ? refused(send, 14, 'not now') : stored(send))
    await Promise.all(BODIES.map(body => producer.send(keyed(body))))
    assert.deepEqual(await requests(), [BODIES, ['0'], BODIES.slice(1)])
    await producer.shutdown()
  })
})

it('a one-way send with a key is repeated with the bytes that it had when it resolved', async () => {
  const { remoting, producer, hold, requests } = await warmProducer()
  hold()
  const body = Buffer.from('own')
  await producer.sendOneway({ ...keyed(''), body })
  body.fill('X')
  remoting.onSend = send => stored(send)
  refused(remoting.sends[0]!, ResponseCode.GO_AWAY, '')
  assert.deepEqual(await requests(), [['own'], ['own']])
  await producer.shutdown()
})

it('a shutdown waits one timeout for a silent broker, and not one for each list of one-way sends', async t => {
  mockTimers(t)
  const { remoting, producer, hold } = await warmProducer({ batchMaxMessages: 2, onError: () => undefined })
  hold()
  const sends = Promise.allSettled(Array.from({ length: 10 }, () => producer.sendOneway(keyed('a'))))
  await settle()
  const ended = producer.shutdown()
  await settle()
  t.mock.timers.tick(3_000)
  remoting.sends[0]!.pending.onFailed(new TimeoutError('no response', 3_000))
  await settle()
  assert.equal(remoting.sends.length, 1)
  await Promise.all([sends, ended])
})

it('a request that times out a millisecond before its send is not repeated', async t => {
  mockTimers(t)
  const { remoting, producer, hold } = await warmProducer()
  hold()
  const failed = assert.rejects(producer.send(keyed('1'), 100), { name: 'SendError' })
  await settle()
  t.mock.timers.tick(99)
  remoting.sends[0]!.pending.onFailed(new TimeoutError('no response', 100))
  await settle()
  assert.equal(remoting.sends.length, 1)
  await failed
  await producer.shutdown()
})

it('a list of sends with a priority has no number, because no send queue would restart it after a refusal', async () => {
  const { remoting, producer } = await newProducer({ autoBatch: true })
  remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: { sharedSends: 'false', checksOrder: 'true' } }))
  remoting.answers.set(RequestCode.GET_TOPIC_CONFIG, () => ({
    body: Buffer.from('{"attributes":{"message.type":"PRIORITY"}}')
  }))
  const send = (body: string) => producer.send({ topic: 'T', body, priority: 0 })
  await send('first')
  await settle()
  await send('later')
  const { template, fields } = remoting.sends.at(-1)!
  assert.deepEqual([template.batch, fields.series ?? 0], [true, 0])
  await producer.shutdown()
})

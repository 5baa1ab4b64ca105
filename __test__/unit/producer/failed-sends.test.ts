/** Every form of a send meets the same failures on plain masters. */
import assert from 'node:assert/strict'
import { finished, pipeline } from 'node:stream/promises'
import { type TestContext, describe, it } from 'node:test'
import { ConnectionError, TimeoutError } from '../../../ts/errors.js'
import type { MessageInit } from '../../../ts/message/message.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf, routeBody, settle } from '../../support/fakes/fake-remoting.js'
import { mockTimers } from '../helpers/mock-timers.js'

const MESSAGE = { topic: 'T', body: 'b' }
const KEYED = { ...MESSAGE, orderingKey: 'k' }
const RESET = new ConnectionError('reset', 'a:10911')
const DOWN = new ConnectionError('refused', 'a:10911', { outage: true })
const BUSY = { code: 2, remark: 'busy' }

type Failure = ConnectionError | TimeoutError | { code: number; remark: string }

const FORMS: Record<string, (producer: Producer, message: MessageInit) => Promise<unknown>> = {
  'a promise': (producer, message) => producer.send(message),
  'a callback': (producer, message) =>
    new Promise((resolve, reject) => producer.send(message, (error, sent) => (error ? reject(error) : resolve(sent)))),
  'a list': (producer, message) => producer.sendBatch([message]),
  'a stream': (producer, message) => pipeline([message], producer.asWritable())
}

async function setUp(
  t: TestContext,
  { options = {}, isOwn = false, queues = { a: 4, b: 4 } as Record<string, number> } = {}
) {
  mockTimers(t)
  const remoting = new FakeRemoting()
  const brokers = {
    attempts: [] as string[],
    fail: (_name: string, _queueId: number): Failure | undefined => undefined
  }
  remoting.route({ T: queues })
  if (isOwn)
    remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: { sharedSends: 'true', checksOrder: 'true' } }))
  remoting.onSend = ({ pending, template: { brokerName, queueId } }) => {
    brokers.attempts.push(brokerName)
    const failure = brokers.fail(brokerName, queueId)
    if (failure === undefined) pending.onSent(0, queueId, 0, 0, '0A00000100002A9F0000000000000001', true, undefined)
    else if (failure instanceof Error) pending.onFailed(failure)
    else pending.onResponse({ ...failure, version: 0, extFields: {}, body: Buffer.alloc(0) })
  }
  const producer = new Producer(
    { namesrvAddr: '127.0.0.1:9876;127.0.0.1:9877', producerGroup: 'pg', ...options },
    registryOf(remoting)
  )
  await producer.start()
  t.after(() => producer.shutdown())
  /** Lets time pass until it has settled. */
  async function settled<T>(promise: Promise<T>): Promise<T> {
    const ended = Promise.allSettled([promise])
    while (!(await Promise.race([ended, settle()]))) t.mock.timers.tick(100)
    return promise
  }
  await settled(producer.send(MESSAGE))
  await settle()
  brokers.attempts = []
  const failWith = (...failures: Failure[]): void => void (brokers.fail = () => failures.shift())
  return { remoting, producer, brokers, failWith, settled }
}

for (const [form, send] of Object.entries(FORMS)) {
  describe(`a send with ${form}`, () => {
    it('outlasts any number of refusals that are temporary', async t => {
      const { producer, brokers, failWith, settled } = await setUp(t)
      for (const message of [MESSAGE, KEYED]) {
        failWith(...Array.from({ length: 8 }, () => BUSY))
        await settled(send(producer, message))
      }
      assert.equal(brokers.attempts.length, 18)
    })

    it('outlasts any number of resets where the broker recognizes a retry', async t => {
      const { producer, brokers, failWith, settled } = await setUp(t, { isOwn: true })
      failWith(...Array.from({ length: 8 }, () => RESET))
      await settled(send(producer, KEYED))
      assert.equal(brokers.attempts.length, 9)
    })

    it("has two retries after resets on Apache's broker, and says that it may be stored", async t => {
      const { producer, brokers, settled } = await setUp(t)
      brokers.fail = () => RESET
      for (const message of [MESSAGE, KEYED])
        await assert.rejects(settled(send(producer, message)), { mayBeStored: true })
      assert.equal(brokers.attempts.length, 6)
    })

    it('says whether any of its attempts may be stored, whichever was the last', async t => {
      const { producer, brokers, settled } = await setUp(t)
      brokers.fail = () => (brokers.attempts.length === 1 ? RESET : BUSY)
      await assert.rejects(settled(send(producer, KEYED)), { mayBeStored: true, responseCode: 2 })
      await assert.rejects(settled(send(producer, KEYED)), { mayBeStored: false, responseCode: 2 })
    })

    it('asks no broker twice whose quota is used up', async t => {
      const { producer, brokers, settled } = await setUp(t)
      brokers.fail = () => ({ code: 2, remark: '[QUOTA maxBytes] full' })
      for (const message of [MESSAGE, KEYED])
        await assert.rejects(settled(send(producer, message)), { quota: 'maxBytes' })
      assert.equal(brokers.attempts.length, 3)
    })

    it('returns to the broker that would recognize it, and moves on only if that is down', async t => {
      const { producer, brokers, failWith, settled } = await setUp(t, { isOwn: true })
      failWith(RESET, DOWN)
      await settled(send(producer, MESSAGE))
      assert.match(brokers.attempts.join(''), /^(aab|bba)$/)
    })
  })
}

describe('a send that is refused until its time runs out', () => {
  const NOT_MASTER = { code: 14, remark: 'this replica is not its master now' }

  it('makes no attempt that its timeout would cut off', async t => {
    const { remoting, producer, brokers, settled } = await setUp(t, { queues: { a: 1 } })
    brokers.fail = () => NOT_MASTER
    await assert.rejects(settled(producer.send(MESSAGE, { timeoutMs: 502 })), { mayBeStored: false })
    assert.equal(remoting.sends.at(-1)!.timeoutMs, 102)
  })

  it('names the refusal if its last attempt gets no response', async t => {
    const { producer, brokers, settled } = await setUp(t, { queues: { a: 1 } })
    brokers.fail = () => (brokers.attempts.length === 1 ? NOT_MASTER : new TimeoutError('no response', 30))
    await assert.rejects(settled(producer.send(MESSAGE)), /no response; before that, .*not its master now/)
  })
})

describe('a refusal that contradicts the route', () => {
  it('fails no send without a key when a topic shrinks', async t => {
    const { remoting, producer, brokers, settled } = await setUp(t, { queues: { a: 8 } })
    remoting.route({ T: { a: 1 } })
    brokers.fail = (_, id) => (id === 0 ? undefined : { code: 29, remark: `request queueId[${id}] is illegal` })
    await settled(Promise.all(Array.from({ length: 16 }, () => producer.send(MESSAGE))))
  })

  for (const code of [16, 17]) {
    it(`with the code ${code} takes that broker out of the rotation`, async t => {
      const { remoting, producer, brokers, settled } = await setUp(t)
      remoting.route({ T: { a: 4 } })
      brokers.fail = name => (name === 'b' ? { code, remark: 'no' } : undefined)
      for (let count = 0; count < 32; count++) await settled(producer.send(MESSAGE)).then(() => settle())
      assert.equal(brokers.attempts.filter(name => name === 'b').length, 1)
    })
  }
})

it('a master that is away keeps its keys for 35 seconds, and no other key moves', async t => {
  const { remoting, producer, brokers, settled } = await setUp(t, { queues: { a: 4, b: 4, c: 4 } })
  const queueOf = (orderingKey: string) =>
    producer.send({ ...MESSAGE, orderingKey }).then(
      ({ messageQueue: mq }) => `${mq.brokerName}${mq.queueId}`,
      () => 'failed'
    )
  const sendAll = () => settled(Promise.all(Array.from({ length: 24 }, (_, n) => queueOf(`key-${n}`))))
  const before = await sendAll()
  remoting.route({ T: { a: 4, c: 4 } })
  brokers.fail = name => (name === 'b' ? DOWN : undefined)
  const startMs = Date.now()
  const whileAway = before.map(queue => (queue.startsWith('b') ? 'failed' : queue))
  assert.ok(whileAway.includes('failed'))
  while (Date.now() - startMs < 35_000) assert.deepEqual(await sendAll(), whileAway)
  t.mock.timers.tick(1_000)
  assert.ok(!(await sendAll()).includes('failed'))
})

describe('a send that may move', () => {
  it('waits for a master that changes, if the quota of the other has refused it', async t => {
    const { producer, brokers, failWith, settled } = await setUp(t)
    const notMaster = { code: 14, remark: 'this replica is not its master now' }
    failWith({ code: 16, remark: '[QUOTA maxTopics] User:shop has reached its quota' }, notMaster, notMaster)
    await settled(producer.send(MESSAGE))
    const [first, ...later] = brokers.attempts
    assert.deepEqual([later.length, later.includes(first!)], [3, false])
  })

  it('leaves a broker that would recognize its retry, if the connection was closed as silent', async t => {
    const { remoting, producer, brokers, settled } = await setUp(t, { isOwn: true })
    brokers.fail = name => {
      if (brokers.attempts.length > 1) return undefined
      remoting.healthHandler(`${name}:10911`, 'silent')
      return RESET
    }
    await settled(producer.send(MESSAGE))
    assert.deepEqual(brokers.attempts.toSorted(), ['a', 'b'])
  })

  it('tries each healthy master before it repeats one, and no sick one', async t => {
    const { remoting, producer, brokers, failWith, settled } = await setUp(t, { queues: { a: 4, b: 4, c: 4, d: 4 } })
    remoting.healthHandler('b:10911', 'silent')
    failWith(BUSY, BUSY, BUSY, BUSY)
    await settled(producer.send(MESSAGE))
    assert.deepEqual(brokers.attempts.slice(0, 3).toSorted(), ['a', 'c', 'd'])
    assert.ok(!brokers.attempts.includes('b'))
  })

  it('is sent although all masters have refused connections, which get one probe each', async t => {
    const { remoting, producer, settled } = await setUp(t)
    for (const name of ['a', 'b']) remoting.healthHandler(`${name}:10911`, 'refused')
    t.mock.timers.tick(1000)
    await settled(producer.send(MESSAGE))
    assert.equal(remoting.requestsOf(RequestCode.UNREGISTER_CLIENT).length, 2)
  })
})

it('a list stores the keys of healthy masters before it waits for a sick one', async t => {
  const { remoting, producer, brokers, settled } = await setUp(t)
  const list = Array.from({ length: 16 }, (_, n) => ({ ...MESSAGE, orderingKey: `key-${n}` }))
  const homes = (await settled(producer.sendBatch(list))).map(({ messageQueue }) => messageQueue.brokerName)
  const [sick] = homes
  remoting.healthHandler(`${sick}:10911`, 'refused')
  brokers.fail = name => (name === sick ? DOWN : undefined)
  const stored = [...homes.keys()].filter(index => homes[index] !== sick)
  await assert.rejects(settled(producer.sendBatch(list)), { stored, mayBeStored: true })
})

it('a name server that lacks a master which responds is not believed, if another one has that master', async t => {
  const { remoting, producer, brokers, settled } = await setUp(t)
  const restarted = remoting.requestsOf(RequestCode.GET_ROUTEINFO_BY_TOPIC).at(-1)!.address
  remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, ({ address }) => ({
    body: routeBody(address === restarted ? { a: 4 } : { a: 4, b: 4 })
  }))
  t.mock.timers.tick(30_000)
  await settle()
  for (let count = 0; count < 8; count++) await settled(producer.send(MESSAGE))
  assert.equal(brokers.attempts.toSorted().join(''), 'aaaabbbb')
})

it('a stream says that other messages than its failed one may be stored', async t => {
  const { producer, failWith, settled } = await setUp(t)
  failWith({ code: 13, remark: 'illegal' })
  const stream = producer.asWritable()
  stream.write(MESSAGE)
  await assert.rejects(settled(finished(stream.end(MESSAGE))), { acknowledgedUpTo: 0, mayBeStored: true })
})

it("an attempt in a fixed queue of Apache's broker is not cut short", async t => {
  const { remoting, producer, settled } = await setUp(t, { options: { sendMsgMaxTimeoutPerRequest: 500 } })
  for (const message of [MESSAGE, KEYED]) await settled(producer.send(message))
  assert.deepEqual(
    remoting.sends.slice(-2).map(send => send.timeoutMs),
    [500, 3_000]
  )
})

for (const [state, failure] of [
  ['is away', DOWN],
  ['keeps refusing', { code: 14, remark: 'the disk is full' }]
] as const) {
  it(`the sends for a master that ${state} leave room for the others`, async t => {
    const options = { backPressureForAsyncSendNum: 10, onBackPressure: 'fail' }
    const { remoting, producer, brokers, settled } = await setUp(t, { options })
    const { brokerName: sick } = (await settled(producer.send(KEYED))).messageQueue
    if (failure === DOWN) remoting.healthHandler(`${sick}:10911`, 'refused')
    brokers.fail = name => (name === sick ? failure : undefined)
    const failures = []
    for (let count = 0; count < 20; count++) {
      failures.push(producer.send(KEYED).catch(error => error.code))
      await settled(producer.send(MESSAGE))
      t.mock.timers.tick(100)
    }
    assert.deepEqual([...new Set(await settled(Promise.all(failures)))], ['RMQ_SEND', 'RMQ_BUSY'])
  })
}

for (const [what, registered, keepsKeys] of [
  ['has lost the topic gives up its keys at once', { a: {}, b: {} }, false],
  ['has left the name server and still responds keeps its keys', { a: {} }, true]
] as const) {
  it(`a master that ${what}`, async t => {
    const { remoting, producer, brokers, settled } = await setUp(t)
    const body = Buffer.from(JSON.stringify({ brokerAddrTable: registered }))
    remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, () => ({ body }))
    remoting.route({ T: { a: 4 } })
    t.mock.timers.tick(30_000)
    await settle()
    for (let n = 0; n < 16; n++) await settled(producer.send({ ...MESSAGE, orderingKey: `key-${n}` }))
    assert.equal(brokers.attempts.includes('b'), keepsKeys)
  })
}

/** The sends for a master that is silent, or that responds to everything but sends. */
import assert from 'node:assert/strict'
import { pipeline } from 'node:stream/promises'
import { type TestContext, describe, it } from 'node:test'
import { type RocketMQError, TimeoutError } from '../../../ts/errors.js'
import type { MessageInit } from '../../../ts/message/message.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import type { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { timers } from '../../../ts/timers.js'
import { newProducer, warmProducer } from '../../support/fakes/apache-producer.js'
import { settle } from '../../support/fakes/fake-remoting.js'
import { bodiesOf, stored } from '../../support/fakes/lists.js'
import { mockTimers } from '../helpers/mock-timers.js'

const B = 'b:10911'
const ON_B = new MessageQueue('T', 'b', 0)
const STEP_MS = 100
const NEVER = new Promise<never>(() => undefined)

/** With a queue on each of two masters, this key belongs to b. */
const keyed = (body: string): MessageInit => ({ topic: 'T', orderingKey: '1', body })
const plain = (body: string): MessageInit => ({ topic: 'T', body })
const errorOf = (sent: Promise<unknown>) =>
  sent.then(
    () => undefined,
    (error: RocketMQError) => error
  )

const responseAfter = (ms: number) => new Promise<object>(resolve => timers.setTimeout(() => resolve({}), ms))

const WAYS: Record<string, (producer: Producer, bodies: string[]) => Promise<unknown>> = {
  'a key': (producer, bodies) => Promise.all(bodies.map(body => producer.send(keyed(body)))),
  'a chosen queue': (producer, bodies) => Promise.all(bodies.map(body => producer.send(plain(body), ON_B))),
  'a list': (producer, bodies) => producer.sendBatch(bodies.map(keyed)),
  'a stream': (producer, bodies) => pipeline(bodies.map(keyed), producer.asWritable())
}

async function pass(t: TestContext, ms: number, each?: () => unknown): Promise<void> {
  for (let left = ms; left > 0; left -= STEP_MS) {
    each?.()
    await settle()
    t.mock.timers.tick(STEP_MS)
  }
  await settle()
}

async function setUp(
  t: TestContext,
  options: Partial<ProducerOptions> = {},
  brokers: Record<string, number> = { a: 1, b: 1 }
) {
  mockTimers(t)
  const faults: string[] = []
  const onError = ({ message }: Error): void => void faults.push(message)
  const { remoting, producer } = await warmProducer({ onError, ...options }, brokers)
  t.after(() => producer.shutdown({ signal: AbortSignal.abort() }))
  const b = {
    /** All that was written to it. */
    bodies: [] as string[],
    latencyMs: 0,
    setSilent: (isSilent: boolean) => remoting.healthHandler(B, isSilent ? 'no response' : undefined, isSilent)
  }
  remoting.onSend = send => {
    if (send.address !== B) return stored(send)
    b.bodies.push(...bodiesOf(send))
    if (b.latencyMs === 0) return stored(send)
    const timeOut = (): void => send.pending.onFailed(new TimeoutError('no response', send.timeoutMs, { address: B }))
    timers.setTimeout(
      b.latencyMs < send.timeoutMs ? () => stored(send) : timeOut,
      Math.min(b.latencyMs, send.timeoutMs)
    )
  }
  /** Lets one send to b time out. */
  async function swallow(timeoutMs = 3_000, body = 'swallowed'): Promise<void> {
    b.latencyMs = Infinity
    void errorOf(producer.send(plain(body), ON_B, timeoutMs))
    await pass(t, timeoutMs)
    b.bodies = []
  }
  return { remoting, producer, b, faults, swallow }
}

describe('a send that must go to a silent master', () => {
  for (const [way, send] of Object.entries(WAYS)) {
    it(`waits, and leaves in order when that is back: ${way}`, async t => {
      const { producer, b } = await setUp(t)
      b.setSilent(true)
      const sent = send(producer, ['1', '2', '3'])
      await pass(t, 2_000)
      assert.deepEqual(b.bodies, [])
      b.setSilent(false)
      await pass(t, STEP_MS)
      assert.deepEqual(b.bodies, ['1', '2', '3'])
      await sent
    })

    it(`fails as not stored: ${way}`, async t => {
      const { producer, b } = await setUp(t)
      b.setSilent(true)
      const failed = errorOf(send(producer, ['1']))
      await pass(t, 16_000)
      assert.match((await failed)!.message, /not sent to b:10911, which does not respond/)
      assert.deepEqual([(await failed)!.mayBeStored, b.bodies], [false, []])
    })
  }

  it('does not follow the request of its key that was in flight', async t => {
    const { producer, b } = await setUp(t)
    b.latencyMs = Infinity
    void errorOf(producer.send(keyed('first')))
    await pass(t, 1_000)
    const failed = errorOf(producer.send(keyed('second')))
    await pass(t, 1_000)
    b.setSilent(true)
    await pass(t, 3_000)
    assert.deepEqual([(await failed)!.mayBeStored, b.bodies], [false, ['first']])
  })

  it('fails at once at a shutdown, which does not wait for that master', async t => {
    const { remoting, producer, b } = await setUp(t)
    remoting.answers.set(RequestCode.UNREGISTER_CLIENT, ({ address }) => (address === B ? NEVER : {}))
    b.setSilent(true)
    const failed = errorOf(producer.send(keyed('1')))
    await producer.shutdown()
    assert.equal((await failed)!.mayBeStored, false)
  })

  it('leaves room for the sends to a topic on another master', async t => {
    const options = { backPressureForAsyncSendNum: 10, onBackPressure: 'fail' } as const
    const { remoting, producer, b } = await setUp(t, options, { b: 1 })
    remoting.route({ T: { b: 1 }, Other: { a: 1 } })
    const sendOther = () => producer.send({ topic: 'Other', body: 'x' })
    await sendOther()
    b.setSilent(true)
    await pass(t, 2_000, () => errorOf(producer.send(plain('held'))))
    await sendOther()
    await pass(t, 3_000)
  })
})

describe('a one-way send that must go to a silent master', () => {
  for (const [kind, message] of Object.entries({ 'with a key': keyed, 'without a key': plain })) {
    it(`does not hold its caller, and outlasts its timeout: ${kind}`, async t => {
      const { producer, b, faults } = await setUp(t, {}, { b: 1 })
      b.setSilent(true)
      for (const body of ['1', '2', '3']) await producer.sendOneway(message(body))
      await pass(t, 10_000)
      assert.deepEqual(b.bodies, [])
      b.setSilent(false)
      await pass(t, STEP_MS)
      assert.deepEqual([b.bodies, faults], [['1', '2', '3'], []])
    })

    it(`is reported as dropped in the end: ${kind}`, async t => {
      const { producer, b, faults } = await setUp(t, {}, { b: 1 })
      b.setSilent(true)
      await producer.sendOneway(message('1'))
      await pass(t, 16_000)
      assert.match(faults.join(), /a one-way send to broker b .* does not respond/)
      assert.deepEqual(b.bodies, [])
    })
  }
})

describe('a master that responds to everything but sends', () => {
  it('gets only a trial now and then, and its share again once it stores that', async t => {
    const { producer, b, swallow } = await setUp(t)
    await swallow()
    const send = () => errorOf(producer.send(plain('x')))
    await pass(t, 9_000, send)
    assert.equal(b.bodies.length, 3)
    b.latencyMs = 0
    await pass(t, 3_000, send)
    b.bodies = []
    await pass(t, 1_000, send)
    assert.equal(b.bodies.length, 5)
  })

  for (const [kind, message] of Object.entries({ 'with a key': keyed, 'without a key': plain })) {
    it(`recovers as the only master: sends ${kind}`, async t => {
      const { producer, b, swallow } = await setUp(t, { autoBatch: false }, { b: 1 })
      await swallow()
      await swallow()
      await pass(t, 5_000, () => errorOf(producer.send(message('x'))))
      assert.equal(b.bodies.length, message === keyed ? 2 : 5)
      b.latencyMs = 0
      await pass(t, 3_000)
      b.bodies = []
      await Promise.all([producer.send(message('1')), producer.send(message('2'))])
      assert.deepEqual(b.bodies, ['1', '2'])
    })
  }

  it('fails no send that another master can take, although that is its trial', async t => {
    const { producer, b, swallow } = await setUp(t)
    await swallow()
    const sent = Promise.all([producer.send(plain('x')), producer.send(plain('x'))])
    await pass(t, 2_000)
    assert.deepEqual([b.bodies, (await sent).map(({ messageQueue }) => messageQueue.brokerName)], [['x'], ['a', 'a']])
  })

  it('recovers if it stays slow, although each trial is about to time out', async t => {
    const { producer, b, swallow } = await setUp(t, {}, { b: 1 })
    await swallow()
    const sends: Promise<unknown>[] = []
    const send = () => sends.push(errorOf(producer.send(plain('x'), ON_B)))
    await pass(t, 5_000, send)
    b.latencyMs = 1_200
    await pass(t, 10_000, send)
    await pass(t, 3_000)
    assert.equal(await sends.at(-1), undefined)
  })

  it('gets its share again if it stays slow, but well within the timeout', async t => {
    const { producer, b, swallow } = await setUp(t)
    await swallow()
    b.latencyMs = 1_200
    const send = () => errorOf(producer.send(plain('x')))
    await pass(t, 2_000, send)
    b.bodies = []
    await pass(t, 1_000, send)
    assert.equal(b.bodies.length, 5)
    await pass(t, 2_000)
  })

  it('holds no send to another topic, and none with a longer timeout', async t => {
    const { remoting, producer, b, swallow } = await setUp(t, { autoBatch: false }, { b: 1 })
    remoting.route({ T: { b: 1 }, Other: { b: 1 } })
    await producer.send({ topic: 'Other', body: 'x' })
    await swallow()
    await swallow()
    void errorOf(producer.send(plain('trial')))
    void errorOf(producer.send({ topic: 'Other', body: 'other' }))
    void errorOf(producer.send(plain('patient'), { timeoutMs: 6_000 }))
    void errorOf(producer.send(plain('held')))
    await pass(t, 500)
    assert.deepEqual(b.bodies.toSorted(), ['other', 'patient', 'trial'])
    await pass(t, 6_000)
  })

  for (const failedTrials of [0, 1])
    it(`gets the last sends before a shutdown if it may have recovered: ${failedTrials} failed trials`, async t => {
      const { producer, b, swallow } = await setUp(t, {}, { b: 1 })
      for (let count = 0; count <= failedTrials; count++) await swallow()
      b.latencyMs = 0
      await pass(t, failedTrials * 6_000)
      const sends = ['1', '2', '3'].map(body => errorOf(producer.send(plain(body))))
      const ended = producer.shutdown()
      await pass(t, 500)
      assert.deepEqual([await Promise.all(sends), await ended], [[undefined, undefined, undefined], undefined])
    })

  it('recovers by a one-way send', async t => {
    const { producer, b, swallow, remoting } = await setUp(t, {}, { b: 1 })
    await swallow()
    b.latencyMs = 0
    await producer.sendOneway(plain('trial'))
    await settle()
    await producer.sendOneway(plain('ordinary'))
    assert.deepEqual([b.bodies, remoting.onewaySends.length], [['trial'], 1])
  })

  it('lets the caller of a trial keep its timeout', async t => {
    const { producer, swallow } = await setUp(t)
    await swallow()
    const failed = errorOf(producer.send(keyed('trial'), 200))
    await pass(t, 200)
    assert.equal((await failed)!.mayBeStored, true)
  })
})

describe('a master keeps getting sends after a timeout', () => {
  type Setting = Awaited<ReturnType<typeof setUp>>
  const CAUSES: Record<string, (setting: Setting) => Promise<unknown>> = {
    'that one caller has made short': ({ swallow }) => swallow(1_000),
    'of a message too large for a slow link': ({ swallow }) => swallow(3_000, 'x'.repeat(500_000)),
    'if the probe behind it is late too': ({ remoting, swallow }) => {
      remoting.answers.set(RequestCode.UNREGISTER_CLIENT, () => responseAfter(1_500))
      return swallow()
    },
    'if it has stored another meanwhile': ({ remoting, producer, swallow }) => {
      timers.setTimeout(() => void producer.send(plain('other'), ON_B), 2_000)
      timers.setTimeout(() => stored(remoting.sends.at(-1)!), 2_200)
      return swallow()
    }
  }
  for (const [cause, timeOut] of Object.entries(CAUSES)) {
    it(cause, async t => {
      const setting = await setUp(t, { compressMsgBodyOverHowmuch: 1 << 20 })
      await timeOut(setting)
      await pass(t, 2_000)
      await pass(t, 1_000, () => errorOf(setting.producer.send(plain('x'))))
      assert.equal(setting.b.bodies.length, 5)
      await pass(t, 5_000)
    })
  }
})

describe('beside a master that is frozen without anybody knowing', () => {
  it("a new producer's first sends go to the other", async t => {
    mockTimers(t)
    const { remoting, producer } = await newProducer({}, { a: 1, b: 1 })
    t.after(() => producer.shutdown())
    remoting.answers.set(RequestCode.HEART_BEAT, ({ address }) => (address === B ? NEVER : {}))
    const sent = Promise.all([1, 2, 3, 4].map(() => producer.send(plain('x'))))
    await pass(t, 300)
    assert.deepEqual(new Set((await sent).map(({ messageQueue }) => messageQueue.brokerName)), new Set(['a']))
  })

  it("a new producer's first send is not overtaken, and keeps its short timeout", async t => {
    mockTimers(t)
    const { remoting, producer } = await newProducer({ sendMsgTimeout: 250 }, { a: 1, b: 1 })
    t.after(() => producer.shutdown())
    remoting.answers.set(RequestCode.HEART_BEAT, ({ address }) => (address === B ? NEVER : {}))
    const first = producer.send({ ...keyed('1'), orderingKey: '0' })
    await settle()
    const second = producer.sendBatch([{ ...keyed('2'), orderingKey: '0' }])
    await pass(t, 200)
    await Promise.all([first, second])
    assert.deepEqual(remoting.sends.flatMap(bodiesOf), ['1', '2'])
  })

  for (const hasOneways of [false, true]) {
    it(`a shutdown waits for it only if it has got one-way sends: ${hasOneways}`, async t => {
      const { remoting, producer } = await setUp(t)
      if (hasOneways) await producer.sendOneway(plain('x'), ON_B)
      remoting.answers.set(RequestCode.UNREGISTER_CLIENT, ({ address }) => (address === B ? responseAfter(2_000) : {}))
      const ended = producer.shutdown()
      await pass(t, 500)
      assert.equal(remoting.closed, !hasOneways)
      await pass(t, 2_000)
      await ended
    })
  }
})

it("a new producer's first sends are spread over masters that respond one after the other", async t => {
  mockTimers(t)
  const { remoting, producer } = await newProducer({}, { a: 1, b: 1 })
  t.after(() => producer.shutdown())
  remoting.answers.set(RequestCode.HEART_BEAT, ({ address }) => (address === B ? responseAfter(STEP_MS) : {}))
  const sent = Promise.all([1, 2, 3, 4].map(() => producer.send(plain('x'))))
  await pass(t, STEP_MS)
  assert.deepEqual((await sent).map(({ messageQueue }) => messageQueue.brokerName).toSorted(), ['a', 'a', 'b', 'b'])
})

it('a silent broker gets no heartbeat until it has responded to a probe', async t => {
  const { remoting, b } = await setUp(t)
  let wake!: () => void
  const awake = new Promise<void>(resolve => (wake = resolve))
  remoting.answers.set(RequestCode.UNREGISTER_CLIENT, () => awake.then(() => ({})))
  const heartbeats = () => remoting.requestsOf(RequestCode.HEART_BEAT).filter(({ address }) => address === B).length
  const before = heartbeats()
  b.setSilent(true)
  remoting.closeHandler(B, 'it was silent')
  await pass(t, 5_000)
  assert.equal(heartbeats(), before)
  wake()
  await settle()
  assert.ok(heartbeats() > before)
})

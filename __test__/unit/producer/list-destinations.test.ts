/** The queues of one `sendBatch()` are sent side by side. */
import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { ConnectionError, TimeoutError } from '../../../ts/errors.js'
import { PartialBatchError } from '../../../ts/producer/batch/send-batch.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { timers } from '../../../ts/timers.js'
import { newProducer } from '../../support/fakes/apache-producer.js'
import { type FakeSend, settle } from '../../support/fakes/fake-remoting.js'
import { messagesOf, refused, stored } from '../../support/fakes/lists.js'
import { mockTimers } from '../helpers/mock-timers.js'

const TRIP_MS = 100
const OVER_RATE = '[QUOTA sendMessagesPerSecond]'
const HEARTBEATS = {
  "Apache's 5.1.0": { version: 433 },
  "Apache's 4.8.0": { version: 373 },
  'our broker': { extFields: { sharedSends: 'true', checksOrder: 'true' } }
}

interface Setting {
  readonly brokers?: Record<string, number>
  readonly server?: keyof typeof HEARTBEATS
  readonly options?: Partial<ProducerOptions>
}

/** The hash of a key of one character is its code, so message n goes to queue n modulo their number. */
const keyed = (count: number, queues: number, bytes = 10) =>
  Array.from({ length: count }, (_, flag) => ({
    topic: 'T',
    flag,
    orderingKey: String.fromCharCode(1_024 + (flag % queues)),
    body: 'x'.repeat(bytes)
  }))

const flagsOf = (send: FakeSend): number[] => messagesOf(send).map(({ flag }) => flag)

async function setUp(t: TestContext, { brokers = { a: 4 }, server = "Apache's 5.1.0", options }: Setting = {}) {
  mockTimers(t)
  timers.elapsed = () => Date.now()
  const { remoting, producer } = await newProducer({ compressMsgBodyOverHowmuch: 1 << 20, ...options }, brokers)
  remoting.answers.set(RequestCode.HEART_BEAT, () => HEARTBEATS[server])
  remoting.answers.set(RequestCode.GET_TOPIC_CONFIG, () => ({ ...HEARTBEATS[server], body: Buffer.from('{}') }))
  t.after(() => producer.shutdown({ signal: AbortSignal.abort() }))
  const broker = {
    /** The flags of the stored messages, in the order of storing. */
    flags: [] as number[],
    open: 0,
    mostOpen: 0,
    store(send: FakeSend): void {
      broker.flags.push(...flagsOf(send))
      stored(send)
    },
    /** Is called a round trip after the request. */
    respond: (send: FakeSend): void => broker.store(send)
  }
  remoting.onSend = send => {
    broker.mostOpen = Math.max(broker.mostOpen, ++broker.open)
    timers.setTimeout(() => {
      broker.open--
      broker.respond(send)
    }, TRIP_MS)
  }
  /** Runs the clock until the work has ended. */
  const finish = async <T>(work: Promise<T>): Promise<T> => {
    const state = { isDone: false }
    void Promise.allSettled([work]).then(() => (state.isDone = true))
    for (let trips = 0; await settle(), !state.isDone; trips++) {
      assert.ok(trips < 600, 'it never ends')
      t.mock.timers.tick(TRIP_MS)
    }
    return work
  }
  const tripsOf = async (work: Promise<unknown>): Promise<number> => {
    const startMs = Date.now()
    await finish(work)
    return (Date.now() - startMs) / TRIP_MS
  }
  return { remoting, producer, broker, finish, tripsOf }
}

/** Each of the first `count` messages is stored once, and after the earlier ones of its queue. */
function assertAllInOrder(flags: readonly number[], count: number, queues: number): void {
  const byQueue = (one: number, other: number): number => (one % queues) - (other % queues)
  assert.deepEqual(flags.toSorted(byQueue), [...Array(count).keys()].toSorted(byQueue))
}

describe('the queues of a list', () => {
  for (const [server, trips] of [
    ["Apache's 5.1.0", 1],
    ['our broker', 1],
    ["Apache's 4.8.0", 3]
  ] as const) {
    it(`do not wait for each other on ${server}`, async t => {
      const { producer, broker, tripsOf } = await setUp(t, { server, brokers: { a: 32 } })
      assert.equal(await tripsOf(producer.sendBatch(keyed(96, 32))), trips)
      assertAllInOrder(broker.flags, 96, 32)
    })
  }

  it('are sent 64 at a time', async t => {
    const { producer, broker, tripsOf } = await setUp(t, { brokers: { a: 256 } })
    assert.equal(await tripsOf(producer.sendBatch(keyed(512, 256))), 4)
    assert.equal(broker.mostOpen, 64)
  })

  it('do not queue up in front of single sends while the window is full', async t => {
    const { remoting, producer } = await setUp(t, { brokers: { a: 32 } })
    producer.sendBatch(keyed(64, 32, 50_000)).catch(() => undefined)
    await settle()
    producer.send({ ...keyed(32, 32).at(-1)!, orderingKey: 'of no list', flag: 99 }).catch(() => undefined)
    await settle()
    assert.deepEqual(remoting.sends.map(flagsOf), [[0, 32], [1, 33], [99]])
  })

  it('do not wait for the full window of another broker', async t => {
    const { producer, broker, finish } = await setUp(t, { brokers: { a: 4, b: 4 } })
    const hung = new TimeoutError('no response', 3_000)
    broker.respond = send =>
      send.template.brokerName === 'b'
        ? broker.store(send)
        : void timers.setTimeout(() => send.pending.onFailed(hung), 3_000)
    const list = keyed(32, 8, 50_000)
    const onB = [...list.keys()].filter(index => index % 8 >= 4)
    await assert.rejects(finish(producer.sendBatch(list)), { stored: onB })
  })

  it('fail together after five timeouts if their broker is gone', async t => {
    const { producer, broker, tripsOf } = await setUp(t, { brokers: { a: 256 } })
    broker.respond = ({ pending }) => pending.onFailed(new ConnectionError('refused', 'a:10911', { outage: true }))
    const trips = await tripsOf(assert.rejects(producer.sendBatch(keyed(512, 256, 20_000)), { mayBeStored: false }))
    assert.ok(trips >= 150 && trips <= 155, `${trips}`)
  })

  it("do not fail each other with onBackPressure: 'fail'", async t => {
    const options = { onBackPressure: 'fail', backPressureForAsyncSendNum: 10 } as const
    const { producer, broker, finish } = await setUp(t, { brokers: { a: 32 }, options })
    await finish(producer.sendBatch(keyed(64, 32)))
    assert.equal(broker.mostOpen, 5)
  })

  it('are all sent while the requests of one are split', async t => {
    const { producer, broker, finish } = await setUp(t)
    broker.respond = send =>
      send.template.batch && send.template.queueId === 0 ? refused(send, 29, 'not here') : broker.store(send)
    const results = await finish(producer.sendBatch(keyed(40, 4), { maxBytes: 400 }))
    assert.equal(Object.keys(results).length, 40)
    assertAllInOrder(broker.flags, 40, 4)
  })

  it('stop after a failure, whose error names all that is stored and covers all that may be', async t => {
    const { producer, broker, finish } = await setUp(t, { options: { retryTimesWhenSendFailed: 0 } })
    broker.respond = send => {
      const [flag] = flagsOf(send)
      if (flag === 4) refused(send, 13, 'illegal')
      else if (flag === 5) send.pending.onFailed(new ConnectionError('reset', 'a:10911'))
      else broker.store(send)
    }
    await assert.rejects(finish(producer.sendBatch(keyed(40, 4), { maxBytes: 1 })), (error: unknown) => {
      assert.ok(error instanceof PartialBatchError)
      assert.deepEqual(
        error.stored,
        broker.flags.toSorted((a, b) => a - b)
      )
      assert.deepEqual(
        error.stored.filter(index => index % 4 < 2),
        [0, 1]
      )
      assert.ok(error.stored.length <= 8)
      assert.deepEqual([error.responseCode, (error.cause as PartialBatchError).mayBeStored], [13, true])
      return true
    })
  })
})

describe("a quota's rate", () => {
  const lists = {
    'ordering keys': keyed(400, 128),
    'lite topics': keyed(400, 128).map(({ topic, flag, body }) => ({ topic, flag, body, liteTopic: `n${flag % 128}` }))
  }
  for (const [kind, list] of Object.entries(lists)) {
    it(`does not cut short a list with ${kind} whose last response is the first success`, async t => {
      const { producer, broker, finish } = await setUp(t, { server: 'our broker', brokers: { a: 128 } })
      let responses = 0
      broker.respond = send => {
        if (++responses < 64) refused(send, 2, OVER_RATE)
        else if (responses === 64) timers.setTimeout(() => broker.store(send), TRIP_MS)
        else broker.store(send)
      }
      await finish(producer.sendBatch(list))
      assertAllInOrder(broker.flags, 400, 128)
    })

    it(`refuses a whole list with ${kind} without trying each of its destinations`, async t => {
      const { remoting, producer, broker, finish } = await setUp(t, { server: 'our broker', brokers: { a: 128 } })
      broker.respond = send => refused(send, 2, OVER_RATE)
      const expected = { name: 'SendError', quota: 'sendMessagesPerSecond', mayBeStored: false }
      const large = list.map(message => Object.assign({}, message, { body: 'x'.repeat(20_000) }))
      await assert.rejects(finish(producer.sendBatch(large)), expected)
      assert.ok(remoting.sends.length < 64, `${remoting.sends.length} requests`)
    })
  }
})

/** Pops that carry acknowledgements, and the loops that read ahead with them. */
import assert from 'node:assert/strict'
import { type TestContext, after, before, beforeEach, describe, it } from 'node:test'
import { type Admin, type Producer, PushConsumer, SimpleConsumer } from '../../../ts/index.js'
import type { SimpleConsumerOptions } from '../../../ts/index.js'
import { type Frame, decodeFrame, encodeFrame } from '../../../ts/remoting/frame.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { timers } from '../../../ts/timers.js'
import { OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { numbered, startAdmin, startProducer } from '../../support/clients/clients.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import { frameReader } from '../../support/frames.js'
import { next } from '../../support/servers/group-setup.js'
import { type LinkedServer, startBehindLink } from '../../support/servers/linked-server.js'
import type { Connection } from '../../support/tcp-proxy.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

/** Returns the frame to pass on, or nothing. */
type Rewrite = (frame: Frame, connection: Connection) => Frame | undefined

const unchanged: Rewrite = frame => frame
const isCarrying = ({ extFields }: Frame): boolean => extFields['acks'] !== undefined
const isConfirming = ({ extFields }: Frame): boolean => extFields['acked'] !== undefined
const isLongPoll = ({ extFields }: Frame): boolean => Number(extFields['pollTime']) > 0

let server: LinkedServer
let producer: Producer
let admin: Admin
let requests: Frame[] = []
let rewriteRequest = unchanged
let rewriteResponse = unchanged

before(async () => {
  server = await startBehindLink({})
  producer = await startProducer(server.direct, { sendMsgTimeout: LONG_MS })
  admin = await startAdmin(server.direct, { mqClientApiTimeout: LONG_MS })
  server.onBrokerConnection(connection => {
    const { up, down } = connection
    up.onBytes = frameReader((_, bytes) => {
      requests.push(decodeFrame(bytes))
      const frame = rewriteRequest(decodeFrame(bytes), connection)
      if (frame !== undefined) up.pass(encodeFrame(frame))
    })
    down.onBytes = frameReader((_, bytes) => {
      const frame = rewriteResponse(decodeFrame(bytes), connection)
      if (frame !== undefined) down.pass(encodeFrame(frame))
    })
  })
})
beforeEach(() => {
  requests = []
  rewriteRequest = unchanged
  rewriteResponse = unchanged
})
after(async () => {
  for (const client of [producer, admin]) await client.shutdown()
  await server[Symbol.asyncDispose]()
})

/** How many requests have carried acknowledgements, and how many had nothing else. */
function counts(): { carried: number; alone: number } {
  const alone = requests.filter(({ code }) => code === RequestCode.BATCH_ACK_MESSAGE).length
  return { carried: requests.filter(isCarrying).length, alone }
}

function without(frame: Frame, field: string): Frame {
  return { ...frame, extFields: Object.fromEntries(Object.entries(frame.extFields).filter(([name]) => name !== field)) }
}

async function fill(topic: string, count: number): Promise<void> {
  await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
  await producer.send(numbered('job', count).map(body => ({ topic, body })))
}

/** The group has the topic's name. */
async function join(topic: string, more: Partial<SimpleConsumerOptions> = {}): Promise<SimpleConsumer> {
  const consumer = new SimpleConsumer({
    namesrvAddr: server.nameServerAddress,
    consumerGroup: topic,
    invisibleTimeMs: 3_600_000,
    mqClientApiTimeout: LONG_MS,
    ...more
  })
  consumer.subscribe(topic)
  await consumer.start()
  return consumer
}

function newWorker(consumerGroup: string): PushConsumer {
  return new PushConsumer({
    namesrvAddr: server.nameServerAddress,
    consumerGroup,
    consumeMode: 'POP',
    // With more workers, the end of a time slice may split a round.
    consumeThreadMax: 1,
    mqClientApiTimeout: LONG_MS
  })
}

const lagOf = async (group: string): Promise<number> => (await admin.groups.lag(group)).lag.toNumber()

/** Acknowledges the first of two jobs, and asks for the second in the same tick. */
async function round(consumer: SimpleConsumer): Promise<void> {
  const first = await next(consumer)
  const [isInTime] = await Promise.all([consumer.ack(first), next(consumer)])
  assert.equal(isInTime, true)
}

describe('the acknowledgements of a round', () => {
  it('are in the pop of a worker, except for the last ones', async () => {
    await fill('Worker', 10)
    await using worker = newWorker('Worker')
    let calls = 0
    worker.subscribe('Worker', '*', () => void calls++)
    await worker.start()
    await until('all are acknowledged', async () => calls === 10 && (await lagOf('Worker')) === 0)
    assert.deepEqual(counts(), { carried: 9, alone: 1 })
  })

  it('are in the pop of a worker that also renews the long poll of its retry topic', async () => {
    await fill('Renewing', 2)
    const responded = new Set<number>()
    rewriteResponse = frame => (responded.add(frame.opaque), frame)
    await using worker = newWorker('Renewing')
    const firstCall = Promise.withResolvers<void>()
    let calls = 0
    worker.subscribe('Renewing', '*', () => (++calls === 1 ? firstCall.promise : undefined))
    await worker.start()
    // A busy worker does not renew a long poll, so that is due together with the acknowledgement.
    const haveEnded = (): boolean => requests.filter(isLongPoll).every(({ opaque }) => responded.has(opaque))
    await until('no long poll is left', () => calls === 1 && haveEnded()).finally(firstCall.resolve)
    await until('all are acknowledged', async () => calls === 2 && (await lagOf('Renewing')) === 0)
    assert.deepEqual(counts(), { carried: 1, alone: 1 })
  })

  it('do not wait for a long poll', async () => {
    await fill('Held', 1)
    await using consumer = await join('Held')
    const acked = consumer.ack(await next(consumer))
    const held = consumer.receive({ waitMs: LONG_MS })
    assert.equal(await acked, true)
    assert.deepEqual(counts(), { carried: 0, alone: 1 })
    await consumer.shutdown()
    assert.deepEqual(await held, [])
  })

  it('are separate on a broker that does not announce the field', async () => {
    await fill('Old', 2)
    rewriteResponse = frame => without(frame, 'acksInPops')
    await using consumer = await join('Old')
    await round(consumer)
    assert.deepEqual(counts(), { carried: 0, alone: 1 })
  })

  it('are sent again if the broker has ignored the field', async () => {
    await fill('Ignored', 2)
    rewriteRequest = frame => without(frame, 'acks')
    await using consumer = await join('Ignored')
    await round(consumer)
    assert.deepEqual([counts(), await lagOf('Ignored')], [{ carried: 1, alone: 1 }, 1])
  })

  it('succeed although their pop is refused', async () => {
    await fill('Refused', 2)
    rewriteRequest = frame =>
      isCarrying(frame) ? { ...frame, extFields: { ...frame.extFields, maxMsgNums: '99' } } : frame
    await using consumer = await join('Refused', { onError: allow(/a pop takes from 1 to 32/) })
    const acked = consumer.ack(await next(consumer))
    await assert.rejects(next(consumer), { responseCode: ResponseCode.INVALID_PARAMETER })
    assert.deepEqual([await acked, await lagOf('Refused')], [true, 1])
  })

  it('are repeated after a lost response', async () => {
    await fill('Lost', 2)
    rewriteResponse = (frame, connection) => (isConfirming(frame) ? void connection.drop() : frame)
    await using consumer = await join('Lost')
    const acked = consumer.ack(await next(consumer))
    const second = consumer.receive({ waitMs: LONG_MS })
    assert.deepEqual([await acked, counts()], [true, { carried: 1, alone: 1 }])
    await consumer.shutdown()
    await second
  })

  it('are late if the broker says so', async () => {
    await fill('Late', 2)
    rewriteResponse = frame =>
      isConfirming(frame) ? { ...frame, extFields: { ...frame.extFields, expired: '0' } } : frame
    await using consumer = await join('Late')
    const first = await next(consumer)
    const [isInTime] = await Promise.all([consumer.ack(first), next(consumer)])
    assert.equal(isInTime, false)
  })

  it('are confirmed by a pop that is put off, which is then repeated without them', async () => {
    await fill('PutOff', 2)
    rewriteRequest = frame =>
      isCarrying(frame) ? { ...frame, extFields: { ...frame.extFields, maxMsgNums: '0' } } : frame
    rewriteResponse = frame =>
      isConfirming(frame) ? { ...frame, extFields: { ...frame.extFields, putOff: 'true' } } : frame
    await using consumer = await join('PutOff')
    const first = await next(consumer)
    const [, second] = await Promise.all([consumer.ack(first), consumer.receive({ waitMs: 0 })])
    assert.deepEqual([second.length, counts()], [1, { carried: 1, alone: 0 }])
  })
})

describe('a loop that awaits each ack()', () => {
  const ROUNDS = 40

  /** Each round takes so long by the client's clock. */
  async function loop(t: TestContext, consumer: SimpleConsumer, roundMs: number): Promise<void> {
    let nowMs = timers.now()
    const clock = t.mock.method(timers, 'now', () => nowMs)
    for (let done = 0; done < ROUNDS; done++) {
      const message = await next(consumer)
      nowMs += roundMs
      await consumer.ack(message)
    }
    clock.mock.restore()
  }

  it('gets its next message with the ack, and hands that back with its attempts when it stops asking', async t => {
    await fill('Fast', ROUNDS + 1)
    await using consumer = await join('Fast', { retry: { attempts: 2 } })
    await loop(t, consumer, 0)
    assert.deepEqual(counts(), { carried: 8, alone: 32 })
    await using other = await join('Fast', { instanceName: 'other' })
    const { body, reconsumeTimes } = await next(other)
    assert.deepEqual([String(body), reconsumeTimes], ['job0040', 0])
  })

  for (const [topic, what, roundMs, attempts] of [
    ['Slow', 'its jobs are slow', 21, 2],
    ['Once', 'a job has only one attempt', 0, 1]
  ] as const) {
    it(`reads nothing ahead if ${what}`, async t => {
      await fill(topic, ROUNDS + 1)
      await using consumer = await join(topic, { retry: { attempts } })
      await loop(t, consumer, roundMs)
      assert.deepEqual(counts(), { carried: 0, alone: ROUNDS })
    })
  }
})

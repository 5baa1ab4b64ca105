/** An attempt is used only when an application had the message, and no filter skips what the current one wants. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { VirtualClock, startServer } from '../../../ts/index.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import {
  DIFFERENT_SUBSCRIPTIONS,
  LISTENER_FAILURE,
  OUTAGE,
  allow,
  allowInFile
} from '../../support/background-errors.js'
import { TestConsumer, gateway } from '../../support/clients/clients.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { LONG_MS, startPullConsumer, textsOf } from '../../support/clients/pulling.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePorts } from '../../support/ports.js'
import { FROM_FIRST, next, setUp } from '../../support/servers/group-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, DIFFERENT_SUBSCRIPTIONS)

const POP = { ...FROM_FIRST, consumerGroup: 'g', topic: 'T', consumeMode: 'POP' } as const

describe('the filter of a POP group', { concurrency: true }, () => {
  it('takes effect for a held pop when its member changes it', async () => {
    await using setup = await setUp(['T'])
    await using member = await TestConsumer.start(setup.server, { ...POP, expression: 'paid' })
    await setup.untilHeld('g', 'T', 1)
    member.consumer.subscribe('T', 'paid || refunded')
    await until('the broker has it', async () =>
      (await setup.admin.groups.members('g'))?.subscriptions.some(({ subString }) => subString.includes('refunded'))
    )
    await setup.producer.send({ topic: 'T', tags: 'refunded', body: 'a' })
    await member.untilReceived(1)
  })

  it('stays current across a restart, until its member is back', async () => {
    using directory = new TemporaryDirectory()
    const dataDir = directory.path
    {
      await using setup = await setUp(['T'], { dataDir, ...(await freePorts()) })
      await using older = await setup.join('g', 'T', 'a')
      await using newer = await setup.join('g', 'T', 'c')
      newer.subscribe('T', 'b')
      await older.receive({ waitMs: 0 })
      const file = join(dataDir, 'config/currentFilters.json')
      await until('it is saved', () => existsSync(file) && readFileSync(file, 'utf8').includes('"b"'))
      await setup.producer.send({ topic: 'T', tags: 'b', body: 'b' })
      assert.deepEqual(await older.receive({ waitMs: 0 }), [])
      await setup.server.shutdown()
    }
    await using setup = await setUp([], { dataDir })
    await using older = await setup.join('g', 'T', 'a')
    assert.deepEqual(await older.receive({ waitMs: 0 }), [])
    await using newer = await setup.join('g', 'T', 'b')
    assert.equal((await next(newer)).tags, 'b')
  })

  it('waits after a restart only for a moment for an older member that does not return', async () => {
    using directory = new TemporaryDirectory()
    const dataDir = directory.path
    {
      await using setup = await setUp(['T'], { dataDir, ...(await freePorts()) })
      await using older = await setup.join('g', 'T', 'a || b')
      await using newer = await setup.join('g', 'T', 'c')
      newer.subscribe('T', 'a')
      await older.receive({ waitMs: 0 })
      const file = join(dataDir, 'config/currentFilters.json')
      const isSaved = (filter: string) =>
        existsSync(file) && readFileSync(file, 'utf8').includes(`"subString":"${filter}"`)
      await until('both are saved', () => isSaved('a') && isSaved('a || b'))
      await setup.producer.send(['b', 'a'].map(tags => ({ topic: 'T', tags, body: tags })))
      await setup.server.shutdown()
    }
    const clock = new VirtualClock()
    await using setup = await setUp([], { dataDir, clock })
    await using newer = await setup.join('g', 'T', 'a')
    assert.deepEqual(await newer.receive({ waitMs: 0 }), [])
    await clock.advance(6_000)
    assert.equal((await next(newer)).tags, 'a')
  })

  it('stops an older member at a message that the newest wants, for as long as that one stays', async () => {
    await using setup = await setUp(['T'])
    await using older = await setup.join('g', 'T', 'a || both')
    await using newer = await setup.join('g', 'T', 'c')
    newer.subscribe('T', 'b || both')
    await until('the broker has it', async () =>
      (await setup.admin.groups.members('g'))?.subscriptions.some(({ subString }) => subString === 'b || both')
    )
    await setup.producer.send(['a', 'x', 'b', 'b', 'a'].map(tags => ({ topic: 'T', tags, body: tags })))
    assert.deepEqual(textsOf(await older.receive({ maxMessages: 8 })), ['a'])
    assert.deepEqual(await older.receive({ waitMs: 0 }), [])
    assert.equal((await next(newer)).tags, 'b')
    const waiting = next(older)
    await setup.untilHeld('g', 'T', 1)
    await newer.shutdown()
    assert.equal((await waiting).queueOffset.toNumber(), 4)
  })
})

describe('a held pop', { concurrency: true }, () => {
  it('ends when its receive is aborted', async () => {
    await using setup = await setUp(['T'])
    await using consumer = await setup.join('g', 'T')
    const abort = new AbortController()
    const receiving = consumer.receive({ waitMs: LONG_MS, signal: abort.signal })
    await setup.untilHeld('g', 'T', 1)
    abort.abort()
    await assert.rejects(receiving, { name: 'AbortedError' })
    await until('it has ended', () => setup.untilHeld('g', 'T', 0), { timeoutMs: 10_000 })
  })

  it('takes nothing after the shutdown of its member, whose connection stays', async () => {
    await using setup = await setUp(['T', 'U'])
    const shared = { instanceName: 'shared' }
    await using _ = await setup.join('other', 'U', '*', shared)
    const worker = await TestConsumer.start(setup.server, { ...POP, ...shared, mqClientApiTimeout: LONG_MS })
    await setup.untilHeld('g', 'T', 1)
    await worker.consumer.shutdown()
    const { extFields } = await setup.raw(200_055, { consumerGroup: 'g', topic: 'T', queueId: -1 })
    assert.equal(extFields?.['pollingNum'], '0')
  })
})

it('a pop that waits for a replica longer than its caller is handed back', async () => {
  const config = { brokerName: 'a', brokerRole: 'SYNC_MASTER', flushDiskType: 'SYNC_FLUSH' } as const
  await using setup = await setUp(['T'], { config })
  await using _ = await startServer({
    nameServers: [setup.server.nameServerAddress],
    config: { brokerName: 'a', brokerRole: 'SLAVE', brokerId: 1 }
  })
  await until(
    'a send is confirmed',
    async () => (await setup.producer.send({ topic: 'T', body: 'a' })).sendStatus === 'SEND_OK'
  )
  const fields = { consumerGroup: 'g', topic: 'T', queueId: -1, maxMsgNums: 32, invisibleTime: 3_600_000, timeout: 0 }
  assert.equal((await setup.raw(RequestCode.POP_MESSAGE, fields)).code, ResponseCode.POLLING_TIMEOUT)
  await using consumer = await setup.join('g', 'T')
  assert.equal((await next(consumer)).reconsumeTimes, 0)
})

it('a message that was in flight at a stop is redelivered once', async () => {
  using directory = new TemporaryDirectory()
  {
    await using setup = await setUp(['T'], { dataDir: directory.path })
    await setup.producer.send({ topic: 'T', body: 'a' })
    await using consumer = await setup.join('g', 'T')
    await next(consumer)
  }
  await using setup = await setUp([], { dataDir: directory.path, clock: new VirtualClock(Date.now() + 7_200_000) })
  await using consumer = await setup.join('g', 'T')
  const received = []
  for (let round = 0; round < 20 || received.length === 0; round++) {
    setup.server.clock!.advance(500)
    received.push(...(await consumer.receive({ waitMs: 20, invisibleTimeMs: 3_600_000 })))
  }
  assert.equal(received.length, 1)
})

async function withLetter() {
  const setup = await setUp(['T'], { grpcPort: 0 })
  await setup.producer.send({ topic: 'T', body: 'a' })
  await using failing = await setup.join('g', 'T', '*', { retry: { attempts: 3, backoff: 1 } })
  for (let attempt = 0; attempt < 3; attempt++) await failing.nack(await next(failing))
  await setup.admin.groups.create('support', { retryMaxTimes: 1 })
  await setup.admin.groups.update('g', { retryMaxTimes: 1 })
  await until('it is a dead letter', async () => (await setup.admin.messages.countDeadLetters('g')) === 1)
  return setup
}

describe('a dead letter', { concurrency: true }, () => {
  for (const group of ['g', 'support']) {
    it(`reaches group ${group} over gRPC as its first attempt`, async () => {
      await using setup = await withLetter()
      using client = new GrpcClient(setup.server.grpcAddress!)
      const { messages } = await client.receive('%DLQ%g', group)
      assert.deepEqual(
        messages.map(({ systemProperties }) => systemProperties.deliveryAttempt),
        [1]
      )
    })
  }

  it('gets the retries of the group that reads it', async () => {
    await using setup = await withLetter()
    await using support = await setup.join('support', '%DLQ%g', '*', { retry: { backoff: 1 } })
    await support.nack(await next(support))
    const retry = await next(support)
    assert.equal(retry.reconsumeTimes, 1)
    await support.nack(retry)
    await until('it is dead again', async () => (await setup.admin.messages.countDeadLetters('support')) === 1)
  })
})

describe('an acknowledgement that comes too late', { concurrency: true }, () => {
  it('is reported by a push consumer', async () => {
    await using setup = await setUp(['T'])
    await setup.producer.send({ topic: 'T', body: 'a' })
    const errors: Error[] = []
    let runs = 0
    await using _ = await TestConsumer.start(setup.server, {
      ...POP,
      invisibleTimeMs: 1_000,
      onError: error => void errors.push(error),
      listener: () => void (runs++ === 0 && Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_100))
    })
    await until('it is reported', () => errors.some(({ message }) => /finished after its invisible time/.test(message)))
  })

  it("resolves to false when only the broker's clock shows it", async () => {
    await using setup = await setUp(['T'], { clock: 'virtual' })
    await setup.producer.send({ topic: 'T', body: 'a' })
    await using consumer = await setup.join('g', 'T', '*', { invisibleTimeMs: LONG_MS })
    const first = await next(consumer)
    setup.server.clock!.advance(LONG_MS + 1_000)
    const second = await next(consumer)
    await until('the first has expired', async () => !(await consumer.ack(first)))
    assert.equal(await consumer.ack(second), true)
  })
})

it('a virtual clock does not take a job from a worker that still runs it', async () => {
  await using setup = await setUp(['T'], { clock: 'virtual' })
  await setup.producer.send({ topic: 'T', body: 'job' })
  const finish = gateway()
  let runs = 0
  await using worker = await TestConsumer.start(setup.server, {
    ...POP,
    invisibleTimeMs: LONG_MS,
    listener: ([message]) => (String(message!.body) === 'job' && ++runs ? finish.passed : undefined)
  })
  await until('it runs', () => runs === 1)
  // A timer after the invisible time shows that the broker has come that far.
  await setup.producer.send({ topic: 'T', body: 'later', delayMs: 3 * LONG_MS })
  await until('the timer arrives', () => (setup.server.clock!.advance('5s'), worker.received.length > 0), {
    everyMs: 5
  })
  finish.open()
  assert.equal(runs, 1)
})

it('a forbidden topic is refused to a pull that brings its own filter', async () => {
  await using setup = await setUp(['T'])
  await setup.admin.groups.create('g')
  await setup.admin.groups.readable('g', 'T', false)
  const errors: Error[] = []
  await using _ = await startPullConsumer(setup.server, 'T', {
    consumerGroup: 'g',
    onError: error => void errors.push(error)
  })
  await until('it is refused', () => errors.some(({ message }) => message.includes('is forbidden for topic[T]')))
})

for (const consumeMode of ['PULL', 'POP'] as const) {
  it(`a ${consumeMode} group that fails its own dead letter does not copy it`, async () => {
    await using setup = await setUp(['%DLQ%g'])
    await setup.producer.send({ topic: '%DLQ%g', body: 'x' })
    let calls = 0
    const listener = () => {
      calls++
      throw new Error('fails')
    }
    const options = {
      ...FROM_FIRST,
      consumeMode,
      consumerGroup: 'g',
      topic: '%DLQ%g',
      retry: { attempts: 1 },
      listener,
      onError: allow(LISTENER_FAILURE)
    }
    await using member = await TestConsumer.start(setup.server, options)
    await until('it has failed', () => calls > 0)
    await member.consumer.shutdown()
    const { queues } = await setup.admin.topics.stats('%DLQ%g')
    assert.deepEqual([calls, queues[0]!.maxOffset.toNumber(), await setup.lagOf('g')], [1, 1, 0])
  })
}

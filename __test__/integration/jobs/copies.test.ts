/** A message stays one message through its delays, retries and dead letters. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { FollowOptions, MessageExt, MessageInit, Server, ServerOptions, TopicSettings } from '../../../ts/index.js'
import { Admin, MessagesExpiredError, SimpleConsumer, follow, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { DAY_MS, HOUR_MS, bodiesOf } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'
import { LossyProxy } from '../helpers/lossy-proxy.js'

allowInFile(OUTAGE)

const topic = 'Jobs'
const ONE_QUEUE = { readQueueNums: 1, writeQueueNums: 1 }
const PRIORITIES = { readQueueNums: 4, writeQueueNums: 4, attributes: { 'message.type': 'PRIORITY' } }
const LITE = { ...ONE_QUEUE, attributes: { 'message.type': 'LITE' } }

/** A broker with a virtual clock and the topic, and what its clients report. */
async function setUp(
  settings: Partial<TopicSettings> = ONE_QUEUE,
  config: ServerOptions['config'] = {},
  dataDir?: string
) {
  const server = await startServer({
    clock: 'virtual',
    dataDir,
    config: { channelExpiredTimeout: 400 * DAY_MS, ...config }
  })
  const errors: Error[] = []
  const at = { namesrvAddr: server.nameServerAddress, onError: (error: Error) => void errors.push(error) }
  const admin = new Admin(at)
  await admin.start()
  if (!(await admin.topics.list()).includes(topic)) await admin.topics.create(topic, settings)
  const producer = await startProducer(server)
  const clients: { shutdown(): Promise<unknown> }[] = [producer, admin, server]
  return {
    server,
    admin,
    producer,
    at,
    errors,
    send: (body: string, more: Partial<MessageInit> = {}) => producer.send({ topic, body, ...more }),
    purge: (includeWaiting = false) => admin.topics.purge(topic, { before: Date.now() + 999 * DAY_MS, includeWaiting }),
    /** Lets time pass until a condition holds. */
    passUntil: (what: string, holds: () => boolean | Promise<boolean>) =>
      until(what, async () => (await holds()) || (server.clock.advance('1s'), false), { everyMs: 20 }),
    async worker() {
      const worker = new SimpleConsumer({ ...at, consumerGroup: 'G', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
      worker.subscribe(topic)
      clients.unshift(worker)
      await worker.start()
      return worker
    },
    async [Symbol.asyncDispose]() {
      for (const each of clients) await each.shutdown()
    }
  }
}

const listener = () => 'RECONSUME_LATER' as const

async function next(worker: SimpleConsumer): Promise<MessageExt> {
  return (await worker.receive({ maxMessages: 1, waitMs: 10_000 }))[0]!
}

async function printed(...args: string[]): Promise<string> {
  const command = cli(...args)
  assert.equal(await command.exited(), 0, command.stderr)
  return command.stdout
}

async function untold({ admin, server }: { admin: Admin; server: Server }): Promise<string | undefined> {
  return (await admin.topics.config('%RETRY%G', server.brokerAddress)).attributes['expired.untold.Jobs']
}

function expiredIn(errors: readonly Error[]): number {
  return errors.reduce((sum, error) => sum + (error instanceof MessagesExpiredError ? error.count : 0), 0)
}

describe('the priority of a copy', { concurrency: true }, () => {
  it('puts a retry before lower jobs and after higher ones, and a job without one last', async () => {
    await using t = await setUp(PRIORITIES)
    await t.send('retried', { priority: 2 })
    const worker = await t.worker()
    await worker.nack(await next(worker), { delayMs: 1_000 })
    await t.passUntil('the retry is stored', async () => {
      const retries = (await t.admin.topics.list({ all: true })).filter(name => /^%RETRY%G./.test(name))
      return retries.length > 0 && (await bodiesOf(t.admin, retries[0]!)).length > 0
    })
    for (const body of ['none', 'none', 'none', 'none']) await t.send(body)
    for (const priority of [1, 3]) await t.send(`${priority}`, { priority })
    const order = []
    while (order.length < 7) order.push((await next(worker)).body.toString())
    assert.deepEqual(order, ['3', 'retried', '1', 'none', 'none', 'none', 'none'])
  })

  it('is the lowest by the order of the broker, unless a key decides the queue', async () => {
    await using t = await setUp(PRIORITIES, { priorityOrderAsc: false })
    const queues = async (more: (at: number) => object) =>
      new Set((await Promise.all([0, 1, 2, 3].map(at => t.send('x', more(at))))).map(each => each.messageQueue.queueId))
    assert.deepEqual(
      [await queues(() => ({})), (await queues(at => ({ orderingKey: `${at}` }))).size],
      [new Set([3]), 4]
    )
  })
})

describe('a purge', { concurrency: true }, () => {
  it('counts delayed messages and retries, and drops them on request', async () => {
    await using t = await setUp()
    await t.send('failed')
    await using consumer = await TestConsumer.start(t.server, { ...t.at, topic, listener })
    await consumer.untilReceived(1)
    await t.send('timer', { delayMs: 60_000 })
    await t.send('level', { delayTimeLevel: 4 })
    await until(
      'the retry is stored',
      async () => (await t.admin.topics.purge(topic, { before: 2 ** 45, dryRun: true })).waiting?.retries === 1
    )
    const waiting = { delayed: 2, retries: 1, isPartial: false }
    assert.deepEqual((await t.purge()).waiting, waiting)
    const output = await printed('topics', 'purge', topic, '--before', '2999-01-01', '--yes', '-n', t.at.namesrvAddr)
    assert.match(output, /still to be delivered: 2 delayed messages and 1 retry; .*--include-waiting/)
    assert.deepEqual([(await t.purge(true)).waiting, (await t.purge()).waiting], [waiting, undefined])
    await t.send('later', { delayMs: 70_000 })
    await t.passUntil('the later one has come', () => consumer.bodies.includes('later'))
    assert.deepEqual(consumer.bodies, ['failed', 'later'])
  })

  it('counts and drops the POP retries of older jobs, although they were stored again after its time', async () => {
    await using t = await setUp()
    const worker = await t.worker()
    const retriesBefore = async (before: number) =>
      (await t.admin.topics.purge(topic, { before, dryRun: true })).waiting?.retries
    await t.send('old')
    const old = await next(worker)
    const before = old.storeTimestamp + 1
    t.server.clock.advance('1s')
    await t.send('young')
    let jobs = [old, await next(worker)]
    for (let attempt = 0; attempt < 2; attempt++) {
      for (const job of jobs) await worker.nack(job, { delayMs: 1_000 })
      t.server.clock.advance('2s')
      jobs = [await next(worker), await next(worker)]
    }
    assert.deepEqual([await retriesBefore(before), await retriesBefore(2 ** 45)], [1, 2])
    assert.equal((await t.admin.topics.purge(topic, { before })).waiting?.retries, 1)
    assert.equal((await t.admin.topics.purge(topic, { before, includeWaiting: true })).waiting?.retries, 1)
    for (const job of jobs) await worker.nack(job, { delayMs: 1_000 })
    t.server.clock.advance('2s')
    assert.equal((await next(worker)).body.toString(), 'young')
    assert.deepEqual([await retriesBefore(before), await retriesBefore(2 ** 45)], [undefined, 1])
  })

  it('does not undo the recall of a timer that was stored again since', async () => {
    await using t = await setUp(ONE_QUEUE, { recallMessageEnable: true })
    const { recallHandle } = await t.send('recalled', { delayMs: 3 * DAY_MS })
    await t.send('kept', { delayMs: 3 * DAY_MS + 5_000 })
    await t.producer.recallMessage(topic, recallHandle!)
    // A timer that the wheel takes only after the jump would be near enough to stay as it is.
    await t.send('soon', { delayMs: 2_000 })
    await t.passUntil('the wheel has all', async () => (await bodiesOf(t.admin, topic)).includes('soon'))
    const before = t.server.clock.now.getTime() + 1_000
    const stored = async () => (await bodiesOf(t.admin, 'rmq_sys_wheel_timer')).filter(body => body === 'kept').length
    t.server.clock.advance(2 * DAY_MS)
    await t.passUntil('both are stored again', async () => (await stored()) === 2)
    await t.admin.topics.purge(topic, { before, includeWaiting: true })
    t.server.clock.advance(DAY_MS)
    await t.passUntil('the later one is delivered', async () => (await bodiesOf(t.admin, topic)).includes('kept'))
    assert.deepEqual(await bodiesOf(t.admin, topic), ['kept'])
  })

  it('hides the record of a timer that was delivered, but not that of one which waits', async () => {
    await using t = await setUp()
    await t.send('delivered', { delayMs: 2_000 })
    await t.send('waits', { delayMs: HOUR_MS })
    await t.passUntil('one is delivered', async () => (await bodiesOf(t.admin, topic)).length === 1)
    await t.purge()
    assert.deepEqual(await bodiesOf(t.admin, 'rmq_sys_wheel_timer'), ['waits'])
  })
})

describe('a deduplication id', { concurrency: true }, () => {
  it('is free after a recall that took effect, and not after a late one', async () => {
    await using t = await setUp(ONE_QUEUE, { recallMessageEnable: true })
    const remind = (deduplicationId: string, delayMs: number) => t.send('x', { deduplicationId, delayMs })
    const [early, late] = [await remind('early', 60_000), await remind('late', 2_000)]
    await t.passUntil('one is delivered', async () => (await bodiesOf(t.admin, topic)).length === 1)
    await t.producer.recallMessage(topic, early.recallHandle!)
    await t.producer.recallMessage(topic, late.recallHandle!).catch(() => undefined)
    const again = [await remind('early', 60_000), await remind('early', 60_000), await remind('late', 60_000)]
    assert.deepEqual(
      again.map(({ duplicate }) => duplicate === true),
      [false, true, true]
    )
  })

  it('is free after a purge only if no group has received its message', async () => {
    await using t = await setUp()
    const send = async (id: string) => (await t.send(id, { deduplicationId: id })).duplicate === true
    await send('received')
    await next(await t.worker())
    await send('unread')
    await t.purge()
    assert.deepEqual([await send('received'), await send('unread'), await send('unread')], [true, false, true])
  })
})

describe('a retry', { concurrency: true }, () => {
  it('has the retention of its topic', async () => {
    await using t = await setUp({ ...ONE_QUEUE, retentionMs: 90 * DAY_MS })
    await t.send('x')
    await using _ = await TestConsumer.start(t.server, { ...t.at, topic, listener })
    await t.passUntil('the retry topic has it', async () => {
      const storage = await t.admin.topics.storage('%RETRY%consumers').catch(() => undefined)
      return storage?.brokers[0]!.retentionMs === 90 * DAY_MS
    })
  })

  it('that was lost makes its message unknown, not done', async () => {
    await using t = await setUp()
    await t.send('x', { keys: 'job' })
    const status = async () => (await t.admin.messages.status(topic, { key: 'job' }, { group: 'consumers' }))[0]!
    await using consumer = await TestConsumer.start(t.server, { ...t.at, topic, listener })
    await until('it is retried', async () => (await status()).state === 'retrying')
    await consumer.consumer.shutdown()
    await t.passUntil('the retry is due', async () => (await bodiesOf(t.admin, '%RETRY%consumers')).length === 1)
    await t.admin.topics.purge('%RETRY%consumers', { before: 2 ** 45 })
    assert.equal((await status()).state, 'unknown')
  })

  it('is stored once as a dead letter when the response to that is lost', async () => {
    using proxy = await new LossyProxy().listen()
    await using server = await startServer({ config: { advertisedPort: proxy.port } })
    proxy.target = Number(server.brokerAddress.split(':')[1])
    await using producer = await startProducer(server)
    await producer.send({ topic, body: 'x' })
    proxy.loseResponse('RETRY_TOPIC')
    await using consumer = await TestConsumer.start(server, { topic, retry: { attempts: 1 }, listener })
    await until('the response is lost', () => proxy.broken === 1)
    await consumer.consumer.shutdown()
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    assert.equal(await admin.messages.countDeadLetters('consumers'), 1)
  })
})

describe('a gap is reported', { concurrency: true }, () => {
  it('to a SimpleConsumer', async () => {
    await using t = await setUp()
    const worker = await t.worker()
    await t.send('first')
    await worker.ack(await next(worker))
    for (const body of 'abc') await t.send(body)
    await t.purge()
    await t.send('new')
    assert.deepEqual([(await next(worker)).body.toString(), expiredIn(t.errors)], ['new', 3])
    assert.equal((await worker.health()).expiredMessages, 3)
  })

  it('in a queue that was added while the group was away', async () => {
    await using t = await setUp()
    await t.send('first')
    await using first = await t.worker()
    await first.ack(await next(first))
    await first.shutdown()
    await t.admin.topics.update(topic, { readQueueNums: 2, writeQueueNums: 2 })
    await t.producer.send({ topic, body: 'missed' }, (await t.admin.topics.stats(topic)).queues[1]!.queue)
    await t.purge()
    await t.worker()
    await until('it is told', () => expiredIn(t.errors) === 1)
  })

  it('after a restart, for a message that expired in flight', async () => {
    using directory = new TemporaryDirectory()
    {
      await using t = await setUp(ONE_QUEUE, {}, directory.path)
      await t.send('x')
      const worker = await t.worker()
      await worker.nack(await next(worker), { delayMs: 5_000 })
      await worker.shutdown()
      await t.purge()
      await t.passUntil('the broker has noticed', async () => (await untold(t)) === '1')
    }
    await using t = await setUp(ONE_QUEUE, {}, directory.path)
    await t.worker()
    assert.deepEqual([expiredIn(t.errors), await untold(t)], [1, undefined])
  })

  for (const from of ['first', 'end'] as const) {
    it(`to a reader from the ${from}, also in a queue that was empty or did not exist`, async () => {
      await using t = await setUp({ readQueueNums: 2, writeQueueNums: 2 })
      const one = async (start: FollowOptions['from']) => {
        for await (const message of follow({ ...t.at, topic, from: start })) return message
        throw new Error('the loop has ended')
      }
      const sendTo = async (queueId: number) =>
        t.producer.send({ topic, body: `${queueId}` }, (await t.admin.topics.stats(topic)).queues[queueId]!.queue)
      let cursor: string | undefined
      const first = one(from).then(message => (cursor = message.cursor))
      await until('it has a message', async () => cursor !== undefined || (await sendTo(0), false))
      await t.admin.topics.update(topic, { readQueueNums: 3, writeQueueNums: 3 })
      for (const queueId of [1, 2]) await sendTo(queueId)
      await t.purge()
      const reader = follow({ ...t.at, topic, from: await first })
      void reader.next()
      const told = () => t.errors.map(error => (error as MessagesExpiredError).messageQueue.queueId)
      await until('both are reported', () => told().includes(1) && told().includes(2)).finally(() => reader.return!())
    })
  }
})

describe('a schedule that waits for a group', () => {
  it('sends one message while the group is away, and counts the others as missed', async () => {
    await using t = await setUp()
    const worker = await t.worker()
    const set = await t.admin.schedules.set('tick', { everyMs: 60_000, waitFor: 'G', message: { topic, body: 'x' } })
    const state = async () => (await t.admin.schedules.get('tick'))!
    for (let minute = 0; minute < 5; minute++) {
      const { nextDueAt } = await state()
      t.server.clock.advance('1m')
      await until('the time has passed', async () => (await state()).nextDueAt !== nextDueAt)
    }
    assert.deepEqual([set.waitFor, await bodiesOf(t.admin, topic)], ['G', ['x']])
    assert.match((await state()).problem!, /group G had not finished/)
    await worker.ack(await next(worker))
    t.server.clock.advance('1m')
    assert.deepEqual([(await next(worker)).schedule?.missed, (await state()).problem], [4, undefined])
  })
})

describe('a lite topic whose parent gets more queues', () => {
  it('is exported in its order', async () => {
    await using t = await setUp(LITE)
    const names = Array.from({ length: 12 }, (_, at) => `name-${at}`)
    for (const [round, queues] of [4, 1, 3].entries()) {
      await t.admin.topics.update(topic, { readQueueNums: 4, writeQueueNums: queues })
      await using producer = await startProducer(t.server, {
        producerGroup: `round-${round}`,
        instanceName: `round-${round}`
      })
      for (const liteTopic of names) await producer.send({ topic, liteTopic, body: `${round}` })
    }
    const stdout = await printed('messages', 'export', '-t', topic, '-n', t.at.namesrvAddr)
    const lines = stdout
      .trim()
      .split('\n')
      .map(line => JSON.parse(line))
    for (const name of names)
      assert.equal(
        lines
          .filter(each => each.liteTopic === name)
          .map(each => each.body)
          .join(''),
        '012'
      )
  })
})

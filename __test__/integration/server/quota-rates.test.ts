/** The rates of users and topics: who is slowed, who is refused, and what is stored. */
import assert from 'node:assert/strict'
import { pipeline } from 'node:stream/promises'
import { describe, it } from 'node:test'
import { Admin, type SendError, SimpleConsumer, startServer } from '../../../ts/index.js'
import { OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { GrpcClient, message } from '../../support/clients/grpc.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { durationOf, setUpTeams, usageOf } from '../../support/servers/quotas.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const KIB = Buffer.alloc(1024, 'x')

// Each test has a server in this process, and many at once stall it for seconds on a busy machine.
describe('a rate of sends', { concurrency: 3 }, () => {
  it('slows its user after a burst of one second, and no other user', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ defaultUser: true }, { sendMessagesPerSecond: 20 })
    await teams.admin.quotas.set({ user: 'bank' }, { sendMessagesPerSecond: Infinity })
    await using shop = await teams.producer('shop', { sendMsgTimeout: 20_000 })
    await using bank = await teams.producer('bank')
    await using root = await teams.producer('root')
    const burstAndNext = async (): Promise<void> => {
      await Promise.all(numbered('s', 50).map(body => shop.send({ topic: 'Orders', body })))
      await shop.send({ topic: 'Orders', body: 'waits for the debt' })
    }
    assert.ok((await durationOf(burstAndNext)) >= 1_490)
    for (const other of [bank, root])
      await Promise.all(numbered('o', 200).map(body => other.sendOneway({ topic: 'Orders', body })))
    await until('all are stored', async () => (await teams.admin.topics.storage('Orders')).messages === 451)
    const usage = await teams.admin.quotas.usage()
    assert.deepEqual(
      usage.map(({ subject, limit, refused, slowed }) => ({ subject, limit, refused, wasSlowed: slowed > 0 })),
      [{ subject: { user: 'shop' }, limit: 20, refused: 0, wasSlowed: true }]
    )
  })

  it('refuses what cannot wait, names the quota, and stores none of that', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ user: 'shop' }, { sendMessagesPerSecond: 10 })
    await using shop = await teams.producer('shop', { retryTimesWhenSendFailed: 0, sendMsgTimeout: 20_000 })
    const bodies = numbered('m', 200)
    const results = await Promise.allSettled(bodies.map(body => shop.send({ topic: 'Orders', body })))
    const accepted = bodies.filter((_, at) => results[at]!.status === 'fulfilled')
    assert.ok(accepted.length >= 30 && accepted.length < 100, `${accepted.length} were accepted`)
    assert.deepEqual(await bodiesIn(teams.admin, 'Orders'), accepted)
    const error: SendError = results.find(each => each.status === 'rejected')!.reason
    assert.deepEqual([error.quota, error.responseCode, error.retryable], ['sendMessagesPerSecond', 2, true])
    assert.match(error.message, /User:shop has reached its quota of 10 messages sent a second on broker broker-a/)
  })

  it('lets a send with a long timeout wait for its turn', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ topic: 'Orders' }, { sendMessagesPerSecond: 50 })
    await using root = await teams.producer('root', { sendMsgTimeout: 60_000 })
    const bodies = numbered('m', 230)
    await Promise.all(bodies.map(body => root.send({ topic: 'Orders', body })))
    assert.deepEqual((await bodiesIn(teams.admin, 'Orders')).sort(), bodies.sort())
    assert.ok((await usageOf(teams.admin, 'Orders', 'sendMessagesPerSecond')).refused > 0)
  })

  it('slows one-way sends, and loses none', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ user: 'shop' }, { sendMessagesPerSecond: 50 })
    await using shop = await teams.producer('shop')
    const bodies = numbered('m', 220)
    const tookMs = await durationOf(async () => {
      await Promise.all(bodies.map(body => shop.sendOneway({ topic: 'Orders', body })))
      await until('all are stored', async () => (await teams.admin.topics.storage('Orders')).messages === 220)
    })
    assert.ok(tookMs >= 3_300, `${tookMs} ms`)
    assert.deepEqual(await bodiesIn(teams.admin, 'Orders'), bodies)
  })

  it('stores the one-way sends that wait when the broker stops', async () => {
    using directory = new TemporaryDirectory()
    {
      await using teams = await setUpTeams(['Orders'], { dataDir: directory.path })
      await teams.admin.quotas.set({ user: 'shop' }, { sendMessagesPerSecond: 2 })
      await using shop = await teams.producer('shop')
      await Promise.all(numbered('m', 300).map(body => shop.sendOneway({ topic: 'Orders', body })))
      await until('one has waited', async () => (await teams.admin.topics.storage('Orders')).messages > 3)
      await teams.server.shutdown()
    }
    await using server = await startServer({ dataDir: directory.path })
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    assert.equal((await admin.topics.storage('Orders')).messages, 300)
  })

  it('tells a producer that shuts down before its one-way sends are read', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ user: 'shop' }, { sendBytesPerSecond: 1 })
    const errors: string[] = []
    const shop = await teams.producer('shop', { onError: error => errors.push(error.message) })
    for (const body of numbered('m', 2)) await shop.sendOneway({ topic: 'Orders', body })
    await shop.shutdown()
    assert.equal(errors.filter(text => /the last one-way sends to .* may be lost/.test(text)).length, 1)
  })

  for (const [what, orderingKey, autoBatch] of [
    ['stores each message once', undefined, false],
    ['keeps the order of its keys', 'one', false],
    ['keeps the order of its keys in batches', 'one', true]
  ] as const) {
    it(`slows a stream down, and ${what}`, async () => {
      await using teams = await setUpTeams(['Orders'])
      await teams.admin.quotas.set({ user: 'shop' }, { sendMessagesPerSecond: orderingKey ? 100 : 50 })
      // Without retries, so that the stream gets the refusals.
      const options = { sendMsgTimeout: 20_000, retryTimesWhenSendFailed: 0, autoBatch, batchMaxMessages: 10 }
      await using shop = await teams.producer('shop', options)
      const bodies = numbered('m', orderingKey ? 600 : 400)
      await pipeline(
        bodies.map(body => ({ body, orderingKey })),
        shop.asWritable({ topic: 'Orders' })
      )
      const stored = await bodiesIn(teams.admin, 'Orders')
      assert.deepEqual(orderingKey ? stored : stored.sort(), bodies)
      assert.ok((await usageOf(teams.admin, 'shop', 'sendMessagesPerSecond')).refused > 0)
    })
  }

  it('lets an import wait', async () => {
    await using server = await startServer()
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.topics.create('Orders')
    await admin.quotas.set({ topic: 'Orders' }, { sendMessagesPerSecond: 50 })
    await using command = cli('messages', 'import', '-t', 'Orders', '-n', server.nameServerAddress)
    command.stdin.end(
      numbered('m', 257)
        .map(body => `${JSON.stringify({ body })}\n`)
        .join('')
    )
    assert.equal(await command.exited(), 0, command.stderr)
    assert.equal((await admin.topics.storage('Orders')).messages, 257)
    assert.ok((await usageOf(admin, 'Orders', 'sendMessagesPerSecond')).refused > 0)
  })

  it('counts bytes over gRPC and remoting together', async () => {
    await using teams = await setUpTeams(['Orders'], { grpcPort: 0 })
    await teams.admin.quotas.set({ user: 'shop' }, { sendBytesPerSecond: 1_000 })
    using grpc = new GrpcClient(teams.server.grpcAddress!, keyOf('shop'))
    await using shop = await teams.producer('shop')
    const large = grpc.send(message('Orders', Buffer.alloc(100_000, 'x')))
    assert.ok((await durationOf(async () => assert.equal((await large).status.code, 'OK'))) >= 1_900)
    const { status } = await grpc.send(message('Orders', 'refused'))
    assert.equal(status.code, 'TOO_MANY_REQUESTS')
    assert.match(status.message, /^\[QUOTA sendBytesPerSecond\] User:shop/)
    await assert.rejects(shop.send({ topic: 'Orders', body: Buffer.alloc(3_000) }), { quota: 'sendBytesPerSecond' })
    await teams.admin.quotas.delete({ user: 'shop' })
    await shop.send({ topic: 'Orders', body: 'at once' })
    assert.equal((await teams.admin.topics.storage('Orders')).messages, 2)
  })

  it('lets a quiet sender pass beside a large batch, but no second batch on a new connection', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ topic: 'Orders' }, { sendMessagesPerSecond: 20 })
    const options = { retryTimesWhenSendFailed: 0, sendMsgTimeout: 20_000 }
    const rows = numbered('row', 1_000).map(body => ({ topic: 'Orders', body }))
    await using bulk = await teams.producer('shop', options)
    await bulk.sendBatch(rows)
    await assert.rejects(bulk.send({ topic: 'Orders', body: 'in debt' }), { quota: 'sendMessagesPerSecond' })
    await using again = await teams.producer('shop', { ...options, ...teams.as('shop', 'again') })
    await assert.rejects(again.sendBatch(rows), { quota: 'sendMessagesPerSecond' })
    await using sameConnection = await teams.producer('shop', { ...options, producerGroup: 'web' })
    await using bank = await teams.producer('bank', options)
    for (const quiet of [again, sameConnection, bank]) await quiet.send({ topic: 'Orders', body: 'paid' })
    await bank.sendOneway({ topic: 'Orders', body: 'paid' })
    await until(
      'the one-way send is stored',
      async () => (await teams.admin.topics.storage('Orders')).messages === 1_004
    )
  })

  it("does not count traces against the application's rate", async () => {
    await using teams = await setUpTeams(['Orders', 'Traces'])
    const tracing = {
      enableTrace: true,
      traceTopic: 'Traces',
      traceMsgBatchNum: 1,
      onError: allow(/sending message trace.*QUOTA/)
    }
    await teams.admin.quotas.set({ user: 'shop' }, { sendBytesPerSecond: 1 })
    await using bank = await teams.producer('bank')
    await bank.send({ topic: 'Orders', body: 'paid' })
    await using _ = await TestConsumer.start(teams.server, { ...teams.as('shop'), ...tracing, topic: 'Orders' })
    const usage = () => usageOf(teams.admin, 'shop', 'sendBytesPerSecond')
    await until('the second trace is over the rate for traces', async () => (await usage()).refused > 0)
    assert.equal((await teams.admin.topics.storage('Traces')).messages, 1)
    assert.equal((await usage()).used, 0)
    await using shop = await teams.producer('shop', { retryTimesWhenSendFailed: 0, sendMsgTimeout: 20_000 })
    await shop.send({ topic: 'Orders', body: KIB })
    await teams.admin.quotas.delete({ user: 'shop' })
  })

  it('slows the messages that are sent back to 100 a second, and loses none', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ user: 'shop' }, { sendMessagesPerSecond: 1 })
    await using bank = await teams.producer('bank')
    await bank.send({ topic: 'Orders', body: 'paid' })
    const errors: Error[] = []
    const options = { ...teams.as('shop'), topic: 'Orders', onError: (error: Error) => errors.push(error) }
    await using billing = await TestConsumer.start(teams.server, options)
    await bank.sendBatch(numbered('m', 349).map(body => ({ topic: 'Orders', body })))
    const received = await billing.untilReceived(350)
    const tookMs = await durationOf(() => Promise.all(received.map(each => billing.consumer.sendMessageBack(each, -1))))
    assert.ok(tookMs >= 2_400, `${tookMs} ms`)
    assert.equal(await teams.admin.messages.countDeadLetters('consumers'), 350)
    assert.deepEqual(errors, [])
    const { used, slowed } = await usageOf(teams.admin, 'shop', 'sendMessagesPerSecond')
    assert.deepEqual([used, slowed > 0], [0, true])
  })

  it('refuses a flood of a dead letter topic', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ user: 'shop' }, { sendMessagesPerSecond: 1 })
    await teams.admin.groups.create('billing')
    await teams.admin.topics.create('%DLQ%billing')
    await using shop = await teams.producer('shop', { retryTimesWhenSendFailed: 0, sendMsgTimeout: 20_000 })
    await assert.rejects(
      Promise.all(numbered('m', 1_000).map(body => shop.send({ topic: '%DLQ%billing', body }))),
      /100 messages sent a second for retries and dead letters/
    )
  })

  it('does not hold up the retries and dead letters of a user that is over it', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.admin.quotas.set({ user: 'shop' }, { sendBytesPerSecond: 1 })
    await using shop = await teams.producer('shop', { retryTimesWhenSendFailed: 0, sendMsgTimeout: 20_000 })
    await shop.send({ topic: 'Orders', body: KIB })
    await assert.rejects(shop.send({ topic: 'Orders', body: KIB }), { quota: 'sendBytesPerSecond' })
    const options = { ...teams.as('shop'), topic: 'Orders', maxReconsumeTimes: 0 }
    await using _ = await TestConsumer.start(teams.server, { ...options, listener: () => 'RECONSUME_LATER' })
    await until('it is a dead letter', async () => (await teams.admin.messages.countDeadLetters('consumers')) > 0)
    await shop.send({ topic: '%DLQ%consumers', body: KIB })
  })

  it('acknowledges the slowed sends when the broker stops', async () => {
    await using server = await startServer()
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.topics.create('Orders')
    await admin.quotas.set({ topic: 'Orders' }, { sendBytesPerSecond: 1 })
    await using producer = await startProducer(server, { retryTimesWhenSendFailed: 0 })
    const slowed = producer.send({ topic: 'Orders', body: KIB })
    await until('it is stored', async () => (await admin.topics.storage('Orders')).messages === 1)
    await server.shutdown()
    assert.equal((await slowed).sendStatus, 'SEND_OK')
  })
})

/** 300 KiB in four queues, and a limit of 100 KiB a second for `shop`. */
async function setUpBacklog() {
  const teams = await setUpTeams([], { grpcPort: 0 })
  await teams.admin.topics.create('Orders', { readQueueNums: 4, writeQueueNums: 4 })
  await using root = await teams.producer('root')
  await Promise.all(Array.from({ length: 300 }, () => root.send({ topic: 'Orders', body: KIB, keys: 'order' })))
  await teams.admin.quotas.set({ user: 'shop' }, { readBytesPerSecond: 100 * 1024 })
  return teams
}

describe('a rate of reads', { concurrency: true }, () => {
  for (const mode of ['pull', 'pop'] as const) {
    it(`slows a consumer by ${mode} without an error`, async () => {
      await using teams = await setUpBacklog()
      const errors: Error[] = []
      const options = { ...teams.as('shop'), topic: 'Orders', onError: (error: Error) => errors.push(error) }
      const tookMs = await durationOf(async () => {
        const kind = mode === 'pop' ? { consumeMode: 'POP' as const } : { pullBatchSize: 8 }
        await using consumer = await TestConsumer.start(teams.server, { ...options, ...kind })
        await consumer.untilReceived(300)
      })
      assert.ok(tookMs >= 1_500, `${tookMs} ms`)
      assert.deepEqual(errors, [])
      assert.ok((await usageOf(teams.admin, 'shop', 'readBytesPerSecond')).slowed > 0)
    })
  }

  it('refuses a read that cannot wait, takes no message with it, and lets acknowledgements pass', async () => {
    await using teams = await setUpBacklog()
    await teams.admin.quotas.set({ user: 'shop' }, { readBytesPerSecond: 1 })
    await using simple = new SimpleConsumer({
      ...teams.as('shop'),
      consumerGroup: 'billing',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
    })
    simple.subscribe('Orders')
    await simple.start()
    const first = await simple.receive({ maxMessages: 5 })
    assert.equal(first.length, 1)
    using grpc = new GrpcClient(teams.server.grpcAddress!, keyOf('shop'))
    assert.equal((await grpc.receive('Orders', 'billing')).messages.length, 1)
    assert.equal((await grpc.receive('Orders', 'billing')).code, 'TOO_MANY_REQUESTS')
    assert.deepEqual(await simple.receive({ waitMs: 300 }), [])
    await using shop = new Admin(teams.as('shop'))
    await shop.start()
    const exported = bodiesIn(shop, 'Orders')
    await until(
      'it has asked again',
      async () => (await usageOf(teams.admin, 'shop', 'readBytesPerSecond')).refused > 2
    )
    await shop.messages.findByKey('Orders', 'order')
    await assert.rejects(shop.messages.findByKey('Orders', 'order'), { quota: 'readBytesPerSecond' })
    for (const each of first) await simple.ack(each)
    const waiting = grpc.receive('Orders', 'billing', { longPollingTimeout: { seconds: 20 } })
    await teams.admin.quotas.delete({ user: 'shop' })
    assert.equal((await waiting).messages.length, 32)
    assert.equal((await exported).length, 300)
  })

  it('serves a quiet reader at once beside one that is in debt', async () => {
    await using teams = await setUpBacklog()
    await teams.admin.quotas.set({ user: 'shop' }, { readBytesPerSecond: 1 })
    await using greedy = await TestConsumer.start(teams.server, { ...teams.as('shop'), topic: 'Orders' })
    await greedy.untilReceived(1)
    await using quiet = await TestConsumer.start(teams.server, {
      ...teams.as('shop'),
      topic: 'Orders',
      consumerGroup: 'quiet'
    })
    await quiet.untilReceived(1)
    assert.equal(greedy.received.length, 1)
  })

  it('keeps the place in line of a request that cannot wait long', async () => {
    await using teams = await setUpBacklog()
    await teams.admin.topics.create('Urgent')
    // Each message takes more than a second, so the reader's four long polls are ahead of any request that starts anew.
    await teams.admin.quotas.set({ user: 'shop' }, { readBytesPerSecond: 1_000 })
    using grpc = new GrpcClient(teams.server.grpcAddress!, keyOf('shop'))
    const polling = new AbortController()
    let received = 0
    const poll = async () => {
      while (!polling.signal.aborted) {
        const { messages } = await grpc.receive('Orders', 'billing', { longPollingTimeout: { seconds: 20 } })
        received += messages.length
      }
    }
    const polls = Promise.all(Array.from({ length: 4 }, poll))
    await until('they wait', () => received >= 2)
    await until('it has its turn', async () => (await grpc.receive('Urgent', 'billing')).code !== 'TOO_MANY_REQUESTS')
    assert.ok((await usageOf(teams.admin, 'shop', 'readBytesPerSecond')).refused > 0)
    polling.abort()
    await teams.admin.quotas.delete({ user: 'shop' })
    await polls
  })
})

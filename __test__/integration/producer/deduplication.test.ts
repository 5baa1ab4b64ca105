/** Messages with a `deduplicationId`, and topics that deduplicate the retries of other clients. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, InvalidArgumentError, TransactionProducer, VirtualClock, startCluster } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { GrpcClient, message as grpcMessage } from '../../support/clients/grpc.js'
import { StaleClient } from '../../support/clients/stale-client.js'
import { bodiesIn, storedIn } from '../../support/clients/stored.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { setUp } from '../../support/servers/group-setup.js'
import { makeMaster } from '../../support/servers/masters.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'T'
const WINDOW = 'deduplication.window.ms'
const withId = (deduplicationId: string, body = deduplicationId) => ({ topic, body, deduplicationId })
const encoded = (properties: Record<string, string>) =>
  Object.entries(properties)
    .map(([name, value]) => `${name}\u0001${value}\u0002`)
    .join('')

describe('a message with a deduplication id', { concurrency: 3 }, () => {
  it('is stored once in each topic, and a repeat gets the result of the first copy', async () => {
    await using setup = await setUp([topic, 'Other'])
    const { producer, admin } = setup
    const first = await producer.send(withId('a'))
    assert.equal(first.duplicate, false)
    assert.deepEqual(await producer.send(withId('a', 'another body')), { ...first, duplicate: true })
    assert.equal((await producer.send({ ...withId('a'), topic: 'Other' })).duplicate, false)
    const together = await Promise.all(['b', 'b', 'c', 'b'].map(id => producer.send(withId(id))))
    assert.deepEqual(
      together.map(each => `${each.queueOffset} ${each.duplicate}`),
      ['1 false', '1 true', '2 false', '1 true']
    )
    assert.deepEqual(
      (await storedIn(admin, topic)).map(each => `${each.body} ${each.deduplicationId}`),
      ['a a', 'b b', 'c c']
    )
  })

  for (const how of ['sendBatch', 'autoBatch']) {
    it(`gets its own result from ${how}`, async () => {
      await using setup = await setUp([topic])
      await using producer = await startProducer(setup.server, { producerGroup: 'batches', autoBatch: true })
      const first = await producer.send(withId('b'))
      const messages = ['a', 'b', 'c', 'a'].map(id => withId(id))
      const results = await (how === 'sendBatch'
        ? producer.sendBatch(messages)
        : Promise.all(messages.map(message => producer.send(message))))
      assert.deepEqual(
        results.map(each => `${each.queueOffset} ${each.duplicate}`),
        ['1 false', '0 true', '2 false', '1 true']
      )
      assert.deepEqual([results[1]!.msgId, results[3]!.msgId], [first.msgId, results[0]!.msgId])
      assert.deepEqual(await bodiesIn(setup.admin, topic), ['a', 'b', 'c'])
    })
  }

  it("is new again after its topic's window, and after the topic was deleted", async () => {
    await using setup = await setUp([topic], { clock: 'virtual' })
    const { admin, producer, server } = setup
    const isDuplicateAfter = async (ms: number) => {
      server.clock!.advance(ms)
      return (await producer.send(withId('a'))).duplicate
    }
    const outcomes = [await isDuplicateAfter(0), await isDuplicateAfter(119_000)]
    await admin.topics.update(topic, { attributes: { [WINDOW]: String(48 * 3_600_000) } })
    outcomes.push(await isDuplicateAfter(1_000), await isDuplicateAfter(47 * 3_600_000))
    await admin.topics.update(topic, { attributes: { [WINDOW]: undefined } })
    outcomes.push(await isDuplicateAfter(0))
    await admin.topics.delete(topic)
    await admin.topics.create(topic)
    outcomes.push(await isDuplicateAfter(0))
    assert.deepEqual(outcomes, [false, true, false, true, false, false])
  })

  it('is known after restarts, from the files of the index or without them', async t => {
    const dataDir = mkdtempSync(join(tmpdir(), 'rocketmq-ids-'))
    t.after(() => rmSync(dataDir, { recursive: true }))
    const directory = join(dataDir, 'deduplication')
    const config = { mappedFileSizeCommitLog: 32 << 20, maxHashSlotNum: 100, maxIndexNum: 1_000 }
    const runs = () => readdirSync(directory).filter(name => /^\d+$/.test(name))
    const [events, ids] = [[] as string[], [] as string[]]
    const run = async () => {
      await using setup = await setUp([], { dataDir, config, onEvent: line => events.push(line) })
      const plain = { producerGroup: 'filler', compressMsgBodyOverHowmuch: 1 << 30, sendMsgTimeout: 30_000 }
      await using producer = await startProducer(setup.server, plain)
      const [known, fresh] = [ids.length, numbered('id', 50, ids.length)]
      ids.push(...fresh)
      const results = await producer.sendBatch(ids.map(id => withId(id)))
      assert.equal(results.filter(each => each.duplicate).length, known)
      // A stop writes a file once the log has grown by 16 MiB.
      for (let sent = 0; sent < 6; sent++) await producer.send({ topic: 'Filler', body: Buffer.alloc(3 << 20) })
      await until('the files are merged', () => known === 0 || runs().length < 4)
    }
    for (let round = 0; round < 5; round++) await run()
    assert.equal(runs().length, 2)
    truncateSync(join(directory, runs()[0]!), 10)
    await run()
    assert.match(events.join('\n'), /repaired deduplication\/: file \d+ has the wrong length/)
    rmSync(directory, { recursive: true })
    await using setup = await setUp([], { dataDir, config })
    assert.ok((await setup.producer.sendBatch(ids.map(id => withId(id)))).every(each => each.duplicate))
  })

  it('moves from memory to a file after ten minutes, however few ids there are, and is still known', async () => {
    using dataDir = new TemporaryDirectory()
    const clock = new VirtualClock()
    await using setup = await setUp([topic], { dataDir: dataDir.path, clock })
    await setup.admin.topics.update(topic, { attributes: { [WINDOW]: String(48 * 3_600_000) } })
    await setup.producer.send(withId('a'))
    await until('a file has the id', () => {
      clock.advance('2m')
      return readdirSync(join(dataDir.path, 'deduplication')).some(name => /^\d+$/.test(name))
    })
    assert.equal((await setup.producer.send(withId('a'))).duplicate, true)
  })

  it('is known after a restart although a deleted topic had the id for longer', async t => {
    const dataDir = mkdtempSync(join(tmpdir(), 'rocketmq-ids-'))
    t.after(() => rmSync(dataDir, { recursive: true }))
    const options = { dataDir, config: { mappedFileSizeCommitLog: 8 << 20, maxHashSlotNum: 100, maxIndexNum: 1_000 } }
    {
      await using setup = await setUp([], options)
      for (const attributes of [{ [WINDOW]: '3600000' }, {}]) {
        await setup.admin.topics.delete(topic).catch(() => undefined)
        await setup.admin.topics.create(topic, { attributes })
        assert.equal((await setup.producer.send(withId('a'))).duplicate, false)
      }
    }
    await using setup = await setUp([], options)
    assert.equal((await setup.producer.send(withId('a'))).duplicate, true)
  })

  it('keeps its broker while its topic is being created automatically', async () => {
    await using cluster = await startCluster({ replicaGroups: 2 })
    for (const isRepeat of [false, true]) {
      await using producer = await startProducer(cluster, { sendMsgTimeout: 30_000 })
      for (const id of numbered('id', 12)) assert.equal((await producer.send(withId(id))).duplicate, isRepeat)
    }
  })

  it('waits once if it is delayed', async () => {
    await using setup = await setUp([topic], { clock: 'virtual', config: { recallMessageEnable: true } })
    const first = await setup.producer.send({ ...withId('a'), delayMs: 5_000 })
    assert.deepEqual(await setup.producer.send({ ...withId('a'), delayMs: 9_000 }), { ...first, duplicate: true })
    setup.server.clock!.advance('10s')
    await until('it is delivered', async () => (await bodiesIn(setup.admin, topic)).length > 0)
    assert.deepEqual(await setup.producer.send(withId('a')), { ...first, duplicate: true })
    assert.deepEqual(await bodiesIn(setup.admin, topic), ['a'])
  })

  it('takes its id only when its transaction commits', async () => {
    await using setup = await setUp([topic])
    await using producer = new TransactionProducer({
      namesrvAddr: setup.server.nameServerAddress,
      producerGroup: 'shop',
      transactionListener: { checkLocalTransaction: () => 'UNKNOWN' }
    })
    await producer.start()
    await producer.sendMessageInTransaction(withId('a', 'rolled back'), () => 'ROLLBACK_MESSAGE')
    await producer.sendMessageInTransaction(withId('a', 'committed later'), async () => {
      await producer.sendMessageInTransaction(withId('a', 'committed first'), () => 'COMMIT_MESSAGE')
      return 'COMMIT_MESSAGE'
    })
    const repeat = await producer.sendMessageInTransaction(withId('a'), () => assert.fail('it ran'))
    assert.deepEqual([repeat.duplicate, repeat.localTransactionState], [true, 'COMMIT_MESSAGE'])
    assert.deepEqual(await bodiesIn(setup.admin, topic), ['committed first'])
  })

  it('is retried, replayed and sent again by a consumer within its window', async () => {
    await using setup = await setUp([topic], { config: { messageDelayLevel: '0s 0s 0s 0s' } })
    const { admin, producer, server } = setup
    let calls = 0
    const listener = () => (calls++ < 4 ? 'RECONSUME_LATER' : undefined)
    await using consumer = await TestConsumer.start(server, { topic, listener, maxReconsumeTimes: 1 })
    await producer.send(withId('a'))
    for (const _ of [1, 2]) await until('a dead letter is replayed', () => admin.messages.replay('consumers'))
    const [received] = await consumer.untilReceived(5)
    await producer.send(received!)
    using java = new StaleClient(server.brokerAddress)
    await java.send(topic, 'a', { i: encoded(Object.fromEntries(received!.properties)) })
    await consumer.untilReceived(7)
    assert.equal((await producer.send(withId('a'))).duplicate, true)
  })

  it('can come from any client, as a property', async () => {
    await using setup = await setUp([topic], { grpcPort: 0 })
    using grpc = new GrpcClient(setup.server.grpcAddress!)
    using java = new StaleClient(setup.server.brokerAddress)
    const property = { __DEDUPLICATION_ID: 'a' }
    const [first] = (await grpc.send(grpcMessage(topic, 'first', {}, property))).entries
    const [second] = (await grpc.send(grpcMessage(topic, 'second', {}, property))).entries
    const { extFields } = await java.send(topic, 'third', { i: encoded(property) })
    await using command = cli('send', '-n', setup.server.nameServerAddress, '-t', topic, '--deduplication-id', 'a', 'x')
    await command.exited()
    assert.deepEqual([second, extFields['transactionId']], [first, first.messageId])
    assert.match(command.stdout, new RegExp(`^SEND_OK ${first.messageId} .* duplicate$`, 'm'))
    assert.deepEqual(await bodiesIn(setup.admin, topic), ['first'])
  })

  it('is refused if the id or the window is invalid, or the sender would get no response', async () => {
    await using setup = await setUp([topic])
    const { admin, producer } = setup
    for (const id of ['', ' ', 'é'.repeat(129), '\ud83d'])
      await assert.rejects(producer.send(withId(id, 'x')), InvalidArgumentError)
    using java = new StaleClient(setup.server.brokerAddress)
    const { remark } = await java.send(topic, 'x', { i: encoded({ __DEDUPLICATION_ID: 'x'.repeat(257) }) })
    assert.match(remark!, /at most 256 bytes/)
    await assert.rejects(producer.request(withId('a')), /requests and replies/)
    await assert.rejects(producer.send({ ...withId('a'), topic: '%DLQ%g' }), /holds failed messages/)
    await assert.rejects(admin.messages.publish(withId('a')), /use a Producer/)
    await assert.rejects(producer.sendOneway(withId('a')), /one-way send cannot have/)
    await assert.rejects(admin.topics.update(topic, { attributes: { [WINDOW]: '2m' } }), /whole number of milliseconds/)
    await assert.rejects(admin.topics.update(topic, { attributes: { [WINDOW]: '259200001' } }), /fileReservedTime/)
    assert.deepEqual(await bodiesIn(admin, topic), [])
  })

  it('goes to the same replica group from every client, and is known after a failover', async () => {
    await using cluster = await startCluster({ replicaGroups: 2, grpcPort: 0 })
    await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await admin.start()
    await admin.topics.create(topic)
    await using producer = await startProducer(cluster, { sendMsgTimeout: 30_000, autoBatch: true })
    const ids = numbered('order é', 20)
    const first = await producer.sendBatch(ids.map(id => withId(id)))
    assert.equal(new Set(first.map(each => each.messageQueue.brokerName)).size, 2)
    await assert.rejects(producer.send(ids.map(id => withId(id))), /belong to different brokers/)
    using grpc = new GrpcClient(cluster.nodes[0]!.grpcAddress!)
    for (const id of ids) await grpc.send(grpcMessage(topic, 'again', {}, { __DEDUPLICATION_ID: id }))
    await (await cluster.master()).stop()
    const again = await Promise.all(ids.map(id => producer.send(withId(id))))
    assert.deepEqual(
      again.map(each => [each.duplicate, each.msgId]),
      first.map(each => [true, each.msgId])
    )
    await cluster.ready()
    assert.deepEqual(await bodiesIn(admin, topic), ids)
  })

  it('is acknowledged as a duplicate only when its first copy is replicated, and is new if that was truncated', async () => {
    await using cluster = await startCluster({ config: { slaveTimeout: 600 } })
    await using producer = await startProducer(cluster, { sendMsgTimeout: 30_000 })
    await producer.send({ topic, body: 'before' })
    const master = await cluster.master()
    using java = new StaleClient(master.brokerAddress)
    master.isolate()
    const sends = ['lost', 'repeat'].map(body => java.send(topic, body, { i: encoded({ __DEDUPLICATION_ID: 'a' }) }))
    for (const { code } of await Promise.all(sends)) assert.notEqual(code, 0)
    await cluster.ready()
    master.reconnect()
    await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await admin.start()
    await makeMaster(cluster, admin, master)
    assert.equal((await producer.send(withId('a'))).duplicate, false)
    assert.deepEqual(await bodiesIn(admin, topic), ['a', 'before'])
  })
})

it("a topic can ask for the retries of Apache's clients to be stored once, but not a reused message", async () => {
  await using setup = await setUp([topic, 'Plain'])
  await setup.admin.topics.update(topic, { attributes: { 'deduplication.retries': 'true' } })
  using java = new StaleClient(setup.server.brokerAddress)
  const offsetOf = async (to: string, body: string, properties: Record<string, string>) =>
    Number((await java.send(to, body, { i: encoded(properties) })).extFields['queueOffset'])
  const offsets = []
  for (const [to, body, properties] of [
    [topic, 'a', { UNIQ_KEY: 'A', TAGS: 'x' }],
    [topic, 'a', { TAGS: 'x', UNIQ_KEY: 'A' }],
    [topic, 'b', { UNIQ_KEY: 'A', TAGS: 'x' }],
    [topic, 'a', { UNIQ_KEY: 'A', TAGS: 'x', step: '2' }],
    [topic, 'a', { UNIQ_KEY: 'B', TAGS: 'x' }],
    [topic, 'a', {}],
    [topic, 'a', {}],
    [topic, 'a', { UNIQ_KEY: 'A', TAGS: 'x', __DEDUPLICATION: '1,1,1' }],
    [topic, 'a', { UNIQ_KEY: 'A', TAGS: 'x', __DEDUPLICATION: '1,1,1' }],
    ['Plain', 'a', { UNIQ_KEY: 'A' }],
    ['Plain', 'a', { UNIQ_KEY: 'A' }]
  ] as const) {
    offsets.push(await offsetOf(to, body, properties))
  }
  assert.deepEqual(offsets, [0, 0, 1, 2, 3, 4, 5, 6, 6, 0, 1])
})

/** `restore --topic`. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { PresentMessages } from '../../../ts/backup/topic/present.js'
import { startCluster } from '../../../ts/cluster/cluster.js'
import {
  Admin,
  type MessageExt,
  PushConsumer,
  type ServerOptions,
  TransactionProducer,
  startServer
} from '../../../ts/index.js'
import { userProperties } from '../../../ts/message/properties.js'
import { LISTENER_FAILURE, OUTAGE, allow, allowInFile } from '../../support/background-errors.js'
import { bodies, take } from '../../support/checks/lite-topics.js'
import { cli, spawnCli, succeeds } from '../../support/cli.js'
import { numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import {
  DAY_MS,
  HOUR_MS,
  SHORT_LOG,
  bodiesOf,
  createTopic,
  filesIn,
  fillLogFile
} from '../../support/servers/retention.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'
import { flipBit } from '../helpers/damage.js'

allowInFile(OUTAGE)

const topic = 'Orders'
const TWO_QUEUES = { readQueueNums: 2, writeQueueNums: 2 }

interface Servers {
  readonly nameServerAddress: string
  shutdown(): Promise<unknown>
}

/** Servers with their administrator, a producer, and a directory for their backups. */
async function connect<S extends Servers>(server: S) {
  const directory = new TemporaryDirectory()
  const backup = join(directory.path, 'backup')
  const admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  const producer = await startProducer(server)
  const restoreArguments = (from: string, ...flags: string[]) => [
    'restore',
    from,
    ...(flags.includes('--topic') ? [] : ['--topic', topic]),
    '-n',
    server.nameServerAddress,
    ...flags
  ]
  return {
    server,
    admin,
    producer,
    backup,
    data: join(directory.path, 'data'),
    restoreArguments,
    backUp: () => succeeds(['backup', backup, '-n', server.nameServerAddress]),
    restore: (...flags: string[]) => succeeds(restoreArguments(backup, ...flags)),
    async [Symbol.asyncDispose]() {
      for (const each of [producer, admin, server]) await each.shutdown()
      directory[Symbol.dispose]()
    }
  }
}

async function open(options: ServerOptions = {}) {
  return connect(await startServer(options))
}

async function openWithShortLog() {
  const site = await connect(
    await startServer({ clock: 'virtual', config: { ...SHORT_LOG, recallMessageEnable: true } })
  )
  const archiveLog = async (): Promise<void> => {
    const last = filesIn(site.server.dataDir, 'commitlog').at(-1)!
    await fillLogFile(site.producer)
    await until('the log file is archived', async () => {
      await site.server.clock.advance('61s')
      return filesIn(site.server.dataDir, 'commitlog')[0]! > last
    })
  }
  return { ...site, archiveLog }
}

async function messagesOf(admin: Admin, name: string): Promise<MessageExt[]> {
  const messages = []
  for await (const message of admin.messages.read(name)) messages.push(message)
  return messages
}

/** All that a restore keeps of each message, queue by queue. */
async function contentOf(admin: Admin, name: string) {
  return (await messagesOf(admin, name)).map(message => {
    const { queueId, msgId, bornTimestamp, tags, keys, flag, orderingKey, priority, deduplicationId } = message
    const own = userProperties(message.properties)['own']
    const body = message.body.toString('latin1')
    return { queueId, msgId, bornTimestamp, tags, keys, flag, orderingKey, priority, deduplicationId, own, body }
  })
}

async function sizeOf(admin: Admin, name: string): Promise<number> {
  const { queues } = await admin.topics.stats(name)
  return queues.reduce((sum, { minOffset, maxOffset }) => sum + maxOffset.sub(minOffset).toNumber(), 0)
}

/** The bodies of each ordering key in their order. */
async function byKey(admin: Admin, name: string): Promise<Map<string, string[]>> {
  const found = new Map<string, string[]>()
  for (const { orderingKey, body } of await messagesOf(admin, name))
    if (orderingKey !== undefined) found.set(orderingKey, [...(found.get(orderingKey) ?? []), body.toString()])
  return found
}

function keyed(count: number) {
  return Array.from({ length: count }, (_, number) => ({ topic, body: `m${number}`, orderingKey: `k${number % 20}` }))
}

async function* streamOf<T>(items: readonly T[]) {
  yield* items
}

const outcome = (stored: number, skipped: number) => new RegExp(`^stored ${stored} messages? .* skipped ${skipped} `)

describe('a restore of one topic', { concurrency: 2 }, () => {
  it('has the messages of a full restore, from archive and log, and says what it leaves out', async () => {
    await using site = await openWithShortLog()
    const { admin, producer, server } = site
    await createTopic(admin, topic)
    await sendTexts(producer, topic, ['of the deleted topic'])
    await admin.topics.delete(topic)
    const attributes = { 'deduplication.retries': 'true', 'deduplication.window.ms': String(HOUR_MS) }
    await admin.topics.create(topic, { ...TWO_QUEUES, retentionMs: 2 * DAY_MS, attributes })
    await sendTexts(producer, topic, ['purged', 'purged too'])
    await server.clock.advance('1s')
    await admin.topics.purge(topic, { before: server.clock.now.getTime() + 1 })
    await sendTexts(producer, topic, numbered('archived', 6))
    await producer.send({ topic, body: 'timer', delayMs: 1_000 })
    await producer.send({ topic, body: 'level', delayTimeLevel: 1 })
    await site.archiveLog()
    await until('the delayed ones have arrived', async () => (await sizeOf(admin, topic)) === 8)
    const full = { tags: 'new', keys: ['a', 'b'], flag: 7, orderingKey: 'k', properties: { own: 'é' } }
    await producer.send({ topic, body: 'all fields', deduplicationId: 'order-7', ...full })
    await producer.send({ topic, body: 'compressed '.repeat(2_000) })
    await producer.send({ topic, body: randomBytes(20_000) })
    await producer.send({ topic, body: 'waiting', delayMs: DAY_MS })
    await producer.recallMessage(
      topic,
      (await producer.send({ topic, body: 'recalled', delayMs: DAY_MS })).recallHandle!
    )
    {
      await using transactions = new TransactionProducer({
        namesrvAddr: server.nameServerAddress,
        producerGroup: 'transactions',
        transactionListener: { checkLocalTransaction: () => 'UNKNOWN' }
      })
      await transactions.start()
      for (const state of ['ROLLBACK_MESSAGE', 'UNKNOWN', 'COMMIT_MESSAGE'] as const)
        await transactions.sendMessageInTransaction({ topic, body: state }, () => state)
      await until('the commit has arrived', async () => (await sizeOf(admin, topic)) === 12)
    }
    await site.backUp()
    await sendTexts(producer, topic, ['too late'])
    await succeeds(['restore', site.backup, '--data', site.data])
    await using whole = await open({ dataDir: site.data })
    const expected = await contentOf(whole.admin, topic)
    assert.equal(expected.length, 12)

    const { stdout, stderr } = await site.restore('--as', 'Other')
    assert.match(stdout, outcome(12, 0))
    assert.match(stderr, /created again[^]*left out 1 delayed message[^]*not restored: the groups' offsets/)
    assert.deepEqual(await contentOf(admin, 'Other'), expected)
    const settingsOf = (name: string) => admin.topics.config(name, server.brokerAddress)
    assert.deepEqual({ ...(await settingsOf('Other')), topic }, await settingsOf(topic))

    assert.match((await site.restore()).stdout, outcome(0, 12), 'the original has them all')
    await admin.topics.purge(topic, { before: server.clock.now.getTime() + 1 })
    assert.match((await site.restore()).stdout, outcome(12, 0), 'no open window of deduplication drops one')
    assert.deepEqual(await contentOf(admin, topic), expected)
  })

  it('leaves out the records in the log of a deleted topic and of a purge', async () => {
    await using site = await connect(await startServer({ clock: 'virtual' }))
    const { admin, producer, server } = site
    await createTopic(admin, topic)
    await sendTexts(producer, topic, ['deleted'])
    await admin.topics.delete(topic)
    await createTopic(admin, topic)
    await sendTexts(producer, topic, ['purged later'])
    await site.backUp()
    await site.restore('--as', 'Before')
    assert.deepEqual(await bodiesOf(admin, 'Before'), ['purged later'])
    await admin.topics.purge(topic, { before: server.clock.now.getTime() + 1 })
    await sendTexts(producer, topic, ['kept'])
    await site.backUp()
    await site.restore('--as', 'After')
    assert.deepEqual(await bodiesOf(admin, 'After'), ['kept'])
    assert.match((await site.restore('--as', 'After', '--snapshot', '1')).stdout, outcome(1, 0))
  })

  it('signs its requests', async () => {
    using directory = new TemporaryDirectory()
    await using secured = await setUpSecured([topic])
    await using producer = await startProducer(
      { nameServerAddress: secured.namesrvAddr },
      { credentials: keyOf('root') }
    )
    await sendTexts(producer, topic, ['a', 'b'])
    const env = { ROCKETMQ_ACCESS_KEY: 'root', ROCKETMQ_SECRET_KEY: keyOf('root').secretKey }
    await succeeds(['backup', directory.path, '-n', secured.namesrvAddr], env)
    const restore = ['restore', directory.path, '-t', topic, '--as', 'Other', '-n', secured.namesrvAddr]
    assert.equal(await cli(...restore).exited(), 1)
    assert.match((await succeeds(restore, env)).stdout, outcome(2, 0))
    assert.match((await succeeds(restore, env)).stdout, outcome(0, 2))
  })

  it('stores nothing when it is repeated, and all again after another deletion', async () => {
    await using site = await open()
    await site.admin.topics.create(topic, { ...TWO_QUEUES, attributes: { 'message.type': 'PRIORITY' } })
    for (const priority of [1, 0, 1]) await site.producer.send({ topic, body: 'the same body', priority })
    const expected = await contentOf(site.admin, topic)
    await site.backUp()
    for (let deletions = 0; deletions < 2; deletions++) {
      await site.admin.topics.delete(topic)
      assert.match((await site.restore()).stdout, outcome(3, 0))
      const again = await succeeds(['restore', site.backup, '-t', topic], {
        NAMESRV_ADDR: site.server.nameServerAddress
      })
      assert.match(again.stdout, outcome(0, 3))
      assert.deepEqual(await contentOf(site.admin, topic), expected)
    }
  })

  it('continues after a kill in order, beside a producer, a quota and a second restore', async () => {
    await using site = await open()
    const { admin, producer } = site
    await admin.topics.create(topic, TWO_QUEUES)
    await producer.sendBatch(keyed(3_000))
    await site.backUp()
    await admin.topics.create('Other', { readQueueNums: 3, writeQueueNums: 3 })
    await admin.quotas.set({ topic: 'Other' }, { sendMessagesPerSecond: 200 })
    const command = site.restoreArguments(site.backup, '--as', 'Other')
    {
      await using killed = spawnCli(command)
      await until('some are stored', async () => (await sizeOf(admin, 'Other')) > 0)
      assert.ok(killed.isRunning)
    }
    assert.ok((await sizeOf(admin, 'Other')) < 3_000)
    await admin.quotas.set({ topic: 'Other' }, { sendMessagesPerSecond: 1_000 })
    const startMs = Date.now()
    await Promise.all([succeeds(command), succeeds(command), sendTexts(producer, 'Other', ['live', 'too'])])
    assert.ok(Date.now() - startMs < 50_000, 'the lock of the killed one ends with its connection')
    assert.equal(await sizeOf(admin, 'Other'), 3_002)
    assert.deepEqual(await byKey(admin, 'Other'), await byKey(admin, topic))
  })

  it('goes from three replica groups to one broker, and back across a failover', async () => {
    await using site = await connect(await startCluster({ replicaGroups: 3 }))
    const { admin, server: cluster } = site
    await admin.topics.create(topic, TWO_QUEUES)
    await until('all brokers have it', async () => (await admin.topics.route(topic)).queueDatas.length === 3)
    await site.producer.sendBatch(keyed(3_000))
    const expected = await byKey(admin, topic)
    await site.backUp()
    await using single = await open()
    await succeeds(single.restoreArguments(site.backup))
    assert.deepEqual(await byKey(single.admin, topic), expected)

    await admin.topics.create('Other', TWO_QUEUES)
    await admin.quotas.set({ topic: 'Other' }, { sendMessagesPerSecond: 300 })
    const master = await cluster.master()
    await using restore = cli(...site.restoreArguments(site.backup, '--as', 'Other'))
    await until('some are stored', async () => (await sizeOf(admin, 'Other')) > 0)
    master.isolate()
    assert.ok(restore.isRunning)
    assert.equal(await restore.exited(), 0, restore.stderr)
    assert.deepEqual(await byKey(admin, 'Other'), expected)
  })

  it('keeps the order of lite topics, and leaves out those that had expired', async () => {
    await using site = await connect(await startServer({ clock: 'virtual' }))
    const { admin, producer, server } = site
    await admin.topics.create(topic, { liteExpirationMs: HOUR_MS, attributes: { 'message.type': 'LITE' } })
    for (const liteTopic of ['room', 'gone']) await producer.send({ topic, liteTopic, body: 'expired' })
    await until('they have expired', async () => {
      await server.clock.advance('30m')
      return (await admin.liteTopics.list(topic)).liteTopics.length === 0
    })
    for (const body of ['a', 'b', 'c']) await producer.send({ topic, liteTopic: 'room', body })
    await site.backUp()
    const { stdout, stderr } = await site.restore('--as', 'Other')
    assert.match(stdout, outcome(3, 0))
    assert.match(stderr, /left out 2 messages of lite topics/)
    const room = { namesrvAddr: server.nameServerAddress, topic: 'Other', liteTopic: 'room' }
    assert.deepEqual(bodies(await take(3, room)), ['a', 'b', 'c'])
    assert.match((await site.restore('--as', 'Other')).stdout, outcome(0, 3))
  })

  it('brings dead letters back so that they can be replayed', async () => {
    await using site = await open()
    const { admin, server } = site
    await createTopic(admin, topic)
    await site.producer.send({ topic, body: 'fails' })
    {
      await using consumer = new PushConsumer({
        namesrvAddr: server.nameServerAddress,
        consumerGroup: 'g',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        maxReconsumeTimes: 0,
        onError: allow(LISTENER_FAILURE)
      })
      consumer.subscribe(topic, '*', () => Promise.reject(new Error('no stock')))
      await consumer.start()
      await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('g')) === 1)
    }
    const lettersOf = async () =>
      (await messagesOf(admin, '%DLQ%g')).map(({ msgId, reconsumeTimes, failure }) => ({
        msgId,
        reconsumeTimes,
        failure
      }))
    const expected = await lettersOf()
    await site.backUp()
    await admin.topics.delete('%DLQ%g')
    await site.restore('--topic', '%DLQ%g')
    assert.deepEqual(await lettersOf(), expected)
    assert.equal(await admin.messages.replay('g', { onlyGroup: false }), 1)
    assert.deepEqual(await bodiesOf(admin, topic), ['fails', 'fails'])
  })

  it('leaves out what the broker had damaged, and sends nothing of a damaged file', async () => {
    await using site = await openWithShortLog()
    await createTopic(site.admin, topic, 2 * DAY_MS)
    await site.producer.send({ topic, body: 'first' })
    await site.producer.send({ topic, body: 'second', properties: { own: 'a value that is hit' } })
    await site.producer.send({ topic, body: 'third' })
    await site.archiveLog()
    await site.producer.send({ topic, body: 'in the log' })
    flipBit(join(site.server.dataDir, 'archive'), 'a value that is hit')
    await site.backUp()
    assert.match((await site.restore('--as', 'Other')).stderr, /left out 1 damaged message/)
    assert.deepEqual(await bodiesOf(site.admin, 'Other'), ['first', 'third', 'in the log'])

    const log = readdirSync(site.backup, { recursive: true, encoding: 'utf8' }).filter(name => /log.\d/.test(name))
    for (const path of log.map(name => join(site.backup, name))) writeFileSync(path, readFileSync(path).fill(7, 40, 41))
    const restore = cli(...site.restoreArguments(site.backup, '--as', 'Third'))
    assert.equal(await restore.exited(), 1)
    assert.match(restore.stderr, /is damaged/)
    assert.ok(!(await bodiesOf(site.admin, 'Third')).includes('in the log'))
  })

  it('says what is wrong with a name, and how to find a deleted topic', async () => {
    await using site = await open()
    await site.backUp()
    const fails = (error: RegExp, ...flags: string[]) =>
      cli(...site.restoreArguments(site.backup, ...flags)).failsWith(error)
    await fails(/has no topic Orders.*pass --snapshot with one from before the deletion/)
    await fails(/contains illegal characters/, '--as', 'a b')
    await fails(/is a system topic/, '--as', 'TBW102')
    await fails(/has the retries of a group/, '--as', '%RETRY%g')
    await fails(/one of --data, --topic and --verify/, '--verify')
    await cli('restore', site.backup, '--verify', '--as', 'Other').failsWith(/only with --topic/)
    await succeeds(['restore', site.backup, '--verify'], { NAMESRV_ADDR: '' })
  })

  it('compares a target that does not fit its table in parts, and counts equal messages', async () => {
    await using site = await open()
    await site.producer.sendBatch(keyed(30))
    const all = await messagesOf(site.admin, topic)
    const snapshot = [...all, all[0]!, all[1]!]
    const target = [...all.slice(0, 25).toReversed(), all[0]!]
    const present = new PresentMessages(target.length, () => streamOf([snapshot]), 4)
    await present.load(streamOf(target))
    const missing = snapshot.filter((message, number) => !present.take(number, message))
    assert.deepEqual(missing, [...all.slice(25), all[1]])
  })
})

/** A topic's own retention, shorter and longer than the log's, and purges, on one broker. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import type { TopicDetails } from '../../../ts/console/types.js'
import {
  Admin,
  type MessageQueue,
  MessageSelector,
  MessageStore,
  MessagesExpiredError,
  type Producer,
  type SendResult,
  type Server,
  SimpleConsumer,
  VirtualClock,
  startServer
} from '../../../ts/index.js'
import { EXPIRED, allow } from '../../support/background-errors.js'
import { ask, startConsole } from '../../support/checks/console.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { TemporaryDirectory } from '../../support/owned.js'
import {
  DAY_MS,
  HOUR_MS,
  SHORT_LOG,
  SMALL_FILES,
  bodiesOf,
  createTopic,
  filesIn,
  fillLogFile,
  sendNamed
} from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

let directory: TemporaryDirectory
let clock: VirtualClock
let events: string[]
let server: Server
let admin: Admin
let producer: Producer
let brokerConfig: object

async function start(config = brokerConfig): Promise<void> {
  brokerConfig = config
  server = await startServer({
    clock,
    dataDir: directory.path,
    grpcPort: 0,
    config: { ...config, enablePropertyFilter: true },
    onEvent: line => events.push(line)
  })
  admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  producer = await startProducer(server)
}

async function stop(): Promise<void> {
  for (const each of [producer, admin, server]) await each.shutdown()
}

beforeEach(() => {
  directory = new TemporaryDirectory()
  clock = new VirtualClock()
  events = []
})
afterEach(async () => {
  await stop()
  directory[Symbol.dispose]()
})

/** Waits while the broker's clock runs. */
function untilLater<T>(what: string, condition: () => T | Promise<T>): ReturnType<typeof until<T>> {
  return until(what, () => (clock.advance(500), condition()), { timeoutMs: 20_000, everyMs: 20 })
}

async function untilBodies(topic: string, expected: readonly string[]): Promise<void> {
  await untilLater(
    `${topic} has ${expected.join()}`,
    async () => (assert.deepEqual(await bodiesOf(admin, topic), expected), true)
  )
}

/** Deletes the log files that have messages now. */
async function loseLogFiles(): Promise<void> {
  const last = filesIn(directory.path, 'commitlog').findLast(
    name => readFileSync(join(directory.path, 'commitlog', name))[4]
  )!
  await fillLogFile(producer)
  clock.advance(61_000)
  await untilLater('the log file is deleted', () => filesIn(directory.path, 'commitlog')[0]! > last)
}

function untilEvent(pattern: RegExp): Promise<string> {
  return untilLater(`${pattern} is reported`, () => events.find(line => pattern.test(line)))
}

async function queueOf(topic: string): Promise<MessageQueue> {
  return (await admin.topics.stats(topic)).queues[0]!.queue
}

async function run(line: string): Promise<string> {
  await using command = cli(...line.split(' '), '-n', server.nameServerAddress)
  await command.exited()
  return command.stdout + command.stderr
}

async function runOnStore(name: string, ...flags: string[]): Promise<string> {
  await using command = cli('store', name, directory.path, ...flags)
  assert.equal(await command.exited(), 0, command.stdout + command.stderr)
  return command.stdout
}

async function startPopping(topic: string, consumerGroup: string, onError = allow()): Promise<SimpleConsumer> {
  const consumer = new SimpleConsumer({
    namesrvAddr: server.nameServerAddress,
    consumerGroup,
    onError,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
  })
  consumer.subscribe(topic)
  await consumer.start()
  return consumer
}

async function pop(consumer: SimpleConsumer, invisibleTimeMs = 600_000): Promise<string[]> {
  return (await consumer.receive({ maxMessages: 32, invisibleTimeMs, waitMs: 0 })).map(({ body }) => body.toString())
}

async function receiveOverGrpc(topic: string): Promise<string[]> {
  await admin.groups.create('grpc')
  await admin.offsets.set('grpc', await queueOf(topic), await admin.offsets.min(await queueOf(topic)))
  using client = new GrpcClient(server.grpcAddress!)
  return (await client.receive(topic, 'grpc')).bodies
}

async function consumedIds(
  consumerGroup: string,
  expression: string | MessageSelector,
  count: number
): Promise<string[]> {
  await using consumer = await TestConsumer.start(server, { topic: 'Audit', consumerGroup, expression })
  return (await consumer.untilReceived(count)).map(({ msgId }) => msgId).toSorted()
}

async function deadLetter(names: string[]): Promise<void> {
  await sendNamed(producer, 'Orders', names)
  await using _ = await TestConsumer.start(server, {
    topic: 'Orders',
    consumerGroup: 'billing',
    maxReconsumeTimes: 0,
    listener: () => 'RECONSUME_LATER'
  })
  await until('they are dead letters', async () => (await admin.messages.countDeadLetters('billing')) === names.length)
}

const configOf = (topic: string) => admin.topics.config(topic, server.brokerAddress)

/** What the three lookups find of a message. An offset id fails if there is none. */
async function lookUp(topic: string, name: string, { msgId, offsetMsgId }: SendResult): Promise<unknown[]> {
  const ofThisPort =
    offsetMsgId.slice(0, 8) +
    Number(server.brokerAddress.split(':')[1]).toString(16).padStart(8, '0') +
    offsetMsgId.slice(16)
  const found = [
    (await admin.messages.findByKey(topic, name))[0],
    await admin.messages.find(topic, msgId),
    await admin.messages.find(topic, ofThisPort).catch(() => undefined)
  ]
  return found.map(message => message?.msgId)
}

describe('a retention that is shorter than that of the log', () => {
  let old: SendResult
  beforeEach(async () => {
    await start(SMALL_FILES)
    await createTopic(admin, 'Short', HOUR_MS)
    old = (await sendNamed(producer, 'Short', ['a', 'b', 'c']))[2]!
  })

  it('removes messages from every read, also after a restart and a rebuild with a longer one', async () => {
    await admin.groups.create('late')
    await admin.offsets.set('late', await queueOf('Short'), 1)
    clock.advance(HOUR_MS / 2)
    await sendNamed(producer, 'Short', ['d'])
    assert.deepEqual(await lookUp('Short', 'c', old), [old.msgId, old.msgId, old.msgId])
    clock.advance(HOUR_MS / 2)
    await untilBodies('Short', ['d'])
    const { lag, queues } = await admin.groups.lag('late', { topic: 'Short' })
    assert.deepEqual([lag.toNumber(), queues[0]!.expired?.toNumber()], [1, 2])
    assert.deepEqual(await receiveOverGrpc('Short'), ['d'])

    await admin.topics.update('Short', { retentionMs: null })
    await stop()
    await runOnStore('rebuild')
    await start()
    const queue = await queueOf('Short')
    assert.deepEqual([await admin.offsets.min(queue), await admin.offsets.search(queue, 0)].map(Number), [3, 3])
    assert.deepEqual(await lookUp('Short', 'c', old), [undefined, undefined, undefined])
    const errors: Error[] = []
    await using consumer = await TestConsumer.start(server, {
      topic: 'Short',
      consumerGroup: 'late',
      onError: error => errors.push(error)
    })
    await consumer.untilReceived(1)
    assert.deepEqual(consumer.bodies, ['d'])
    assert.equal(errors.find(error => error instanceof MessagesExpiredError)?.count, 2)
    assert.match(errors.join(), /raise the topic's retention or/)
    await untilEvent(/2 message\(s\) of topic Short expired before group late/)
  })

  it('does not redeliver a message that expired in flight, and reports it', async () => {
    await using consumer = await startPopping('Short', 'workers', allow(EXPIRED))
    assert.deepEqual(await pop(consumer, 2 * HOUR_MS), ['a', 'b', 'c'])
    clock.advance(HOUR_MS)
    await untilBodies('Short', [])
    clock.advance(HOUR_MS)
    await untilEvent(/of topic Short expired before group workers/)
    await sendNamed(producer, 'Short', ['d'])
    assert.deepEqual(await until('it pops', () => pop(consumer)), ['d'])
  })
})

describe('a retention that is longer than that of the log', () => {
  const NAMES = ['a', 'b', 'c']
  let sent: SendResult[]
  beforeEach(async () => {
    await start(SHORT_LOG)
    await createTopic(admin, 'Audit', 90 * DAY_MS)
    await createTopic(admin, 'Plain')
    sent = await sendNamed(producer, 'Audit', NAMES)
    await sendNamed(producer, 'Plain', NAMES)
    await loseLogFiles()
    await untilBodies('Plain', [])
  })

  it('keeps messages for pull, POP, gRPC and filters', async () => {
    const ids = sent.map(({ msgId }) => msgId)
    assert.deepEqual(await consumedIds('all', '*', 3), ids.toSorted())
    assert.deepEqual(await consumedIds('tags', 'b', 1), [ids[1]])
    assert.deepEqual(await consumedIds('sql', MessageSelector.bySql("name = 'c'"), 1), [ids[2]])
    await using consumer = await startPopping('Audit', 'workers')
    assert.deepEqual(await pop(consumer), NAMES)
    assert.deepEqual(await receiveOverGrpc('Audit'), NAMES)
  })

  it('retries an archived message that failed, and one whose invisible time ended', async () => {
    await using pushed = await TestConsumer.start(server, {
      topic: 'Audit',
      expression: 'a',
      listener: ([message]) => (message!.reconsumeTimes === 0 ? 'RECONSUME_LATER' : 'CONSUME_SUCCESS')
    })
    const retry = await untilLater('it is retried', () => pushed.received[1])
    assert.deepEqual([retry.msgId, retry.properties.get('RETRY_TOPIC')], [sent[0]!.msgId, 'Audit'])
    await using popping = await startPopping('Audit', 'workers')
    assert.deepEqual(await pop(popping, 10_000), NAMES)
    const again: string[] = []
    await untilLater('all are redelivered', async () => again.push(...(await pop(popping))) >= 3)
    assert.deepEqual(again.toSorted(), NAMES)
  })

  it('keeps the POP retries of the topic as long as its messages', async () => {
    await using popping = await startPopping('Audit', 'workers')
    assert.deepEqual(await pop(popping, 10_000), NAMES)
    await untilBodies('%RETRY%workers_Audit', NAMES)
    await loseLogFiles()
    clock.advance(80 * DAY_MS)
    assert.match(await run('topics show %RETRY%workers_Audit'), /90 d \(retries\)/)
    const again: string[] = []
    await untilLater('all are redelivered', async () => again.push(...(await pop(popping))) >= 3)
    assert.deepEqual(again.toSorted(), NAMES)
  })

  it('finds them by key, id and time after a rebuild, until they expire', async () => {
    await stop()
    assert.match(await runOnStore('verify'), /^archive +3 records$/m)
    assert.match(await runOnStore('stats'), /^archive +\d+ files, /m)
    const printed = (await runOnStore('cat', '--topic', 'Audit')).trim().split('\n')
    assert.deepEqual(
      printed.map(line => JSON.parse(line).body),
      NAMES
    )
    await runOnStore('rebuild')
    await start()
    clock.advance(89 * DAY_MS)
    const { msgId } = sent[1]!
    assert.deepEqual(await lookUp('Audit', 'b', sent[1]!), [msgId, msgId, msgId])
    assert.equal((await admin.offsets.search(await queueOf('Audit'), 0)).toNumber(), 0)
    assert.equal((await sendNamed(producer, 'Audit', ['d']))[0]!.queueOffset.toNumber(), 3)
    clock.advance(DAY_MS)
    await untilBodies('Audit', ['d'])
    await untilLater('the files are gone', () => filesIn(directory.path, 'archive').length === 0)
  })

  it('gives MessageStore only the newest with a key, of whichever queue', async () => {
    await admin.topics.create('Spread', { readQueueNums: 2, writeQueueNums: 2, retentionMs: 90 * DAY_MS })
    const queues = (await admin.topics.stats('Spread')).queues.map(({ queue }) => queue)
    for (const n of [0, 1, 2, 3, 4, 5])
      await producer.send({ topic: 'Spread', keys: 'k', body: `${n}` }, queues[n % 2]!)
    await loseLogFiles()
    await stop()
    await using store = await MessageStore.open({ directory: directory.path, readOnly: true })
    const { messages } = store.query({ topic: 'Spread', key: 'k', maxCount: 3 })
    assert.deepEqual(
      messages.map(({ body }) => body.toString()),
      ['3', '4', '5']
    )
  })

  it('shows them without their queue, and says what a start without config/ sets aside', async () => {
    await stop()
    rmSync(join(directory.path, 'consumequeue', 'Audit'), { recursive: true })
    assert.equal((await runOnStore('cat', '--topic', 'Audit')).trim().split('\n').length, NAMES.length)
    rmSync(join(directory.path, 'config'), { recursive: true })
    assert.match(await runOnStore('verify'), /unknown\s+topic\s+are\s+set\s+aside/)
  })

  it('deletes them with their topic', async () => {
    await admin.topics.delete('Audit')
    assert.deepEqual(filesIn(directory.path, 'archive'), [])
    await createTopic(admin, 'Audit', 90 * DAY_MS)
    await sendNamed(producer, 'Audit', ['new'])
    assert.deepEqual([await bodiesOf(admin, 'Audit'), await admin.messages.findByKey('Audit', 'a')], [['new'], []])
  })

  it('shows retention, oldest message and size', async () => {
    const { messages, bytes, oldestTimestamp, brokers } = await admin.topics.storage('Audit')
    const first = await admin.messages.find('Audit', sent[0]!.msgId)
    assert.deepEqual([messages, bytes, oldestTimestamp], [3, 3 * first!.storeSize, first!.storeTimestamp])
    assert.ok(brokers[0]!.archivedBytes > bytes)
    assert.match(
      await run('topics show Audit'),
      /RETENTION +OLDEST MESSAGE +SIZE +ARCHIVED\n\S+ +90 d +20\S+ \S+ +\d+ B/
    )
    assert.match(await run('topics show Plain'), /3 d \(broker\) +- +0 B/)
    const page = await startConsole(server.nameServerAddress)
    const { stats }: TopicDetails = JSON.parse(
      (await ask(`${page.url}/api/topic?topic=Audit`).finally(() => page.close())).text
    )
    assert.deepEqual(stats.storage, { retentionsMs: [90 * DAY_MS], oldestTimestamp, bytes })
  })

  it('reports messages whose file is missing', async () => {
    await stop()
    rmSync(
      join(
        directory.path,
        'archive',
        filesIn(directory.path, 'archive').find(name => name.endsWith('.records'))!
      )
    )
    await start()
    await untilEvent(/removed 3 message\(s\) of topic Audit before the end of its retention: their file is missing/)
    assert.match(await run('doctor'), /has removed 3 of its messages/)
  })
})

describe('a log file whose messages cannot be copied', () => {
  it('is kept, and that is reported', async () => {
    await start(SHORT_LOG)
    await createTopic(admin, 'Audit', 90 * DAY_MS)
    await sendNamed(producer, 'Audit', ['a'])
    writeFileSync(join(directory.path, 'archive'), 'a file where the directory belongs')
    await fillLogFile(producer)
    clock.advance(61_000)
    await untilEvent(/the retention service is stalled: .*the commit log file at 0 is kept/)
    assert.equal(Number(filesIn(directory.path, 'commitlog')[0]), 0)
    rmSync(join(directory.path, 'archive'))
    await untilEvent(/the retention service works again/)
    await untilLater('it is deleted', () => Number(filesIn(directory.path, 'commitlog')[0]) > 0)
    assert.deepEqual(await bodiesOf(admin, 'Audit'), ['a'])
  })
})

describe('dead letters', () => {
  it('outlive the log for 14 days, and can be replayed', async () => {
    await start(SHORT_LOG)
    await createTopic(admin, 'Orders')
    await deadLetter(['a'])
    await loseLogFiles()
    clock.advance(13 * DAY_MS)
    assert.equal(await admin.messages.replay('billing', { onlyGroup: false }), 1)
    assert.deepEqual(await bodiesOf(admin, 'Orders'), ['a'])
    assert.match(await run('topics show %DLQ%billing'), /14 d \(dead letters\)/)
    clock.advance(DAY_MS)
    await untilBodies('%DLQ%billing', [])
  })

  it('have the retention of the log if that is longer, and are discarded after a preview', async () => {
    await start({ fileReservedTime: 30 * 24 })
    await createTopic(admin, 'Orders')
    await deadLetter(['a', 'b'])
    const [{ retentionMs, retentionSource }] = (await admin.topics.storage('%DLQ%billing')).brokers as [never]
    assert.deepEqual([retentionMs, retentionSource], [30 * DAY_MS, 'log'])
    assert.match(await run('dlq discard -g billing --before now'), /Drop 2 dead letters of group billing \(.*--yes/)
    assert.match(await run('dlq discard -g billing --before now --yes'), /^dropped 2 dead letters of group billing/)
    assert.equal(await admin.messages.countDeadLetters('billing', { all: true }), 0)
    assert.match(await run('dlq discard -g biling --before now --yes'), /^rocketmq-native: .*biling/)
  })
})

describe('a purge', () => {
  it('drops the messages before a time from archive and log, and a preview drops none', async () => {
    await start(SHORT_LOG)
    await createTopic(admin, 'Audit', 90 * DAY_MS)
    await sendNamed(producer, 'Audit', ['archived'])
    await loseLogFiles()
    await sendNamed(producer, 'Audit', ['logged'])
    clock.advance(1)
    const before = clock.now.getTime()
    await sendNamed(producer, 'Audit', ['kept'])
    assert.match(
      await run(`topics purge Audit --before ${before} --dry-run`),
      /^would drop 2 messages of topic Audit \(\d+ B, the oldest from 20/
    )
    assert.match(await run(`topics purge Audit --before ${before}`), /confirm with --yes/)
    assert.deepEqual(await bodiesOf(admin, 'Audit'), ['archived', 'logged', 'kept'])
    assert.equal(JSON.parse(await run(`topics purge Audit --before ${before} --yes --json`)).messages, 2)
    assert.deepEqual([await bodiesOf(admin, 'Audit'), filesIn(directory.path, 'archive')], [['kept'], []])

    assert.equal((await admin.topics.purge('Audit', { before: before + DAY_MS })).messages, 1)
    await sendNamed(producer, 'Audit', ['later'])
    await stop()
    await start()
    assert.deepEqual(await bodiesOf(admin, 'Audit'), ['later'])
  })

  it('refuses system topics, and options that could drop more than was meant', async () => {
    await start({})
    await createTopic(admin, 'Orders')
    await assert.rejects(admin.topics.purge('SCHEDULE_TOPIC_XXXX', { before: 1 }), /system topic/)
    await assert.rejects(admin.topics.purge('Nowhere', { before: 1 }), { code: 'RMQ_ROUTE' })
    await assert.rejects(admin.topics.purge('Orders', {} as never), /needs the option before/)
    await assert.rejects(
      admin.topics.purge('Orders', { before: 1, dryrun: true } as never),
      /no option dryrun; did you mean dryRun/
    )
    for (const before of [null, true, '', []]) {
      await assert.rejects(admin.topics.purge('Orders', { before } as never), /before must be a Date/)
      await assert.rejects(admin.messages.discardDeadLetters('billing', { before } as never), /before must be a Date/)
    }
  })

  it('prints the time that it has read, and the brokers that it reached', async () => {
    await start({ brokerName: 'one' })
    await createTopic(admin, 'Orders')
    await sendNamed(producer, 'Orders', ['a'])
    assert.equal(
      await run('topics purge Orders --before 20200101000000 --dry-run'),
      'would drop 0 messages of topic Orders stored before 2020-01-01 00:00:00 on broker one\n'
    )
  })
})

describe('the setting', () => {
  it('is made, changed and removed from the command line, and other changes leave it alone', async () => {
    await start({})
    await run('topics create Orders --retention 90d')
    await admin.topics.update('Orders', { perm: 4 })
    assert.equal((await configOf('Orders')).retentionMs, 90 * DAY_MS)
    await run('topics update Orders --retention 90m')
    assert.deepEqual((await configOf('Orders')).attributes, { 'retention.ms': '5400000' })
    for (let times = 0; times < 2; times++)
      assert.match(await run('topics update Orders --retention default'), /was changed/)
    assert.ok(!('retentionMs' in (await configOf('Orders'))))
  })

  it('asks before it drops messages', async () => {
    clock = new VirtualClock(Date.now() - 5 * DAY_MS)
    await start({ brokerName: 'one' })
    await createTopic(admin, 'Audit', 90 * DAY_MS)
    await sendNamed(producer, 'Audit', ['old'])
    clock.advance(5 * DAY_MS)
    await sendNamed(producer, 'Audit', ['new'])
    assert.match(await run('topics update Audit --retention 1d'), /drop 1 message of topic Audit \(.*--yes/)
    assert.match(await run('topics update Audit --retention default'), /drop up to 1 message of .*--yes/)
    assert.equal((await configOf('Audit')).retentionMs, 90 * DAY_MS)
    assert.match(await run('topics update Audit --retention 6d'), /was changed on broker one/)
    assert.match(await run('topics update Audit --retention 1d --yes'), /was changed/)
    await untilBodies('Audit', ['new'])
  })

  it('can be changed in a result of config() that is passed back', async () => {
    await start({})
    await createTopic(admin, 'Orders', DAY_MS)
    const config = await configOf('Orders')
    for (const retentionMs of [HOUR_MS, null, null]) {
      await admin.topics.update('Orders', { ...config, retentionMs })
      assert.equal((await configOf('Orders')).retentionMs, retentionMs ?? undefined)
    }
  })

  it("of a group's topics reaches the other brokers of the group, and doctor reports a difference", async () => {
    await start({ brokerName: 'one' })
    const nameServers = [server.nameServerAddress]
    await using _ = await startServer({ nameServers, config: { brokerName: 'two' } })
    await using three = await startServer({ nameServers, config: { brokerName: 'three' } })
    await until('all are registered', async () => (await admin.brokers.list()).length === 3)
    await admin.groups.create('billing', {}, { brokers: ['one', 'two'] })
    for (const topic of ['%DLQ%billing', '%RETRY%billing']) {
      await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 }, { brokers: ['one'] })
      assert.match(await run(`topics update ${topic} --retention 60d`), /on broker one\n.*created .* broker two\n$/)
      await until('both have it', async () => (await admin.topics.storage(topic)).brokers.length === 2)
      assert.equal((await admin.topics.config(topic, 'two')).retentionMs, 60 * DAY_MS)
    }
    await assert.rejects(admin.topics.config('%DLQ%billing', three.brokerAddress), { responseCode: 17 })
    assert.doesNotMatch(await run('doctor -t %DLQ%billing'), /differs/)
    assert.match(await run('topics update %DLQ%billing --retention default -b two'), /changed on broker two\n$/)
    const difference = /%DLQ%billing differs between brokers \(one: 60 d; two: 14 d\)\n.*--retention/
    assert.match(await run('doctor -t %DLQ%billing'), difference)
    assert.match(await run('doctor -g billing --seconds 1'), difference)
  })

  it('is refused where it would have no effect', async () => {
    await start({})
    for (const retentionMs of [0, 999, 1.5, '1h', 1e13]) {
      await assert.rejects(admin.topics.create('Orders', { retentionMs } as never), /retentionMs must be/)
    }
    await assert.rejects(
      admin.topics.create('Orders', { attributes: { 'retention.ms': '-1' } }),
      /retention\.ms must be a whole number/
    )
    await assert.rejects(
      admin.topics.create('Orders', { attributes: { 'reserve.time': '1' } }),
      /reserve\.time has no effect.*retention\.ms/
    )
    assert.match(await run('topics create Orders --retention 500ms'), /--retention.*from 1s to 36500d/)
    assert.match(await run('topics create Orders --static --queues 2 --retention 1h'), /accepts only --queues/)
  })

  it('leaves a stored reserve.time without effect, and reports it until it is removed', async () => {
    await start({})
    await admin.topics.create('Old', { writeQueueNums: 1, readQueueNums: 1, attributes: { 'message.type': 'NORMAL' } })
    await sendNamed(producer, 'Old', ['a'])
    await stop()
    const file = join(directory.path, 'config', 'topics.json')
    writeFileSync(file, readFileSync(file, 'utf8').replace(/"message\.type": ?"NORMAL"/, '"reserve.time":"1"'))
    await start()
    await untilEvent(/the attribute reserve\.time=1 of topic Old has no effect/)
    assert.match(await run('doctor'), /ignores a retention attribute of these topics: Old \(reserve\.time=1\)/)
    clock.advance(2 * HOUR_MS)
    assert.deepEqual(await bodiesOf(admin, 'Old'), ['a'])
    await admin.topics.update('Old', { attributes: { 'reserve.time': undefined } })
    assert.doesNotMatch(await run('doctor'), /reserve\.time/)
  })
})

it('store verify accepts messages that wait at other delay levels than the default ones', async () => {
  await start({ ...SMALL_FILES, messageDelayLevel: '1s 1h' })
  await producer.send({ topic: 'Later', body: 'a', delayTimeLevel: 2 })
  await stop()
  assert.match(await runOnStore('verify'), /^faults +none$/m)
})

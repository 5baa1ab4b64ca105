/** What is deleted is gone, by every way of looking, and its neighbor with a similar name keeps everything. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { hasCause } from '../../../ts/errors.js'
import {
  type Admin,
  MessageSelector,
  NonRetryableError,
  type RPCHook,
  type SendResult,
  SimpleConsumer,
  TransactionProducer,
  startCluster,
  startServer
} from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { LISTENER_FAILURE, NOT_FOUND, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli, succeeds } from '../../support/cli.js'
import { TestConsumer, startAdmin, startProducer } from '../../support/clients/clients.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import { storedIn } from '../../support/clients/stored.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { FROM_FIRST, next, setUp } from '../../support/servers/group-setup.js'
import { PATIENT_CLUSTER } from '../../support/servers/patient-cluster.js'
import { until } from '../../support/until.js'

allowInFile(NOT_FOUND, OUTAGE, LISTENER_FAILURE)

const HOUR = 3_600_000
const ONE_QUEUE = { readQueueNums: 1, writeQueueNums: 1 }
const config = { enablePropertyFilter: true, flushConsumerOffsetInterval: 100 }
const ALONE = { metricsPort: 0, config: { ...config, brokerName: 'broker-a' } }
const TOPICS = ['Doomed', 'Doomed_2'] as const
const [DOOMED, NEIGHBOR] = TOPICS
/** Both consume {@link NEIGHBOR}. */
const GROUPS = ['leaver', 'leaver_2'] as const
const [LEAVER, STAYER] = GROUPS

/** The master that is looked at. */
interface Site {
  readonly nameServerAddress: string
  readonly dataDir: string
  readonly metricsAddress?: string | undefined
  readonly admin: Admin
  /** The first message of each topic. */
  readonly sent: Map<string, SendResult>
}

async function joinByPop({ nameServerAddress }: Site, consumerGroup: string, topic: string): Promise<SimpleConsumer> {
  const options = { namesrvAddr: nameServerAddress, consumerGroup, mqClientApiTimeout: LONG_MS, ...FROM_FIRST }
  const consumer = new SimpleConsumer(options)
  consumer.subscribe(topic)
  await consumer.start()
  return consumer
}

/** Leaves the group with an offset, a retry, and a message that backs off for an hour. */
async function popAndFail(site: Site, group: string, topic: string): Promise<void> {
  {
    await using consumer = await joinByPop(site, group, topic)
    const receive = async () => (await consumer.receive({ maxMessages: 1, waitMs: LONG_MS }))[0]!
    const [first, second] = [await receive(), await receive()]
    await consumer.nack(first, { delayMs: HOUR })
    await consumer.nack(second, { delayMs: 0 })
  }
  await until('the retry is stored', async () => {
    const { queues } = await site.admin.groups.lag(group)
    return queues.some(({ queue, lag }) => queue.topic === `%RETRY%${group}_${topic}` && lag.gt(0))
  })
  await site.admin.groups.setConsumeMode(group, topic, 'POP')
}

/** Leaves the group with an offset and a filter by properties. */
async function pull(site: Site, consumerGroup: string, topic: string): Promise<void> {
  const expression = MessageSelector.bySql('amount > 0')
  await using consumer = await TestConsumer.start(site, { consumerGroup, topic, expression })
  await consumer.untilReceived(1)
  await until('its filter is saved', () => filesWith(site, consumerGroup).includes('consumerFilter.json'))
}

async function fill(site: Site): Promise<void> {
  const transactionListener = { checkLocalTransaction: () => 'UNKNOW' as const }
  const options = { namesrvAddr: site.nameServerAddress, sendMsgTimeout: LONG_MS }
  await using producer = new TransactionProducer({ ...options, producerGroup: 'site', transactionListener })
  await producer.start()
  for (const topic of TOPICS) {
    await site.admin.topics.create(topic, ONE_QUEUE)
    const old = { topic, body: 'old', keys: ['key'], properties: { amount: '1' } }
    site.sent.set(topic, await producer.send({ ...old, deduplicationId: 'once' }))
    await producer.send({ ...old, delayMs: HOUR })
    await producer.sendMessageInTransaction(old, () => 'COMMIT_MESSAGE')
    await producer.sendMessageInTransaction(old, () => 'UNKNOW')
    await popAndFail(site, 'popper', topic)
    await pull(site, `puller${topic.length}`, topic)
  }
  for (const group of GROUPS) {
    await pull(site, group, NEIGHBOR)
    await site.admin.offsets.reset(group, NEIGHBOR, 0)
    await popAndFail(site, group, NEIGHBOR)
  }
}

function mentions(text: string, name: string): boolean {
  return new RegExp(`${name}(?!_2)`).test(text)
}

/** These files have to know the deletion itself, and a new topic or group of the name. */
const MAY_NAME_IT = /^(deletedTopics|topicCutoffs|topics|subscriptionGroup)\.json$|\.(bak|tmp)$/

function filesWith({ dataDir }: Site, name: string): string[] {
  const directory = join(dataDir, 'config')
  return readdirSync(directory).filter(
    file => !MAY_NAME_IT.test(file) && mentions(readFileSync(join(directory, file), 'latin1'), name)
  )
}

async function seriesWith(
  { metricsAddress }: Pick<Site, 'metricsAddress'>,
  name: string
): Promise<string[] | undefined> {
  if (metricsAddress === undefined) return undefined
  const page = await (await fetch(`http://${metricsAddress}/metrics`)).text()
  return page.split('\n').filter(line => mentions(line, name))
}

function unlessNoMessage(error: unknown): undefined {
  if (!hasCause(error, 'noMessage')) throw error
  return undefined
}

/** What one way of looking shows of a topic or group. Undefined if the site does not offer it. */
type View = (site: Site, name: string) => Promise<readonly unknown[] | undefined> | readonly unknown[]

const OF_TOPIC: Record<string, View> = {
  'its messages': ({ admin }, topic) => storedIn(admin, topic),
  'a message by id': async ({ admin, sent }, topic) =>
    [await admin.messages.find(topic, sent.get(topic)!.msgId)].filter(Boolean),
  'a message by position': async ({ admin, sent }, topic) =>
    [await admin.messages.find(topic, sent.get(topic)!.offsetMsgId).catch(unlessNoMessage)].filter(Boolean),
  'messages by key': ({ admin }, topic) => admin.messages.findByKey(topic, 'key'),
  'the state of jobs': ({ admin }, topic) => admin.messages.status(topic, { key: 'key' }, { group: 'popper' }),
  'its offsets': async ({ admin }, topic) =>
    (await admin.topics.stats(topic)).queues.filter(({ maxOffset }) => maxOffset.gt(0)),
  'its size': async ({ admin }, topic) => (await admin.topics.storage(topic)).brokers.filter(({ bytes }) => bytes > 0),
  'its groups': ({ admin }, topic) => admin.topics.groups(topic),
  'the lag of a group': async ({ admin }, topic) =>
    (await admin.groups.lag('popper')).queues.filter(({ queue }) => mentions(queue.topic, topic)),
  'its retry topics': async ({ admin }, topic) => {
    const names = []
    for await (const each of admin.topics.configs('broker-a')) names.push(each.topic)
    return names.filter(name => name !== topic && mentions(name, topic))
  },
  'what a purge counts': async ({ admin }, topic) =>
    [(await admin.topics.purge(topic, { before: Date.now() + HOUR, dryRun: true })).waiting].filter(Boolean),
  'the count of timers': async ({ admin }, topic) =>
    (await admin.brokers.timers('broker-a')).filter(each => each.topic === topic),
  'the next timers': async ({ admin }, topic) =>
    (await admin.messages.nextTimers('broker-a')).timers.filter(each => each.topic === topic),
  metrics: seriesWith,
  files: filesWith
}

const OF_GROUP: Record<string, View> = {
  'its topics': ({ admin }, group) => admin.groups.topics(group),
  'its lag': async ({ admin }, group) => (await admin.groups.lag(group)).queues,
  'the groups of its topic': async ({ admin }, group) =>
    (await admin.topics.groups(NEIGHBOR)).filter(each => each === group),
  'its POP retry topic': async ({ admin }, group) => {
    const names = []
    for await (const each of admin.topics.configs('broker-a')) names.push(each.topic)
    return names.filter(name => name === `%RETRY%${group}_${NEIGHBOR}`)
  },
  metrics: seriesWith,
  files: filesWith
}

/** Waits until each view shows something of these, so that none passes by being blind. */
async function untilShown(site: Site, topic: string, group: string): Promise<void> {
  for (const [views, name] of [[OF_TOPIC, topic] as const, [OF_GROUP, group] as const]) {
    for (const [what, view] of Object.entries(views)) {
      await until(`${name} shows in: ${what}`, async () => (await view(site, name))?.length !== 0)
    }
  }
}

/** The deleted topic and group have been created again. */
async function assertOnlyNeighborsShow(site: Site, when: string): Promise<void> {
  await untilShown(site, NEIGHBOR, STAYER)
  const traces: Record<string, unknown> = {}
  for (const [views, name] of [[OF_TOPIC, DOOMED] as const, [OF_GROUP, LEAVER] as const]) {
    for (const [what, view] of Object.entries(views)) {
      const shown = await view(site, name)
      if (shown?.length) traces[`${name} in: ${what}`] = shown
    }
  }
  assert.deepEqual(traces, {}, when)
}

async function deleteAndCreate(site: Site): Promise<void> {
  const { admin } = site
  await admin.topics.delete(DOOMED)
  await admin.groups.delete(LEAVER, { offsets: true })
  await using doctor = cli('doctor', '-n', site.nameServerAddress)
  await doctor.exited()
  const lists = [await admin.topics.list(), await admin.groups.list(), await admin.brokers.runtime('broker-a')]
  for (const name of [DOOMED, LEAVER]) {
    assert.ok(!mentions(JSON.stringify(lists) + doctor.stdout, name), `${name} is listed`)
    assert.deepEqual([filesWith(site, name), (await seriesWith(site, name)) ?? []], [[], []])
  }
  await admin.topics.create(DOOMED, ONE_QUEUE)
  await admin.groups.create(LEAVER)
}

/** The former groups and new ones get only the new message, whose id is free, and the new group starts afresh. */
async function assertConsumersStartAfresh(site: Site): Promise<void> {
  await using producer = await startProducer(site, { sendMsgTimeout: LONG_MS })
  await producer.send({ topic: DOOMED, body: 'new', properties: { amount: '1' }, deduplicationId: 'once' })
  const readers = [
    { consumerGroup: `puller${DOOMED.length}` },
    { consumerGroup: 'popper', consumeMode: 'POP' },
    { consumerGroup: 'newcomer' }
  ] as const
  for (const options of readers) {
    await using consumer = await TestConsumer.start(site, { ...options, topic: DOOMED })
    await consumer.untilReceived(1)
    assert.deepEqual(consumer.bodies, ['new'], options.consumerGroup)
  }
  await using leaver = await TestConsumer.start(site, { consumerGroup: LEAVER, topic: NEIGHBOR, consumeMode: 'POP' })
  assert.deepEqual(
    (await leaver.untilReceived(2)).map(({ reconsumeTimes }) => reconsumeTimes),
    [0, 0]
  )
}

describe('a deleted topic or group leaves no trace', { concurrency: true }, () => {
  it('in a new one of its name, after a restart, or after a rebuild of the indexes', async () => {
    using directory = new TemporaryDirectory()
    const sent = new Map<string, SendResult>()
    // An id by position names the port.
    const port = await freePort()
    async function whileRunning(work: (site: Site) => Promise<void>): Promise<void> {
      await using server = await startServer({ dataDir: directory.path, port, ...ALONE })
      await using admin = await startAdmin(server, { mqClientApiTimeout: LONG_MS })
      const { nameServerAddress, metricsAddress } = server
      await work({ nameServerAddress, metricsAddress, dataDir: directory.path, admin, sent })
    }
    await whileRunning(async site => {
      await fill(site)
      await untilShown(site, DOOMED, LEAVER)
      await deleteAndCreate(site)
      await assertOnlyNeighborsShow(site, 'at once')
    })
    await whileRunning(site => assertOnlyNeighborsShow(site, 'after a restart'))
    await succeeds(['store', 'rebuild', directory.path])
    await whileRunning(async site => {
      await assertOnlyNeighborsShow(site, 'after a rebuild')
      await assertConsumersStartAfresh(site)
    })
  })

  it('after a failover', async () => {
    await using cluster = await startCluster({ config: { ...PATIENT_CLUSTER, ...config } })
    await using admin = await startAdmin(cluster, { mqClientApiTimeout: LONG_MS })
    const former = await cluster.master()
    const site = { nameServerAddress: cluster.nameServerAddress, dataDir: former.dataDir, admin, sent: new Map() }
    await fill(site)
    const slaves = cluster.nodes.filter(node => node !== former).map(({ dataDir }) => ({ ...site, dataDir }))
    await until('the slaves count the timer', () =>
      slaves.every(slave => filesWith(slave, DOOMED).includes('timermetrics'))
    )
    await deleteAndCreate(site)
    await former.stop()
    const promoted = { ...site, dataDir: (await cluster.master()).dataDir }
    await assertOnlyNeighborsShow(promoted, 'after a failover')
    await assertConsumersStartAfresh(promoted)
  })
})

describe('what waits for a deleted topic', () => {
  it('is reported as dropped, and counts neither for the old topic nor for the new one', async () => {
    await using setup = await setUp([DOOMED], { clock: 'virtual', ...ALONE })
    const { admin, producer, server } = setup
    const waiting = async () => (await admin.brokers.timers('broker-a')).map(({ topic, count }) => [topic, count])
    const whileTimePasses = (stepMs: number, holds: () => Promise<boolean>) => () => (
      server.clock.advance(stepMs),
      holds()
    )
    await producer.send({ topic: DOOMED, body: 'old', delayMs: HOUR })
    await until(
      'the timer waits',
      whileTimePasses(100, async () => (await waiting()).length === 1)
    )
    await admin.topics.delete(DOOMED)
    await admin.topics.create(DOOMED, ONE_QUEUE)
    await producer.send({ topic: DOOMED, body: 'new', delayMs: 24 * HOUR })
    server.clock.advance(HOUR)
    const isDropped = async () => (await admin.brokers.runtime('broker-a'))['droppedMessages'] === '1'
    await until('the old timer is dropped', whileTimePasses(1_000, isDropped))
    assert.deepEqual(await waiting(), [[DOOMED, 1]])
    const dropped = await seriesWith(server, '^rocketmq_dropped_messages_total')
    assert.match(dropped!.join('\n'), /^.*topic="\(deleted\)".* 1$/)
  })
})

describe('the retries that a deleted group has kept', { concurrency: true }, () => {
  for (const offsets of [true, false]) {
    it(`outlive a group with the same retry topic, ${offsets ? 'with' : 'without'} its offsets`, async () => {
      await using setup = await setUp(['mail'])
      await setup.leavePopRetry('shop', 'mail', 'letter')
      await setup.admin.groups.delete('shop')
      await setup.admin.groups.create('shop_mail')
      await setup.admin.groups.delete('shop_mail', { offsets })
      assert.ok((await setup.admin.topics.stats('%RETRY%shop_mail')).queues[0]!.maxOffset.eq(1))
      await using shop = await setup.join('shop', 'mail')
      assert.equal(String((await next(shop)).body), 'letter')
    })
  }

  it('go when their own topic is deleted by name', async () => {
    await using setup = await setUp(['mail'])
    await setup.leavePopRetry('shop', 'mail', 'letter')
    await setup.admin.groups.delete('shop')
    await setup.admin.topics.delete('%RETRY%shop_mail')
    await using shop = await setup.join('shop', 'mail')
    assert.deepEqual(await shop.receive({ waitMs: 0 }), [])
  })
})

describe('the commands that delete', { concurrency: true }, () => {
  it('say how many retries and delayed messages go with a topic', async () => {
    await using setup = await setUp(['mail'])
    await setup.leavePopRetry('shop', 'mail', 'letter')
    await setup.producer.send({ topic: 'mail', body: 'later', delayTimeLevel: 18 })
    const command = ['topics', 'delete', 'mail', '-n', setup.server.nameServerAddress]
    await cli(...command).failsWith(/Delete topic mail with 1 messages, 1 delayed message and 1 retry\?/)
    const { stderr } = await succeeds([...command, '--yes'])
    assert.equal(stderr, 'topic mail was deleted, with 1 delayed message and 1 retry\n')
  })

  it('say how many retries go with a group, whether they are due or not', async () => {
    await using setup = await setUp(['mail'])
    await setup.leavePopRetry('shop', 'mail', 'letter')
    await setup.producer.send({ topic: '%RETRY%shop', body: 'due' })
    await setup.producer.send({ topic: '%RETRY%shop', body: 'backs off', delayTimeLevel: 18 })
    const command = ['groups', 'delete', 'shop', '-n', setup.server.nameServerAddress]
    await cli(...command, '--keep-offsets').failsWith(/Delete group shop with 0 dead letters and 2 retries\?/)
    assert.equal((await succeeds([...command, '--yes'])).stderr, 'group shop was deleted, with 3 retries\n')
  })

  for (const [kind, name] of [
    ['topics', 'mail'],
    ['groups', 'shop']
  ] as const) {
    it(`say how many POP jobs wait for their first retry: ${kind}`, async () => {
      await using setup = await setUp(['mail'])
      await setup.producer.send({ topic: 'mail', body: 'letter' })
      await using consumer = await setup.join('shop', 'mail')
      await consumer.nack(await next(consumer), { delayMs: HOUR })
      await consumer.shutdown()
      const { stderr } = await succeeds([kind, 'delete', name, '--yes', '-n', setup.server.nameServerAddress])
      assert.match(stderr, /was deleted \(1 message running or waiting for a first retry\)/)
    })
  }
})

it("deletes a group's dead letters although one name server does not respond", async () => {
  const topics = ['%RETRY%shop', '%DLQ%shop']
  await using setup = await setUp(topics)
  await setup.admin.groups.create('shop')
  const reported: string[] = []
  await using admin = await startAdmin(
    { nameServerAddress: `${setup.server.nameServerAddress};127.0.0.1:${await freePort()}` },
    { onError: ({ message }) => reported.push(message) }
  )
  await admin.groups.delete('shop')
  assert.match(reported.join(), /the deletion of topic %DLQ%shop has not reached name server/)
  const left = await setup.admin.topics.list({ all: true })
  assert.deepEqual(
    topics.filter(topic => left.includes(topic)),
    []
  )
})

it('takes no topic for deleted whose broker is away for a moment of a replay', async () => {
  await using setup = await setUp(['mail'])
  await setup.producer.send({ topic: 'mail', body: 'letter' })
  await using consumer = await setup.join('shop', 'mail')
  await consumer.nack(await next(consumer), { error: new NonRetryableError() })
  const letter = await until('the dead letter is stored', async () => (await storedIn(setup.admin, '%DLQ%shop'))[0])
  let failedLookups = 0
  const rpcHook: RPCHook = {
    // The name server knows none of the broker's topics at first.
    doBeforeRequest(_, { code, extFields }) {
      if (code === RequestCode.GET_ROUTEINFO_BY_TOPIC && ++failedLookups <= 4) extFields['topic'] = 'Unknown'
    },
    doAfterResponse() {}
  }
  await using admin = await startAdmin(setup.server, { rpcHook, mqClientApiTimeout: LONG_MS })
  await admin.messages.replayOne(letter, 'shop', { onlyGroup: false })
  assert.equal(String((await next(consumer)).body), 'letter')
})

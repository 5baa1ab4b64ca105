/** With default settings, retention keeps what a known group has not finished. */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, it } from 'node:test'
import {
  type Admin,
  LiteTopicConsumer,
  type Producer,
  type Server,
  SimpleConsumer,
  VirtualClock,
  startServer
} from '../../../ts/index.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, numbered, sendTexts, startAdmin, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { DAY_MS, SMALL_FILES, bodiesOf, createTopic, fillLogFile } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

const TEXTS = numbered('order-', 5)
const ANY_HOUR = Array.from({ length: 24 }, (_, hour) => hour).join(';')

let directory: TemporaryDirectory
let clock: VirtualClock
let server: Server
let admin: Admin
let producer: Producer

async function start(config: object = {}): Promise<void> {
  const quick = { deleteWhen: ANY_HOUR, cleanResourceInterval: 200, deleteCommitLogFilesInterval: 1 }
  server = await startServer({
    clock,
    dataDir: directory.path,
    metricsPort: 0,
    config: { ...SMALL_FILES, ...quick, ...config },
    onEvent() {}
  })
  admin = await startAdmin(server)
  producer = await startProducer(server)
}

async function stop(): Promise<void> {
  for (const each of [producer, admin, server]) await each.shutdown()
}

beforeEach(() => {
  directory = new TemporaryDirectory()
  clock = new VirtualClock()
})
afterEach(async () => {
  await stop()
  directory[Symbol.dispose]()
})

/** Waits while the broker's clock runs. */
function untilLater<T>(what: string, condition: () => T | Promise<T>): ReturnType<typeof until<T>> {
  return until(what, () => (clock.advance(2_000), condition()), { timeoutMs: 20_000, everyMs: 20 })
}

/** Lets so many days pass, in which the log loses all that it has now. The topic `Unread` has no group, and shows that. */
async function outliveLog(days = 4): Promise<void> {
  await producer.send({ topic: 'Unread', body: 'expires' })
  await fillLogFile(producer)
  clock.advance(days * DAY_MS)
  await untilExpired('Unread')
}

function untilExpired(topic: string): Promise<unknown> {
  return untilLater(`${topic} is empty`, async () => (await bodiesOf(admin, topic)).length === 0)
}

/** A group that nobody has declared reads one message of a new topic, and leaves. Then {@link TEXTS} are sent. */
async function leaveBacklog(topic: string, consumerGroup: string): Promise<void> {
  await createTopic(admin, topic)
  {
    await using member = await TestConsumer.start(server, { topic, consumerGroup })
    await sendTexts(producer, topic, ['first'])
    await member.untilReceived(1)
  }
  await sendTexts(producer, topic, TEXTS)
}

async function receiveAll(topic: string, consumerGroup: string): Promise<string[]> {
  await using member = await TestConsumer.start(server, { topic, consumerGroup })
  await member.untilReceived(TEXTS.length)
  return member.bodies
}

/** A worker takes jobs, and leaves without acknowledging them. */
async function takeJobs(): Promise<string[]> {
  await using worker = new SimpleConsumer({ namesrvAddr: server.nameServerAddress, consumerGroup: 'workers' })
  worker.subscribe('Jobs')
  await worker.start()
  const jobs = await untilLater('a job arrives', async () => {
    const received = await worker.receive({ waitMs: 0 })
    return received.length > 0 && received
  })
  return jobs.map(({ body }) => body.toString())
}

async function doctor(): Promise<string> {
  await using command = cli('doctor', '-n', server.nameServerAddress)
  await command.exited()
  return command.stdout
}

describe('a group that is away', () => {
  it('gets its backlog after the retention and a restart, and the messages expire once it has finished', async () => {
    await start()
    await leaveBacklog('Orders', 'billing')
    await outliveLog()
    await stop()
    await start()
    await outliveLog()
    assert.deepEqual(await receiveAll('Orders', 'billing'), TEXTS)
    await untilExpired('Orders')
  })

  it('is shown by doctor and a metric, and is forgotten after 30 days in which the broker has run', async () => {
    await start()
    await leaveBacklog('Orders', 'billing')
    // Half a day more, so that neither span is exactly on the edge of a day.
    await outliveLog(20.5)
    assert.match(
      await doctor(),
      /warning broker \S+ keeps [\d.]+ K?i?B of topic Orders for group billing; the oldest unfinished message is 20 d old; .* expire in 9 d/
    )
    const metrics = await (await fetch(`http://${server.metricsAddress}/metrics`)).text()
    assert.match(metrics, /^rocketmq_consumer_held_bytes\{.*consumer_group="billing".*topic="Orders".*\} [1-9]/m)

    await stop()
    clock.advance(400 * DAY_MS)
    await start()
    await outliveLog(8)
    assert.deepEqual((await bodiesOf(admin, 'Orders')).slice(1), TEXTS)
    clock.advance(3 * DAY_MS)
    await untilExpired('Orders')
  })

  it('is never forgotten if it was declared, and holds nothing once it is deleted', async () => {
    await start()
    await admin.apply({ topics: { Orders: { queues: 1 } }, groups: { billing: { topics: ['Orders'] } } })
    await sendTexts(producer, 'Orders', TEXTS)
    await outliveLog(100)
    assert.deepEqual(await bodiesOf(admin, 'Orders'), TEXTS)
    await admin.groups.delete('billing')
    await untilExpired('Orders')
  })

  it('keeps a job that it has popped and not acknowledged', async () => {
    await start()
    await createTopic(admin, 'Jobs')
    await sendTexts(producer, 'Jobs', ['job'])
    await takeJobs()
    await outliveLog()
    await outliveLog()
    assert.deepEqual(await takeJobs(), ['job'])
  })

  it('keeps the messages of its lite topics', async () => {
    await start()
    await admin.apply({
      topics: { Tenants: { attributes: { 'message.type': 'LITE' } } },
      groups: { workers: { liteParent: 'Tenants', liteMode: 'wildcard' } }
    })
    for (const body of TEXTS) await producer.send({ topic: 'Tenants', liteTopic: 'acme', body })
    await outliveLog()
    const got: string[] = []
    await using worker = new LiteTopicConsumer({
      namesrvAddr: server.nameServerAddress,
      consumerGroup: 'workers',
      topic: 'Tenants'
    })
    worker.eachMessage(({ body }) => void got.push(body.toString()))
    await worker.start()
    await untilLater('all arrive', () => got.length === TEXTS.length)
    assert.deepEqual(got, TEXTS)
  })
})

describe('a group that runs', () => {
  it('gives up a topic 30 days after it has last subscribed to it', async () => {
    await start()
    await leaveBacklog('Former', 'billing')
    await createTopic(admin, 'Orders')
    await using _ = await TestConsumer.start(server, { topic: 'Orders', consumerGroup: 'billing' })
    await outliveLog(20)
    assert.deepEqual((await bodiesOf(admin, 'Former')).slice(1), TEXTS)
    clock.advance(11 * DAY_MS)
    await untilExpired('Former')
  })

  it('holds nothing that it has finished if it keeps its offsets in a store of its own', async () => {
    await start()
    await admin.apply({ topics: { Orders: { queues: 1 } }, groups: { billing: { topics: ['Orders'] } } })
    await using member = await TestConsumer.start(server, {
      topic: 'Orders',
      consumerGroup: 'billing',
      persistConsumerOffsetInterval: 50,
      offsetStore: { readOffset: () => undefined, persist() {} }
    })
    await sendTexts(producer, 'Orders', TEXTS)
    await member.untilReceived(TEXTS.length)
    await outliveLog()
    await untilExpired('Orders')
  })

  it('keeps its dead letters until they are replayed', async () => {
    await start()
    await admin.apply({ topics: { Orders: { queues: 1 } }, groups: { billing: { topics: ['Orders'] } } })
    await sendTexts(producer, 'Orders', ['poison'])
    {
      const options = { topic: 'Orders', consumerGroup: 'billing', maxReconsumeTimes: 0 }
      await using _ = await TestConsumer.start(server, { ...options, listener: () => 'RECONSUME_LATER' })
      await until('it is a dead letter', async () => (await admin.messages.countDeadLetters('billing')) === 1)
    }
    await outliveLog(60)
    assert.match(await doctor(), /of topic %DLQ%billing for group billing.*\n.*replay or discard them/)
    assert.equal(await admin.messages.replay('billing'), 1)
    await untilExpired('%DLQ%billing')
  })
})

describe('a limit that the operator has set', () => {
  it('lets unfinished messages expire: the retention of a topic', async () => {
    await start()
    await leaveBacklog('Orders', 'billing')
    await admin.topics.update('Orders', { retentionMs: 5 * DAY_MS })
    await outliveLog(6)
    await untilExpired('Orders')
  })

  it('lets unfinished messages expire: fileReservedTime, even with the value that is listed without it', async () => {
    await start()
    await leaveBacklog('Orders', 'billing')
    await outliveLog()
    assert.equal((await admin.brokers.config(server.brokerAddress))['fileReservedTime'], '72')
    await admin.brokers.updateConfig(server.brokerAddress, { fileReservedTime: '72' })
    await untilExpired('Orders')

    await admin.brokers.updateConfig(server.brokerAddress, { fileReservedTime: '' })
    await leaveBacklog('Refunds', 'billing')
    await outliveLog()
    assert.deepEqual(await receiveAll('Refunds', 'billing'), TEXTS)
  })

  it('bounds the archive too: commitLogMaxBytes', async () => {
    await start({ commitLogMaxBytes: 4 * SMALL_FILES.mappedFileSizeCommitLog })
    await admin.apply({ topics: { Filler: { queues: 1 } }, groups: { billing: { topics: ['Filler'] } } })
    for (let round = 0; round < 6; round++) await outliveLog()
    const archivedBytes = async () => (await admin.topics.storage('Filler')).brokers[0]!.archivedBytes
    await untilLater('it shrinks', async () => (await archivedBytes()) < 4 * SMALL_FILES.mappedFileSizeCommitLog)
    assert.ok((await archivedBytes()) > SMALL_FILES.mappedFileSizeCommitLog)
  })
})

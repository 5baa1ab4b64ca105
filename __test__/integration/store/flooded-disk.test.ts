/** A topic that fills the disk loses its own messages, and other teams keep those that they have not read. */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { Admin, type Producer, type Server, VirtualClock, startServer } from '../../../ts/index.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { DAY_MS, SMALL_FILES, bodiesOf, createTopic, filesIn, fillLogFile } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

/** No disk has so much free, so all but the last log file are deleted from a minute after the start on. */
const FULL_DISK = { diskMinFreeBytes: 2 ** 52 }
const TEXTS = numbered('order-', 10)

let directory: TemporaryDirectory
let clock: VirtualClock
let events: string[]
let server: Server
let admin: Admin
let producer: Producer

async function start(config: object): Promise<void> {
  server = await startServer({
    clock,
    dataDir: directory.path,
    config: { ...SMALL_FILES, cleanResourceInterval: 200, deleteCommitLogFilesInterval: 1, ...config },
    onEvent: line => events.push(line)
  })
  admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  producer = await startProducer(server)
}

async function stop(): Promise<void> {
  for (const each of [producer, admin, server]) await each.shutdown()
}

/** Waits while the broker's clock runs. */
function untilLater<T>(what: string, condition: () => T | Promise<T>): ReturnType<typeof until<T>> {
  return until(what, () => (clock.advance(500), condition()), { timeoutMs: 20_000, everyMs: 20 })
}

/** Resolves once the flood has pushed all earlier messages out of the log, and that is reported. */
async function flood(): Promise<void> {
  await createTopic(admin, 'Filler')
  for (let file = 0; file < 8; file++) await fillLogFile(producer)
  clock.advance(61_000)
  await untilLater('the flood loses messages', () => removedFrom('Filler') >= 10)
  assert.notEqual(Number(filesIn(directory.path, 'commitlog')[0]), 0)
}

function removedFrom(topic: string): number {
  const pattern = new RegExp(`removed (\\d+) message\\(s\\) of topic ${topic} before the end of its retention`)
  return events.reduce((sum, line) => sum + Number(pattern.exec(line)?.[1] ?? 0), 0)
}

/** Creates a topic with some texts, and for each group an offset. */
async function fillTopic(topic: string, texts: string[], offsets: Record<string, number> = {}): Promise<void> {
  await createTopic(admin, topic)
  await sendTexts(producer, topic, texts)
  const { queue } = (await admin.topics.stats(topic)).queues[0]!
  for (const [group, offset] of Object.entries(offsets)) {
    await admin.groups.create(`${group}-of-${topic}`)
    await admin.offsets.set(`${group}-of-${topic}`, queue, offset)
  }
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

describe('a flooded disk', () => {
  it('keeps the messages of a topic without a group through a restart, until they would have expired', async () => {
    await start(FULL_DISK)
    await fillTopic('Orders', TEXTS)
    await flood()
    assert.match(
      events.find(line => line.includes('topic Filler'))!,
      /the disk is full; free space/
    )
    await untilLater('one log file is left', () => removedFrom('Filler') >= 36)

    await stop()
    await start(FULL_DISK)
    {
      await using consumer = await TestConsumer.start(server, { topic: 'Orders' })
      await consumer.untilReceived(TEXTS.length)
      assert.deepEqual(consumer.bodies, TEXTS)
    }
    clock.advance(3 * DAY_MS)
    await untilLater('they expire', () => filesIn(directory.path, 'archive').length === 0)
    assert.equal(removedFrom('Orders'), 0)
  })

  it('keeps a topic for its slowest group or a broadcasting one, and reports one that all have read', async () => {
    await start(FULL_DISK)
    const texts = TEXTS.slice(0, 3)
    await fillTopic('Lagging', texts, { fast: 3, slow: 2 })
    await fillTopic('Broadcast', texts, { fast: 3 })
    await fillTopic('Finished', texts, { fast: 3, slow: 3 })
    await using _ = await TestConsumer.start(server, {
      topic: 'Broadcast',
      messageModel: 'BROADCASTING',
      localOffsetStoreDir: directory.path
    })
    await flood()
    assert.deepEqual([await bodiesOf(admin, 'Lagging'), await bodiesOf(admin, 'Broadcast')], [texts, texts])
    assert.deepEqual(['Lagging', 'Broadcast', 'Finished'].map(removedFrom), [0, 0, 3])
  })

  it('does the same under commitLogMaxBytes, and reports only unread messages there', async () => {
    await start({ commitLogMaxBytes: 4 * SMALL_FILES.mappedFileSizeCommitLog })
    await fillTopic('Orders', TEXTS)
    await fillTopic('Finished', TEXTS, { fast: 10 })
    await flood()
    assert.match(
      events.find(line => line.includes('topic Filler'))!,
      /unread .* commitLogMaxBytes; raise that/
    )
    assert.deepEqual([await bodiesOf(admin, 'Orders'), await bodiesOf(admin, 'Finished')], [TEXTS, []])
    assert.deepEqual(['Orders', 'Finished'].map(removedFrom), [0, 0])
  })
})

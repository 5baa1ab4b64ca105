/** What waits for a topic counts for its size, and what has expired does not. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { Admin, type Producer, type Server, TransactionProducer, VirtualClock, startServer } from '../../../ts/index.js'
import { startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { usageOf } from '../../support/servers/quotas.js'
import { DAY_MS, createTopic } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

const topic = 'Reminders'
const REFUSED = { quota: 'maxBytes' }
/** The size of a body. Its record is less than a tenth larger. */
const UNIT = 10_000

let directory: TemporaryDirectory
let clock: VirtualClock
let server: Server
let admin: Admin
let producer: Producer

async function start(): Promise<void> {
  server = await startServer({ clock, dataDir: directory.path, metricsPort: 0, config: { recallMessageEnable: true } })
  admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  producer = await startProducer(server, { compressMsgBodyOverHowmuch: 2 * UNIT })
}

async function stop(): Promise<void> {
  for (const each of [producer, admin, server]) await each.shutdown()
}

function send(wait: { delayMs?: number; delayTimeLevel?: number } = {}) {
  return producer.send({ topic, body: randomBytes(UNIT), ...wait })
}

/** Resolves when the metrics show so many messages. */
async function untilCounted(expected: { live: number; waiting: number }): Promise<void> {
  await until(`the ledger has ${JSON.stringify(expected)}`, async () => {
    const page = await (await fetch(`http://${server.metricsAddress}/metrics`)).text()
    const countOf = (state: string) => {
      const sample = new RegExp(`^rocketmq_topic_bytes\\{.*state="${state}".*\\} (\\d+)$`, 'm').exec(page)
      return Math.floor(Number(sample?.[1]) / UNIT)
    }
    assert.deepEqual({ live: countOf('live'), waiting: countOf('waiting') }, expected)
    return true
  })
}

beforeEach(async () => {
  directory = new TemporaryDirectory()
  clock = new VirtualClock()
  await start()
  await createTopic(admin, topic)
})
afterEach(async () => {
  await stop()
  directory[Symbol.dispose]()
})

describe('a topic with a size quota', () => {
  it('counts timers and delay levels from before the quota and a restart, and delivers them although it is full', async () => {
    await send({ delayMs: 5 * DAY_MS })
    await send({ delayTimeLevel: 18 })
    await admin.topics.update(topic, { retentionMs: 30 * DAY_MS })
    await admin.quotas.set({ topic }, { maxBytes: 3 * UNIT })
    await send({ delayMs: 60_000 })
    await untilCounted({ live: 0, waiting: 3 })
    await assert.rejects(send(), { ...REFUSED, message: /stored and waiting bytes .* recall delayed messages/ })

    await stop()
    await start()
    await untilCounted({ live: 0, waiting: 3 })
    const { brokers } = await admin.topics.storage(topic)
    assert.equal(brokers[0]!.waitingBytes, (await usageOf(admin, topic, 'maxBytes')).used)
    // The first timer is stored again after two days.
    clock.advance(3 * DAY_MS)
    await untilCounted({ live: 2, waiting: 1 })
    clock.advance(3 * DAY_MS)
    await untilCounted({ live: 3, waiting: 0 })
  })

  it('stops counting what is recalled, purged or deleted', async () => {
    await admin.quotas.set({ topic }, { maxBytes: 10 * UNIT })
    const { recallHandle } = await send({ delayMs: DAY_MS })
    await send({ delayMs: DAY_MS })
    await send({ delayTimeLevel: 18 })
    await producer.recallMessage(topic, recallHandle!)
    await untilCounted({ live: 0, waiting: 2 })
    await stop()
    await start()
    await untilCounted({ live: 0, waiting: 2 })

    await admin.topics.purge(topic, { before: clock.now.getTime() + 1_000, includeWaiting: true })
    assert.equal((await usageOf(admin, topic, 'maxBytes')).used, 0)
    await send({ delayMs: DAY_MS })
    await untilCounted({ live: 0, waiting: 1 })
    await admin.topics.delete(topic)
    await createTopic(admin, topic)
    await untilCounted({ live: 0, waiting: 0 })
  })

  it('counts a transaction while it is open', async () => {
    await admin.quotas.set({ topic }, { maxBytes: 10 * UNIT })
    await using transactions = new TransactionProducer({
      namesrvAddr: server.nameServerAddress,
      producerGroup: 'shop',
      transactionListener: { checkLocalTransaction: () => 'UNKNOWN' }
    })
    await transactions.start()
    for (const outcome of ['UNKNOWN', 'ROLLBACK_MESSAGE', 'COMMIT_MESSAGE'] as const)
      await transactions.sendMessageInTransaction({ topic, body: randomBytes(UNIT) }, () => outcome)
    await untilCounted({ live: 1, waiting: 1 })
  })

  it('drops no stored message for waiting ones, and refuses only delayed sends', async () => {
    await admin.quotas.set({ topic }, { maxBytes: 11 * UNIT, whenFull: 'dropOldest' })
    for (let sent = 0; sent < 8; sent++) await send()
    for (let sent = 0; sent < 5; sent++) await send({ delayMs: DAY_MS })
    await untilCounted({ live: 8, waiting: 5 })
    for (let sent = 0; sent < 6; sent++) await send({ delayMs: DAY_MS })
    await untilCounted({ live: 8, waiting: 11 })
    await assert.rejects(send({ delayMs: DAY_MS }), REFUSED)
    await assert.rejects(send({ delayTimeLevel: 18 }), REFUSED)
    for (let sent = 0; sent < 4; sent++) await send()
    await untilCounted({ live: 10, waiting: 11 })
  })

  it('accepts sends again when the retention of its messages has ended, and still serves those', async () => {
    await admin.quotas.set({ topic }, { maxBytes: UNIT })
    await send()
    await untilCounted({ live: 1, waiting: 0 })
    await assert.rejects(send(), REFUSED)
    clock.advance(3 * DAY_MS)
    await untilCounted({ live: 0, waiting: 0 })
    await send()
    assert.equal((await admin.topics.storage(topic)).messages, 2)
  })
})

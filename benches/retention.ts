/**
 * How fast a consumer reads the backlog of a small topic from the commit log, and then from the archive.
 *
 * Before each read the files are dropped from the page cache with GNU `dd`, so it needs a TMPDIR on a disk.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { TemporaryDirectory } from '../__test__/support/owned.js'
import { until } from '../__test__/support/until.js'
import { Admin, Producer, PushConsumer, type Server, VirtualClock, startServer } from '../ts/index.js'
import { dropFromCache } from './page-cache.js'
import { roundsOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Scenario } from './runner/scenario.js'
import { tablesByFigure } from './runner/tables.js'

const [KIB, MIB] = [2 ** 10, 2 ** 20]

function start(dataDir: string, config: object = {}, clock?: VirtualClock): Promise<Server> {
  return startServer({ dataDir, clock, config: { mappedFileSizeCommitLog: 64 * MIB, ...config } })
}

async function fill(dataDir: string, messages: number, otherKibibytes: number): Promise<void> {
  await using server = await start(dataDir)
  const namesrvAddr = server.nameServerAddress
  await using admin = new Admin({ namesrvAddr })
  await using producer = new Producer({
    namesrvAddr,
    producerGroup: 'load',
    sendMsgTimeout: 30_000,
    compressMsgBodyOverHowmuch: 4 * MIB
  })
  await Promise.all([admin.start(), producer.start()])
  await admin.topics.create('Small', { readQueueNums: 4, writeQueueNums: 4, retentionMs: 90 * 86_400_000 })
  const [small, other] = [Buffer.alloc(KIB, 's'), Buffer.alloc(otherKibibytes * KIB, 'o')]
  let sent = 0
  const sendOn = async (): Promise<void> => {
    while (sent++ < messages) {
      await producer.send({ topic: 'Small', body: small })
      await producer.send({ topic: 'Other', body: other })
    }
  }
  await Promise.all(Array.from({ length: 32 }, sendOn))
  // So that no message of the small topic is in the last file, which stays.
  for (let mebibytes = 0; mebibytes < 64; mebibytes++) await producer.send({ topic: 'Other', body: Buffer.alloc(MIB) })
}

async function archive(run: Run, dataDir: string): Promise<void> {
  const clock = new VirtualClock()
  await using server = await start(dataDir, { commitLogMaxBytes: 1, deleteCommitLogFilesInterval: 0 }, clock)
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress, onError: () => undefined })
  await admin.start()
  const last = Number((await admin.brokers.runtime(server.brokerAddress))['commitLogMaxOffset']) - 64 * MIB
  clock.advance('60s')
  const began = performance.now()
  const isDone = (): boolean => (
    clock.advance(10),
    Number(readdirSync(join(dataDir, 'commitlog')).toSorted()[0]) > last
  )
  await until('the log is deleted', isDone, { timeoutMs: 3_600_000, everyMs: 10 })
  run.note(
    `Copied and deleted ${Math.round(last / MIB)} MiB of log in ${((performance.now() - began) / 1000).toFixed(1)} s`
  )
}

/** From the first message to the last, with a new group. */
async function readOnce(dataDir: string, consumerGroup: string, messages: number): Promise<number> {
  // Before the start, because mapped pages stay in the cache.
  dropFromCache(dataDir)
  await using server = await start(dataDir)
  await using consumer = new PushConsumer({
    namesrvAddr: server.nameServerAddress,
    consumerGroup,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    consumeMessageBatchMaxSize: 32
  })
  let [count, firstAt, lastAt] = [0, 0, 0]
  consumer.subscribe('Small')
  consumer.registerMessageListener(batch => {
    lastAt = performance.now()
    firstAt ||= lastAt
    count += batch.length
  })
  await consumer.start()
  await until('all are read', () => count >= messages, { timeoutMs: 3_600_000 })
  assert.equal(count, messages)
  return Math.round(messages / ((lastAt - firstAt) / 1000))
}

async function compare(run: Run): Promise<void> {
  using directory = new TemporaryDirectory()
  const messages = run.options.count('messages')
  let groups = 0
  const measure = async (dataDir: string) => ({
    'Messages a second': await readOnce(dataDir, `reader-${++groups}`, messages)
  })
  const readFrom = (title: string) =>
    run.measure({
      systems: [{ title, start: () => directory.path }],
      measurements: [{ name: 'cold backlog', measure }]
    })
  await fill(directory.path, messages, run.options.count('other'))
  await readFrom('log')
  await archive(run, directory.path)
  await readFrom('archive')
}

export const retention: Scenario = {
  summary: "A small topic's backlog from a cold log and from the archive",
  options: {
    rounds: roundsOption(),
    messages: { help: 'of the small topic', default: 100_000, quick: 5_000 },
    other: { help: 'KiB of another topic after each', default: 16 }
  },
  run: compare,
  report: tablesByFigure
}

/**
 * How fast a consumer reads the backlog of a small topic from the commit log, and then from the archive.
 *
 * `node build/benches/retention.js [messages: 100000] [KiB of another topic after each: 16]`; needs their product in TMPDIR. Before
 * each read the files are dropped from the page cache with GNU `dd`, so it needs Linux, and a TMPDIR on a disk.
 */
import './optimized-addon.js'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { TemporaryDirectory } from '../__test__/interop/helpers/owned.js'
import { until } from '../__test__/interop/helpers/until.js'
import { Admin, Producer, PushConsumer, type Server, VirtualClock, startServer } from '../ts/index.js'

const [messages = 100_000, otherKibibytes = 16] = process.argv.slice(2).map(Number)
const [KIB, MIB] = [2 ** 10, 2 ** 20]
const ROUNDS = 3

function start(dataDir: string, config: object = {}, clock?: VirtualClock): Promise<Server> {
  return startServer({ dataDir, clock, config: { mappedFileSizeCommitLog: 64 * MIB, ...config } })
}

async function fill(dataDir: string): Promise<void> {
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

async function archive(dataDir: string): Promise<void> {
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
  console.log(
    `copied and deleted ${Math.round(last / MIB)} MiB of log in ${((performance.now() - began) / 1000).toFixed(1)} s`
  )
}

function dropFromCache(dataDir: string): void {
  for (const entry of readdirSync(dataDir, { recursive: true, withFileTypes: true }).filter(each => each.isFile())) {
    const file = join(entry.parentPath, entry.name)
    execFileSync('dd', [`of=${file}`, 'oflag=nocache', 'conv=notrunc,fdatasync', 'count=0', 'status=none'])
  }
}

/** From the first message to the last, with a new group. */
async function readOnce(dataDir: string, consumerGroup: string): Promise<number> {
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

async function medianRate(dataDir: string, from: string): Promise<number> {
  const rates = []
  for (let round = 0; round < ROUNDS; round++) rates.push(await readOnce(dataDir, `${from}-${round}`))
  console.log(`from the ${from}: ${rates.join(', ')} messages/s`)
  return rates.toSorted((a, b) => a - b)[ROUNDS >> 1]!
}

async function main(): Promise<void> {
  using directory = new TemporaryDirectory()
  await fill(directory.path)
  const ofLog = await medianRate(directory.path, 'log')
  await archive(directory.path)
  const ofArchive = await medianRate(directory.path, 'archive')
  console.log(`the archive is read at ${(ofArchive / ofLog).toFixed(2)} times the rate of the log`)
}

void main()

/**
 * Sends per second with one synchronous copy, ours beside Apache's, and how fast a new slave copies a log.
 */
import assert from 'node:assert/strict'
import { createReadStream, createWriteStream, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { type Kind, ReplicaGroup, TOPIC, logEnd } from '../__test__/interop/helpers/replicas.js'
import { TemporaryDirectory } from '../__test__/support/owned.js'
import { until } from '../__test__/support/until.js'
import { Producer } from '../ts/index.js'
import { roundsOption, secondsOption, warmupOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Figures, Scenario } from './runner/scenario.js'
import { tablesByFigure } from './runner/tables.js'

const [MIB, GIB] = [2 ** 20, 2 ** 30]
const FILES = { mappedFileSizeCommitLog: GIB, maxHashSlotNum: 5_000_000, maxIndexNum: 20_000_000 }
const SLAVE = { ...FILES, brokerRole: 'SLAVE', brokerId: 1 }
/** Instead of the flags of tests, which turn off the optimising compiler. */
const JVM = ['-Xms2g', '-Xmx2g']

/** Keeps 64 sends in flight until `isDone`, and returns how many were acknowledged. */
async function load(group: ReplicaGroup, bytes: number, isDone: (count: number) => boolean): Promise<number> {
  await using producer = new Producer({
    namesrvAddr: group.nameServer.address,
    producerGroup: 'load',
    sendMsgTimeout: 30_000,
    compressMsgBodyOverHowmuch: MIB
  })
  await producer.start()
  const body = Buffer.alloc(bytes, 'x')
  await until('the master has a route', () => producer.send({ topic: TOPIC, body }))
  let count = 0
  const sendOn = async (): Promise<void> => {
    for (; !isDone(count); count++) assert.equal((await producer.send({ topic: TOPIC, body })).sendStatus, 'SEND_OK')
  }
  await Promise.all(Array.from({ length: 64 }, sendOn))
  return count
}

async function measureSends(run: Run, kind: Kind): Promise<Figures> {
  await using group = await ReplicaGroup.withFixedRoles()
  const master = await group.start(kind, 'a', { ...FILES, brokerRole: 'SYNC_MASTER', inSyncReplicas: 2 }, JVM)
  await group.start(kind, 'b', SLAVE, JVM)
  await group.untilLeads(master, 1)
  const rate = async (seconds: number): Promise<number> => {
    const end = performance.now() + seconds * 1000
    return (await load(group, 128, () => performance.now() >= end)) / seconds
  }
  const seconds = run.options.number('seconds')
  await (kind === 'ours' ? rate(seconds / 3) : run.warmUp("Apache's brokers", rate))
  return { 'Sends a second': await rate(seconds) }
}

async function compareCopies(run: Run): Promise<void> {
  const gibibytes = run.options.number('copy')
  await using group = await ReplicaGroup.withFixedRoles()
  const master = await group.start('ours', 'a', { ...FILES, brokerRole: 'ASYNC_MASTER' })
  await load(group, 16_384, count => count * 16_384 >= gibibytes * GIB)
  const end = await logEnd(master)
  const timed = async (what: string, copy: () => Promise<void>): Promise<void> => {
    const start = performance.now()
    await copy()
    run.note(`${what}: ${Math.round(end / MIB / ((performance.now() - start) / 1000))} MiB/s`)
  }
  {
    using target = new TemporaryDirectory()
    const source = join(master.storeDirectory, 'commitlog')
    await timed('plain file copy', async () => {
      for (const name of readdirSync(source).filter(file => Number(file) < end)) {
        await pipeline(
          createReadStream(join(source, name), { end: end - Number(name) - 1, highWaterMark: 4 * MIB }),
          createWriteStream(join(target.path, name))
        )
      }
    })
  }
  await timed('new slave, with the start of its process', async () => {
    const slave = await group.start('ours', 'b', SLAVE)
    await until('the slave has the log', async () => (await logEnd(slave)) >= end, { timeoutMs: 600_000 })
  })
}

export const replication: Scenario = {
  summary: "One synchronous replica beside Apache's, and how fast a new slave copies a log",
  options: {
    rounds: roundsOption(1),
    seconds: secondsOption(10),
    warmup: warmupOption(60),
    copy: { help: 'GiB of the log; it needs twice that on disk', default: 2, quick: 0.05 }
  },
  async run(run) {
    await run.measure<Kind>({
      systems: [
        { title: 'ours', start: () => 'ours' },
        { title: "Apache's brokers", start: () => 'apache' }
      ],
      measurements: [{ name: '64 in flight', measure: kind => measureSends(run, kind) }]
    })
    await compareCopies(run)
  },
  report: tablesByFigure
}

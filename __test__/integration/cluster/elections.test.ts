import assert from 'node:assert/strict'
import { closeSync, cpSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, describe, it } from 'node:test'
import { Admin, type ClusterNode, startCluster } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Orders'
const FILE_BYTES = 1 << 20

async function setUp(t: TestContext) {
  const config = { mappedFileSizeCommitLog: FILE_BYTES, mappedFileSizeConsumeQueue: 20_000 }
  const cluster = await startCluster({ config })
  const admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  const producer = await startProducer(cluster, { sendMsgTimeout: 60_000 })
  t.after(async () => {
    await Promise.all([admin.shutdown(), producer.shutdown()])
    await cluster.shutdown()
  })
  await admin.start()
  await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
  /** Returns the message's offset, which is the number of messages before it. */
  const send = async (): Promise<number> => Number((await producer.send({ topic, body: 'x' })).queueOffset)

  /** Returns a function that makes the stopped node's disk look as if nothing had been flushed since now. */
  const markFlushed = async (node: ClusterNode): Promise<() => void> => {
    const file = (name: string): string => join(node.dataDir, name)
    const checkpoint = readFileSync(file('checkpoint'))
    const end = Number((await admin.brokers.runtime(node.brokerAddress))['commitLogMaxOffset'])
    return () => {
      const log = openSync(file(join('commitlog', '0'.repeat(20))), 'r+')
      writeSync(log, Buffer.alloc(FILE_BYTES - end), 0, FILE_BYTES - end, end)
      closeSync(log)
      writeFileSync(file('checkpoint'), checkpoint)
      writeFileSync(file('abort'), '')
    }
  }
  return { cluster, admin, send, markFlushed }
}

function copy(from: string, to: string): void {
  for (const name of ['commitlog', 'consumequeue', 'checkpoint', 'intactRuns.json']) {
    rmSync(join(to, name), { recursive: true, force: true })
    cpSync(join(from, name), join(to, name), { recursive: true })
  }
}

describe('elections', () => {
  it('a shortened log and a backup wait for the longest log, which then wins', async t => {
    const { cluster, admin, send, markFlushed } = await setUp(t)
    const longest = await cluster.master()
    const [shortened, restored] = cluster.nodes.filter(node => node !== longest) as [ClusterNode, ClusterNode]
    await send()
    await restored.stop()
    copy(restored.dataDir, `${restored.dataDir}-backup`)
    await restored.restart()
    await cluster.ready()
    const loseTail = await markFlushed(shortened)
    await send()

    // Isolated first, so that all stay in the in-sync set.
    for (const node of cluster.nodes) node.isolate()
    await Promise.all(cluster.nodes.map(node => node.stop()))
    for (const node of cluster.nodes) node.reconnect()
    loseTail()
    copy(`${restored.dataDir}-backup`, restored.dataDir)
    writeFileSync(join(longest.dataDir, 'abort'), '')
    await Promise.all([shortened.restart(), restored.restart()])
    const areDistrusted = async (): Promise<boolean> =>
      (await admin.replicas.get('broker-a')).replicas.filter(({ alive, inSync }) => alive && !inSync).length === 2
    await until('both are back, and out of the set', areDistrusted)
    await longest.restart()
    assert.equal(await cluster.master(), longest)
    assert.equal(await send(), 2)
  })
})

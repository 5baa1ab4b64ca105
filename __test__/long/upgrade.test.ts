/** A rolling upgrade under load. PREVIOUS_RELEASE is the directory of a built checkout of the last release. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { handOverWhenInSync } from '../support/servers/masters.js'
import type { NodeProcess } from '../support/servers/node-process.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'
import { Load, NODE_SETTINGS, TOPIC } from './failover/load.js'
import { judge } from './failover/oracle.js'

allowInFile(OUTAGE)

const previous = process.env['PREVIOUS_RELEASE']
const skip = process.platform === 'win32' || (previous === undefined && 'PREVIOUS_RELEASE is not set')
const WAIT = { timeoutMs: 30_000 }
/** Each of the load's senders may lose one send to a node that stops. */
const MAX_FAILED_SENDS = 9

for (const keepsData of [true, false]) {
  test(`nothing is lost when nodes are ${keepsData ? 'upgraded' : 'replaced'} one at a time`, { skip }, async () => {
    const directory = mkdtempSync(join(tmpdir(), 'rocketmq-upgrade-'))
    console.log(`data and logs in ${directory}`)
    await using site = await Site.plan({ directory, baseSettings: NODE_SETTINGS })
    const { admin, network, nodes } = site
    await using load = new Load(network.nameServerAddress)
    const untilInSync = (expected = nodes): Promise<NodeProcess> =>
      until(
        `${expected.length} nodes are in sync`,
        async () => {
          const { master, replicas } = await admin.replicas.get('broker-a', { signal: AbortSignal.timeout(1_000) })
          const inSync = replicas.filter(replica => replica.inSync)
          const isWhole = expected.every(node => inSync.some(({ address, alive }) => alive && address === node.address))
          return isWhole && inSync.length === expected.length && expected.find(node => node.address === master?.address)
        },
        WAIT
      )
    const settle = async (expected = nodes): Promise<NodeProcess> => {
      const target = load.placed.length + 50
      await until('sends are acknowledged', () => load.placed.length >= target, WAIT)
      return untilInSync(expected)
    }
    const handOver = async (to: NodeProcess): Promise<void> => {
      await handOverWhenInSync(admin, 'broker-a', to.address)
      assert.equal(await settle(), to)
    }

    site.spawn(join(previous!, 'dist/cli/main.js'))
    await untilInSync()
    await until('the topic is created', () => admin.topics.create(TOPIC).then(() => true), WAIT)
    await load.start()
    await settle()
    load.takeLongestGapMs()
    for (const node of nodes) {
      const others = nodes.filter(other => other !== node)
      if ((await settle()) === node) await handOver(others[0]!)
      await node.stopRunning('SIGTERM')
      await settle(others)
      if (!keepsData) rmSync(node.plan.dataDir, { recursive: true })
      node.spawn()
      await settle()
      // Each release is the master of the other.
      await handOver(node)
      console.log(`node ${node.index}: longest pause ${load.takeLongestGapMs()} ms`)
    }

    const ids = await until('every store has a cluster id', () =>
      nodes.map(({ plan }) => readFileSync(join(plan.dataDir, 'clusterIdentity'), 'utf8'))
    )
    assert.equal(new Set(ids).size, 1)
    const master = await settle()
    await master.stopRunning('SIGKILL')
    await settle(nodes.filter(node => node !== master))
    master.spawn()
    await settle()

    await load.stopSending()
    // The oracle says what is missing, and why.
    await until('all is delivered', () => load.undelivered().length === 0, WAIT).catch(() => undefined)
    await untilInSync()
    await Promise.all(nodes.map(node => node.stopRunning('SIGKILL')))
    console.log(
      `${load.promised.size} acknowledged, ${load.failures.length} failed; kill -9: longest pause ${load.takeLongestGapMs()} ms`
    )
    judge(
      load,
      network.nodes.map(({ dataDir }) => dataDir)
    )
    assert.ok(load.failures.length <= MAX_FAILED_SENDS, load.failures.join('\n'))
    rmSync(directory, { recursive: true })
  })
}

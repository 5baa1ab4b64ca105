/** Apache's Java client on its default settings, while the master of a cluster changes. It refreshes its routes every 30 s. */
import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { Admin, startCluster } from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { until } from '../support/until.js'
import { JavaClient, type SteadyReport } from './helpers/java-client.js'

allowInFile(OUTAGE)

const topic = 'Orders'

/** What happens until so many more sends are acknowledged. */
async function during(report: () => Promise<SteadyReport>, count: number, t?: TestContext): Promise<SteadyReport> {
  const all = { acknowledged: 0, failures: new Array<string>(), longestPauseMs: 0 }
  for (let more = -Infinity; more < count;) {
    const { acknowledged, longestPauseMs } = await until('a send is acknowledged', async () => {
      const part = await report()
      all.failures.push(...part.failures)
      return part.acknowledged > 0 && part
    })
    all.acknowledged += acknowledged
    all.longestPauseMs = Math.max(all.longestPauseMs, longestPauseMs)
    // The first report has the sends from before the call.
    more = Math.max(0, more + acknowledged)
  }
  t?.diagnostic(`${all.failures.length} failed, longest pause ${all.longestPauseMs} ms`)
  return all
}

describe("Apache's Java client on a cluster", { concurrency: true }, () => {
  it('fails no send during hand-overs, not even an ordered one', async t => {
    await using cluster = await startCluster()
    await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await admin.start()
    await admin.topics.create(topic)
    await using java = await JavaClient.start()
    const nameServer = cluster.nameServerAddress
    const report = await java.sendSteadily({ nameServer, topic, group: 'handed_over', ordered: true })
    await during(report, 20)
    const first = await cluster.master()
    for (const { brokerAddress } of cluster.nodes.filter(node => node !== first)) {
      await admin.replicas.handOver('broker-a', { to: brokerAddress })
      assert.deepEqual((await during(report, 20, t)).failures, [])
    }
  })

  it('leaves the name server of an isolated master at its next refresh', async t => {
    await using cluster = await startCluster()
    await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await admin.start()
    await admin.topics.create(topic)
    await using java = await JavaClient.start()
    const master = await cluster.master()
    // It stays with the name server that it has chosen, so it learns of the others later.
    const others = cluster.nodes.filter(node => node !== master).map(node => node.nameServerAddress)
    const nameServer = master.nameServerAddress
    const report = await java.sendSteadily({ nameServer, topic, group: 'isolated' })
    await during(report, 20)
    await java.sendSteadily({ nameServer: [nameServer, ...others].join(';'), topic, group: 'isolated' })
    master.isolate()
    assert.ok((await during(report, 200, t)).longestPauseMs < 45_000)
  })
})

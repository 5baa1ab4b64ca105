/** Every node of a cluster is drained and restarted under Apache's Java client and its gRPC SDK, both on their defaults. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { succeeds } from '../support/cli.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'
import { JavaClient } from './helpers/java-client.js'
import { Sdk } from './helpers/sdks.js'

allowInFile(OUTAGE)

const topic = 'Orders'
/** Several times the 3 s for which a send waits. */
const AWAY_MS = 15_000

for (const groups of [1, 3]) {
  it(`no send fails in a rolling restart of ${groups} replica group(s)`, async t => {
    await using site = await (await Site.plan({ groups })).start()
    await site.admin.apply({ topics: { [topic]: {} } })
    await using java = await JavaClient.start()
    const steady = { nameServer: site.nameServerAddress, topic }
    const reports = [
      await java.sendSteadily({ ...steady, group: 'plain' }),
      await java.sendSteadily({ ...steady, group: 'ordered', ordered: true })
    ]
    for (const report of reports) await until('Java sends', async () => (await report()).acknowledged > 0)
    await using sdk = await Sdk.start('Java')
    const producer = await sdk.producer({ endpoints: site.nodes.map(node => node.grpcAddress).join(';'), topic })
    const grpc = { isOver: false, acknowledged: 0, failures: new Array<string>() }
    const sending = (async () => {
      for (; !grpc.isOver; await pause(10))
        await producer.send({ body: 'a' }).then(
          () => grpc.acknowledged++,
          (error: unknown) => grpc.failures.push(String(error))
        )
    })()

    try {
      for (const node of site.nodes) {
        // So that each stop is that of a master.
        if (groups === 1) await site.admin.replicas.handOver('broker-a', { to: node.address })
        await succeeds(['drain', node.address])
        await node.stop()
        await pause(AWAY_MS)
        await node.start(site.asCluster)
        await site.ready()
      }
    } finally {
      grpc.isOver = true
      await sending
    }
    for (const { acknowledged, failures } of [grpc, ...(await Promise.all(reports.map(report => report())))]) {
      t.diagnostic(`${acknowledged} acknowledged`)
      assert.deepEqual(failures, [])
      assert.ok(acknowledged > 100)
    }
  })
}

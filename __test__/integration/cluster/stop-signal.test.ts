/** A node of a cluster hands over by itself when a signal stops it. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import type { Cli } from '../../support/cli.js'
import { StaleClient } from '../../support/clients/stale-client.js'
import type { NodeProcess } from '../../support/servers/node-process.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Orders'
const root = keyOf('root')
const SECURED = {
  flags: ['--auth'],
  env: {
    ROCKETMQ_ACCESS_KEY: root.accessKey,
    ROCKETMQ_SECRET_KEY: root.secretKey,
    ROCKETMQ_NAMESRV_ACCESS_KEY: 'nodes',
    ROCKETMQ_NAMESRV_SECRET_KEY: keyOf('nodes').secretKey
  },
  client: { credentials: root }
}
const FOR_CLIENTS = /^waiting for Apache's clients/m

async function masterOf(site: Site): Promise<NodeProcess> {
  const { master } = await site.admin.replicas.get('broker-a')
  return site.nodes.find(({ address }) => address === master?.address)!
}

async function terminate(node: NodeProcess): Promise<Cli> {
  const process = node.process!
  assert.equal(await process.interrupt('SIGTERM'), 0, process.stderr)
  return process
}

describe('SIGTERM', () => {
  it("hands the master over, and with --drain-timeout serves Apache's clients until they have left", async () => {
    await using site = await Site.plan(SECURED)
    await site.start()
    await site.admin.apply({ topics: { [topic]: {} } })

    const first = await masterOf(site)
    using ignored = new StaleClient(first.address, root)
    assert.equal((await ignored.send(topic, 'before')).code, 0)
    const { stdout } = await terminate(first)
    assert.match(stdout, /^handed over broker-a$/m)
    assert.doesNotMatch(stdout, FOR_CLIENTS)

    await first.start([...site.asCluster, '--drain-timeout', '60s'])
    await site.ready()
    await site.admin.replicas.handOver('broker-a', { to: first.address })
    using client = new StaleClient(first.address, root)
    await until('it takes sends', async () => (await client.send(topic, 'before')).code === 0)
    const stopped = terminate(first)
    do assert.equal((await client.send(topic, 'meanwhile')).code, 0)
    while (!FOR_CLIENTS.test(first.process!.stdout))
    assert.equal((await client.send(topic, 'forwarded')).code, 0)
    assert.notEqual(await masterOf(site), first)
    client.socket.destroy()
    assert.match((await stopped).stdout, /^handed over broker-a$/m)
  })

  it('ends at a second signal, and does not wait when all nodes stop', async () => {
    await using site = await Site.plan({ flags: ['--drain-timeout', '60s'] })
    await site.start()
    await site.admin.apply({ topics: { [topic]: {} } })
    const first = await masterOf(site)
    using client = new StaleClient(first.address)
    await client.send(topic, 'a')
    const waiting = first.process!
    void waiting.interrupt('SIGTERM')
    await waiting.untilPrinted(FOR_CLIENTS)
    // Signals that come close together count as one.
    await until('it has ended', () => {
      void waiting.interrupt('SIGINT')
      return !waiting.isRunning
    })
    assert.doesNotMatch(waiting.stdout, /everything is on disk/)

    await first.start(site.asCluster)
    await site.ready()
    using other = new StaleClient((await masterOf(site)).address)
    await other.send(topic, 'b')
    const startMs = performance.now()
    await Promise.all(site.nodes.map(terminate))
    assert.ok(performance.now() - startMs < 20_000, 'no node has waited for the client')
  })
})

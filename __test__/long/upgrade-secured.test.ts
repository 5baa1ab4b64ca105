/** A rolling upgrade of a cluster with users. PREVIOUS_RELEASE is the directory of a built checkout. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../support/background-errors.js'
import { startProducer } from '../support/clients/clients.js'
import { keyOf } from '../support/servers/secured-setup.js'
import { SECURED, accepts, superUser } from '../support/servers/secured-site.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const previous = process.env['PREVIOUS_RELEASE']
const skip = process.platform === 'win32' || (previous === undefined && 'PREVIOUS_RELEASE is not set')

test('a secured cluster is upgraded node by node, and no node gets in without --auth', { skip }, async () => {
  await using site = await Site.plan({ ...SECURED, flags: [], groups: 2, client: { credentials: keyOf('nodes') } })
  const { admin, nodes } = site
  const secured = [...site.asCluster, '--auth']
  await Promise.all(nodes.map(node => node.start(secured, join(previous!, 'dist/cli/main.js'))))
  await site.ready()
  await site.createTopic('Events')
  await admin.access.createUser('boss', superUser('boss'))
  await admin.access.deleteUser('root')
  const client = { credentials: keyOf('boss'), sendMsgTimeout: 30_000 }
  await using producer = await startProducer(site, client)

  let sent = 0
  for (const node of nodes) {
    await admin.replicas.drain(node.address)
    await node.stop()
    if (node === nodes[1]) rmSync(node.dataDir, { recursive: true })
    const open = node.spawn(site.asCluster)
    await until('it is kept out', () => open.stderr.includes('--auth'))
    await node.stop('SIGKILL')

    await node.start(secured)
    await site.ready()
    for (let count = 0; count < 16; count++) await producer.send({ topic: 'Events', body: String(sent++) })
    // Changes reach both releases, under a master of either.
    await admin.access.createUser('passing', superUser('passing'))
    for (const { address } of nodes) assert.ok(await accepts(site, address, 'passing'), address)
    await admin.replicas.handOver('broker-a', { to: node.address })
    await site.ready()
    assert.deepEqual((await admin.access.deleteUser('passing')).outdatedBrokers, [])
    for (const { address } of nodes) assert.ok(!(await accepts(site, address, 'passing')), address)
  }

  for (const { address } of nodes)
    await until('it knows', async () => (await admin.brokers.runtime(address))['clusterChecks'] === 'users,permissions')
  for (const { address } of nodes) assert.ok(!(await accepts(site, address, 'root')), 'the deleted administrator')
  const bodies = new Set<string>()
  for await (const message of admin.messages.read('Events')) bodies.add(message.body.toString())
  assert.equal(bodies.size, sent)
})

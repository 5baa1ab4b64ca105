/** Users, quotas and settings are stored once for a cluster, and every node follows them. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { it } from 'node:test'
import { Admin, startCluster } from '../../../ts/index.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { fillFirstSet, fillSecondSet, settleDifferences } from '../../support/checks/differing-sets.js'
import { succeeds } from '../../support/cli.js'
import { SECURED, accepts, env, superUser } from '../../support/servers/secured-site.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const retentionAt = async (admin: Admin, address: string): Promise<string> => {
  const { fileReservedTime } = await admin.brokers.config(address)
  return `${fileReservedTime} ${(await admin.brokers.configSources(address))?.['fileReservedTime'] ?? 'default'}`
}

it('an additional node set has the state from its start, and gets what it has missed before it lets a client in', async () => {
  await using first = await (await Site.plan(SECURED)).start()
  const { admin } = first
  for (const name of ['shop', 'leaked']) await admin.access.createUser(name, superUser(name))
  await admin.access.updateUser('leaked', { userStatus: 'disable' })
  await admin.quotas.set({ topic: 'Orders' }, { sendMessagesPerSecond: 100 })
  await admin.apply({ settings: { fileReservedTime: 720 } })

  await using second = await Site.plan(SECURED)
  await second.join(first, 'set2')
  for (const { address } of second.nodes) {
    assert.deepEqual([await accepts(first, address, 'shop'), await accepts(first, address, 'leaked')], [true, false])
    assert.equal(await retentionAt(admin, address), '720 cluster')
  }
  assert.deepEqual((await admin.quotas.list())[0]?.brokers, ['broker-a', 'set2'])

  // An application that declares its topic needs no permission on the cluster.
  await admin.apply({
    users: { app: { password: 'of the app', policies: [{ resource: 'Topic:App', actions: ['All'] }] } }
  })
  const credentials = { accessKey: 'app', secretKey: 'of the app' }
  await using app = new Admin({ namesrvAddr: first.nameServerAddress, credentials })
  await app.start()
  assert.equal((await app.apply({ topics: { App: { brokers: ['broker-a'] } } })).length, 1)

  // Apache's tools send a change to any master.
  await admin.access.createUser('late', superUser('late'), { brokers: ['set2'] })
  assert.ok(await accepts(first, first.nodes[0]!.address, 'late'))
  await succeeds(
    ['config', '--replicas', '-b', 'set2', '--set', 'brokerPermission=4', '-n', first.nameServerAddress],
    env
  )
  const permissions = ['broker-a', 'set2'].map(async name => (await admin.brokers.config(name))['brokerPermission'])
  assert.deepEqual(await Promise.all(permissions), ['6', '4'])

  const policies = [{ resource: 'Cluster:*', actions: ['Update'] }]
  await admin.apply({ users: { app: { policies } } })
  await app.cluster.updateSettings({ transactionCheckMax: '9' })
  assert.equal((await admin.brokers.config('set2'))['transactionCheckMax'], '9')

  await second.stop('SIGKILL')
  const { outdatedBrokers } = await admin.access.deleteUser('shop')
  const addresses = second.nodes.map(({ address }) => address)
  assert.deepEqual(outdatedBrokers.map(({ address }) => address).toSorted(), addresses.toSorted())
  const [returning] = second.nodes
  await returning!.start(second.asSetOf(first, 'set2'))
  await until(
    'it refuses the user, although its set has no master',
    async () => !(await accepts(first, addresses[0]!, 'shop'))
  )

  // Without the first set, a node serves by what it last knew, and an empty one lets nobody in.
  await first.stop('SIGKILL')
  const [, cutOff, empty] = second.nodes
  rmSync(empty!.dataDir, { recursive: true })
  await Promise.all([cutOff!, empty!].map(node => node.start(second.asSetOf(first, 'set2'))))
  assert.ok(await accepts(first, cutOff!.address, 'late'))
  await assert.rejects(admin.access.users({ brokers: [empty!.address] }), /does not have the cluster's users/)
})

it('a set that comes with its own users and quotas keeps them until one version is chosen', async () => {
  await using first = await (await Site.plan(SECURED)).start()
  await fillFirstSet(first.admin, {})
  await using second = await Site.plan(SECURED)
  const [single] = second.nodes
  await single!.start(['--broker-name', 'set2'])
  await fillSecondSet(second.admin, {})
  await second.admin.messages.publish({ topic: 'Orders', body: 'makes it the first master' })
  await single!.stop()
  await second.join(first, 'set2')
  await settleDifferences(first, second)
})

it('a setting of the cluster reaches replaced nodes, further groups and standbys, and the last value that was set counts', async () => {
  await using site = await (await Site.plan({ groups: 2 })).start()
  await using other = await Site.plan({ groups: 2 })
  const { admin } = site
  const [standby, archive] = other.nodes
  await Promise.all([standby!, archive!].map(node => node.start(site.asStandby)))
  await site.ready([standby!, archive!])
  await admin.brokers.updateConfig(archive!.address, { fileReservedTime: '2160' })

  const declaration = { settings: { fileReservedTime: 720, deleteWhen: '4' } }
  assert.equal((await admin.apply(declaration)).length, 2)
  assert.deepEqual(await admin.apply(declaration), [])
  assert.deepEqual((await admin.describe()).settings, { deleteWhen: '4', fileReservedTime: '720' })
  await assert.rejects(admin.apply({ settings: { fileReservedTime: 24 } }), /needs allowDeletions/)
  await assert.rejects(admin.apply({ settings: { listenPort: 1 } }, { dryRun: true }), /cannot change while/)
  assert.equal(await retentionAt(admin, 'broker-b'), '720 cluster')
  assert.equal(await retentionAt(admin, standby!.address), '720 cluster')
  assert.equal(await retentionAt(admin, archive!.address), '2160 broker')

  await admin.cluster.updateSettings({ transactionCheckMax: '9' }, { broker: 'broker-a' })
  assert.equal((await admin.brokers.config(standby!.address))['transactionCheckMax'], '2147483647')

  const [replaced, own] = site.nodes
  await replaced!.stop()
  rmSync(replaced!.dataDir, { recursive: true })
  await replaced!.start(site.asCluster)
  await site.ready()
  assert.equal(await retentionAt(admin, replaced!.address), '720 cluster')

  await admin.brokers.updateConfig(own!.address, { fileReservedTime: '96' })
  assert.equal(await retentionAt(admin, own!.address), '96 broker')
  await admin.cluster.updateSettings({ fileReservedTime: '720' })
  assert.equal(await retentionAt(admin, own!.address), '720 cluster')
  await admin.brokers.updateConfig('broker-b', { fileReservedTime: '1' })
  assert.deepEqual(
    (await admin.apply(declaration)).map(({ settings }) => settings),
    [[{ name: 'value', from: '1', to: '720' }]]
  )
  for (const fileReservedTime of ['2160', '720']) await admin.cluster.updateSettings({ fileReservedTime })
  assert.equal(await retentionAt(admin, archive!.address), '2160 broker')
  await admin.cluster.updateSettings({ fileReservedTime: null })
  assert.equal(await retentionAt(admin, own!.address), '72 default')
})

it('the nodes that are down count as outdated, also while the controllers have no leader', async () => {
  await using cluster = await startCluster()
  await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
  await admin.start()
  const master = await cluster.master()
  const majority = cluster.nodes.filter(node => node !== master)
  for (const node of majority) await node.stop()
  const outdatedBrokers = await admin.access.outdatedBrokers()
  assert.deepEqual(
    outdatedBrokers.map(({ address }) => address).toSorted(),
    majority.map(({ brokerAddress }) => brokerAddress).toSorted()
  )
})

it('a restored cluster has its settings, and a new node without users stays out', async () => {
  await using first = await (await Site.plan(SECURED)).start()
  await first.admin.apply({ topics: { Orders: {} }, settings: { fileReservedTime: 720 } })
  await first.admin.messages.publish({ topic: 'Orders', body: 'private' })
  await succeeds(['backup', first.path('backup'), '-n', first.nameServerAddress], env)

  await using open = await Site.plan({ env })
  const standby = open.nodes[0]!.spawn(first.asStandby)
  await until('it is refused', () => standby.stderr.includes('start it with --auth'))
  assert.equal((await first.admin.brokers.runtime(open.nodes[0]!.address))['commitLogMaxOffset'], '0')
  await Promise.all([open.stop('SIGKILL'), first.stop('SIGKILL')])

  await using restored = await Site.plan(SECURED)
  await succeeds(['restore', first.path('backup'), '--data', restored.nodes[0]!.dataDir], env)
  await restored.start()
  for (const { address } of restored.nodes) assert.equal(await retentionAt(restored.admin, address), '720 cluster')
})

/** Replica groups that are added to a cluster, or that were away while it changed. */
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { Admin, type Server, type ServerOptions } from '../../../ts/index.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { handOverWhenInSync } from '../../support/servers/masters.js'
import { GROUPS, brokersWith, messageCount, onAll } from '../../support/servers/replica-groups.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const PATIENT = { timeoutMs: 30_000 }
const ONE_QUEUE = { readQueueNums: 1, writeQueueNums: 1 }

/** Three nodes, each of which can be restarted with another number of groups. */
async function nodes(t: TestContext, replicaGroups: number, options: ServerOptions = {}) {
  const directory = new TemporaryDirectory()
  const network = await Network.open(3, directory.path, 3)
  const servers: Server[] = []
  const admin = new Admin({ namesrvAddr: network.nameServerAddress, credentials: options.auth?.admin })
  t.after(async () => {
    await Promise.all([admin, ...servers].map(each => each.shutdown()))
    network.close()
    directory[Symbol.dispose]()
  })
  const start = async (index: number, groups: number): Promise<void> => {
    await servers[index]?.shutdown()
    servers[index] = await network.startNode({ ...network.nodes[index], ...options, replicaGroups: groups })
  }
  const ready = async (index: number): Promise<void> => {
    const check = async (): Promise<boolean> => {
      const { reason } = await admin.replicas.readiness(servers[index]!.brokerAddress)
      return reason === undefined || assert.fail(reason)
    }
    await until(`node ${index} is ready`, check, PATIENT)
  }
  await Promise.all([admin.start(), ...[0, 1, 2].map(index => start(index, replicaGroups))])
  await ready(0)
  return { network, servers, admin, start, ready }
}

/** A new master registers with the name servers a moment after its election. */
async function untilRouted(admin: Admin): Promise<void> {
  await until('all name servers have the elected masters', async () => {
    const groups = (await admin.replicas.list()).filter(({ master }) => master?.alive)
    const views = [...(await admin.nameServers.brokers()).values()]
    return groups.every(({ master }) =>
      views.every(view => 'length' in view && view.some(({ brokerAddrs }) => brokerAddrs.get(0) === master!.address))
    )
  })
}

test('a rolling restart adds groups, which get the topics, consumer groups and users', async t => {
  const root = { accessKey: 'admin', secretKey: 'of the administrator' }
  const secured = { auth: { admin: root }, nameServerCredentials: { accessKey: 'nodes', secretKey: 'shared' } }
  const { network, servers, admin, start, ready } = await nodes(t, 1, { ...secured, metricsPort: 0 })
  await admin.topics.create('Orders', ONE_QUEUE)
  await admin.groups.create('billing', { retryMaxTimes: 3 })
  await admin.access.createUser('shop', { password: 'first' })
  await admin.access.allow('User:shop', [{ resource: 'Topic:Orders', actions: ['Pub'], decision: 'Allow' }])
  const sendToEach = async (secretKey: string): Promise<string[]> => {
    const credentials = { accessKey: 'shop', secretKey }
    await using producer = await startProducer(network, { credentials, retryTimesWhenSendFailed: 0 })
    const queues = await producer.fetchPublishMessageQueues('Orders')
    const results = await Promise.allSettled(
      queues.map(queue => producer.send({ topic: 'Orders', body: 'order' }, queue))
    )
    return results.map(result => (result.status === 'fulfilled' ? 'sent' : String(result.reason)))
  }
  assert.deepEqual(await sendToEach('first'), ['sent'])

  for (const index of servers.keys()) {
    await start(index, 3)
    await ready(index)
  }
  await onAll('the group', async broker => (await admin.groups.config('billing', broker))?.retryMaxTimes === 3)
  await until(
    'each group accepts the user',
    async () => (await sendToEach('first')).join() === 'sent,sent,sent',
    PATIENT
  )
  await until('the masters are spread', async () => (await admin.replicas.balance()).length === 0, PATIENT)
  await untilRouted(admin)

  // One master after the other, as mqadmin does.
  for (const broker of GROUPS.toReversed())
    await admin.access.createUser('other', { password: 'x' }, { brokers: [broker] })
  await assert.rejects(admin.access.createUser('other', { password: 'y' }), /already exists/)
  await admin.access.updateUser('shop', { password: 'second' }, { brokers: ['broker-c'] })
  assert.deepEqual(await sendToEach('second'), ['sent', 'sent', 'sent'])
  await admin.access.revoke('User:shop', { resource: 'Topic:Orders' })
  for (const outcome of await sendToEach('second')) assert.match(outcome, /no permission/)
  await assert.rejects(admin.access.revoke('User:shop', { resource: 'Topic:Typo' }), /has no policy/)

  await admin.access.allow('User:other', [{ resource: 'Cluster:DefaultCluster', actions: ['All'], decision: 'Allow' }])
  await using other = new Admin({
    namesrvAddr: network.nameServerAddress,
    credentials: { accessKey: 'other', secretKey: 'x' }
  })
  await other.start()
  const superUser = { password: 'z', userType: 'Super' } as const
  await assert.rejects(other.access.createUser('boss', superUser, { brokers: ['broker-b'] }), /only a super user/)

  const metrics = await (await fetch(`http://${servers[1]!.metricsAddress}/metrics`)).text()
  assert.equal(metrics.match(/^# TYPE rocketmq_accepts_sends /gm)?.length, 1)
  const accepting = [...metrics.matchAll(/^rocketmq_accepts_sends.*node_id="(.*?)".* (\d)$/gm)]
  assert.deepEqual(
    accepting.map(([, name, value]) => `${name} ${value}`),
    ['broker-a 0', 'broker-b 1', 'broker-c 0']
  )
  await assert.rejects(start(2, 2), /group-c has a replica .*--replica-groups 3/)
})

test('a group without a master catches up with creations and deletions, and delays none', async t => {
  const { network, servers, admin, start, ready } = await nodes(t, 3)
  await until('the masters are spread', async () => (await admin.replicas.balance()).length === 0, PATIENT)
  await ready(0)
  await untilRouted(admin)
  for (const topic of ['Deleted', 'Recreated', 'Kept']) {
    await admin.topics.create(topic, ONE_QUEUE)
    await using producer = await startProducer(network)
    await sendTexts(producer, topic, numbered('old', 3))
    assert.equal(await messageCount(admin, topic, 'broker-c'), 1)
  }
  const moveThirdGroup = async (from: string, to: string, groups: number): Promise<void> => {
    for (const index of [0, 1]) {
      await servers[index]!.shutdown()
      renameSync(join(servers[index]!.dataDir, from), join(servers[index]!.dataDir, to))
    }
    await Promise.all([0, 1].map(index => start(index, groups)))
  }
  // The only replica of broker-c that runs has left the in-sync set, and cannot be elected.
  await servers[2]!.shutdown()
  const isLeftOut = async (): Promise<boolean> =>
    (await admin.replicas.get('broker-c')).replicas.filter(({ eligible }) => eligible).length === 2 &&
    (await admin.replicas.get('broker-c')).replicas.every(({ eligible, alive }) => eligible === alive)
  await until('node 2 is out of sync', isLeftOut, PATIENT)
  await moveThirdGroup('group-c', 'away', 2)
  await start(2, 3)
  await handOverWhenInSync(admin, 'broker-a', servers[2]!.brokerAddress)
  await ready(0)
  await untilRouted(admin)
  await assert.rejects(admin.topics.stats('Kept'), /broker-c has no master/)

  await admin.topics.delete('Deleted')
  await admin.topics.delete('Recreated')
  await until('its route is gone', async () => (await brokersWith(admin, 'Recreated')).length === 0)
  await admin.topics.create('Recreated', { readQueueNums: 2, writeQueueNums: 2 })
  await admin.topics.create('Created')
  await admin.groups.create('billing', { retryMaxTimes: 3 })

  await moveThirdGroup('away', 'group-c', 3)
  await ready(0)
  await onAll('the new topic', async broker => (await admin.topics.config('Recreated', broker)).writeQueueNums === 2)
  await onAll('the group', async broker => (await admin.groups.config('billing', broker))?.retryMaxTimes === 3)
  await until('Created is on all groups', async () => (await brokersWith(admin, 'Created')).length === 3)
  await until('Deleted is on none', async () => (await brokersWith(admin, 'Deleted')).length === 0)
  await until(
    'only the deleted messages are gone',
    async () => `${await messageCount(admin, 'Recreated')} ${await messageCount(admin, 'Kept')}` === '0 3'
  )
})

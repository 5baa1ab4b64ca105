/** Retention and purges in a cluster: on slaves, after a failover, and on replicas that lack the archive. */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, type Cluster, type ClusterNode, startCluster } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { numbered, startProducer } from '../../support/clients/clients.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { makeMaster } from '../../support/servers/masters.js'
import {
  DAY_MS,
  SHORT_LOG,
  bodiesOf,
  createTopic,
  filesIn,
  fillLogFile,
  sendNamed
} from '../../support/servers/retention.js'
import { until } from '../../support/until.js'
import { flipBit } from '../helpers/damage.js'

const onError = (): void => undefined
const hasDeletedLog = ({ dataDir }: ClusterNode): boolean => Number(filesIn(dataDir, 'commitlog')[0]) > 0

async function startAdmin(cluster: Cluster): Promise<Admin> {
  const admin = new Admin({ namesrvAddr: cluster.nameServerAddress, mqClientApiTimeout: 30_000, onError })
  await admin.start()
  return admin
}

/** `Admin` asks only masters for this. */
async function minOffset(address: string, topic: string): Promise<number> {
  const port = Number(address.split(':')[1])
  return Number((await rawCommand(port, RequestCode.GET_MIN_OFFSET, { topic, queueId: '0' })).extFields!['offset'])
}

// It runs alone, because its changes have to be confirmed in time.
describe('retention in several replica groups', () => {
  it('expires and purges on every replica of every group, also on one that was down, and a failover keeps that', async () => {
    await using cluster = await startCluster({ replicaGroups: 2 })
    await using admin = await startAdmin(cluster)
    await using producer = await startProducer(cluster, { onError, sendMsgTimeout: 60_000 })
    for (const topic of ['Short', 'Purged']) {
      await createTopic(admin, topic)
      await until('both groups have it', async () => (await admin.topics.stats(topic)).queues.length === 2)
      await sendNamed(producer, topic, numbered('m', 4))
    }
    await cluster.nodes[2]!.stop()
    await cluster.ready()
    await admin.topics.update('Short', { retentionMs: 1_000 })
    assert.equal((await admin.topics.purge('Purged', { before: Date.now() + 1 })).messages, 4)
    await until('the messages have expired', async () => (await admin.topics.storage('Short')).messages === 0)
    await admin.topics.update('Short', { retentionMs: null })
    await cluster.nodes[2]!.restart()
    await cluster.ready()
    for (const address of cluster.nodes.flatMap(node => node.brokerAddresses)) {
      assert.equal(await minOffset(address, 'Purged'), 2, address)
      await until(`${address} has none`, async () => (await minOffset(address, 'Short')) === 2)
    }
    await cluster.nodes[0]!.stop()
    await cluster.ready()
    assert.deepEqual([await bodiesOf(admin, 'Short'), await bodiesOf(admin, 'Purged')], [[], []])
  })
})

describe('retention in a cluster', { concurrency: true }, () => {
  it('gives the archive to a replica that retention has passed, and to an empty one', async () => {
    await using cluster = await startCluster({ config: SHORT_LOG })
    await using admin = await startAdmin(cluster)
    await using producer = await startProducer(cluster, { onError, sendMsgTimeout: 60_000 })
    await createTopic(admin, 'Audit', 90 * DAY_MS)
    const first = await cluster.master()
    const [passed, emptied] = cluster.nodes.filter(node => node !== first) as [ClusterNode, ClusterNode]
    await sendNamed(producer, 'Audit', ['a'])
    await passed.stop()
    await cluster.ready()
    for (const name of ['b', 'c']) {
      await fillLogFile(producer)
      await sendNamed(producer, 'Audit', [name])
    }
    await fillLogFile(producer)
    const objects = (): string[] => filesIn(first.dataDir, 'archive').filter(name => name.endsWith('.manifest'))
    await until('retention has run', () => objects().length === 3, { timeoutMs: 120_000, everyMs: 500 })

    const readAt = async (node: ClusterNode): Promise<string[]> => {
      await makeMaster(cluster, admin, node)
      return bodiesOf(admin, 'Audit')
    }
    await passed.restart()
    assert.deepEqual(await readAt(passed), ['a', 'b', 'c'])
    await emptied.stop()
    rmSync(emptied.dataDir, { recursive: true })
    await emptied.restart()
    assert.deepEqual(await readAt(emptied), ['a', 'b', 'c'])
    assert.equal((await admin.messages.findByKey('Audit', 'b')).length, 1)
    flipBit(join(emptied.dataDir, 'archive'), 'name\u0001b')
    const read = await until('a damaged file is repaired', () => bodiesOf(admin, 'Audit'))
    assert.deepEqual(read, ['a', 'b', 'c'])
    assert.equal((await sendNamed(producer, 'Audit', ['d']))[0]!.queueOffset.toNumber(), 3)
  })

  for (const role of ['slave', 'master']) {
    it(`keeps the log of a ${role} that is cut off while a retention is raised`, async () => {
      // The silent link is still open when the first file is due.
      await using cluster = await startCluster({ config: { ...SHORT_LOG, haHousekeepingInterval: 90_000 } })
      await using producer = await startProducer(cluster, { onError, sendMsgTimeout: 60_000 })
      await sendNamed(producer, 'Audit', ['a'])
      await fillLogFile(producer)
      const master = await cluster.master()
      const away = cluster.nodes.find(node => (node === master) === (role === 'master'))!
      away.isolate()
      await fillLogFile(producer)
      await cluster.ready()
      await using admin = await startAdmin(cluster)
      await until('it is raised', () => admin.topics.update('Audit', { retentionMs: DAY_MS }).then(() => true))
      // This one deletes its first file later than the isolated node would.
      const later = cluster.nodes.find(node => node !== away && node !== master)!
      await later.restart()
      await until('retention has run', () => hasDeletedLog(later), { timeoutMs: 120_000, everyMs: 500 })
      assert.equal(hasDeletedLog(away), false)
      away.reconnect()
      await cluster.ready()
      await until('it deletes again', () => hasDeletedLog(away))
      await makeMaster(cluster, admin, away)
      assert.deepEqual(await bodiesOf(admin, 'Audit'), ['a'])
    })
  }

  it('lets a replica that lacks the archive join only if sends need it, and lead only once it has it', async () => {
    const events: string[] = []
    await using cluster = await startCluster({ config: SHORT_LOG, onEvent: line => events.push(line) })
    await using admin = await startAdmin(cluster)
    await using producer = await startProducer(cluster, { onError, sendMsgTimeout: 60_000 })
    await createTopic(admin, 'Audit', DAY_MS)
    await sendNamed(producer, 'Audit', ['a'])
    await fillLogFile(producer)
    await until('retention has run', () => cluster.nodes.every(hasDeletedLog), { timeoutMs: 120_000, everyMs: 500 })
    const master = await cluster.master()
    const replica = cluster.nodes.find(node => node !== master)!
    const isInSync = async (): Promise<boolean> => {
      const { replicas } = await admin.replicas.get(cluster.brokerNames[0]!)
      return replicas.find(({ address }) => address === replica.brokerAddress)!.inSync
    }
    await replica.stop()
    await until('it has left the in-sync set', async () => !(await isInSync()))
    await admin.topics.update('Audit', { retentionMs: 90 * DAY_MS })
    // As if it had applied the former retention. A folder in the way holds the copy up, as a large archive would.
    const obstacle = join(replica.dataDir, 'archive', `${'0'.repeat(20)}.manifest.tmp`)
    rmSync(join(replica.dataDir, 'archive'), { recursive: true })
    mkdirSync(obstacle, { recursive: true })
    await replica.restart()
    await until('the copy is reported as stalled', () => events.some(line => line.includes('archive replication')))
    assert.equal(await isInSync(), false)
    await sendNamed(producer, 'Audit', ['b'])

    await master.stop()
    await cluster.ready()
    await sendNamed(producer, 'Audit', ['c'])
    const second = await cluster.master()
    assert.notEqual(second, replica)
    // Now only the replica without an archive has every message.
    await second.stop()
    events.length = 0
    await master.restart()
    await until('it is elected, and asks the others', () => events.some(line => line.includes('archive replication')))
    assert.ok(!events.some(line => line.includes('is the master in epoch')), events.join('\n'))
    rmSync(obstacle, { recursive: true })
    assert.equal(await cluster.master(), replica)
    assert.deepEqual(await bodiesOf(admin, 'Audit'), ['a', 'b', 'c'])
  })
})

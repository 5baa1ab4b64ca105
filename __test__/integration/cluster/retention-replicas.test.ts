/**
 * Retention and purges on slaves and after a failover. The simulation's scenarios have replicas that lack the archive.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { startCluster } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { numbered, startAdmin, startProducer } from '../../support/clients/clients.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { bodiesOf, createTopic, sendNamed } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

/** `Admin` asks only masters for this. */
async function minOffset(address: string, topic: string): Promise<number> {
  const port = Number(address.split(':')[1])
  return Number((await rawCommand(port, RequestCode.GET_MIN_OFFSET, { topic, queueId: '0' })).extFields!['offset'])
}

describe('retention in several replica groups', () => {
  it('expires and purges on every replica of every group, also on one that was down, and a failover keeps that', async () => {
    await using cluster = await startCluster({ replicaGroups: 2 })
    await using admin = await startAdmin(cluster, { mqClientApiTimeout: 30_000 })
    await using producer = await startProducer(cluster, { sendMsgTimeout: 60_000 })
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

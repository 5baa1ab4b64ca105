/** How the nodes of a cluster with replica groups start from a backup. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Admin, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { type Cli, cli, spawnCli, succeeds } from '../../support/cli.js'
import { numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { TemporaryDirectory } from '../../support/owned.js'
import type { NodeProcess } from '../../support/servers/node-process.js'
import { Site } from '../../support/servers/site.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Orders'
const saved = numbered('m', 20)
/** The broker.conf of the original. */
const settings = { fileReservedTime: 48 }
/** By broker: `transactionCheckMax`, `popPollingSize` and `fileReservedTime`. */
const OWN_SETTINGS = { 'broker-a': ['7', '11', '48'], 'broker-b': ['2147483647', '22', '200'] }

async function settingsAt(admin: Admin, address: string): Promise<(string | undefined)[]> {
  const config = await admin.brokers.config(address)
  return [config['transactionCheckMax'], config['popPollingSize'], config['fileReservedTime']]
}

async function send(cluster: { readonly nameServerAddress: string }, bodies: readonly string[]): Promise<void> {
  await using producer = await startProducer(cluster, { sendMsgTimeout: 20_000 })
  await sendTexts(producer, topic, bodies)
}

describe('a backup of two replica groups', () => {
  const directory = new TemporaryDirectory()
  const backup = join(directory.path, 'backup')

  before(async () => {
    await using site = await (await Site.plan({ groups: 2, settings })).start()
    await site.admin.apply({ topics: { [topic]: { queues: 2 } } })
    await send(site, saved)
    const set = (broker: string, ...values: string[]) =>
      succeeds([
        'config',
        '-n',
        site.nameServerAddress,
        '-b',
        broker,
        '--replicas',
        ...values.map(each => `--set=${each}`)
      ])
    await set('broker-a', 'transactionCheckMax=7', 'popPollingSize=11')
    await set('broker-b', 'popPollingSize=22', 'fileReservedTime=200')
    await succeeds(['backup', backup, '-n', site.nameServerAddress])
  })
  after(() => directory[Symbol.dispose]())

  it('starts without peers, gives each group its own settings, and can become a cluster afterwards', async () => {
    await using site = await Site.plan({ groups: 2, settings })
    const { dataDir } = site.nodes[1]!
    await succeeds(['restore', backup, '--data', dataDir])
    const later = numbered('n', 8)
    {
      await using server = await startServer({ dataDir, config: settings })
      await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
      await admin.start()
      assert.deepEqual(await bodiesIn(admin, topic), saved)
      const found = server.brokers.map(async ({ brokerName, address }) => [
        brokerName,
        await settingsAt(admin, address)
      ])
      assert.deepEqual(Object.fromEntries(await Promise.all(found)), OWN_SETTINGS)
      await send(server, later)
    }
    await site.start()
    assert.deepEqual(await bodiesIn(site.admin, topic), [...saved, ...later])
    await site.stop('SIGTERM')
    await assert.rejects(startServer({ dataDir }), /has a replica of a group that would not run/)
  })

  it('with --if-new makes a new cluster, and leaves data and a cluster that exists alone', async () => {
    await using site = await Site.plan({ groups: 2, settings })
    const [first, second, third] = [site.nodes[0]!, site.nodes[1]!, site.nodes[2]!]
    const restore = ({ dataDir, nameServer }: Pick<NodeProcess, 'dataDir' | 'nameServer'>, from = backup) => [
      'restore',
      from,
      '--data',
      dataDir,
      '--if-new',
      ...site.asCluster,
      '--node',
      nameServer
    ]
    await cli(...restore({ dataDir: first.dataDir, nameServer: 'other:9876' })).failsWith(
      /--node must be one of --peers/
    )

    await using restoring = spawnCli(restore(first))
    await using settling = spawnCli(restore(second))
    await until('both wait for the third node', () =>
      [restoring, settling].every(({ stderr }) => stderr.includes(`${third.nameServer} may have`))
    )
    assert.ok(!existsSync(first.dataDir) && !existsSync(second.dataDir))
    const startAfter = async (node: NodeProcess, command: Cli): Promise<void> => {
      assert.equal(await command.exited(), 0, command.stderr)
      assert.ok(!existsSync(join(node.dataDir, 'commitlog')))
      await node.start(site.asCluster)
    }
    const startingFirst = restoring.exited().then(() => first.start(site.asCluster))
    await Promise.all([startAfter(second, settling), startAfter(third, cli(...restore(third))), startingFirst])
    assert.equal(await restoring.exited(), 0, restoring.stderr)
    await site.ready()
    assert.deepEqual(await bodiesIn(site.admin, topic), saved)
    for (const { brokerName, replicas } of await site.admin.replicas.list()) {
      const found = await Promise.all(replicas.map(({ address }) => settingsAt(site.admin, address)))
      assert.deepEqual(found, Array(3).fill(OWN_SETTINGS[brokerName as keyof typeof OWN_SETTINGS]))
    }

    const gone = site.path('no-backup')
    await site.stop('SIGTERM')
    assert.match((await succeeds(restore(first, gone))).stdout, /has data/)
    // The only node that has kept its directory has no majority.
    for (const { dataDir } of [first, second]) rmSync(dataDir, { recursive: true })
    await using replaced = spawnCli(restore(second, gone))
    await until('it waits for the stopped nodes', () => replaced.stderr.includes('may have newer data'))
    await third.start(site.asCluster)
    assert.equal(await replaced.exited(), 0, replaced.stderr)
    assert.ok(!existsSync(second.dataDir))
    assert.match((await succeeds(restore(first, gone))).stdout, /copies from its peers/)
    assert.ok(!existsSync(first.dataDir))
  })

  it('with --if-new repeats a restore that was interrupted', async () => {
    const dataDir = join(directory.path, 'interrupted')
    mkdirSync(dataDir)
    for (const name of ['restoreUnfinished', 'remains']) writeFileSync(join(dataDir, name), '')
    await succeeds(['restore', backup, '--data', dataDir, '--if-new'])
    assert.deepEqual(
      readdirSync(dataDir).filter(name => /^(?:restoreUnfinished|remains|commitlog)$/.test(name)),
      ['commitlog']
    )
  })
})

/** The route `/in-sync`, which describes one node whatever the others do. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { Admin, type Server, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { untilMastersAreSpread } from '../../support/servers/masters.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const IN_SYNC = '200 in sync\n'

async function probe({ metricsAddress }: Server): Promise<string> {
  const response = await fetch(`http://${metricsAddress}/in-sync`)
  return `${response.status} ${await response.text()}`
}

async function areInSync(servers: readonly Server[]): Promise<boolean> {
  return (await Promise.all(servers.map(probe))).every(text => text === IN_SYNC)
}

describe('/in-sync', () => {
  it('stays 200 while the master is replaced, and is 503 for a node that has not joined again', async t => {
    const directory = new TemporaryDirectory()
    const network = await Network.open(3, directory.path, 2)
    const start = (index: number): Promise<Server> =>
      network.startNode({ ...network.nodes[index], replicaGroups: 2, metricsPort: 0 })
    const servers = await Promise.all([0, 1, 2].map(start))
    t.after(async () => {
      await Promise.all(servers.map(server => server.shutdown()))
      network.close()
      directory[Symbol.dispose]()
    })
    await using admin = new Admin({ namesrvAddr: network.nameServerAddress })
    await admin.start()
    await until('all are in sync', () => areInSync(servers))
    await untilMastersAreSpread(admin)
    await until('all are in sync again', () => areInSync(servers))

    const { master } = await admin.replicas.get('broker-a')
    const index = servers.findIndex(({ brokerAddress }) => brokerAddress === master!.address)
    const others = servers.toSpliced(index, 1)
    await servers[index]!.shutdown()
    await until(
      'the others have taken over',
      async () => {
        for (const server of others) assert.equal(await probe(server), IN_SYNC)
        const groups = await admin.replicas.list()
        return groups.every(({ replicas }) => replicas.filter(({ alive, inSync }) => alive && inSync).length === 2)
      },
      { everyMs: 5, retryOn: error => !(error instanceof assert.AssertionError) }
    )

    network.cut((from, to) => from === index || to === index)
    const restarted = (servers[index] = await start(index))
    assert.match(await probe(restarted), /^503 not in sync: /)
    assert.ok(await areInSync(others))
    network.cut(() => false)
    await until('it is back', () => areInSync([restarted]))
    for (const { replicas } of await admin.replicas.list()) assert.ok(replicas.every(({ eligible }) => eligible))
    assert.ok((await admin.replicas.controllers()).every(({ state }) => state === 'leader' || state === 'follower'))
  })

  it('is 200 for a single broker, even if sends wait for a slave that is away', async () => {
    await using server = await startServer({ metricsPort: 0, config: { brokerRole: 'SYNC_MASTER' } })
    assert.equal(await probe(server), IN_SYNC)
  })
})

/** `drain`: a node gives up its masters, and says when it may stop. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { Admin, TimeoutError, startCluster, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli, succeeds } from '../../support/cli.js'
import { startProducer } from '../../support/clients/clients.js'
import { StaleClient } from '../../support/clients/stale-client.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Orders'

async function adminOf({ nameServerAddress }: { nameServerAddress: string }): Promise<Admin> {
  const admin = new Admin({ namesrvAddr: nameServerAddress })
  await admin.start()
  await admin.apply({ topics: { [topic]: {} } })
  return admin
}

describe('a drain', () => {
  it('moves the masters of a node without waiting for our clients, and they return after its restart', async () => {
    await using cluster = await startCluster({ replicaGroups: 2 })
    await using admin = await adminOf(cluster)
    await using producer = await startProducer(cluster)
    for (const body of 'abcdefghijklmnop') await producer.send({ topic, body })
    const node = await cluster.master()
    const masterOfFirst = async () => (await admin.replicas.get('broker-a')).master?.address

    const { stdout, stderr } = await succeeds(['drain', node.brokerAddress, '--timeout', '25s'])
    assert.equal(stdout, `${node.brokerAddress} may be stopped\n`)
    assert.match(stderr, /handed over broker-a\n/)
    assert.notEqual(await masterOfFirst(), node.brokerAddress)
    assert.match((await admin.replicas.readiness(node.brokerAddress)).reason!, /being drained/)
    const other = cluster.nodes.find(each => each !== node)!
    assert.match((await admin.replicas.readiness(other.brokerAddress)).reason!, /can be spared, because \S+ is drained/)

    await node.stop()
    await until('it is missed', async () =>
      (await admin.replicas.list()).every(group => group.replicas.some(({ alive }) => !alive))
    )
    const second = cli('drain', other.brokerAddress)
    assert.equal(await second.exited(), 1)
    assert.match(second.stderr, /another node is down or being drained, so sends to broker-a, broker-b fail/)
    await admin.replicas.cancelDrain(other.brokerAddress)
    await node.restart()
    await until('the master is back', async () => (await masterOfFirst()) === node.brokerAddress)
  })

  it("waits for a client of Apache's, forwards its sends meanwhile, and can be cancelled", async () => {
    await using cluster = await startCluster()
    await using admin = await adminOf(cluster)
    const { brokerAddress } = await cluster.master()
    using client = new StaleClient(brokerAddress)
    assert.equal((await client.send(topic, 'before')).code, 0)

    const seen: string[] = []
    const drained = admin.replicas.drain(brokerAddress, { onProgress: waitingFor => seen.push(waitingFor) })
    await until('only the client is left', () => seen.at(-1) === "Apache's clients to refresh their routes")
    assert.equal((await client.send(topic, 'meanwhile')).code, 0)
    await assert.rejects(admin.replicas.drain(brokerAddress, { timeoutMs: 0 }), TimeoutError)
    client.socket.destroy()
    assert.deepEqual(await drained, { handedOver: ['broker-a'], kept: [] })

    await succeeds(['drain', '--cancel', brokerAddress])
    await until('the node is ready', async () => (await admin.replicas.readiness(brokerAddress)).ready)
  })

  it('waits for a node that is needed, and runs but is behind', async t => {
    const directory = new TemporaryDirectory()
    const network = await Network.open(3, directory.path)
    const start = (index: number, logFileBytes = 1 << 20) => {
      const node = network.nodes[index]!
      const config = { ...node.config, mappedFileSizeCommitLog: logFileBytes, maxMessageSize: 1 << 18 }
      return network.startNode({
        ...node,
        config,
        dataDir: join(directory.path, `${index}-${logFileBytes}`),
        metricsPort: 0
      })
    }
    const servers = await Promise.all([0, 1, 2].map(index => start(index)))
    t.after(async () => {
      await Promise.all(servers.map(server => server.shutdown()))
      network.close()
      directory[Symbol.dispose]()
    })
    await using waiting = new Admin({ namesrvAddr: network.nameServerAddress })
    await waiting.start()
    await until('all are ready', async () => (await waiting.replicas.readiness(servers[0]!.brokerAddress)).ready)
    await using admin = await adminOf(network)
    await using producer = await startProducer(network)
    for (let sent = 0; sent < 8; sent++) await producer.send({ topic, body: randomBytes(200_000) })
    const { master } = await admin.replicas.get('broker-a')
    const [replaced, other] = [0, 1, 2].filter(index => servers[index]!.brokerAddress !== master!.address)
    await servers[replaced!]!.shutdown()
    // With another size of the log's files it never catches up.
    const behind = (servers[replaced!] = await start(replaced!, 1 << 21))
    await until('it runs', async () =>
      (await admin.replicas.get('broker-a')).replicas.some(({ alive, eligible }) => alive && !eligible)
    )

    await assert.rejects(admin.replicas.drain(servers[other!]!.brokerAddress, { timeoutMs: 0 }), {
      name: 'TimeoutError',
      message: new RegExp(`waiting for ${behind.brokerAddress} to be in sync`)
    })
    assert.equal((await fetch(`http://${behind.metricsAddress}/in-sync`)).status, 503)
  })

  it('is over at once if no replica can take over', async () => {
    await using server = await startServer({ config: { brokerName: 'alone' } })
    using client = new StaleClient(server.brokerAddress)
    await client.send(topic, 'a')
    const { stderr } = await succeeds(['drain', server.brokerAddress, '--timeout', '0s'])
    assert.match(stderr, /no replica can take over alone/)

    await using cluster = await startCluster()
    await using admin = await adminOf(cluster)
    const master = await cluster.master()
    for (const node of cluster.nodes.filter(each => each !== master)) await node.stop()
    const result = await admin.replicas.drain(master.brokerAddress, { timeoutMs: 0 })
    assert.deepEqual(result, { handedOver: [], kept: ['broker-a'] })
  })
})

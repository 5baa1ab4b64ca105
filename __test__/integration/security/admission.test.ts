/** A node with weaker security settings than its cluster neither leads nor serves. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { it } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { examineBrokers } from '../../../ts/doctor/servers.js'
import { Admin, type Server, type ServerOptions } from '../../../ts/index.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const ADMIN = { accessKey: 'admin', secretKey: 'of the administrator' }
const NODES = { accessKey: 'nodes', secretKey: 'of the nodes' }
const AUTH = { auth: { admin: ADMIN } }
const KEPT_OUT = /requires users and permissions, but this node does not.*start it with --auth/

/** Three nodes that always have their own credentials. */
async function startNodes(options: ServerOptions) {
  const directory = new TemporaryDirectory()
  const network = await Network.open(3, directory.path)
  const start = (index: number, more: ServerOptions): Promise<Server> =>
    network.startNode({ ...network.nodes[index], nameServerCredentials: NODES, ...more })
  const servers = await Promise.all([0, 1, 2].map(index => start(index, options)))
  const client = { namesrvAddr: network.nameServerAddress }
  const [operator, stranger] = [new Admin({ ...client, credentials: NODES }), new Admin(client)]
  await Promise.all([operator.start(), stranger.start()])
  const readiness = (index: number) => operator.replicas.readiness(servers[index]!.brokerAddress)
  const ready = (index: number) => until(`node ${index} is ready`, async () => (await readiness(index)).ready)
  for (const index of servers.keys()) await ready(index)
  return {
    network,
    servers,
    operator,
    stranger,
    readiness,
    ready,
    async restart(index: number, more: ServerOptions): Promise<void> {
      await servers[index]!.shutdown()
      servers[index] = await start(index, more)
    },
    async master(): Promise<number> {
      const address = await until('a master', async () => (await operator.replicas.get('broker-a')).master?.address)
      return servers.findIndex(({ brokerAddress }) => brokerAddress === address)
    },
    async diagnosis(): Promise<string> {
      const findings = await examineBrokers(operator, await operator.brokers.list())
      return findings.map(({ what }) => what).join('\n')
    },
    async assertKeptOut(index: number): Promise<void> {
      const address = servers[index]!.brokerAddress
      await until('it says why it is not ready', async () => KEPT_OUT.test((await readiness(index)).reason ?? ''))
      await assert.rejects(stranger.access.users({ brokers: [address] }), KEPT_OUT)
      await until('the controllers rank it last', async () => {
        const { replicas } = await operator.replicas.get('broker-a')
        return replicas.some(replica => replica.address === address && replica.alive && replica.impaired)
      })
      await assert.rejects(operator.replicas.handOver('broker-a', { to: address }))
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await Promise.all([operator, stranger, ...servers].map(each => each.shutdown()))
      network.close()
      directory[Symbol.dispose]()
    }
  }
}

it('a cluster is secured node by node, also under a secured master, and then keeps an open node out', async () => {
  await using cluster = await startNodes({})
  await cluster.restart(0, AUTH)
  await cluster.ready(0)
  await cluster.operator.replicas.handOver('broker-a', { to: cluster.servers[0]!.brokerAddress })
  await cluster.restart(1, {})
  await cluster.ready(1)
  await cluster.restart(1, AUTH)
  await cluster.ready(1)
  await cluster.ready(2)
  // A name server that has restarted lists a broker only once that has registered again.
  const isOpenNode = /does not require users and permissions, although other nodes/
  await until('the diagnosis names the open node', async () => isOpenNode.test(await cluster.diagnosis()))

  await cluster.servers[2]!.shutdown()
  const requiresUsers = async () => {
    const { clusterChecks } = await cluster.operator.brokers.runtime(
      cluster.servers[await cluster.master()]!.brokerAddress
    )
    return clusterChecks === 'users,permissions'
  }
  await until('the cluster counts as secured', requiresUsers)
  await cluster.restart(2, {})
  await cluster.assertKeptOut(2)
  assert.match(await cluster.diagnosis(), /has weaker security settings than its cluster/)
  await cluster.restart(2, AUTH)
  await cluster.ready(2)
})

it('a node that loses its protection does not start, and an empty one stays out', async () => {
  await using cluster = await startNodes(AUTH)
  const slave = ((await cluster.master()) + 1) % 3
  await assert.rejects(cluster.restart(slave, {}), /start it with auth \(--auth\)/)
  rmSync(cluster.network.nodes[slave]!.dataDir!, { recursive: true })
  await cluster.restart(slave, {})
  await cluster.assertKeptOut(slave)
})

it('a cluster is opened on purpose, and stays open without the option', async () => {
  await using cluster = await startNodes(AUTH)
  await cluster.operator.topics.create('Orders')
  for (const options of [{ allowUnsecured: true }, {}]) {
    for (const index of cluster.servers.keys()) {
      await cluster.restart(index, options)
      await cluster.ready(index)
    }
  }
  await cluster.stranger.messages.publish({ topic: 'Orders', body: 'by anybody' })
})

it('an administrator changes its own password, and learns of the one node that lacks it', async () => {
  await using cluster = await startNodes(AUTH)
  const down = cluster.servers[((await cluster.master()) + 1) % 3]!
  await down.shutdown()
  await using admin = new Admin({ namesrvAddr: cluster.network.nameServerAddress, credentials: ADMIN })
  await admin.start()
  const { outdatedBrokers } = await admin.access.updateUser('admin', { password: 'a new one' })
  assert.deepEqual(
    outdatedBrokers.map(({ address }) => address),
    [down.brokerAddress]
  )
})

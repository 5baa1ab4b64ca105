/**
 * Directories that are copied or restored, which a node recognizes by the creation times of real files, and name
 * servers that run without brokers. The simulation's scenarios have empty directories, and those of another cluster.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, describe, test } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { Admin, Broker, type ClusterNode, NameServer, startCluster, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { startProducer } from '../../support/clients/clients.js'
import { FAILOVER_DEFAULTS } from '../../support/servers/failover-defaults.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Orders'
const SMALL_FILES = { mappedFileSizeCommitLog: 8 << 20, maxHashSlotNum: 100, maxIndexNum: 1_000 }
/** Copies are recognized by the creation times of files. */
const skip = process.platform === 'win32'

interface Target {
  readonly nameServerAddress: string
}

async function send(target: Target, ...bodies: string[]): Promise<void> {
  await using producer = await startProducer(target, { sendMsgTimeout: 20_000 })
  for (const body of bodies) await until(`${body} is sent`, () => producer.send({ topic, body }))
}

async function untilStored(target: Target, ...expected: string[]): Promise<void> {
  await using admin = new Admin({ namesrvAddr: target.nameServerAddress })
  await admin.start()
  const read = async (): Promise<boolean> => {
    const bodies = new Set<string>()
    for await (const { body } of admin.messages.read(topic)) bodies.add(body.toString())
    assert.deepEqual([...bodies].toSorted(), expected.toSorted())
    return true
  }
  await until('exactly these messages are stored', read)
}

async function untilListedAsSlave(admin: Admin, { nameServerAddress }: Target, broker: string): Promise<void> {
  const isSlave = async (): Promise<boolean> => {
    const view = (await admin.nameServers.brokers()).get(nameServerAddress)
    const addresses = view !== undefined && 'length' in view ? view[0]!.brokerAddrs : new Map<number, string>()
    return !addresses.has(0) && [...addresses.values()].includes(broker)
  }
  await until(`${broker} has a slave id`, isSlave)
}

function scratch(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'rocketmq-identity-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

function replace(directory: string, by: string): void {
  rmSync(directory, { recursive: true, force: true })
  cpSync(by, directory, { recursive: true })
}

const controllerOf = (node: ClusterNode): string => join(node.dataDir, 'namesrv', 'controller')

class Events {
  #lines: string[] = []
  readonly onEvent = (line: string): void => void this.#lines.push(line)

  async until(pattern: RegExp): Promise<void> {
    await until(`an event matches ${pattern}`, () => this.#lines.some(line => pattern.test(line)))
  }
}

/** A cluster with the message `first`. Its small files are quick to copy. */
async function clusterWithMessage(events = new Events()): ReturnType<typeof startCluster> {
  const cluster = await startCluster({ onEvent: events.onEvent, config: SMALL_FILES })
  await send(cluster, 'first')
  return cluster
}

/** As in a power failure, nothing is elected meanwhile. */
async function stopAtOnce(nodes: readonly ClusterNode[]): Promise<void> {
  for (const node of nodes) node.isolate()
  await Promise.all(nodes.map(node => node.stop()))
  for (const node of nodes) node.reconnect()
}

describe('the identity of clusters and directories', { concurrency: 3 }, () => {
  test('a backup of one node votes only after it has heard from all, and all can be restored', { skip }, async t => {
    const [events, backups] = [new Events(), scratch(t)]
    await using cluster = await clusterWithMessage(events)
    const [restored, absent] = cluster.nodes as [ClusterNode, ClusterNode]
    await stopAtOnce(cluster.nodes)
    for (const [index, node] of cluster.nodes.entries()) replace(join(backups, `${index}`), node.dataDir)
    await Promise.all(cluster.nodes.map(node => node.restart()))
    await cluster.ready()
    await send(cluster, 'second')

    await restored.stop()
    await cluster.ready()
    absent.isolate()
    replace(restored.dataDir, join(backups, '0'))
    await restored.restart()
    await events.until(/node 0: .*its directory is a copy and may be outdated, so it needs every peer/)
    absent.reconnect()
    await cluster.ready()
    await absent.stop()
    await send(cluster, 'third')
    await untilStored(cluster, 'first', 'second', 'third')

    await stopAtOnce(cluster.nodes)
    for (const [index, node] of cluster.nodes.entries()) replace(node.dataDir, join(backups, `${index}`))
    await Promise.all(cluster.nodes.map(node => node.restart()))
    await cluster.ready()
    await untilStored(cluster, 'first')
  })

  test('a leader sends its log again to a follower that was restored', { skip }, async t => {
    const backup = scratch(t)
    await using cluster = await clusterWithMessage()
    await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress })
    await admin.start()
    const leader = await admin.replicas.leader()
    const follower = cluster.nodes.find(node => node.nameServerAddress !== leader)!
    await follower.stop()
    replace(backup, controllerOf(follower))
    await follower.restart()
    await cluster.ready()
    await follower.stop()
    replace(controllerOf(follower), backup)
    await follower.restart()
    await cluster.ready()
  })

  test('a second node with a copy of a directory is refused while the first runs', { skip }, async t => {
    const [events, copy] = [new Events(), scratch(t)]
    await using cluster = await clusterWithMessage()
    const original = cluster.nodes[2]!
    await original.stop()
    replace(copy, original.dataDir)
    await original.restart()
    await cluster.ready()
    const network = await Network.open(1, copy)
    t.after(() => network.close())
    const { nameServerPort } = network.nodes[0]!
    const peers = cluster.nodes.map(node => (node === original ? network.nameServerAddress : node.nameServerAddress))
    const config = { mappedFileSizeCommitLog: 8 << 20, maxHashSlotNum: 100, maxIndexNum: 1_000 }
    await using _ = await startServer({ peers, nameServerPort, dataDir: copy, config, onEvent: events.onEvent })
    await events.until(/the controller is refused: peer 3 of 3 already runs at/)
    await events.until(
      new RegExp(`has the identity of replica \\d of broker-a, which already runs at ${original.brokerAddress}`)
    )
    await cluster.ready()
  })

  test('a name server without a quorum names a master for as long as it hears the whole in-sync set', async t => {
    const network = await Network.open(3, scratch(t))
    t.after(() => network.close())
    const servers = await Promise.all(
      network.nodes.map(({ peers, nameServerPort, dataDir }) =>
        NameServer.start({ peers, port: nameServerPort, dataDir })
      )
    )
    const addresses = network.nameServerAddress
    const config = { ...FAILOVER_DEFAULTS, brokerName: 'b', enableControllerMode: true }
    const brokers = await Promise.all(
      network.nodes.slice(1).map(({ dataDir, port }) =>
        Broker.start({
          config: {
            ...config,
            listenPort: port,
            controllerAddr: addresses,
            namesrvAddr: addresses,
            storePathRootDir: join(dataDir, 'store')
          }
        })
      )
    )
    try {
      await send(network, 'first')
      const left = { nameServerAddress: servers[0]!.address }
      await using admin = new Admin({ namesrvAddr: left.nameServerAddress })
      await admin.start()
      const { master } = await admin.replicas.get('b', { controllers: addresses.split(';') })
      await Promise.all(servers.slice(1).map(server => server.shutdown()))
      await until('the quorum is lost', async () => !(await admin.replicas.controllers())[0]!.hasQuorum)
      await send(left, 'second')
      await brokers.find(broker => broker.address !== master!.address)!.shutdown()
      await untilListedAsSlave(admin, left, master!.address)
    } finally {
      await Promise.all([...brokers, ...servers].map(server => server.shutdown()))
    }
  })
})

/** Directories that are empty, copied, restored or of another cluster. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, describe, test } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { Admin, Broker, type ClusterNode, NameServer, startCluster, startServer } from '../../../ts/index.js'
import { FAILOVER_DEFAULTS } from '../../support/servers/failover-defaults.js'
import { startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

const topic = 'Orders'
const onError = (): void => undefined
const SMALL_FILES = { mappedFileSizeCommitLog: 8 << 20, maxHashSlotNum: 100, maxIndexNum: 1_000 }
/** Copies are recognized by the creation times of files. */
const skip = process.platform === 'win32'

interface Target {
  readonly nameServerAddress: string
}

async function send(target: Target, ...bodies: string[]): Promise<void> {
  await using producer = await startProducer(target, { sendMsgTimeout: 20_000, onError })
  for (const body of bodies) await until(`${body} is sent`, () => producer.send({ topic, body }))
}

async function untilStored(target: Target, ...expected: string[]): Promise<void> {
  await using admin = new Admin({ namesrvAddr: target.nameServerAddress, onError })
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

const portOf = (address: string): number => Number(address.split(':')[1])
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
  test('nodes that start without their commit log do not erase the one that has it', async () => {
    await using cluster = await clusterWithMessage()
    await stopAtOnce(cluster.nodes)
    const [first, second, keeper] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode]
    for (const node of [first, second]) rmSync(join(node.dataDir, 'commitlog'), { recursive: true })
    await Promise.all([first.restart(), second.restart()])
    await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress, onError })
    await admin.start()
    await until('no master is elected', async () =>
      (await admin.replicas.get('broker-a')).noMasterCause?.includes('start one')
    )
    await keeper.restart()
    await untilStored(cluster, 'first')
  })

  test('a node that took messages without its peers does not start with them', async () => {
    await using cluster = await clusterWithMessage()
    const node = cluster.nodes[0]!
    await node.stop()
    const alone = await startServer({ dataDir: node.dataDir, config: SMALL_FILES })
    await send(alone, 'alone')
    await alone.shutdown()
    await assert.rejects(node.restart(), /while it ran without a controller/)
  })

  test('the controllers report a removed replica that returns', async () => {
    await using cluster = await clusterWithMessage()
    await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress, onError })
    await admin.start()
    const master = await cluster.master()
    const node = cluster.nodes.find(each => each !== master)!
    const { id } = (await admin.replicas.get('broker-a')).replicas.find(each => each.address === node.brokerAddress)!
    await node.stop()
    await until('it is removed', () => admin.replicas.remove('broker-a', id).then(() => true))
    await node.restart()
    const refusals = async (): Promise<string> =>
      (await admin.replicas.controllers()).flatMap(each => each.refusals).join()
    await until('the remedy is named', async () => /was removed.*empty directory/.test(await refusals()))
  })

  test('two empty nodes wait for the third, which an operator can recover the cluster from', async () => {
    const events = new Events()
    await using cluster = await clusterWithMessage(events)
    const [first, second, keeper] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode]
    await stopAtOnce(cluster.nodes)
    for (const node of [first, second]) rmSync(node.dataDir, { recursive: true })
    await Promise.all([first.restart(), second.restart()])
    await events.until(/node 0: .*a new cluster needs every peer/)
    await keeper.restart()
    await events.until(/node 0: .*no majority of the cluster .* has added it.*`peers recover`/)

    await keeper.stop()
    writeFileSync(join(controllerOf(keeper), 'recover'), '')
    await keeper.restart()
    await cluster.ready()
    assert.ok(!existsSync(join(controllerOf(keeper), 'recover')))
    await keeper.stop()
    await send(cluster, 'second')
    await untilStored(cluster, 'first', 'second')
  })

  test('every machine can be replaced in turn', async () => {
    await using cluster = await clusterWithMessage()
    for (const node of cluster.nodes) {
      await node.stop()
      rmSync(node.dataDir, { recursive: true })
      await node.restart()
      await cluster.ready()
    }
    await untilStored(cluster, 'first')
  })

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
    await using admin = new Admin({ namesrvAddr: cluster.nameServerAddress, onError })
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

  test('a directory of another cluster is refused and keeps its messages', async () => {
    const events = new Events()
    await using cluster = await clusterWithMessage(events)
    await using other = await clusterWithMessage()
    await send(other, 'foreign')
    const [node, stranger] = [cluster.nodes[1]!, other.nodes[1]!]
    await Promise.all([node.stop(), stopAtOnce(other.nodes)])
    replace(node.dataDir, stranger.dataDir)
    await node.restart()
    await events.until(/node [02]: .*unavailable: it belongs to cluster \w+, and the sender to \w+/)
    await events.until(/node 1: .*has a store of cluster \w+, but this is \w+\. Its data is unchanged/)
    await send(cluster, 'second')
    await node.stop()
    await using alone = await startServer({ dataDir: node.dataDir, config: { mappedFileSizeCommitLog: 8 << 20 } })
    await untilStored(alone, 'first', 'foreign')
  })

  test("a slave does not truncate for another cluster's master at the address of its own", async t => {
    const [events, directory] = [new Events(), scratch(t)]
    await using cluster = await clusterWithMessage(events)
    const master = await cluster.master()
    for (const node of cluster.nodes) node.isolate()
    await master.stop()
    const network = await Network.open(1, directory)
    t.after(() => network.close())
    const { peers, nameServerPort, dataDir } = network.nodes[0]!
    await using controller = await NameServer.start({ peers, port: nameServerPort, dataDir })
    await using _ = await Broker.start({
      config: {
        brokerName: 'broker-a',
        listenPort: portOf(master.brokerAddress),
        storePathRootDir: join(directory, 'store'),
        enableControllerMode: true,
        controllerAddr: controller.address,
        namesrvAddr: controller.address
      }
    })
    // Ends the links to the former master, and leaves the controllers without a majority.
    const [slave, third] = cluster.nodes.filter(node => node !== master) as [ClusterNode, ClusterNode]
    await third.stop()
    for (const node of [master, slave]) node.reconnect()
    await events.until(/cannot copy from .*it belongs to cluster \w+, and this store to \w+/)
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

  test('a single broker that gets peers is the first master, even if it starts last', async t => {
    const network = await Network.open(3, scratch(t))
    t.after(() => network.close())
    const [first, second, last] = network.nodes
    {
      await using single = await startServer({ dataDir: last!.dataDir })
      await send(single, 'first')
    }
    await using firstNode = await network.startNode(first!)
    await using secondNode = await network.startNode(second!)
    await using _ = await network.startNode(last!)
    await send(firstNode, 'second')
    await untilStored(secondNode, 'first', 'second')
  })

  test("a single broker's messages are kept when it joins a cluster whose retention has passed them", async t => {
    const [events, directory] = [new Events(), scratch(t)]
    const config = { mappedFileSizeCommitLog: 1 << 20 }
    {
      await using single = await startServer({ dataDir: directory, config })
      await send(single, 'foreign')
    }
    await using cluster = await startCluster({ config, onEvent: events.onEvent })
    await using producer = await startProducer(cluster, {
      compressMsgBodyOverHowmuch: 1 << 20,
      sendMsgTimeout: 60_000,
      onError
    })
    for (let count = 0; count < 5; count++) await producer.send({ topic, body: Buffer.alloc(400_000) })
    await stopAtOnce(cluster.nodes)
    for (const { dataDir } of cluster.nodes) {
      rmSync(join(dataDir, 'commitlog', readdirSync(join(dataDir, 'commitlog')).toSorted()[0]!))
    }
    const newcomer = cluster.nodes[0]!
    replace(newcomer.dataDir, directory)
    await Promise.all(cluster.nodes.map(node => node.restart()))
    await events.until(/node 0: .*Nothing was changed/)
    await newcomer.stop()
    await using alone = await startServer({ dataDir: newcomer.dataDir, config })
    await untilStored(alone, 'foreign')
  })

  test('a controller that could not write goes on once it can', async () => {
    const events = new Events()
    await using cluster = await clusterWithMessage(events)
    const [unlucky, other] = cluster.nodes as [ClusterNode, ClusterNode]
    const obstacle = join(controllerOf(unlucky), 'log.tmp')
    await until('no write is in flight', () => (mkdirSync(obstacle), true))
    await other.restart()
    await events.until(/node 0: .*the controller cannot write/)
    rmSync(obstacle, { recursive: true })
    await cluster.ready()
    await other.stop()
    await send(cluster, 'second')
    assert.match(readFileSync(join(controllerOf(unlucky), 'log'), 'utf8'), /Register/)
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
      await using admin = new Admin({ namesrvAddr: left.nameServerAddress, onError })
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

  test('an isolated name server lists its own master as a slave', async () => {
    await using cluster = await clusterWithMessage()
    const master = await cluster.master()
    await using admin = new Admin({ namesrvAddr: master.nameServerAddress, onError })
    await admin.start()
    master.isolate()
    await untilListedAsSlave(admin, master, master.brokerAddress)
  })
})

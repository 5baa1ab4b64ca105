import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, type Socket, createServer } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { Relay } from '../../../ts/cluster/relay.js'
import { examineClusterState } from '../../../ts/doctor/cluster-state.js'
import { Admin, PushConsumer, type Server, startServer } from '../../../ts/index.js'
import { PORT_STRIDE } from '../../../ts/native.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const ADMIN = { accessKey: 'admin', secretKey: 'of the administrator' }
const NODES = { accessKey: 'nodes', secretKey: 'of the nodes' }
const GROUPS = 2
/** From a broker's port to that of its relay, which is free in the network's plan. */
const TO_RELAY = 4
const password = 'of a user'

type IsCut = (from: number, to: number) => boolean
const NO_LINK: IsCut = () => false

describe('a consumer whose user is enabled again', () => {
  for (const messageModel of ['CLUSTERING', 'BROADCASTING'] as const) {
    it(`continues before its next periodic heartbeat, with ${messageModel}`, async () => {
      using directory = new TemporaryDirectory()
      await using server = await startServer({ auth: { admin: ADMIN } })
      const namesrvAddr = server.nameServerAddress
      await using admin = new Admin({ namesrvAddr, credentials: ADMIN })
      await admin.start()
      await admin.topics.create('Orders')
      await admin.access.createUser('billing', { password, userType: 'Super' })
      const [bodies, errors]: [string[], string[]] = [[], []]
      await using consumer = new PushConsumer({
        namesrvAddr,
        credentials: { accessKey: 'billing', secretKey: password },
        consumerGroup: 'billing',
        messageModel,
        localOffsetStoreDir: directory.path,
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        heartbeatBrokerInterval: 600_000,
        pullTimeDelayMillsWhenException: 100,
        onError: error => errors.push(error.message)
      })
      consumer.subscribe('Orders', '*', message => void bodies.push(message.body.toString()))
      await consumer.start()
      await admin.messages.publish({ topic: 'Orders', body: 'before' })
      await until('it consumes', () => bodies.includes('before'))

      await admin.access.updateUser('billing', { userStatus: 'disable' })
      await admin.messages.publish({ topic: 'Orders', body: 'meanwhile' })
      // The one heartbeat that follows the start must not be what registers it again.
      await until('a heartbeat is refused', () => errors.some(text => /disabled.*request code 34/.test(text)))
      await admin.access.updateUser('billing', { userStatus: 'enable' })
      await until('it consumes again', () => bodies.includes('meanwhile'))
    })
  }
})

it('a change of users does not wait for a name server that hangs', async () => {
  await using server = await startServer({ auth: { admin: ADMIN } })
  const sockets: Socket[] = []
  const hanging = createServer(socket => sockets.push(socket.resume())).listen(0, '127.0.0.1')
  await once(hanging, 'listening')
  try {
    const namesrvAddr = `${server.nameServerAddress};127.0.0.1:${(hanging.address() as AddressInfo).port}`
    await using admin = new Admin({ namesrvAddr, credentials: ADMIN })
    await admin.start()
    await until('it has found the one that responds', () => admin.brokers.list())
    const asked = (): number => sockets.reduce((sum, socket) => sum + socket.bytesRead, 0)
    const askedBefore = asked()
    assert.deepEqual((await admin.access.createUser('shop', { password })).outdatedBrokers, [])
    assert.equal(asked(), askedBefore)

    await using byAddress = new Admin({ namesrvAddr: namesrvAddr.split(';')[1]!, credentials: ADMIN })
    await byAddress.start()
    await byAddress.access.deleteUser('shop', { brokers: [server.brokerAddress] })
    assert.equal(asked(), askedBefore)
  } finally {
    for (const socket of sockets) socket.destroy()
    hanging.close()
  }
})

it('the administrator in the settings stays deleted after a restart, which says so', async () => {
  using directory = new TemporaryDirectory()
  const start = (): Promise<Server> => startServer({ dataDir: directory.path, auth: { admin: ADMIN } })
  const boss = { accessKey: 'boss', secretKey: password }
  {
    await using server = await start()
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials: ADMIN })
    await admin.start()
    await admin.access.createUser('boss', { password, userType: 'Super' })
    await admin.access.deleteUser(ADMIN.accessKey)
  }
  await using server = await start()
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials: boss })
  await admin.start()
  assert.ok(!(await admin.access.users()).some(({ username }) => username === ADMIN.accessKey))
  assert.match(server.warnings.join(), /has been deleted, so the settings do not create it again/)
})

describe('a revocation in a cluster with cut links', () => {
  const directory = new TemporaryDirectory()
  let network: Network
  let servers: Server[] = []
  let admin: Admin
  const relays: Relay[] = []
  let isCutForUsers: IsCut = NO_LINK

  before(async () => {
    network = await Network.open(3, directory.path, GROUPS)
    const options = { replicaGroups: GROUPS, auth: { admin: ADMIN }, nameServerCredentials: NODES }
    for (const [to, { port }] of network.nodes.entries()) {
      for (let own = port; own < port + GROUPS * PORT_STRIDE; own += PORT_STRIDE) {
        const relay = await Relay.open(own + TO_RELAY, own, request => {
          // A node that asks for the master's users names itself last in `via`. Its connection may begin with any
          // other request.
          const sender = /"via":"([^"]*)"/.exec(request.toString('latin1'))?.[1]?.split(';').at(-1)
          const from = network.nodes.findIndex((_, node) => brokersOf(node)[0] === sender)
          if (from < 0) return undefined
          return () => [isCutForUsers(from, to), isCutForUsers(to, from)]
        })
        relays.push(relay)
      }
    }
    servers = await Promise.all(
      network.nodes.map(plan =>
        network.startNode({ ...plan, ...options, config: { ...plan.config, advertisedPort: plan.port + TO_RELAY } })
      )
    )
    admin = new Admin({ namesrvAddr: network.nameServerAddress, credentials: ADMIN })
    await admin.start()
  })

  after(async () => {
    await admin.shutdown()
    await Promise.all(servers.map(server => server.shutdown()))
    for (const each of [network, ...relays]) each.close()
    directory[Symbol.dispose]()
  })

  const brokersOf = (node: number): string[] =>
    Array.from(
      { length: GROUPS },
      (_, group) => `127.0.0.1:${network.nodes[node]!.port + TO_RELAY + group * PORT_STRIDE}`
    )

  /** Cuts the links for elections and the log, and those between the brokers' main ports. */
  function cut(isCut: IsCut, forUsers = isCut): void {
    isCutForUsers = forUsers
    network.cut(isCut)
    for (const relay of relays) relay.release()
  }

  async function accepts(address: string, accessKey: string): Promise<boolean> {
    const credentials = { accessKey, secretKey: password }
    await using user = new Admin({ namesrvAddr: network.nameServerAddress, credentials })
    await user.start()
    return await user.brokers.runtime(address).then(
      () => true,
      (error: Error) => (assert.match(error.message, /signature/), false)
    )
  }

  /** Heals the cluster and creates a user. Returns the node of the master that keeps the users, and another. */
  async function prepare(username: string): Promise<{ master: number; other: number }> {
    cut(NO_LINK)
    for (const { brokerAddress } of servers)
      await until('a node is ready', async () => (await admin.replicas.readiness(brokerAddress)).ready)
    const created = await admin.access.createUser(username, { password, userType: 'Super' })
    assert.deepEqual(created.outdatedBrokers, [])
    const { address } = (await admin.replicas.get('broker-a')).master!
    const master = servers.findIndex((_, node) => brokersOf(node)[0] === address)
    return { master, other: (master + 1) % 3 }
  }

  /** Sends the deletion to the master alone until it is confirmed, and returns the brokers that it names. */
  async function deleteUser(username: string): Promise<string[]> {
    const { outdatedBrokers } = await until('the deletion is confirmed', async () =>
      admin.access.deleteUser(username, { brokers: [(await admin.replicas.get('broker-a')).master!.address] })
    )
    return outdatedBrokers.map(({ address }) => address).toSorted()
  }

  async function untilRefused(node: number, username: string): Promise<void> {
    for (const address of brokersOf(node)) await until('it is refused', async () => !(await accepts(address, username)))
  }

  it('reaches a node over a third one', async () => {
    const { master, other } = await prepare('first')
    cut((...ends) => ends.includes(master) && ends.includes(other))
    await deleteUser('first')
    for (const node of servers.keys()) await untilRefused(node, 'first')
    await until('no broker is named', async () => (await admin.access.outdatedBrokers()).length === 0)
  })

  it('names the brokers that no link reaches, which keep serving and get it over the first link that works', async () => {
    const { other } = await prepare('second')
    const isolates = (...ends: number[]): boolean => ends.includes(other)
    cut(isolates)
    assert.deepEqual(await deleteUser('second'), brokersOf(other))
    const findings = await examineClusterState(admin)
    assert.equal(findings.length, GROUPS)
    for (const address of brokersOf(other)) {
      assert.ok(findings.some(({ what }) => what.includes(`${address} lacks a change`)))
      assert.ok(await accepts(address, 'second'))
    }
    cut(isolates, NO_LINK)
    await untilRefused(other, 'second')
    assert.deepEqual(await examineClusterState(admin), [])
  })

  it('reaches a master that does not know that it was replaced', async () => {
    const { master, other } = await prepare('third')
    cut((...ends) => ends.includes(master), NO_LINK)
    await until('another master has deleted the user', () =>
      Promise.any(
        [other, 3 - master - other].map(node => admin.access.deleteUser('third', { brokers: [brokersOf(node)[0]!] }))
      )
    )
    for (const node of servers.keys()) await untilRefused(node, 'third')
  })
})

/** A second address for each broker, and the name server port whose routes have those. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { reservePorts } from '../../../ts/cluster/ports.js'
import { Relay } from '../../../ts/cluster/relay.js'
import { Admin, ConfigError, NameServer, ResponseCode, type Server, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { PORT_STRIDE } from '../../../ts/native.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { untilMastersAreSpread } from '../../support/servers/masters.js'
import { portOf, startPeerNodes } from '../../support/servers/peer-nodes.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const REGISTER_BROKER = 103
const UNREGISTER_BROKER = 104
const GET_SYSTEM_TOPIC_LIST_FROM_NS = 304
const BROKER_HEARTBEAT = 904

/** Forwards `port` to a broker, as a container's mapped port does. */
function mapPort(port: number, broker: string): Promise<Relay> {
  return Relay.open(port, portOf(broker), () => () => [false, false])
}

/** The addresses in a response of the name server at `port`, sorted. */
async function addressesFrom(port: number, code: number, fields: Record<string, string> = {}): Promise<string[]> {
  const response = await rawCommand(port, code, fields)
  assert.equal(response.code, 0, response.remark ?? '')
  return [...new Set(response.body.toString().match(/[\w.]+:\d{4,5}/g))].toSorted()
}

/** The code with which a server responds to the first frame of a client that has dialed `dialedHost`. */
async function verdictOn(dialedHost: string, address: string): Promise<number> {
  const head = { code: 0, flag: 1, opaque: -1, language: 'OTHER', version: 0 }
  const header = Buffer.from(JSON.stringify({ ...head, extFields: { dialedHost } }))
  const lengths = Buffer.alloc(8)
  lengths.writeInt32BE(4 + header.length)
  lengths.writeInt32BE(header.length, 4)
  const socket = connect(portOf(address), '127.0.0.1')
  socket.write(Buffer.concat([lengths, header]))
  const [frame] = (await once(socket, 'data').finally(() => socket.destroy())) as [Buffer]
  return (JSON.parse(frame.toString('utf8', 8)) as { code: number }).code
}

function brokersAt(port: number): Promise<string[]> {
  return addressesFrom(port, RequestCode.GET_BROKER_CLUSTER_INFO)
}

function startBehind(nameServer: NameServer, config: Record<string, string | number>): Promise<Server> {
  return startServer({ nameServers: [nameServer.address], config })
}

describe('outside addresses', () => {
  it('serve clients through mapped ports, for every replica group and through a failover', async t => {
    const reservation = await reservePorts(6)
    t.after(() => reservation.close())
    const mappedPort = (node: number, group = 0): number => reservation.first + 4 + (node * 2 + group) * PORT_STRIDE
    await using cluster = await startPeerNodes(index => ({
      replicaGroups: 2,
      grpcPort: 0,
      outsideAddress: `127.0.0.1:${mappedPort(index)}`,
      outsideNameServerPort: 0
    }))
    const mapped: string[] = []
    for (const [node, { brokers }] of cluster.nodes.entries()) {
      for (const [group, { address, outsideAddress }] of brokers.entries()) {
        const relay = await mapPort(mappedPort(node, group), address)
        t.after(() => relay.close())
        assert.equal(outsideAddress, `127.0.0.1:${relay.port}`)
        mapped.push(outsideAddress)
      }
    }
    const outsidePort = cluster.nodes[0]!.outsideNameServerPort!
    const outside = {
      nameServerAddress: cluster.nodes.map(node => `127.0.0.1:${node.outsideNameServerPort}`).join(';')
    }
    await using admin = new Admin({ namesrvAddr: outside.nameServerAddress })
    await admin.start()
    for (const address of mapped)
      await until(`${address} is ready`, async () => (await admin.replicas.readiness(address)).ready)
    await using inside = new Admin({ namesrvAddr: cluster.nodes[0]!.nameServerAddress })
    await inside.start()
    await untilMastersAreSpread(inside)
    await admin.topics.create('Orders')

    const lookups = [
      [RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'Orders' }],
      [RequestCode.GET_BROKER_CLUSTER_INFO, {}]
    ] as const
    for (const [code, fields] of lookups)
      await until('all replicas are listed', async () => (await addressesFrom(outsidePort, code, fields)).length >= 6)
    for (const [code, fields] of lookups) assert.deepEqual(await addressesFrom(outsidePort, code, fields), mapped)
    const route = await admin.topics.route('Orders')
    assert.deepEqual(route.replicaGroups?.get('broker-a'), ['broker-a', 'broker-b'])
    const innerPort = portOf(cluster.nodes[0]!.nameServerAddress)
    const inner = await addressesFrom(innerPort, RequestCode.GET_BROKER_CLUSTER_INFO)
    assert.ok(inner.length > 0 && inner.every(address => !mapped.includes(address)))

    const dialed = new Set<string>()
    await using producer = await startProducer(outside)
    producer.registerSendMessageHook({
      hookName: 'addresses',
      sendMessageBefore: ({ brokerAddr }) => void dialed.add(brokerAddr),
      sendMessageAfter: () => undefined
    })
    await using consumer = await TestConsumer.start(outside, { topic: 'Orders' })
    const queues = await producer.fetchPublishMessageQueues('Orders')
    assert.deepEqual(new Set(queues.map(({ brokerName }) => brokerName)), new Set(['broker-a', 'broker-b']))
    const sent: string[] = []
    const sendToAllQueues = async (round: string): Promise<void> => {
      for (const [index, messageQueue] of queues.entries()) {
        const body = `${round} ${index}`
        await until(`${body} is sent`, () => producer.send({ topic: 'Orders', body }, messageQueue))
        sent.push(body)
      }
    }
    await sendToAllQueues('before')
    const { offsetMsgId } = await producer.send({ topic: 'Orders', body: 'looked up' })
    assert.equal((await admin.messages.find('Orders', offsetMsgId!))?.body.toString(), 'looked up')
    const master = route.brokerDatas[0]!.brokerAddrs.get(0)
    await cluster.nodes.find(({ brokers }) => brokers[0]!.outsideAddress === master)!.shutdown()
    await sendToAllQueues('after')

    const received = (): string[] => consumer.received.map(({ body }) => body.toString())
    await until('all messages arrive', () => sent.every(body => received().includes(body)))
    assert.ok(dialed.size >= 3, 'a further master has taken sends')
    assert.deepEqual(
      [...dialed].filter(address => !mapped.includes(address)),
      []
    )
  })

  it('are in every response of the outside port that names a broker', async () => {
    await using server = await startServer({ outsideAddress: 'mq.example', outsideNameServerPort: 0 })
    const { brokerName } = server.brokers[0]!
    const lookups = [
      [RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'TBW102' }],
      [RequestCode.GET_BROKER_MEMBER_GROUP, { clusterName: 'DefaultCluster', brokerName }],
      [GET_SYSTEM_TOPIC_LIST_FROM_NS, {}]
    ] as const
    for (const [code, fields] of lookups) {
      const listed = await addressesFrom(server.outsideNameServerPort!, code, fields)
      assert.deepEqual(listed, [`mq.example:${portOf(server.brokerAddress)}`])
      assert.deepEqual(await addressesFrom(portOf(server.nameServerAddress), code, fields), [server.brokerAddress])
    }
  })

  it('refuses brokers and controllers on the outside port', async () => {
    await using nameServer = await NameServer.start({ port: 0, outsidePort: 0 })
    const fields = { brokerName: 'b', brokerAddr: '127.0.0.1:1', clusterName: 'C', brokerId: '0' }
    for (const code of [REGISTER_BROKER, UNREGISTER_BROKER, BROKER_HEARTBEAT, RequestCode.CONTROLLER_GET_STATUS]) {
      const response = await rawCommand(nameServer.outsidePort!, code, fields)
      assert.equal(response.code, ResponseCode.NO_PERMISSION)
      assert.match(response.remark!, /the outside port of a name server does not serve .*: use its main port/)
    }
    assert.equal((await rawCommand(portOf(nameServer.address), REGISTER_BROKER, fields)).code, 0)
  })

  it('leaves out a slave without an outside address, and refuses routes to such a master', async () => {
    const log: string[] = []
    await using nameServer = await NameServer.start({ port: 0, outsidePort: 0, onEvent: line => log.push(line) })
    await using master = await startBehind(nameServer, { brokerName: 'a', outsideAddress: 'mq.example:30911' })
    await using slave = await startBehind(nameServer, { brokerName: 'a', brokerId: 1, brokerRole: 'SLAVE' })
    await until('the slave is registered', async () =>
      (await brokersAt(portOf(nameServer.address))).includes(slave.brokerAddress)
    )
    assert.deepEqual(await brokersAt(nameServer.outsidePort!), [master.brokers[0]!.outsideAddress])

    await using other = await startBehind(nameServer, { brokerName: 'b' })
    const problem = `broker b at ${other.brokerAddress} has no outside address`
    for (const code of [RequestCode.GET_ROUTEINFO_BY_TOPIC, RequestCode.GET_BROKER_CLUSTER_INFO]) {
      const response = await rawCommand(nameServer.outsidePort!, code, { topic: 'TBW102' })
      assert.equal(response.code, ResponseCode.SYSTEM_ERROR)
      assert.ok(response.remark!.includes(`${problem}: start it with --outside-address`), response.remark)
    }
    await until('the name server warns', () => log.some(line => line.includes(problem)))
    await using doctor = cli('doctor', '-n', nameServer.address)
    await doctor.exited()
    assert.match(doctor.stdout, /no outside address is set at/)
  })

  it("lets a broker accept its outside host where that is a peer's name, and no other peer's", async () => {
    const controllerAddr = 'localhost:9876;gateway.test:9876;other.test:9876'
    await using server = await startServer({
      advertise: 'localhost',
      outsideAddress: 'gateway.test:30911',
      config: { controllerAddr }
    })
    assert.equal(await verdictOn('gateway.test', server.brokerAddress), ResponseCode.SUCCESS)
    assert.equal(await verdictOn('other.test', server.brokerAddress), ResponseCode.SYSTEM_ERROR)
  })

  it('reports two brokers with the same outside address', async () => {
    const log: string[] = []
    await using nameServer = await NameServer.start({ port: 0, outsidePort: 0, onEvent: line => log.push(line) })
    await using first = await startBehind(nameServer, { brokerName: 'a', outsideAddress: '[2001:db8::1]:30911' })
    await using second = await startBehind(nameServer, { brokerName: 'b', outsideAddress: '[2001:db8::1]:30911' })
    const both = `${first.brokerAddress} and ${second.brokerAddress}`
    const problem = 'have the same outside address [2001:db8::1]:30911'
    await until('the name server warns', () => log.some(line => line.includes(`${both} ${problem}`)))
    await using doctor = cli('doctor', '-n', nameServer.address)
    assert.equal(await doctor.exited(), 1)
    assert.ok(doctor.stdout.replaceAll(/\s+/g, ' ').includes(problem), doctor.stdout)
  })

  it('are in the banner, the generated certificate and the list of brokers', async () => {
    using directory = new TemporaryDirectory()
    const flags = ['--port', '0', '--name-server-port', '0', '--outside-name-server-port', '0']
    const start = (name: string, ...more: string[]) =>
      cli('broker', ...flags, '--outside-address', 'mq.example:30911', '--data', join(directory.path, name), ...more)
    await using secured = start('secured', '--secure')
    await using plain = start('plain')
    await secured.untilServing()
    assert.match(secured.stdout, /outside +name server on port \d+\n +outside +broker at mq\.example:30911\n/)
    const certificate = new X509Certificate(readFileSync(join(directory.path, 'secured', 'security', 'server.pem')))
    assert.equal(certificate.checkHost('mq.example'), 'mq.example')
    await using listing = cli('cluster', '-n', (await plain.untilServing()).nameServer)
    assert.equal(await listing.exited(), 0, listing.stderr)
    assert.match(listing.stdout, /OUTSIDE[^]*mq\.example:30911/)
  })

  it('refuses values that no client could connect to, and an outside port that could serve nothing', async () => {
    const invalid = [
      '',
      '30911',
      ':30911',
      'mq:0',
      'mq:65536',
      'mq:',
      '0.0.0.0',
      '[::]:1',
      'a;b',
      'tcp://mq:1',
      'a\nb=c'
    ]
    for (const outsideAddress of invalid)
      await assert.rejects(startServer({ outsideAddress }), { name: ConfigError.name, message: /must be one host or/ })
    await assert.rejects(startServer({ configText: 'outsideAddress=mq:0' }), /outsideAddress.*one host or host:port/)
    await assert.rejects(startServer({ outsideNameServerPort: 0 }), /needs outsideAddress/)
    const external = { outsideAddress: 'mq', outsideNameServerPort: 0, nameServers: ['127.0.0.1:1'] }
    await assert.rejects(startServer(external), /needs a name server on this node/)
  })
})

/** Clients in a network namespace, from which the advertised addresses of a secured cluster cannot be reached. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { Admin, type Server } from '../../ts/index.js'
import { main } from '../support/cli.js'
import { TemporaryDirectory } from '../support/owned.js'
import { portOf, startPeerNodes } from '../support/servers/peer-nodes.js'
import { tlsFixture } from '../support/tls.js'
import { until } from '../support/until.js'
import { runJavaIn } from './helpers/java-program.js'
import { OtherNetwork, whyNoOtherNetwork } from './helpers/other-network.js'

const ROOT = { accessKey: 'root', secretKey: 'root-secret' }
const SHOP = { accessKey: 'shop', secretKey: 'shop-secret' }
/** Java's VIP channel is this far below a broker's port. */
const VIP_DISTANCE = 2

/** The ports of a node in the other network. No test reserves these, so none is an advertised port. */
const outsideNameServer = (index: number): number => 31_101 + index * 100
const outsideBroker = (index: number): number => 31_111 + index * 100

/** A cluster that enforces TLS, where the user `shop` may send to `Orders` and consume it as the group `billing`. */
async function startSecuredCluster(): Promise<{ nodes: Server[] } & AsyncDisposable> {
  const cluster = await startPeerNodes(index => ({
    outsideAddress: `127.0.0.1:${outsideBroker(index)}`,
    outsideNameServerPort: 0,
    allowTunnels: true,
    tls: {
      mode: 'enforcing',
      cert: tlsFixture('server.pem'),
      key: tlsFixture('server.key'),
      nameServerCa: tlsFixture('ca.pem')
    },
    auth: { admin: ROOT },
    nameServerCredentials: { accessKey: 'nodes', secretKey: 'nodes-secret' },
    config: { messageDelayLevel: '1s', transactionTimeOut: 200, transactionCheckInterval: 500 }
  }))
  try {
    await createShop(cluster.nodes)
  } catch (error) {
    await cluster[Symbol.asyncDispose]()
    throw error
  }
  return cluster
}

async function createShop(nodes: readonly Server[]): Promise<void> {
  const namesrvAddr = nodes[0]!.nameServerAddress
  await using admin = new Admin({ namesrvAddr, credentials: ROOT, tls: { ca: tlsFixture('ca.pem') } })
  await admin.start()
  for (const { brokerAddress } of nodes)
    await until(`${brokerAddress} is ready`, async () => (await admin.replicas.readiness(brokerAddress)).ready)
  await admin.topics.create('Orders')
  await admin.access.createUser(SHOP.accessKey, { password: SHOP.secretKey })
  await admin.access.allow('User:shop', [
    { resource: 'Topic:Orders', actions: ['Pub', 'Sub'], decision: 'Allow' },
    { resource: 'Group:billing', actions: ['Sub'], decision: 'Allow' }
  ])
}

async function assertUnreachable(network: OtherNetwork, address: string): Promise<void> {
  const dial = `require('node:net').connect(${portOf(address)}, '127.0.0.1', () => process.exit(0))`
  await assert.rejects(promisify(execFile)(...network.command(process.execPath, ['-e', dial])), /ECONNREFUSED/)
}

describe('clients in another network', { skip: whyNoOtherNetwork() }, () => {
  it('our client and the commands work through a tunnel, with a single mapped port', async () => {
    await using cluster = await startSecuredCluster()
    using directory = new TemporaryDirectory()
    const entry = new Map([[outsideNameServer(0), portOf(cluster.nodes[0]!.nameServerAddress)]])
    await using network = await OtherNetwork.open(entry)
    const connection = ['-n', `127.0.0.1:${outsideNameServer(0)}`, '--tls-ca', tlsFixture('ca.pem')]
    async function run({ accessKey, secretKey }: typeof SHOP, ...words: string[]): Promise<string> {
      const env = { ...process.env, ROCKETMQ_ACCESS_KEY: accessKey, ROCKETMQ_SECRET_KEY: secretKey }
      const [program, programArguments] = network.command(process.execPath, [main, ...words, ...connection])
      return (await promisify(execFile)(program, programArguments, { env })).stdout
    }

    await assert.rejects(run(SHOP, 'send', '-t', 'Orders', 'lost'), /add --tunnel/)
    await run(SHOP, 'send', '-t', 'Orders', 'paid', '--tunnel')
    const consume = ['consume', '-t', 'Orders', '-g', 'billing', '--from-first', '--count', '1', '--tunnel']
    assert.match(await run(SHOP, ...consume), /paid/)
    await run(ROOT, 'backup', directory.path, '--tunnel')
    const diagnosis = await run(ROOT, 'doctor', '--tunnel')
    for (const { brokerAddress } of cluster.nodes) assert.ok(diagnosis.includes(brokerAddress), diagnosis)
  })

  for (const usesVip of [false, true]) {
    it(`Java sends, retries and commits through the outside addresses${usesVip ? ', on the VIP channel' : ''}`, async () => {
      await using cluster = await startSecuredCluster()
      const mapped = new Map<number, number>()
      for (const [index, { outsideNameServerPort, brokerAddress }] of cluster.nodes.entries()) {
        mapped.set(outsideNameServer(index), outsideNameServerPort!)
        mapped.set(outsideBroker(index), portOf(brokerAddress))
        if (usesVip) mapped.set(outsideBroker(index) - VIP_DISTANCE, portOf(brokerAddress) - VIP_DISTANCE)
      }
      await using network = await OtherNetwork.open(mapped)
      await assertUnreachable(network, cluster.nodes[0]!.brokerAddress)

      const nameServers = cluster.nodes.map((_, index) => `127.0.0.1:${outsideNameServer(index)}`).join(';')
      const { received, refusal } = await runJavaIn<{ received: string[]; refusal: string }>(
        network,
        `-Dcom.rocketmq.sendMessageWithVIPChannel=${usesVip}`,
        '-Drocketmq.client.rebalance.waitInterval=500',
        '-Dtls.test.mode.enable=false',
        '-Dtls.client.authServer=true',
        `-Dtls.client.trustCertPath=${tlsFixture('ca.pem')}`,
        'SecuredClient',
        nameServers,
        SHOP.accessKey,
        SHOP.secretKey,
        'Orders',
        'billing',
        'Payroll'
      )
      assert.deepEqual(received, ['batch 1', 'batch 2', 'checked', 'retried'])
      assert.match(refusal, /User:shop has no permission to access Topic:Payroll/)
    })
  }
})

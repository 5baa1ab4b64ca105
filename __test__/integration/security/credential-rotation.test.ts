import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { Admin, type NodeCredentials, type Server } from '../../../ts/index.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const ADMIN = { accessKey: 'admin', secretKey: 'of the administrator' }
const [OLD, NEW] = [
  { accessKey: 'nodes', secretKey: 'old' },
  { accessKey: 'nodes', secretKey: 'new' }
] as const

test("the nodes' credentials are rotated node by node while sends go on, which ends the old ones", async t => {
  const directory = new TemporaryDirectory()
  const network = await Network.open(3, directory.path)
  const start = (index: number, nameServerCredentials: NodeCredentials): Promise<Server> =>
    network.startNode({ ...network.nodes[index], auth: { admin: ADMIN }, nameServerCredentials })
  const servers = await Promise.all([0, 1, 2].map(index => start(index, OLD)))
  t.after(async () => {
    await Promise.all(servers.map(server => server.shutdown()))
    network.close()
    directory[Symbol.dispose]()
  })
  const client = { namesrvAddr: network.nameServerAddress, credentials: ADMIN }
  await using admin = new Admin(client)
  await admin.start()
  const ready = (index: number): Promise<boolean> =>
    until(`node ${index} is ready`, async () => (await admin.replicas.readiness(servers[index]!.brokerAddress)).ready)
  await ready(0)
  await admin.topics.create('Orders')
  await assert.rejects(admin.access.deleteUser('nodes'), /nodes' own user/)

  await using producer = await startProducer(network, { ...client, sendMsgTimeout: 30_000 })
  const rotated = new AbortController()
  await producer.send({ topic: 'Orders', body: '0' })
  let sent = 1
  const rotate = async (): Promise<void> => {
    for (const credentials of [{ ...OLD, alsoAccept: NEW }, { ...NEW, alsoAccept: OLD }, NEW]) {
      for (const index of servers.keys()) {
        await servers[index]!.shutdown()
        servers[index] = await start(index, credentials)
        await ready(index)
        const before = sent
        await until('a send is acknowledged', () => sent > before)
      }
    }
  }
  const send = async (): Promise<void> => {
    for (; !rotated.signal.aborted; sent++) await producer.send({ topic: 'Orders', body: String(sent) })
  }
  await Promise.all([rotate().finally(() => rotated.abort()), send()])

  await using former = new Admin({ ...client, credentials: OLD })
  await former.start()
  for (const { brokerAddress } of servers)
    await assert.rejects(former.brokers.runtime(brokerAddress), /wrong signature/)
  await assert.rejects(former.replicas.handOver('broker-a'), /requires credentials/)
  await using consumer = await TestConsumer.start(network, { ...client, topic: 'Orders' })
  await until('every send is received', () => new Set(consumer.bodies).size === sent)
})

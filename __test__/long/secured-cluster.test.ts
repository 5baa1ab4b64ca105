import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Network } from '../../ts/cluster/network.js'
import { Admin, type Server, startServer } from '../../ts/index.js'
import { createSelfSigned } from '../../ts/native.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../support/background-errors.js'
import { TestConsumer, startProducer } from '../support/clients/clients.js'
import { TemporaryDirectory } from '../support/owned.js'
import { until } from '../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

test('a cluster with TLS and users survives the replacement of its master by an empty machine', async t => {
  const directory = new TemporaryDirectory()
  const network = await Network.open(3, directory.path)
  const servers: Server[] = []
  t.after(async () => {
    await Promise.all(servers.map(server => server.shutdown()))
    network.close()
    directory[Symbol.dispose]()
  })
  const [pem, cert, key] = [createSelfSigned(['127.0.0.1']), join(directory.path, 'cert'), join(directory.path, 'key')]
  writeFileSync(cert, pem.certificate)
  writeFileSync(key, pem.key)
  const credentials = { accessKey: 'admin', secretKey: 'of the administrator' }
  const security = {
    tls: { mode: 'enforcing', cert, key, nameServerCa: cert },
    auth: { admin: credentials },
    nameServerCredentials: { accessKey: 'nodes', secretKey: 'of the nodes' }
  } as const
  for (const plan of network.nodes) servers.push(await startServer({ ...plan, ...security }))
  const anonymous = { namesrvAddr: network.nameServerAddress, tls: { ca: pem.certificate } }
  const client = { ...anonymous, credentials }
  await using admin = new Admin(client)
  await using stranger = new Admin(anonymous)
  await Promise.all([admin.start(), stranger.start()])
  const inSync = (...ids: number[]): Promise<boolean> =>
    until(`${ids} are in sync`, async () => {
      const { replicas } = await admin.replicas.get('broker-a')
      return replicas.every(each => each.inSync === ids.includes(each.id)) && replicas.length === Math.max(...ids)
    })
  await inSync(1, 2, 3)
  await assert.rejects(stranger.replicas.handOver('broker-a'), /requires credentials/)
  await admin.topics.create('Orders')
  await using producer = await startProducer(network, { ...client, sendMsgTimeout: 20_000 })
  await producer.send({ topic: 'Orders', body: '1' })

  const master = (await admin.replicas.get('broker-a')).master!
  const index = servers.findIndex(({ brokerAddress }) => brokerAddress === master.address)
  await servers[index]!.shutdown()
  await producer.send({ topic: 'Orders', body: '2' })
  servers.push(await startServer({ ...network.nodes[index], ...security, dataDir: join(directory.path, 'new') }))
  await inSync(...[1, 2, 3, 4].filter(id => id !== master.id))
  await admin.replicas.remove('broker-a', master.id)
  assert.equal((await admin.replicas.handOver('broker-a', { to: 4 })).replicas.length, 3)
  await using consumer = await TestConsumer.start(network, { ...client, topic: 'Orders' })
  await until('both are received', () => new Set(consumer.bodies).size === 2)
})

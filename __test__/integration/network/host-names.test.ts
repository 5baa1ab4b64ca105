import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin, type Server, startServer } from '../../../ts/index.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { StaleClient } from '../../support/clients/stale-client.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

test('clients, a slave and its forwarded sends reach an authenticating master by its host name', async () => {
  const credentials = { accessKey: 'root', secretKey: 'root-secret' }
  const shared = { auth: { admin: credentials }, nameServerCredentials: credentials }
  const config = { brokerName: 'a', innerClientAuthenticationCredentials: JSON.stringify(credentials) }
  await using master = await startServer({
    ...shared,
    config: { ...config, brokerRole: 'ASYNC_MASTER', brokerIP1: 'localhost' }
  })
  const namesrvAddr = master.nameServerAddress.replace('127.0.0.1', 'localhost')
  await using slave = await startServer({
    ...shared,
    nameServers: [namesrvAddr],
    config: { ...config, brokerRole: 'SLAVE', brokerId: 1 }
  })
  await using admin = new Admin({ namesrvAddr, credentials })
  await admin.start()
  await admin.topics.create('Orders')

  using client = new StaleClient(slave.brokerAddress, credentials)
  await until('the slave forwards', async () => (await client.send('Orders', 'forwarded')).code === 0)
  await using consumer = await TestConsumer.start(master, { topic: 'Orders', credentials })
  await consumer.untilReceived(1)
})

const find = async (server: Server, id: string) => {
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  return (await admin.messages.find('Orders', id))?.body.toString()
}

test('an offsetMsgId finds its message on a broker that advertises a name or has moved, and no other message', async () => {
  using directory = new TemporaryDirectory()
  let id: string
  {
    await using server = await startServer({ dataDir: directory.path, advertise: 'localhost' })
    await using producer = await startProducer(server)
    id = (await producer.send({ topic: 'Orders', body: 'first' })).offsetMsgId
    assert.equal(await find(server, id), 'first')
  }
  await using moved = await startServer({ dataDir: directory.path })
  assert.equal(await find(moved, id), 'first')
  assert.equal(await find(moved, `0A000001${id.slice(-24)}`), undefined)
})

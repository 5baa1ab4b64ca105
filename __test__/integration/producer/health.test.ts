import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Admin, NameServer, Producer, type ProducerHealth, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { startBehindLink } from '../../support/servers/linked-server.js'
import type { Connection } from '../../support/tcp-proxy.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

function untilHealthIs(producer: Producer, healthy: boolean): Promise<ProducerHealth> {
  return until(`healthy is ${healthy}`, async () => {
    const health = await producer.health()
    return health.healthy === healthy && health
  })
}

it('health() follows a broker that stops and returns at another address, without a send', async () => {
  await using nameServer = await NameServer.start({ port: 0 })
  using directory = new TemporaryDirectory()
  const start = () => startServer({ nameServers: [nameServer.address], dataDir: directory.path })
  await using producer = new Producer({ namesrvAddr: nameServer.address, producerGroup: 'shop' })
  await producer.start()
  assert.equal((await producer.health()).healthy, false)
  await using first = await start()
  await untilHealthIs(producer, true)
  await producer.send({ topic: 'Orders', body: 'x' })

  await first.shutdown()
  const { error } = await untilHealthIs(producer, false)
  assert.match(error!.message, /topic Orders/)
  await using second = await start()
  const { brokers } = await untilHealthIs(producer, true)
  assert.ok(brokers.some(({ address, reached }) => address === second.brokerAddress && reached))
  await producer.shutdown()
})

it('health() follows a server that freezes and wakes, without a send', async () => {
  await using server = await startBehindLink({})
  await using producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'shop', topics: ['T'] })
  await producer.start()
  await untilHealthIs(producer, true)

  const frozen: Connection[] = []
  const freeze = (connection: Connection): void => {
    connection.silence()
    frozen.push(connection)
  }
  server.connections().forEach(freeze)
  server.onBrokerConnection(freeze)
  const { brokers } = await untilHealthIs(producer, false)
  assert.equal(brokers[0]!.reached, false)
  server.onBrokerConnection(() => undefined)
  for (const connection of frozen) connection.deliverLate()
  await untilHealthIs(producer, true)
})

it('health() notices that a topic of the option topics is deleted, and created again', async () => {
  await using server = await startServer({ config: { autoCreateTopicEnable: false } })
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  await admin.topics.create('T')
  await using producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'shop', topics: ['T'] })
  await producer.start()
  await untilHealthIs(producer, true)
  await admin.topics.delete('T')
  assert.deepEqual((await untilHealthIs(producer, false)).missingTopics, ['T'])
  await admin.topics.create('T')
  await untilHealthIs(producer, true)
})

/** Apache's brokers and mqadmin on our controller. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin, NameServer } from '../../ts/index.js'
import { OUTAGE, allowInFile } from '../support/background-errors.js'
import { ApacheBroker } from '../interop/helpers/apache-server.js'
import { JavaClient } from '../interop/helpers/java-client.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../support/clients/clients.js'
import { TemporaryDirectory } from '../support/owned.js'
import { freePort } from '../support/ports.js'
import { until } from '../support/until.js'

allowInFile(OUTAGE)

const [BROKER, TOPIC] = ['broker-apache', 'Orders']

test("Apache's brokers fail over under our controller, and mqadmin manages them", async t => {
  const directory = new TemporaryDirectory()
  const ports = [await freePort(), await freePort(), await freePort()]
  const peers = ports.map(port => `127.0.0.1:${port}`)
  const controllers = await Promise.all(
    ports.map(port => NameServer.start({ port, peers, dataDir: `${directory.path}/${port}` }))
  )
  t.after(async () => {
    await Promise.all(controllers.map(each => each.shutdown()))
    directory[Symbol.dispose]()
  })
  const namesrvAddr = peers.join(';')
  const properties = {
    namesrvAddr,
    controllerAddr: namesrvAddr,
    enableControllerMode: true,
    allAckInSyncStateSet: true,
    brokerId: -1,
    brokerRole: 'SLAVE'
  }
  await using one = await ApacheBroker.launch({ nameServerPort: ports[0]!, properties })
  await using other = await ApacheBroker.launch({ nameServerPort: ports[0]!, properties })
  await using admin = new Admin({ namesrvAddr })
  await admin.start()
  const inSync = (): Promise<boolean> =>
    until(
      'both are in sync',
      async () => (await admin.replicas.get(BROKER)).replicas.filter(each => each.inSync).length === 2,
      { timeoutMs: 180_000, everyMs: 250 }
    )
  await inSync()
  await admin.topics.create(TOPIC, {}, { brokers: [one.address, other.address] })
  await using producer = await startProducer({ nameServerAddress: namesrvAddr }, { sendMsgTimeout: 25_000 })
  await sendTexts(producer, TOPIC, numbered('m', 10))
  assert.deepEqual([...(await admin.replicas.lag()).values()], [0])

  await using java = await JavaClient.start()
  const mqadmin = (command: string, ...rest: string[]): Promise<string> =>
    java.mqadmin(command, '-a', peers[0]!, ...rest)
  assert.match(await mqadmin('getControllerMetaData'), /ControllerLeaderAddress\s+127\.0\.0\.1:\d+/)
  assert.match(await mqadmin('getControllerConfig'), /enableElectUncleanMaster\s*=\s*false/)
  assert.match(await mqadmin('getSyncStateSet', '-b', BROKER), /SyncStateSetNums\s+2/)
  const { master, replicas } = await admin.replicas.get(BROKER)
  const slave = replicas.find(each => each !== master)!
  const names = ['-c', 'DefaultCluster', '-bn', BROKER, '-b', String(slave.id)]
  assert.match(await mqadmin('electMaster', ...names), new RegExp(`BrokerMasterAddr\\s+${slave.address}`))
  await inSync()
  await sendTexts(producer, TOPIC, numbered('m', 10, 10))

  await (one.address === slave.address ? one : other).process.kill()
  await sendTexts(producer, TOPIC, numbered('m', 10, 20))
  await using consumer = await TestConsumer.start({ nameServerAddress: namesrvAddr }, { topic: TOPIC })
  await until('all are received', () => new Set(consumer.bodies).size === 30)
  await assert.rejects(admin.replicas.remove(BROKER, master!.id), /the replica is alive/)
  await mqadmin('cleanBrokerMetadata', ...names)
  assert.deepEqual((await admin.replicas.get(BROKER)).replicas, [master])
})

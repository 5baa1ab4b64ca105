/** The steps of docs/operate/migration.md: from Apache's master to three nodes, and back. */
import assert from 'node:assert/strict'
import { cpSync, rmSync } from 'node:fs'
import { it } from 'node:test'
import { Admin } from '../../ts/index.js'
import { NOT_FOUND, OUTAGE, allowInFile } from '../support/background-errors.js'
import { ApacheBroker, ApacheNameServer } from '../interop/helpers/apache-server.js'
import { cli, succeeds } from '../support/cli.js'
import { numbered, sendTexts, startProducer } from '../support/clients/clients.js'
import { bodiesIn } from '../support/clients/stored.js'
import { writeProperties } from '../support/servers/server-process.js'
import { Site } from '../support/servers/site.js'
import { until } from '../support/until.js'

allowInFile(OUTAGE, NOT_FOUND)

const topic = 'Orders'
const FILES = { mappedFileSizeCommitLog: 1 << 20, maxMessageSize: 1 << 18, maxHashSlotNum: 1_000, maxIndexNum: 10_000 }

async function send(nameServerAddress: string, texts: readonly string[]): Promise<void> {
  await using producer = await startProducer({ nameServerAddress }, { sendMsgTimeout: 20_000 })
  await sendTexts(producer, topic, texts)
}

it("Apache's master becomes three nodes, and one of those Apache's master again", async () => {
  await using site = await Site.plan({ settings: { brokerName: 'broker-apache', timerWheelFileEnable: true } })
  await using nameServer = await ApacheNameServer.start()
  await using admin = new Admin({ namesrvAddr: nameServer.address })
  const storeDirectory = site.nodes[0]!.dataDir
  const [before, after] = [numbered('before', 8), numbered('after', 8)]
  {
    await using apache = await ApacheBroker.start({
      nameServerPort: nameServer.port,
      storeDirectory,
      properties: FILES
    })
    await admin.start()
    await admin.topics.create(topic)
    await send(nameServer.address, before)
    const { stdout } = await succeeds(['check-migration', '-n', nameServer.address])
    assert.match(stdout, /works +its settings are accepted\nworks +(\d+) of its \1 topics/)

    await admin.topics.create('Table', { attributes: { 'cleanup.policy': 'COMPACTION' } })
    await admin.brokers.updateConfig(apache.address, { enableSlaveActingMaster: 'true' })
    const refused = cli('check-migration', '-n', nameServer.address)
    assert.equal(await refused.exited(), 1)
    assert.match(refused.stdout, /differs topic Table: cleanup.policy[^]*REFUSED enableSlaveActingMaster/)
    await admin.topics.delete('Table')
    await apache.stop()
  }
  const config = writeProperties(site.path('apache.conf'), FILES)
  assert.match((await succeeds(['check-migration', '-c', config, '--data', storeDirectory])).stdout, /are taken over/)

  await site.start()
  await send(site.nameServerAddress, after)
  assert.deepEqual(await bodiesIn(site.admin, topic), [...after, ...before].toSorted())
  const { master } = await site.admin.replicas.get('broker-apache')
  await site.admin.replicas.drain(master!.address)
  const last = (await site.admin.replicas.get('broker-apache')).master!.address
  await site.stop('SIGTERM')

  const back = site.path('back')
  cpSync(site.nodes.find(({ address }) => address === last)!.dataDir, back, { recursive: true })
  rmSync(storeDirectory, { recursive: true })
  await using again = await ApacheBroker.start({
    nameServerPort: nameServer.port,
    storeDirectory: back,
    properties: FILES
  })
  await until(
    'it has the topic',
    async () => (await admin.topics.route(topic)).brokerDatas[0]?.brokerAddrs.get(0) === again.address
  )
  assert.deepEqual(await bodiesIn(admin, topic), [...after, ...before].toSorted())
})

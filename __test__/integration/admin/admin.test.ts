/** The admin client on our servers. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, type Server, startServer } from '../../../ts/index.js'
import { NOT_FOUND, allowInFile } from '../../support/background-errors.js'
import { describeAdministration, describeRareAdministration } from '../../support/checks/administration.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'
import { writeManyNames } from '../helpers/many-names.js'

allowInFile(NOT_FOUND)

describe('an admin client', () => {
  let server: Server

  before(async () => {
    server = await startServer()
  })

  after(() => server.shutdown())

  describeAdministration('on our name server and broker', () => ({
    nameServer: server.nameServerAddress,
    version: 'V5_5_0'
  }))
  describeRareAdministration('on our servers, what fewer need', () => ({
    nameServer: server.nameServerAddress,
    version: 'V5_5_0'
  }))

  it('has the life of the other clients', async () => {
    const admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await assert.rejects(admin.topics.list(), /the admin client is not running: call start/)
    await admin.start()
    await assert.rejects(admin.start(), /only once: it is already running/)
    await admin.shutdown()
    await assert.rejects(admin.topics.list(), /it was shut down; create a new one/)
  })

  it('tells when a broker keeps queues that were to go', async () => {
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.topics.create('Shrinking', { readQueueNums: 4, writeQueueNums: 4 })
    const two = { readQueueNums: 2, writeQueueNums: 2 }
    await assert.rejects(admin.topics.update('Shrinking', two), /keeps the 4 queues of topic Shrinking/)
    await admin.topics.update('Shrinking', { writeQueueNums: 2 })
    await admin.topics.update('Shrinking', two)
    const [{ brokerName } = { brokerName: '' }] = await admin.brokers.list()
    const { readQueueNums, writeQueueNums } = await admin.topics.config('Shrinking', brokerName)
    assert.deepEqual({ readQueueNums, writeQueueNums }, two)
  })

  it('gives up when its signal fires', async () => {
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await assert.rejects(admin.topics.list({ signal: AbortSignal.abort() }), { code: 'RMQ_ABORTED' })
  })

  it('lists 10,000 topics and 1,000 groups, each within a second of CPU time', async () => {
    using directory = new TemporaryDirectory()
    writeManyNames(directory.path, 10_000, 1_000)
    const large = await startServer({ dataDir: directory.path })
    const admin = new Admin({ namesrvAddr: large.nameServerAddress })
    try {
      await admin.start()
      const [{ brokerName } = { brokerName: '' }] = await admin.brokers.list()
      const configs = async () => {
        let count = 0
        for await (const { topic } of admin.topics.configs(brokerName)) if (topic.startsWith('Topic')) count++
        return count
      }
      const lists: [number, () => Promise<number>][] = [
        [10_000, async () => (await admin.topics.list()).length],
        [1_000, async () => (await admin.groups.list()).length],
        [10_000, configs]
      ]
      for (const [count, list] of lists) {
        // That of client and server. The time that passes depends on what else the machine does.
        await until(`${count} are listed within a second`, async () => {
          const start = process.cpuUsage()
          assert.equal(await list(), count)
          const { user, system } = process.cpuUsage(start)
          return user + system < 1_000_000
        })
      }
    } finally {
      await admin.shutdown()
      await large.shutdown()
    }
  })
})

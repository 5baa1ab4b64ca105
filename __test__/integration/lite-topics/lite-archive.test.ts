/** Lite topics on a replica that expired archived messages under an outdated retention, and gets them back. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, startCluster } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { bodies, take } from '../../support/checks/lite-topics.js'
import { startProducer } from '../../support/clients/clients.js'
import { rawCommand } from '../../support/clients/raw-command.js'
import { makeMaster } from '../../support/servers/masters.js'
import { DAY_MS, SHORT_LOG, filesIn, fillLogFile } from '../../support/servers/retention.js'
import { until } from '../../support/until.js'

const onError = (): void => undefined
const logStart = (dataDir: string): number => Number(filesIn(dataDir, 'commitlog')[0])
const CASES = [
  { name: 'an object that it copies again', expired: 3, restarts: false },
  { name: 'an object that it copied before a restart', expired: 3, restarts: true },
  { name: 'the part of an object that its cutoff had hidden', expired: 2, restarts: false }
]

// Concurrent, because a broker deletes no log file in its first minute.
describe('a returned replica serves the lite messages of', { concurrency: true }, () => {
  for (const { name, expired, restarts } of CASES) {
    it(name, async () => {
      await using cluster = await startCluster({ config: SHORT_LOG })
      const client = { namesrvAddr: cluster.nameServerAddress, onError }
      await using admin = new Admin(client)
      await admin.start()
      await using producer = await startProducer(cluster, { onError, sendMsgTimeout: 20_000 })
      const at = { topic: 'Parent', liteTopic: 'n' }
      const settings = { readQueueNums: 1, writeQueueNums: 1, retentionMs: DAY_MS }
      await admin.topics.create(at.topic, { ...settings, attributes: { 'message.type': 'LITE' } })
      for (const body of 'abc') await producer.send({ ...at, body })
      const lastExpired = (await take(expired, { ...client, ...at })).at(-1)!
      await fillLogFile(producer)
      const isArchived = (): boolean => cluster.nodes.every(node => logStart(node.dataDir) > 0)
      await until('retention has run', isArchived, { timeoutMs: 120_000, everyMs: 500 })

      const master = await cluster.master()
      const replica = cluster.nodes.find(node => node !== master)!
      await replica.stop()
      // As if it had expired the messages. Where none is left, it has also saved its index without them.
      const { dataDir } = replica
      const topicTable = { [at.topic]: lastExpired.commitLogOffset.toNumber() + 1 }
      writeFileSync(join(dataDir, 'config', 'topicCutoffs.json'), JSON.stringify({ topicTable }))
      if (expired === 3) {
        mkdirSync(join(dataDir, 'lite'), { recursive: true })
        const manifest = { position: logStart(dataDir), note: 0, runs: [] }
        writeFileSync(join(dataDir, 'lite', 'manifest.json'), JSON.stringify(manifest))
      }
      await replica.restart()
      await until('the replica has the messages again', async () => {
        const port = Number(replica.brokerAddress.split(':')[1])
        const { extFields } = await rawCommand(port, RequestCode.GET_MIN_OFFSET, { topic: at.topic, queueId: '0' })
        return extFields!['offset'] === '0'
      })
      if (restarts) {
        await replica.stop()
        await replica.restart()
      }
      await cluster.ready()
      await producer.send({ ...at, body: 'd' })
      await makeMaster(cluster, admin, replica)
      assert.deepEqual(bodies(await take(4, { ...client, ...at })), ['a', 'b', 'c', 'd'])
    })
  }
})

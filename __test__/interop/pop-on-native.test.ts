/** Apache's POP clients on our broker. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin } from '../../ts/index.js'
import { rawCommand } from '../support/clients/raw-command.js'
import { updateTopic } from '../support/clients/topics.js'
import { NativeServer } from '../support/servers/native-server.js'
import { until } from '../support/until.js'
import { JavaClient } from './helpers/java-client.js'

const SET_MESSAGE_REQUEST_MODE = 401

describe('POP on our broker', { concurrency: true }, () => {
  let server: NativeServer
  let admin: Admin

  before(async () => {
    server = await NativeServer.start()
    admin = new Admin({ namesrvAddr: server.nameServer })
    await admin.start()
  })

  after(async () => {
    await admin?.shutdown()
    await server?.[Symbol.asyncDispose]()
  })

  const untilDone = (group: string) =>
    until(`${group} has no lag`, async () => (await admin.groups.lag(group)).queues.every(({ lag }) => lag.isZero()))

  it("lets Java's push consumers share one queue, and redelivers what they fail on", async () => {
    const common = { nameServer: server.nameServer, topic: 'Jobs', group: 'workers' }
    await updateTopic(server.port, { topic: common.topic, perm: 6, queues: 1 })
    const mode = { topic: common.topic, consumerGroup: common.group, mode: 'POP', popShareQueueNum: 8 }
    const set = await rawCommand(server.port, SET_MESSAGE_REQUEST_MODE, {}, Buffer.from(JSON.stringify(mode)))
    assert.equal(set.code, 0, set.remark)

    await using java = await JavaClient.start()
    await using one = await java.join({ ...common, assigned: true, failures: 1 })
    await using other = await java.join({ ...common, assigned: true, failures: 1 })
    let count = 0
    await until('both members get messages', async () => {
      await java.produce({ ...common, from: count++, count: 1, bytes: 10_000, compress: 'ZLIB' })
      return (await one.received(0)).length > 0 && (await other.received(0)).length > 0
    })
    const received = async () => [...(await one.received(0)), ...(await other.received(0))]
    // The client's first back-off is 10 s.
    await until('each is redelivered', async () => (await received()).length >= 2 * count, { timeoutMs: 60_000 })
    await untilDone(common.group)
    const rows = await received()
    assert.deepEqual(
      rows.map(row => `${row.index}:${row.reconsumeTimes}`).toSorted(),
      Array.from({ length: count }, (_, index) => [`${index}:0`, `${index}:1`])
        .flat()
        .toSorted()
    )
    assert.ok(rows.every(row => row.topic === common.topic && row.bytes === 10_000 && 'POP_CK' in row.properties))
  })
})

/** Every consumer that pulls treats a body that cannot be decompressed in the same way. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Server } from '../../../ts/index.js'
import { Admin, LitePullConsumer, MessageQueue, PushConsumer, startServer } from '../../../ts/index.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import '../../support/background-errors.js'
import { until } from '../../support/until.js'
import { sendEntries } from '../helpers/entries.js'

const ZLIB = 0x301

describe('a body that cannot be decompressed', () => {
  let server: Server
  let admin: Admin
  let brokerName: string

  before(async () => {
    server = await startServer({ config: { brokerName: (brokerName = 'broker-a') } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
  })

  after(async () => {
    for (const each of [admin, server]) await each.shutdown()
  })

  /** Stores a body that only claims to be compressed, and a good one. Returns the options of a group that reads them. */
  async function setUp(name: string) {
    await admin.topics.create(name, { readQueueNums: 1, writeQueueNums: 1 })
    const remoting = new RemotingClient({})
    for (const sysFlag of [ZLIB, 0]) {
      const body = Buffer.from(sysFlag === 0 ? 'good' : 'bad')
      await sendEntries(remoting, server.brokerAddress, false, [{ topic: name, sysFlag, body }])
    }
    await remoting.close()
    const reports: Error[] = []
    const options = {
      namesrvAddr: server.nameServerAddress,
      consumerGroup: name,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' as const,
      onError: (error: Error) => void reports.push(error)
    }
    return { options, reports }
  }

  async function deadLettersOf(group: string): Promise<number> {
    return (await admin.offsets.max(new MessageQueue(`%DLQ%${group}`, brokerName, 0))).toNumber()
  }

  it('becomes a dead letter of a pull consumer, once even if the group reads its dead letters', async () => {
    const { options, reports } = await setUp('Lite')
    await using consumer = new LitePullConsumer(options)
    consumer.subscribe('Lite')
    await consumer.start()
    const polled = await consumer.poll(60_000)
    assert.deepEqual(
      polled.map(({ body }) => body.toString()),
      ['good']
    )
    await until('it is a dead letter', async () => (await deadLettersOf('Lite')) === 1)
    assert.match(reports[0]!.message, /cannot be decompressed/)
    await consumer.commit()
    consumer.subscribe('%DLQ%Lite')
    await until('the group has passed its dead letter', async () => {
      const { lag, queues } = await consumer.health()
      return lag === 0 && queues.some(({ messageQueue }) => messageQueue.topic === '%DLQ%Lite')
    })
    assert.equal(await deadLettersOf('Lite'), 1)
  })

  it("becomes a dead letter of an orderly consumer, also with whenUnreadable: 'skip'", async () => {
    const { options } = await setUp('Orderly')
    const bodies: string[] = []
    await using consumer = new PushConsumer({ ...options, whenUnreadable: 'skip' })
    consumer.subscribe('Orderly', '*', ({ body }) => void bodies.push(body.toString()), { orderly: true })
    await consumer.start()
    await until('it is a dead letter', async () => (await deadLettersOf('Orderly')) === 1)
    await until('the group has no lag', async () => (await consumer.health()).lag === 0)
    assert.deepEqual(bodies, ['good'])
  })
})

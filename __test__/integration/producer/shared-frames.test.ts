/** Sends that share a frame on our broker: each is treated as if it had come alone. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, MessageQueue, type Producer, type SendError, startServer } from '../../../ts/index.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { numbered, startProducer } from '../../support/clients/clients.js'
import { bodiesIn, storedIn } from '../../support/clients/stored.js'
import { setUpTeams } from '../../support/servers/quotas.js'
import { until } from '../../support/until.js'
import { entriesOf } from '../helpers/entries.js'

const SEND_MESSAGES = 21023

/** Only a producer that knows the routes, and has had a heartbeat's response, puts its sends into one frame. */
async function warmUp(producer: Producer, topics: readonly string[]): Promise<void> {
  for (const topic of topics) await producer.send({ topic, body: 'first', delayMs: 3_600_000 })
}

describe('sends of one tick', () => {
  for (const flushDiskType of ['ASYNC_FLUSH', 'SYNC_FLUSH'] as const) {
    it(`share one request whatever their topics, and each gets its own outcome, with ${flushDiskType}`, async t => {
      await using server = await startServer({ config: { flushDiskType, recallMessageEnable: true } })
      await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
      await admin.start()
      await using producer = await startProducer(server, { sendMsgTimeout: 20_000 })
      await warmUp(producer, ['A', 'B'])
      const once = { topic: 'A', body: 'once', deduplicationId: 'id' }
      const first = await producer.send(once)
      const { mock } = t.mock.method(RemotingClient.prototype, 'send')
      const [plain, other, refused, timer, list, repeat] = await Promise.all([
        producer.send({ topic: 'A', body: 'plain', tags: 'x', properties: { größe: 'ä' } }),
        producer.send({ topic: 'B', body: 'other', waitStoreMsgOK: false }),
        producer.send({ topic: 'B', body: 'refused' }, new MessageQueue('B', first.messageQueue.brokerName, 99)).then(
          () => assert.fail('it was stored'),
          (error: SendError) => error
        ),
        producer.send({ topic: 'B', body: 'timer', delayMs: 3_600_000 }),
        producer.send(['l1', 'l2'].map(body => ({ topic: 'B', body }))),
        producer.send(once)
      ])
      assert.deepEqual(
        mock.calls.map(({ arguments: given }) => given[4]),
        [true]
      )
      assert.equal(refused.responseCode, 29)
      assert.deepEqual([repeat.duplicate, repeat.msgId], [true, first.msgId])
      assert.equal(await producer.recallMessage('B', timer.recallHandle!), timer.msgId)
      assert.equal(list.offsetMsgId.split(',').length, 2)
      await until('they can be read', async () => (await bodiesIn(admin, 'B')).join() === 'l1,l2,other')
      const stored = [...(await storedIn(admin, 'A')), ...(await storedIn(admin, 'B'))]
      for (const { msgId, offsetMsgId, messageQueue, queueOffset } of [plain, other]) {
        const found = stored.find(message => message.msgId === msgId)!
        assert.deepEqual(
          [found.offsetMsgId, found.queueId, found.queueOffset],
          [offsetMsgId, messageQueue.queueId, queueOffset]
        )
      }
      assert.equal(stored.find(({ msgId }) => msgId === plain.msgId)!.getUserProperty('größe'), 'ä')
    })
  }

  it('do not fail with one whose body was transferred while it waited for its route', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server, { sendMsgTimeout: 20_000 })
    await warmUp(producer, ['A'])
    const events: string[] = []
    const watching = (async () => {
      for await (const { type } of producer.status()) events.push(type)
    })()
    const body = new ArrayBuffer(8)
    const failed = producer.send({ topic: 'New', body })
    structuredClone(body, { transfer: [body] })
    await assert.rejects(failed)
    await producer.send({ topic: 'A', body: 'later', orderingKey: 'key' })
    await producer.send({ topic: 'A', body: 'last', orderingKey: 'key' })
    assert.ok(!events.includes('disconnect'), events.join())
    await producer.shutdown()
    await watching
  })

  it('have their own permission and quota, and none waits for the quota of another', async () => {
    await using teams = await setUpTeams(['Orders', 'Slow', 'Secret'])
    const { admin } = teams
    await using shop = await teams.producer('shop', { sendMsgTimeout: 20_000 })
    await warmUp(shop, ['Orders', 'Slow', 'Secret'])
    await admin.access.allow('User:shop', [{ resource: 'Topic:Secret', actions: ['Pub'], decision: 'Deny' }])
    await admin.quotas.set({ topic: 'Slow' }, { sendMessagesPerSecond: 5 })
    const ended: string[] = []
    const send = (topic: string) => shop.send({ topic, body: topic }).then(() => ended.push(topic))
    const slow = numbered('s', 12).map(() => send('Slow'))
    await Promise.all([assert.rejects(send('Secret'), { responseCode: 16 }), send('Orders'), ...slow])
    await Promise.all([send('Slow'), send('Orders')])
    assert.equal(ended.at(-1), 'Slow')
    assert.deepEqual(await bodiesIn(admin, 'Secret'), [])
  })

  it('are refused together, and none is stored, if their frame is malformed or has too many', async () => {
    await using server = await startServer()
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.topics.create('T')
    const client = new RemotingClient()
    const codeFor = async (body: Buffer) =>
      (await client.invoke(server.brokerAddress, { code: SEND_MESSAGES, body }, { timeoutMs: 20_000 })).code
    const tooMany = entriesOf(...Array.from({ length: 1_025 }, () => ({})))
    for (const body of [entriesOf({}, {}).subarray(0, -1), Buffer.alloc(0), tooMany])
      assert.equal(await codeFor(body), 13)
    await client.close()
    assert.deepEqual(await bodiesIn(admin, 'T'), [])
  })
})

describe('one-way sends', () => {
  it('are reported if their broker cannot be reached', async () => {
    await using server = await startServer()
    const reports: string[] = []
    await using producer = await startProducer(server, { onError: ({ message }) => void reports.push(message) })
    await producer.send({ topic: 'Logs', body: 'first' })
    await server.shutdown()
    await until('the connection has ended', () => reports.length > 0)
    await Promise.all(numbered('m', 3).map(body => producer.sendOneway({ topic: 'Logs', body })))
    await until('they are reported', () => reports.some(text => text.startsWith('3 one-way sends to broker')))
  })
})

it('sends with an await between them share one request', async t => {
  await using server = await startServer()
  await using producer = await startProducer(server)
  await warmUp(producer, ['A'])
  const { mock } = t.mock.method(RemotingClient.prototype, 'send')
  const sends = []
  for (const body of numbered('m', 20)) {
    await producer.waitForRoom()
    sends.push(producer.send({ topic: 'A', body }))
  }
  await Promise.all(sends)
  assert.equal(mock.callCount(), 1)
})

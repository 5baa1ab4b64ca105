/** What one user cannot do to another with a client id, and what a permission does not include. */
import assert from 'node:assert/strict'
import { mkdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { createReplyMessage, PushConsumer, startServer } from '../../../ts/index.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { SessionCredentials } from '../../../ts/remoting/session-credentials.js'
import { ACCESS_DENIED, allowInFile } from '../../support/background-errors.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(ACCESS_DENIED)

const SEND_REPLY = 325
const HOUR = 3_600_000

const joining = (groupName: string) => ({ clientID: 'id', consumerDataSet: [{ groupName }] })
const lite = (action: string) => ({
  subscriptionSet: [{ action, clientId: 'id', group: 'l', topic: 'Chats', liteTopicSet: ['a'] }]
})
const modeOf = (...path: string[]) => statSync(join(...path)).mode & 0o777

/** A connection that stays open, on which a user signs requests. */
function connectAs(user: string, address: string) {
  const client = new RemotingClient({ credentials: new SessionCredentials(keyOf(user)) })
  return {
    ask: (code: number, body: object) =>
      client.invoke(address, { code, body: Buffer.from(JSON.stringify(body)) }, { timeoutMs: 10_000 }),
    [Symbol.asyncDispose]: async () => client.close()
  }
}

describe('a client id', () => {
  it("does not get the replies of another user's requester", async () => {
    await using setup = await setUpSecured(['Questions'])
    await setup.addUser('asker', 'Allow Pub Topic:Questions')
    await setup.addUser('other', 'Allow Pub Topic:Elsewhere')
    await using replier = await startProducer(setup.server, { credentials: keyOf('root') })
    await using asker = await startProducer(setup.server, { credentials: keyOf('asker') })
    await using other = connectAs('other', setup.server.brokerAddress)
    await using consumer = new PushConsumer({
      namesrvAddr: setup.namesrvAddr,
      consumerGroup: 'repliers',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      credentials: keyOf('root')
    })
    consumer.subscribe('Questions', '*', async request => {
      const clientID = request.properties.get('REPLY_TO_CLIENT')
      const taken = await other.ask(RequestCode.HEART_BEAT, { clientID, producerDataSet: [{ groupName: 'p' }] })
      assert.equal(taken.code, 0)
      await replier.send(createReplyMessage(request, 'a secret'))
    })
    await consumer.start()
    const reply = await asker.request({ topic: 'Questions', body: 'x' }, { timeoutMs: 10_000 })
    assert.equal(reply.body.toString(), 'a secret')
  })

  it('stays with a user whose client has lost its connection', async () => {
    await using setup = await setUpSecured(['Replies'])
    for (const user of ['asker', 'other']) await setup.addUser(user, 'Allow Pub Topic:Questions')
    const heartbeat = { clientID: 'id', producerDataSet: [{ groupName: 'p' }] }
    // Its connection ends with the response.
    await setup.signed('asker', RequestCode.HEART_BEAT, {}, JSON.stringify(heartbeat))
    const header = { a: 'p', b: 'Replies', c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0, i: 'REPLY_TO_CLIENT\x01id\x02' }
    const isUndeliverable = async () =>
      /channel of <id> not found/.test((await setup.signed('root', SEND_REPLY, header, 'x')).remark ?? '')
    await until('the broker has noticed', isUndeliverable)
    await using other = connectAs('other', setup.server.brokerAddress)
    await other.ask(RequestCode.HEART_BEAT, heartbeat)
    assert.ok(await isUndeliverable())
  })

  it("cannot replace or unlock another user's member, until that has gone", async () => {
    await using setup = await setUpSecured(['T'])
    await setup.admin.topics.create('Chats', { attributes: { 'message.type': 'LITE' } })
    for (const user of ['first', 'second']) await setup.addUser(user, 'Allow Sub Topic:*', 'Allow Sub Group:*')
    const mqSet = [{ topic: 'T', brokerName: setup.server.brokers[0]!.brokerName, queueId: 0 }]
    const locks = { clientId: 'id', consumerGroup: 'g', mqSet }
    await using second = connectAs('second', setup.server.brokerAddress)
    {
      await using first = connectAs('first', setup.server.brokerAddress)
      for (const [code, body, attempt = body] of [
        [RequestCode.HEART_BEAT, joining('g')],
        [RequestCode.LOCK_BATCH_MQ, locks],
        [RequestCode.UNLOCK_BATCH_MQ, locks],
        [RequestCode.LITE_SUBSCRIPTION_CTL, lite('PARTIAL_ADD'), lite('COMPLETE_REMOVE')]
      ] as const) {
        assert.equal((await first.ask(code, body)).code, 0)
        assert.match(
          (await second.ask(code, attempt)).remark ?? '',
          /another user's member of group . has the client id id/
        )
      }
      assert.equal((await second.ask(RequestCode.HEART_BEAT, joining('other'))).code, 0)
    }
    await until('the id is free', async () => (await second.ask(RequestCode.HEART_BEAT, joining('g'))).code === 0)
  })
})

it('shortening the retention of a topic needs Delete', async () => {
  await using setup = await setUpSecured(['Unlimited'])
  await setup.addUser('creator', 'Allow Create,Get Topic:*', 'Allow Get Cluster:*')
  await setup.addUser('owner', 'Allow Create,Get,Delete Topic:*', 'Allow Get Cluster:*')
  await using creator = await startAdmin(setup.server, { credentials: keyOf('creator') })
  await using owner = await startAdmin(setup.server, { credentials: keyOf('owner') })
  await creator.topics.create('Limited', { retentionMs: 100 * HOUR })
  await creator.topics.create('Chats', { liteExpirationMs: 2 * HOUR, attributes: { 'message.type': 'LITE' } })
  await creator.topics.update('Limited', { retentionMs: 200 * HOUR })
  await creator.topics.update('Limited', { readQueueNums: 9, writeQueueNums: 9 })
  await creator.topics.update('Chats', { liteExpirationMs: 3 * HOUR })
  const list = JSON.stringify({ topicConfigList: [{ topicName: 'Limited', attributes: { '+retention.ms': '1000' } }] })
  assert.equal((await setup.signed('creator', RequestCode.UPDATE_AND_CREATE_TOPIC_LIST, {}, list)).code, 16)
  for (const [topic, change] of [
    ['Limited', { retentionMs: 199 * HOUR }],
    ['Limited', { retentionMs: null }],
    ['Unlimited', { retentionMs: 1_000 * HOUR }],
    ['Chats', { liteExpirationMs: HOUR }]
  ] as const) {
    await assert.rejects(creator.topics.update(topic, change), /Delete/)
    await owner.topics.update(topic, change)
  }
})

it(
  'other accounts cannot enter the directories that a server creates',
  { skip: process.platform === 'win32' },
  async () => {
    using directory = new TemporaryDirectory()
    const [made, given] = [join(directory.path, 'made'), join(directory.path, 'given')]
    mkdirSync(given)
    const formerMode = modeOf(given)
    for (const dataDir of [made, given]) {
      await using server = await startServer({ dataDir })
      await using producer = await startProducer(server)
      await producer.send({ topic: 'T', body: 'private' })
      assert.deepEqual([modeOf(dataDir, 'commitlog'), modeOf(dataDir, 'config')], [0o700, 0o700])
    }
    assert.deepEqual([modeOf(made), modeOf(given)], [0o700, formerMode])
  }
)

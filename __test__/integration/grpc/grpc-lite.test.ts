/** Lite topics on the gRPC port, by requests made from Apache's .proto files. The SDKs themselves are in the interop tests. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, type Server, startServer } from '../../../ts/index.js'
import '../../support/background-errors.js'
import { type Decoded, GrpcClient, message } from '../../support/clients/grpc.js'
import { LITE_PARENT, createLiteGroup } from '../../support/clients/lite.js'

const portOf = ({ brokerAddress }: Server) => Number(brokerAddress.split(':')[1])
const handleOf = (received: Decoded): string => received.systemProperties.receiptHandle

function sync(client: GrpcClient, topic: string, group: string, liteTopicSet: string[], more: object = {}) {
  const request = { action: 'PARTIAL_ADD', topic: { name: topic }, group: { name: group }, liteTopicSet, ...more }
  return client.code('SyncLiteSubscription', request)
}

const settings = (topic: string, group: string, clientType = 'LITE_PUSH_CONSUMER') => ({
  clientType,
  subscription: { group: { name: group }, subscriptions: [{ topic: { name: topic } }] }
})

describe('lite topics on the gRPC port', () => {
  let server: Server
  let admin: Admin
  let client: GrpcClient
  const send = async (topic: string, liteTopic: string, body = 'x') =>
    (await client.send(message(topic, body, { liteTopic }))).status.code

  before(async () => {
    server = await startServer({ grpcPort: 0, clock: 'virtual' })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    client = new GrpcClient(server.grpcAddress!)
    await admin.topics.create('Parent', LITE_PARENT)
    await admin.topics.create('Plain')
    await admin.groups.create('plain')
  })

  after(async () => {
    client[Symbol.dispose]()
    await admin.shutdown()
    await server.shutdown()
  })

  it('takes only messages with a valid name for a parent', async () => {
    assert.deepEqual((await client.route('Parent')).messageQueues[0].acceptMessageTypes, ['LITE'])
    assert.equal(await send('Parent', 'n'.repeat(64)), 'OK')
    for (const name of ['n'.repeat(65), 'a/b']) assert.equal(await send('Parent', name), 'ILLEGAL_LITE_TOPIC')
    assert.equal(await send('Parent', ''), 'MESSAGE_PROPERTY_CONFLICT_WITH_TYPE')
  })

  it('refuses a subscription with the status for the cause', async () => {
    await createLiteGroup(portOf(server), 'few', 'Parent', { 'client.quota': '1' })
    assert.equal(await sync(client, 'Parent', 'few', ['a/b']), 'ILLEGAL_LITE_TOPIC')
    assert.equal(await sync(client, 'Plain', 'few', ['a']), 'ILLEGAL_TOPIC')
    assert.equal(await sync(client, 'Parent', 'plain', ['a']), 'ILLEGAL_CONSUMER_GROUP')
    assert.equal(await sync(client, 'Parent', 'few', ['a', 'b']), 'LITE_SUBSCRIPTION_QUOTA_EXCEEDED')
    assert.equal(await sync(client, 'Parent', 'few', ['a'], { offsetOption: { offset: -1 } }), 'BAD_REQUEST')
    const filterExpression = { type: 'TAG', expression: 'paid' }
    assert.equal((await client.receive('Parent', 'few', { filterExpression })).code, 'ILLEGAL_FILTER_EXPRESSION')
  })

  it('lets only lite consumers join a lite group, and them no other', async () => {
    using member = new GrpcClient(client.address)
    const { subscription } = (await member.telemetry(settings('Parent', 'fresh'))()).settings
    assert.deepEqual(
      [subscription.fifo, subscription.liteSubscriptionQuota, subscription.maxLiteTopicSize],
      [true, 2_000, 64]
    )
    for (const wrong of [settings('Parent', 'fresh', 'PUSH_CONSUMER'), settings('Parent', 'plain')]) {
      using other = new GrpcClient(client.address)
      assert.equal((await other.telemetry(wrong)()).status.code, 'ILLEGAL_CONSUMER_GROUP')
    }
  })

  it("makes no ordinary group for a receive that precedes Python's settings", async () => {
    using python = new GrpcClient(client.address, { metadata: { 'x-mq-language': 'PYTHON' } })
    assert.equal((await python.receive('Parent', 'early')).code, 'MESSAGE_NOT_FOUND')
    assert.equal(await sync(python, 'Parent', 'early', ['a']), 'OK')
  })

  it('keeps a subscription that follows a complete set at once', async () => {
    using member = new GrpcClient(client.address)
    await member.route('Parent')
    await send('Parent', 'raced')
    for (let round = 0; round < 20; round++) {
      const group = `raced${round}`
      await Promise.all([
        sync(member, 'Parent', group, [], { action: 'COMPLETE_ADD' }),
        sync(member, 'Parent', group, ['raced'])
      ])
      assert.deepEqual((await member.receive('Parent', group)).bodies, ['x'])
    }
  })

  it("renews a push consumer's message, and gives its name to another member when it leaves", async () => {
    using push = new GrpcClient(client.address)
    using other = new GrpcClient(client.address)
    for (const member of [push, other]) await sync(member, 'Parent', 'slow', ['s'])
    for (const body of ['done', 'abandoned']) await send('Parent', 's', body)
    const [done] = (await push.receive('Parent', 'slow', { autoRenew: true })).messages
    for (let second = 1; second <= 70; second++) {
      server.clock.advance('1s')
      // A lease of 60 s is renewed in its last 20 s, by a task that the clock must not outrun.
      const longPollingTimeout = { nanos: second > 40 && second <= 50 ? 1e6 : 0 }
      assert.deepEqual((await other.receive('Parent', 'slow', { longPollingTimeout })).bodies, [])
    }
    assert.equal((await push.ack('Parent', 'slow', handleOf(done))).status.code, 'OK')
    await push.call('NotifyClientTermination', {})
    const { messages, bodies } = await other.receive('Parent', 'slow')
    assert.deepEqual(bodies, ['abandoned'])
    const { liteTopic, queueOffset, deliveryAttempt } = messages[0].systemProperties
    assert.deepEqual([liteTopic, queueOffset, deliveryAttempt], ['s', 1, 1])
  })

  it('serves a parent that only another broker has', async () => {
    const config = { brokerName: 'b', enableLmqQuota: true, maxLmqConsumeQueueNum: 1 }
    await using second = await startServer({ grpcPort: 0, nameServers: [server.nameServerAddress], config })
    await admin.topics.create('Remote', LITE_PARENT, { brokers: [second.brokerAddress] })
    assert.ok((await client.route('Remote')).messageQueues[0].acceptMessageTypes.includes('LITE'))
    assert.equal(await send('Remote', 'r', 'first'), 'OK')
    assert.equal(await send('Remote', 'another'), 'LITE_TOPIC_QUOTA_EXCEEDED')

    using member = new GrpcClient(client.address)
    await member.telemetry(settings('Remote', 'far'))()
    const fromB = { messageQueue: { topic: { name: 'Remote' }, broker: { name: 'b' } } }
    assert.deepEqual((await member.receive('Remote', 'far', fromB)).bodies, [])
    assert.equal(await sync(member, 'Remote', 'far', ['r']), 'OK')
    assert.deepEqual((await member.receive('Remote', 'far', fromB)).bodies, ['first'])
  })

  it('needs Sub on the parent and the group for a subscription', async () => {
    const [root, shop] = ['root', 'shop'].map(accessKey => ({ accessKey, secretKey: `${accessKey}-secret` }))
    await using secured = await startServer({ grpcPort: 0, auth: { admin: root! } })
    await using owner = new Admin({ namesrvAddr: secured.nameServerAddress, credentials: root! })
    await owner.start()
    for (const topic of ['Own', 'Foreign']) await owner.topics.create(topic, LITE_PARENT)
    await owner.access.createUser('shop', { password: shop!.secretKey })
    await owner.access.allow('User:shop', [
      { resource: 'Topic:Own', actions: ['Sub'], decision: 'Allow' },
      { resource: 'Group:own', actions: ['Sub'], decision: 'Allow' }
    ])
    using member = new GrpcClient(secured.grpcAddress!, shop)
    assert.equal(await sync(member, 'Foreign', 'own', ['a']), 'UNAUTHORIZED')
    assert.equal(await sync(member, 'Own', 'foreign', ['a']), 'UNAUTHORIZED')
    assert.equal(await sync(member, 'Own', 'own', ['a']), 'OK')
  })
})

/** A group owns its retries: whom they reach, who may read them, and what deletes them. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, MessageQueue, SimpleConsumer, startServer } from '../../../ts/index.js'
import { NOT_FOUND, allowInFile } from '../../support/background-errors.js'
import { TestConsumer } from '../../support/clients/clients.js'
import { GrpcClient } from '../../support/clients/grpc.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { FROM_FIRST, next, setUp } from '../../support/servers/group-setup.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(NOT_FOUND)

const WAIT = { longPollingTimeout: { seconds: 15 } }

describe('a retry topic that two groups share by name', { concurrency: true }, () => {
  for (const consumeMode of ['PULL', 'POP'] as const) {
    it(`gives a ${consumeMode} group of that name only its own retries`, async () => {
      await using setup = await setUp(['orders', 'refunds'])
      await setup.leavePopRetry('billing', 'orders', 'order')
      const options = { ...FROM_FIRST, consumeMode, consumerGroup: 'billing_orders', topic: 'refunds' }
      await using other = await TestConsumer.start(setup.server, options)
      await setup.producer.send({ topic: '%RETRY%billing_orders', body: 'own' })
      await other.untilReceived(1)
      assert.deepEqual(other.bodies, ['own'])
      await using billing = await setup.join('billing', 'orders')
      assert.deepEqual(
        (await billing.receive({ maxMessages: 8 })).map(({ body }) => String(body)),
        ['order']
      )
    })
  }

  it('stays when the popped topic is deleted, and keeps the old retries from a new topic', async () => {
    await using setup = await setUp(['orders', 'refunds'])
    await setup.leavePopRetry('billing', 'orders', 'order')
    await setup.admin.groups.create('billing_orders')
    await setup.producer.send({ topic: '%RETRY%billing_orders', body: 'own' })
    await setup.admin.topics.delete('orders')
    await using other = await TestConsumer.start(setup.server, { consumerGroup: 'billing_orders', topic: 'refunds' })
    await other.untilReceived(1)
    assert.deepEqual(other.bodies, ['own'])
    await setup.admin.topics.create('orders')
    await using billing = await setup.join('billing', 'orders')
    assert.deepEqual(await billing.receive({ waitMs: 0 }), [])
  })

  it('stays when the group of that name is deleted, and cannot be deleted by itself', async () => {
    await using setup = await setUp(['orders'])
    await setup.leavePopRetry('billing', 'orders', 'order')
    await setup.admin.groups.create('billing_orders')
    await setup.admin.groups.delete('billing_orders', { offsets: true })
    await assert.rejects(setup.admin.topics.delete('%RETRY%billing_orders'), /retries of group billing on topic orders/)
    await using billing = await setup.join('billing', 'orders')
    assert.equal(String((await next(billing)).body), 'order')
  })
})

describe('a deletion', { concurrency: true }, () => {
  it('of a group takes its POP retries only with its offsets', async () => {
    await using setup = await setUp(['T'])
    const { admin, server } = setup
    const exists = async () => {
      for await (const { topic } of admin.topics.configs(server.brokerAddress)) if (topic === '%RETRY%g_T') return true
      return false
    }
    await setup.leavePopRetry('g', 'T', 'a')
    await admin.groups.delete('g')
    assert.equal(await exists(), true)
    await admin.groups.create('g')
    await admin.groups.delete('g', { offsets: true })
    assert.equal(await exists(), false)
  })

  it('of a topic leaves nothing of it in the offsets once its members have left', async () => {
    using directory = new TemporaryDirectory()
    {
      await using setup = await setUp(['Gone'], { dataDir: directory.path })
      await using member = await TestConsumer.start(setup.server, { ...FROM_FIRST, topic: 'Gone' })
      await setup.producer.send({ topic: 'Gone', body: 'a' })
      await member.untilReceived(1)
      await setup.admin.topics.delete('Gone')
    }
    assert.doesNotMatch(readFileSync(join(directory.path, 'config/consumerOffset.json'), 'utf8'), /Gone/)
  })
})

describe('retries follow a group', { concurrency: true }, () => {
  it('from POP to pulls', async () => {
    await using setup = await setUp(['T'])
    await setup.leavePopRetry('g', 'T', 'a')
    await using member = await TestConsumer.start(setup.server, { consumerGroup: 'g', topic: 'T' })
    const [retry] = await member.untilReceived(1)
    assert.deepEqual([retry!.topic, retry!.reconsumeTimes], ['T', 1])
    await until('the lag is 0', async () => (await setup.lagOf('g')) === 0)
  })

  it('to orderly pops, before its next messages', async () => {
    await using setup = await setUp(['T'], { grpcPort: 0 })
    await setup.leavePopRetry('g', 'T', 'a')
    await setup.producer.send({ topic: 'T', body: 'b' })
    await setup.admin.groups.update('g', { consumeMessageOrderly: true })
    using client = new GrpcClient(setup.server.grpcAddress!)
    const { bodies, messages } = await client.receive('T', 'g')
    assert.deepEqual(bodies, ['a', 'b'])
    await client.ack('T', 'g', ...messages.map(({ systemProperties }) => systemProperties.receiptHandle))
    assert.equal(await setup.lagOf('g'), 0)
  })

  it('from a replay to the 5.x SDKs, and count as lag until then', async () => {
    await using setup = await setUp(['T'], { grpcPort: 0 })
    await setup.producer.send({ topic: 'T', body: 'a' })
    {
      await using failing = await setup.join('g', 'T', '*', { retry: { attempts: 1 } })
      await failing.nack(await next(failing))
    }
    assert.equal(await setup.admin.messages.replay('g', { onlyGroup: true }), 1)
    assert.equal(await setup.lagOf('g'), 1)
    using client = new GrpcClient(setup.server.grpcAddress!)
    assert.deepEqual((await client.receive('T', 'g', WAIT)).bodies, ['a'])
  })
})

it('retries have the permissions of their group and of their topic', async () => {
  const [root, reports] = ['root', 'reports'].map(accessKey => ({ accessKey, secretKey: `secret-of-${accessKey}` }))
  await using server = await startServer({ auth: { admin: root! } })
  const namesrvAddr = server.nameServerAddress
  await using admin = new Admin({ namesrvAddr, credentials: root! })
  await using reader = new Admin({ namesrvAddr, credentials: reports! })
  await Promise.all([admin.start(), reader.start()])
  await admin.access.createUser('reports', { password: reports!.secretKey })
  const allow = (resource: string) =>
    admin.access.allow('User:reports', [{ resource, actions: ['Sub', 'Get'], decision: 'Allow' }])
  await allow('Group:*')
  await admin.topics.create('Payroll')
  await admin.messages.publish({ topic: 'Payroll', body: 'salary' })
  {
    await using hr = new SimpleConsumer({ namesrvAddr, credentials: root!, consumerGroup: 'hr', ...FROM_FIRST })
    hr.subscribe('Payroll')
    await hr.start()
    await hr.nack(await next(hr), { delayMs: 0 })
    await hr.nack(await next(hr), { delayMs: 3_600_000 })
  }
  const { brokerDatas } = await admin.topics.route('%RETRY%hr_Payroll')
  const queue = new MessageQueue('%RETRY%hr_Payroll', brokerDatas[0]!.brokerName, 0)
  const read = async () => {
    for await (const { body } of reader.messages.read(queue.topic)) return String(body)
    return undefined
  }
  await assert.rejects(read, /Topic:Payroll/)
  // With a group of that name the topic is shared, and each message is checked.
  await admin.groups.create('hr_Payroll')
  assert.equal((await reader.offsets.max(queue)).toNumber(), 1)
  await assert.rejects(read, /Topic:Payroll/)
  await allow('Topic:Payroll')
  assert.equal(await read(), 'salary')
})

for (const consumeMode of ['PULL', 'POP'] as const) {
  it(`a retry of a topic that a ${consumeMode} group has left and may not read holds up no other`, async () => {
    await using setup = await setUpSecured(['Left', 'Kept', '%RETRY%g'])
    await setup.addUser('app', 'Allow Sub Group:g', 'Allow Sub Topic:Kept')
    for (const [index, origin] of ['Kept', 'Left', 'Kept'].entries()) {
      const header = { a: 'p', b: '%RETRY%g', c: 'TBW102', d: 1, e: 0, f: 0, g: Date.now(), h: 0 }
      await setup.signed('root', 310, { ...header, i: `RETRY_TOPIC\u0001${origin}` }, `${index}`)
    }
    const options = { consumeMode, consumerGroup: 'g', topic: 'Kept', credentials: keyOf('app') }
    await using member = await TestConsumer.start(setup.server, options)
    await member.untilReceived(2)
    assert.deepEqual(member.bodies.toSorted(), ['0', '2'])
    await until('the dead letters have a route', () => setup.admin.topics.route('%DLQ%g'))
    assert.equal(String((await setup.admin.messages.read('%DLQ%g').next()).value?.body), '1')
  })
}

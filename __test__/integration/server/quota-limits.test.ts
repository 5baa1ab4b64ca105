/** The quotas that are no rates, who may set quotas, and where they last. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { type SendError, startCluster, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, numbered, sendTexts, startAdmin, startProducer } from '../../support/clients/clients.js'
import { GrpcClient, message } from '../../support/clients/grpc.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { setUpTeams, usageOf } from '../../support/servers/quotas.js'
import { send } from '../../support/servers/replica-groups.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { untilMastersAreSpread } from '../../support/servers/masters.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, /heartbeat to .*QUOTA max/)

const padded = (count: number) => numbered('m', count).map(text => text.padEnd(1_000))

describe('the size of a topic', () => {
  it('refuses sends until a purge makes room', async () => {
    await using teams = await setUpTeams(['Orders', 'Other'], { grpcPort: 0 })
    await using root = await teams.producer('root')
    await sendTexts(root, 'Orders', padded(5))
    await teams.admin.quotas.set({ topic: 'Orders' }, { maxBytes: 5_000 })
    await assert.rejects(root.send({ topic: 'Orders', body: 'x' }), { quota: 'maxBytes', responseCode: 2 })
    using grpc = new GrpcClient(teams.server.grpcAddress!, keyOf('shop'))
    assert.equal((await grpc.send(message('Orders', 'x'))).status.code, 'TOO_MANY_REQUESTS')
    await root.send({ topic: 'Other', body: 'x' })
    await teams.admin.topics.purge('Orders', { before: Date.now() + 1_000 })
    const results = await Promise.allSettled(padded(50).map(body => root.send({ topic: 'Orders', body })))
    const accepted = results.filter(({ status }) => status === 'fulfilled').length
    assert.ok(accepted >= 4 && accepted < 50, `${accepted} were accepted`)
    assert.equal((await teams.admin.topics.storage('Orders')).messages, accepted)
  })

  it('drops the oldest messages on request, which needs Delete', async () => {
    await using teams = await setUpTeams(['Orders'])
    await teams.addUser('operator', 'Allow Get,List,Update Cluster:*')
    await using operator = await startAdmin(teams.server, teams.as('operator'))
    const settings = { maxBytes: 5_000, whenFull: 'dropOldest' } as const
    await assert.rejects(operator.quotas.set({ topic: 'Orders' }, settings), /no policy allows Delete/)
    await teams.admin.quotas.set({ topic: 'Orders' }, settings)
    await assert.rejects(operator.quotas.set({ topic: 'Orders' }, { maxBytes: 1 }), /no policy allows Delete/)
    await using shop = await teams.producer('shop')
    await sendTexts(shop, 'Orders', padded(20))
    await until('16 are dropped', async () => (await usageOf(teams.admin, 'Orders', 'maxBytes')).dropped === 16)
    assert.deepEqual(await bodiesIn(teams.admin, 'Orders'), padded(20).slice(16))
    assert.equal((await usageOf(teams.admin, 'Orders', 'maxBytes')).isRefusing, false)
  })
})

describe('what a user creates', () => {
  it('counts topics however they are created, also from before the quota and a restart', async () => {
    using directory = new TemporaryDirectory()
    {
      await using teams = await setUpTeams([], { dataDir: directory.path })
      await using shop = await teams.producer('shop')
      await shop.send({ topic: 'First', body: 'x' })
      await teams.admin.quotas.set({ defaultUser: true }, { maxTopics: 2 })
    }
    await using server = await startServer({ dataDir: directory.path, grpcPort: 0, auth: { admin: keyOf('root') } })
    const as = (user: string) => ({ namesrvAddr: server.nameServerAddress, credentials: keyOf(user) })
    await using shop = await startAdmin(server, as('shop'))
    const created = await Promise.allSettled(['A', 'B', 'C'].map(topic => shop.topics.create(topic)))
    assert.equal(created.filter(({ status }) => status === 'fulfilled').length, 1)
    await using producer = await startProducer(server, as('shop'))
    await assert.rejects(producer.send({ topic: 'Third', body: 'x' }), { quota: 'maxTopics', retryable: false })
    using grpc = new GrpcClient(server.grpcAddress!, keyOf('shop'))
    assert.match((await grpc.route('Third')).status.message, /^\[QUOTA maxTopics\]/)
    await assert.rejects(shop.schedules.set('s', { everyMs: 60_000, message: { topic: 'Third', body: 'x' } }), {
      quota: 'maxTopics'
    })
    await shop.topics.update('First', { readQueueNums: 8, writeQueueNums: 8 })
    await using bank = await startAdmin(server, as('bank'))
    await bank.topics.create('OfBank')
    await using root = await startAdmin(server, as('root'))
    await root.topics.delete('First')
    await root.topics.create('First')
    await shop.topics.create('Third')
  })

  it('refuses one group too many, and serves the others of that client', async () => {
    await using teams = await setUpTeams(['Orders'], { grpcPort: 0 })
    await teams.admin.quotas.set({ user: 'shop' }, { maxGroups: 1, maxTopics: 0 })
    const errors: string[] = []
    const options = { ...teams.as('shop'), topic: 'Orders', onError: (error: Error) => errors.push(error.message) }
    await using first = await TestConsumer.start(teams.server, { ...options, consumerGroup: 'first' })
    await until('it has joined', () => teams.admin.groups.members('first'))
    await using _ = await TestConsumer.start(teams.server, { ...options, consumerGroup: 'second' })
    await until('it is told', () => errors.some(text => text.includes('[QUOTA maxGroups]')))
    using grpc = new GrpcClient(teams.server.grpcAddress!, keyOf('shop'))
    assert.equal((await grpc.receive('Orders', 'third')).code, 'FORBIDDEN')
    await using shop = await startAdmin(teams.server, teams.as('shop'))
    await assert.rejects(shop.groups.create('fourth'), { quota: 'maxGroups' })
    await using root = await teams.producer('root')
    await root.send({ topic: 'Orders', body: 'x' })
    await first.untilReceived(1)
    assert.equal((await usageOf(teams.admin, 'shop', 'maxGroups')).used, 1)
  })

  it('leaves out the topic for traces, but not the retries of a group that does not exist', async () => {
    await using teams = await setUpTeams([])
    await teams.admin.quotas.set({ user: 'shop' }, { maxTopics: 0 })
    await using shop = await teams.producer('shop')
    await shop.send({ topic: 'RMQ_SYS_TRACE_TOPIC', body: 'x' })
    for (const topic of ['%RETRY%none', '%DLQ%none'])
      await assert.rejects(shop.send({ topic, body: 'x' }), { quota: 'maxTopics' })
  })

  it('counts schedules', async () => {
    await using teams = await setUpTeams(['Jobs'])
    await teams.admin.quotas.set({ user: 'shop' }, { maxSchedules: 1 })
    await using shop = await startAdmin(teams.server, teams.as('shop'))
    const settings = { everyMs: 60_000, message: { topic: 'Jobs', body: 'x' } }
    for (const _ of [1, 2]) await shop.schedules.set('first', settings)
    await assert.rejects(shop.schedules.set('second', settings), { quota: 'maxSchedules' })
    await shop.schedules.delete('first')
    await shop.schedules.set('second', settings)
  })
})

describe('the connections of a user', () => {
  it('count over both protocols until they close, and acknowledgements pass without one', async () => {
    await using teams = await setUpTeams(['Orders'], { grpcPort: 0 })
    await teams.admin.quotas.set({ user: 'shop' }, { maxConnections: 1 })
    const first = await teams.producer('shop', { instanceName: 'first' })
    await first.send({ topic: 'Orders', body: 'x' })
    await using second = await teams.producer('shop', { instanceName: 'second' })
    const refused = await second.send({ topic: 'Orders', body: 'x' }).catch(error => error)
    assert.equal(refused.quota, 'maxConnections', refused.message)
    // A retry would race with the closing of the connection.
    assert.equal((refused as SendError).attempts.filter(({ error }) => 'quota' in error).length, 1)
    {
      using grpc = new GrpcClient(teams.server.grpcAddress!, keyOf('shop'))
      assert.match((await grpc.send(message('Orders', 'x'))).status.message, /^\[QUOTA maxConnections\]/)
    }
    await teams.admin.groups.create('billing')
    const commit = { consumerGroup: 'billing', topic: 'Orders', queueId: 0, commitOffset: 1 }
    assert.equal((await teams.signed('shop', 15, commit)).code, 0)
    await using bank = await teams.producer('bank')
    await bank.send({ topic: 'Orders', body: 'x' })
    await first.shutdown()
    await until('its place is free', async () => (await usageOf(teams.admin, 'shop', 'maxConnections')).used === 0)
    await second.send({ topic: 'Orders', body: 'x' })
  })
})

describe('setting a quota', () => {
  it('is not for the user that it limits, and is audited', async () => {
    const log: string[] = []
    await using teams = await setUpTeams([], { onEvent: line => log.push(line) })
    await teams.addUser('operator', 'Allow Get,List,Update Cluster:*')
    await using operator = await startAdmin(teams.server, teams.as('operator'))
    await using shop = await startAdmin(teams.server, teams.as('shop'))
    await operator.quotas.set({ user: 'shop' }, { maxTopics: 1, maxGroups: 2 })
    await operator.quotas.set({ user: 'shop' }, { maxGroups: null, maxSchedules: Infinity })
    await assert.rejects(shop.quotas.delete({ user: 'shop' }), /no policy allows Update/)
    for (const subject of [{ user: 'operator' }, { defaultUser: true }] as const)
      await assert.rejects(operator.quotas.set(subject, { maxTopics: 9 }), /cannot change its own quota/)
    assert.deepEqual(await shop.quotas.list(), [
      { subject: { user: 'shop' }, maxTopics: 1, maxSchedules: Infinity, brokers: ['broker-a'] }
    ])
    const line = /^User:operator from .* set the quota of User:shop: maxTopics=1, maxSchedules=unlimited$/
    await until('it is logged', () => log.some(each => line.test(each)))
  })

  it('refuses one that would limit nothing', async () => {
    await using teams = await setUpTeams([])
    const { quotas } = teams.admin
    await assert.rejects(quotas.set({ user: 'nobody' }, { maxTopics: 1 }), /that user does not exist/)
    await assert.rejects(quotas.set({ user: 'root' }, { maxTopics: 1 }), /super users have no quotas/)
    await assert.rejects(quotas.set({ topic: '%DLQ%g' }, { maxBytes: 1 }), /give it a retention instead/)
    await assert.rejects(quotas.set({ topic: 'T' }, { whenFull: 'dropOldest' }), /whenFull needs a topic with maxBytes/)
    await assert.rejects(quotas.set({ user: 'shop' }, { maxBytes: 1 }), /the quota of a user has no "maxBytes"/)
    await assert.rejects(quotas.set({ topic: 'T' }, { maxBytes: 0 }), /maxBytes must be a whole number from 1/)
    await assert.rejects(quotas.set({ user: 'shop', topic: 'T' }, { maxTopics: 1 }), /a quota is for/)
    await using open = await startServer()
    await using admin = await startAdmin(open)
    await assert.rejects(admin.quotas.set({ defaultUser: true }, { maxTopics: 1 }), /authenticationEnabled=true/)
    assert.deepEqual(await quotas.list(), [])
  })

  it('works from the command line, and shows in doctor and the metrics', async () => {
    await using server = await startServer({ metricsPort: 0, config: { brokerName: 'broker-a' } })
    const run = async (exitCode: number, ...command: string[]) => {
      await using child = cli(...command, '-n', server.nameServerAddress)
      assert.equal(await child.exited(), exitCode, child.stdout + child.stderr)
      return child.stdout + child.stderr
    }
    await using producer = await startProducer(server)
    await sendTexts(producer, 'Orders', padded(2))
    await run(0, 'quotas', 'set', '-t', 'Orders', '--max-bytes', '1.5KiB', '--send-messages-per-second', '1000')
    assert.match(await run(0, 'quotas'), /^topic Orders +maxBytes +1\.5 KiB +broker-a$/m)
    assert.match(await run(0, 'quotas', 'usage'), /^topic Orders +maxBytes +2\.\d KiB +1\.5 KiB +refusing/m)
    await assert.rejects(producer.send({ topic: 'Orders', body: 'x' }), { quota: 'maxBytes' })
    assert.match(await run(1, 'doctor'), /FAULT +topic Orders is full and refuses sends/)
    const page = await (await fetch(`http://${server.metricsAddress}/metrics`)).text()
    assert.match(page, /^rocketmq_quota_limit\{.*subject="Topic:Orders",quota="maxBytes"\} 1536$/m)
    assert.match(page, /^rocketmq_quota_refused_total\{.*quota="maxBytes"\} [1-9]/m)
    assert.match(await run(1, 'quotas', 'set', '-t', 'Orders', '--when-full', 'drop-oldest'), /confirm with --yes/)
    await run(0, 'quotas', 'delete', '-t', 'Orders')
    assert.match(await run(0, 'quotas', 'list'), /no quotas/)
  })
})

describe('quotas in a cluster', () => {
  it('reach every replica group, count forwarded sends, and survive a failover', async () => {
    await using cluster = await startCluster({ replicaGroups: 2 })
    await using admin = await startAdmin(cluster)
    await admin.topics.create('Orders')
    await admin.quotas.set({ topic: 'Orders' }, { maxBytes: 1 }, { brokers: ['broker-b'] })
    await until('both have it', async () => (await admin.quotas.list())[0]?.brokers.length === 2)
    const master = await cluster.master()
    const slave = cluster.nodes.find(node => node !== master)!
    await send(slave.brokerAddress, 'Orders')
    await assert.rejects(send(slave.brokerAddress, 'Orders'), /QUOTA maxBytes/)
    await master.stop()
    const successor = await cluster.master()
    await until('the successor has measured it', async () => (await admin.quotas.usage()).some(({ used }) => used > 0))
    await assert.rejects(send(successor.brokerAddress, 'Orders'), /QUOTA maxBytes/)
    await admin.quotas.delete({ topic: 'Orders' }, { brokers: ['broker-a'] })
    await until('neither has it', async () => (await admin.quotas.list()).length === 0)
  })

  it('count what a user has created once, on the next master too', async t => {
    const directory = new TemporaryDirectory()
    const network = await Network.open(3, directory.path, 2)
    const options = { replicaGroups: 2, auth: { admin: keyOf('root') }, nameServerCredentials: keyOf('nodes') }
    const servers = await Promise.all(network.nodes.map(plan => network.startNode({ ...plan, ...options })))
    t.after(async () => {
      await Promise.all(servers.map(server => server.shutdown()))
      network.close()
      directory[Symbol.dispose]()
    })
    const as = (user: string) => ({ namesrvAddr: network.nameServerAddress, credentials: keyOf(user) })
    await using root = await startAdmin(network, as('root'))
    for (const { brokerAddress } of servers)
      await until('it is ready', async () => (await root.replicas.readiness(brokerAddress)).ready)
    await untilMastersAreSpread(root)
    await root.access.createUser('shop', { password: keyOf('shop').secretKey })
    await root.access.allow('User:shop', [
      { resource: 'Topic:*', actions: ['All'], decision: 'Allow' },
      { resource: 'Cluster:*', actions: ['Get'], decision: 'Allow' }
    ])
    await root.quotas.set({ user: 'shop' }, { maxTopics: 2 })
    await using shop = await startAdmin(network, as('shop'))
    await shop.topics.create('A')
    await shop.topics.create('B', {}, { brokers: ['broker-b'] })
    const isCounted = async () => (await root.quotas.usage()).filter(({ used }) => used === 2).length === 2
    await until('both groups count both', isCounted)
    const { master } = await root.replicas.get('broker-a')
    await servers.find(({ brokerAddress }) => brokerAddress === master!.address)!.shutdown()
    await until('they still do', () => isCounted().catch(() => false))
    await assert.rejects(shop.topics.create('C'), { quota: 'maxTopics' })
  })
})

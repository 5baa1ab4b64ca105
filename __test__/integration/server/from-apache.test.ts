/** What tools, clients and files of Apache's expect. */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { Admin, type ServerOptions, SimpleConsumer, startCluster, startServer } from '../../../ts/index.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { NOT_FOUND, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { StaleClient } from '../../support/clients/stale-client.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { keyOf } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, NOT_FOUND)

const topic = 'Orders'

async function adminOf({ nameServerAddress }: { nameServerAddress: string }, user?: string): Promise<Admin> {
  const admin = new Admin({ namesrvAddr: nameServerAddress, credentials: user === undefined ? user : keyOf(user) })
  await admin.start()
  return admin
}

it("a password is returned to the nodes' user, to other super users only under a setting, and audited", async () => {
  for (const superUsersReadPasswords of [false, true]) {
    const events: string[] = []
    const config = { innerClientAuthenticationCredentials: JSON.stringify(keyOf('nodes')), superUsersReadPasswords }
    const options: ServerOptions = { auth: { admin: keyOf('root') }, config, onEvent: line => events.push(line) }
    await using server = await startServer(options)
    await using root = await adminOf(server, 'root')
    const policies = [{ resource: 'Cluster:*', actions: ['Get' as const] }]
    await root.apply({ users: { shop: { password: keyOf('shop').secretKey, policies } } })
    const read = async (by: string, username: string): Promise<unknown> => {
      await using admin = await adminOf(server, by)
      const { body } = await admin.requests.invoke(
        server.brokerAddress,
        RequestCode.AUTH_GET_USER,
        { fields: { username } },
        {}
      )
      return JSON.parse(body.toString()).password ?? undefined
    }
    assert.equal(await read('nodes', 'shop'), keyOf('shop').secretKey)
    assert.equal(await read('root', 'shop'), superUsersReadPasswords ? keyOf('shop').secretKey : undefined)
    assert.equal(await read('root', 'nodes'), undefined)
    assert.equal(await read('shop', 'root'), undefined)
    await until('it is audited', () => events.some(line => /nodes.* read the password of User:shop/.test(line)))
  }
})

it('an imported account may look at what it can consume, and at nothing else', async () => {
  using directory = new TemporaryDirectory()
  const aclFile = join(directory.path, 'plain_acl.yml')
  const account = `accessKey: shop, secretKey: ${keyOf('shop').secretKey}, defaultTopicPerm: SUB, defaultGroupPerm: SUB`
  writeFileSync(aclFile, `accounts:\n  - { ${account}, topicPerms: [Orders=PUB|SUB, Audit=PUB] }\n`)
  await using server = await startServer({ auth: { aclFile } })
  assert.match(server.warnings.join(), /can no longer list/)
  await using producer = await startProducer(server, { credentials: keyOf('shop') })
  await using admin = await adminOf(server, 'shop')
  const { offsetMsgId } = await producer.send({ topic, body: 'a' })
  assert.equal(String((await admin.messages.find(topic, offsetMsgId))?.body), 'a')
  await producer.send({ topic: 'Audit', body: 'a' })
  await assert.rejects(admin.topics.stats('Audit'), /no permission/)
})

it('a static topic is spread over the masters, grows, and takes no send to a queue of another broker', async () => {
  await using cluster = await startCluster({ replicaGroups: 2 })
  await using admin = await adminOf(cluster)
  await using producer = await startProducer(cluster, { sendMsgTimeout: 20_000, pollNameServerInterval: 100 })
  const sent: string[] = []
  for (const count of [3, 6]) {
    await until('the masters take it', () => admin.topics.putStatic(topic, count).then(() => true))
    const queues = await until('the route has all queues', async () => {
      const { logicalQueues } = await admin.topics.route(topic)
      const all = await producer.fetchPublishMessageQueues(topic)
      return logicalQueues?.[0]?.brokers.size === count && all.length === count && all
    })
    for (const mq of queues) {
      const body = `${count}-${mq.queueId}`
      assert.equal((await producer.send({ topic, body }, mq)).messageQueue.queueId, mq.queueId)
      sent.push(body)
    }
  }
  await using consumer = await TestConsumer.start(cluster, { topic })
  await consumer.untilReceived(sent.length)
  assert.deepEqual(consumer.bodies.toSorted(), sent)
  assert.deepEqual(await bodiesIn(admin, topic), sent)

  assert.equal((await admin.topics.stats(topic)).queues.length, 6)
  assert.equal((await admin.groups.lag('consumers', { topic })).queues.length, 6)
  await assert.rejects(
    admin.topics.update(topic, { attributes: { 'message.type': 'PRIORITY' } }),
    /cannot have the type/
  )
  await admin.topics.putStatic('OnSecond', 1, { brokers: ['broker-b'] })
  const { brokerName } = await admin.schedules.set('job', {
    everyMs: 60_000,
    message: { topic: 'OnSecond', body: 'a' }
  })
  assert.equal(brokerName, 'broker-b')

  using client = new StaleClient((await admin.replicas.get('broker-b')).master!.address)
  assert.match(
    (await client.send(topic, 'to queue 0')).remark ?? '',
    /queue 0 of static topic Orders is not on broker broker-b/
  )
  await admin.topics.update(topic, { perm: 4 })
  await admin.topics.putStatic(topic, 7)
  assert.match((await client.send(topic, 'a', { e: '1' })).remark ?? '', /is read-only/)
})

it("a slave passes on a deletion of Apache's tools", async () => {
  await using cluster = await startCluster()
  await using admin = await adminOf(cluster)
  await admin.apply({ topics: { [topic]: {} } })
  const master = await cluster.master()
  for (const node of cluster.nodes.filter(each => each !== master)) {
    using client = new StaleClient(node.brokerAddress)
    await until(
      'it has agreed',
      async () => (await client.request(RequestCode.DELETE_TOPIC_IN_BROKER, { topic })).code === ResponseCode.SUCCESS
    )
  }
  await assert.rejects(admin.topics.config(topic, master.brokerAddress))
})

it('a retry topic with a plus in its name can be read and deleted', async () => {
  await using server = await startServer({ config: { enableRetryTopicV2: true }, clock: 'virtual' })
  await using admin = await adminOf(server)
  await using producer = await startProducer(server)
  await sendTexts(producer, topic, numbered('m', 1))
  const name = `%RETRY%g+${topic}`
  {
    const namesrvAddr = server.nameServerAddress
    await using consumer = new SimpleConsumer({
      namesrvAddr,
      consumerGroup: 'g',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
    })
    consumer.subscribe(topic)
    await consumer.start()
    await consumer.receive({ invisibleTimeMs: 1_000 })
  }
  await until('it has the retry', async () => {
    await server.clock.advance('1s')
    return (await bodiesIn(admin, name)).length === 1
  })
  await admin.groups.delete('g')
  await admin.topics.delete(name)
  await assert.rejects(admin.topics.config(name, server.brokerAddress))
})

it('__STARTDELIVERTIME delays a message only on a topic that asks for that', async () => {
  await using server = await startServer({ clock: 'virtual' })
  await using admin = await adminOf(server)
  await using producer = await startProducer(server)
  await admin.topics.create(topic, { attributes: { 'start.deliver.time': 'true' } })
  const properties = Object.fromEntries([['__STARTDELIVERTIME', String(Number(server.clock.now) + 60_000)]])
  for (const name of [topic, 'Other']) await producer.send({ topic: name, body: 'a', properties })
  await assert.rejects(producer.send([{ topic, body: 'b', properties }]), /a batch cannot have __STARTDELIVERTIME/)
  await server.clock.advance('58s')
  assert.deepEqual([await bodiesIn(admin, topic), await bodiesIn(admin, 'Other')], [[], ['a']])
  await server.clock.advance('3s')
  await until('it is delivered', async () => (await bodiesIn(admin, topic)).length === 1)
})

it('check-migration lists every refusal of a start, and changes nothing', async () => {
  using directory = new TemporaryDirectory()
  const [conf, data] = [join(directory.path, 'broker.conf'), join(directory.path, 'store')]
  mkdirSync(join(data, 'config'), { recursive: true })
  writeFileSync(join(data, 'config', 'consumerOffset.json'), '{"offsetT')
  const topicConfigTable = { Plain: {}, Inner: { attributes: { 'queue.type': 'BatchCQ' } } }
  writeFileSync(join(data, 'config', 'topics.json'), JSON.stringify({ topicConfigTable }))
  writeFileSync(
    conf,
    'enableDLegerCommitLog=true\nstoreType=defaultRocksDB\nenableMultiDispatch=true\nuseEpollNativeSelector=true\nauthenticationEnabled=true\n'
  )
  const check = cli('check-migration', '-c', conf, '--data', data, '--json')
  assert.equal(await check.exited(), 1)
  const lines = JSON.parse(check.stdout)
    .map(({ verdict, what }: Record<string, string>) => `${verdict} ${what}`)
    .join('\n')
  for (const expected of [
    /works 1 of its 2 topics/,
    /differs settings without effect: useEpollNativeSelector/,
    /differs enableMultiDispatch: .*MQTT/,
    /refused enableDLegerCommitLog=true/,
    /refused storeType/,
    /refused topic Inner/,
    /refused config\/consumerOffset.json/,
    /refused authentication is enabled, but there is no user/
  ])
    assert.match(lines, expected)
  assert.deepEqual(readdirSync(data, { recursive: true }).length, 3)
})

it("check-migration names a default that differs from Apache's, until the file sets the value", async () => {
  using directory = new TemporaryDirectory()
  const [conf, data] = [join(directory.path, 'broker.conf'), join(directory.path, 'store')]
  mkdirSync(join(data, 'config'), { recursive: true })
  const topicConfigTable = { Urgent: { attributes: { 'message.type': 'PRIORITY' } } }
  writeFileSync(join(data, 'config', 'topics.json'), JSON.stringify({ topicConfigTable }))
  const check = async (settings: string): Promise<string> => {
    writeFileSync(conf, `brokerRole=SYNC_MASTER\n${settings}`)
    const run = cli('check-migration', '-c', conf, '--data', data, '--json')
    assert.equal(await run.exited(), 0)
    return run.stdout
  }
  assert.match(await check(''), /without inSyncReplicas, a SYNC_MASTER waits.*without useSeparateRetryQueue/)
  assert.doesNotMatch(await check('inSyncReplicas=1\nuseSeparateRetryQueue=false'), /inSyncReplicas|RetryQueue/)
})

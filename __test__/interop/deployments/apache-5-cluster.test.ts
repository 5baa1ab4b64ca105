/** Our clients on one Apache 5.5 cluster: a master and a slave with ACL 2.0, and a proxy in front of them. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, MessageQueue, NotSupportedError } from '../../../ts/index.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { itManagesAccess } from '../../support/checks/access-commands.js'
import { Cli, cli } from '../../support/cli.js'
import { TestConsumer, numbered, sendTexts, startAdmin, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'
import { ApacheProxy } from '../helpers/apache-proxy.js'
import { ApacheBroker, ApacheNameServer } from '../helpers/apache-server.js'
import { tlsFlags } from '../helpers/secured-flags.js'
import { itDeliversEverySend } from './every-send.js'
import { itRefusesPop, itRunsJobs } from './jobs.js'
import {
  type Deployment,
  PATIENT,
  QUICK_BROKER,
  createTopic,
  itDeliversTimers,
  itSendsAndConsumes
} from './messaging.js'

allowInFile(OUTAGE, ACCESS_DENIED)

const ROOT = { accessKey: 'root', secretKey: 'the-secret-of-root' }
const APP = { accessKey: 'app', secretKey: 'the-secret-of-app' }
const AS_ROOT = { ROCKETMQ_ACCESS_KEY: ROOT.accessKey, ROCKETMQ_SECRET_KEY: ROOT.secretKey }
const BROKER = {
  ...QUICK_BROKER,
  slaveReadEnable: true,
  authenticationEnabled: true,
  authenticationMetadataProvider:
    'org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider',
  authorizationEnabled: true,
  authorizationMetadataProvider: 'org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider',
  innerClientAuthenticationCredentials: JSON.stringify(ROOT)
}

describe('an Apache 5.5 cluster', () => {
  const home = new TemporaryDirectory()
  let nameServer: ApacheNameServer
  let master: ApacheBroker
  let slave: ApacheBroker
  let proxy: ApacheProxy
  let admin: Admin
  let direct: Deployment
  let proxied: Deployment

  before(async () => {
    const heap = tlsFlags(home, { mode: 'permissive', clientAuth: true })
    nameServer = await ApacheNameServer.start(heap)
    const nameServerPort = nameServer.port
    master = await ApacheBroker.start({ heap, nameServerPort, properties: BROKER })
    slave = await ApacheBroker.launch({
      heap,
      nameServerPort,
      properties: { ...BROKER, brokerId: 1, brokerRole: 'SLAVE' }
    })
    proxy = await ApacheProxy.start({
      nameServerAddress: nameServer.address,
      settings: {
        // The tests of interop/proxy-jobs have a proxy with gRPC.
        enableRemotingLocalProxyGrpc: false,
        enableAclRpcHookForClusterMode: true,
        innerClientAuthenticationCredentials: JSON.stringify(ROOT)
      }
    })
    admin = new Admin({ ...PATIENT, namesrvAddr: nameServer.address, credentials: ROOT })
    await admin.start()
    await until('the slave is registered', async () => (await admin.brokers.list())[0]?.brokerAddrs.size === 2)
    await admin.access.createUser(APP.accessKey, { password: APP.secretKey })
    await admin.access.allow(
      'User:app',
      ['Topic:App*', 'Group:App*'].map(resource => ({ resource, actions: ['Pub', 'Sub'], decision: 'Allow' }))
    )
    direct = { nameServerAddress: nameServer.address, admin, credentials: APP }
    proxied = { nameServerAddress: proxy.address, admin, isProxy: true }
  })

  after(async () => {
    for (const each of [proxy, admin, slave, master, nameServer]) await each?.[Symbol.asyncDispose]()
    home[Symbol.dispose]()
  })

  describe('with ACL 2.0, for a user with Pub and Sub', { concurrency: true }, () => {
    itSendsAndConsumes('App', () => direct)
    itDeliversEverySend('App', () => direct)
    itDeliversTimers('App', () => direct)
    itRunsJobs('App', () => ({ ...direct, credentials: ROOT }))

    itManagesAccess(() => ({
      ...AS_ROOT,
      NAMESRV_ADDR: nameServer.address,
      ROCKETMQ_TLS_CA: tlsFixture('ca.pem'),
      ROCKETMQ_TLS_CERT: tlsFixture('client.pem'),
      ROCKETMQ_TLS_KEY: tlsFixture('client.key')
    }))

    it('names the action that is missing', async () => {
      const topic = await createTopic(direct, 'AppAdvice')
      await using ofApp = await startAdmin(direct, { ...PATIENT, credentials: APP })
      await assert.rejects(ofApp.topics.config(topic, 'broker-apache'), /action Get on Topic:AppAdvice/)
    })

    it('has the user and its policies on the slave too', async () => {
      const [rules] = await admin.access.rules({ brokers: [slave.address], subject: 'User:app' })
      assert.equal(rules?.policies.length, 2)
    })

    it('refuses a reset that would reach only one broadcasting member', async () => {
      const topic = await createTopic(direct, 'AppBroadcast')
      const options = {
        ...PATIENT,
        topic,
        credentials: APP,
        consumerGroup: topic,
        messageModel: 'BROADCASTING',
        localOffsetStoreDir: home.path
      } as const
      await using one = await TestConsumer.start(direct, { ...options, instanceName: 'one' })
      await using two = await TestConsumer.start(direct, { ...options, instanceName: 'two' })
      await Promise.all([one.untilAssigned(1), two.untilAssigned(1)])
      await until('both are members', async () => (await admin.groups.members(topic))?.connections.length === 2)
      await assert.rejects(admin.offsets.reset(topic, topic, 'begin'), /would reset only one of its 2 members/)
    })
  })

  describe("through the proxy's remoting port", { concurrency: true }, () => {
    itSendsAndConsumes('Proxy', () => proxied)
    itDeliversEverySend('Proxy', () => proxied)
    itDeliversTimers('Proxy', () => proxied)
    itRefusesPop('Proxy', () => proxied, /serves POP only over gRPC, and this port does not speak gRPC/)

    it("sends a message with the application's own field priority, which the proxy would reject", async () => {
      const [topic, reports] = [await createTopic(proxied, 'ProxyOwnField'), [] as string[]]
      await using producer = await startProducer(proxied, {
        sendMsgTimeout: 20_000,
        onError: error => reports.push(error.message)
      })
      await producer.send({ topic, body: 'x', priority: 1 })
      assert.match(reports.join(), /priority is ignored, because the type of topic ProxyOwnField cannot be read/)
    })

    it("lets doctor check a topic's route and a group's members", async () => {
      const topic = await createTopic(proxied, 'ProxyDoctor')
      await using consumer = await TestConsumer.start(proxied, { ...PATIENT, topic })
      await consumer.untilAssigned(1)

      await using doctor = cli('doctor', '-n', proxied.nameServerAddress, '-t', topic, '-g', 'consumers')
      assert.equal(await doctor.exited(), 0, doctor.stdout)
      assert.match(doctor.stdout, /is a proxy[^]*topic ProxyDoctor has 1 queue[^]*group consumers has 1 member/)
    })

    it('imports and exports a topic of a namespace, also by time', async () => {
      const topic = 'cloud-1|shop%ProxyExport'
      await admin.topics.create(topic, {
        readQueueNums: 2,
        writeQueueNums: 2,
        attributes: { 'message.type': 'NORMAL' }
      })
      await until('it has a route', () => admin.topics.route(topic))
      const env = {
        NAMESRV_ADDR: proxied.nameServerAddress,
        ROCKETMQ_NAMESPACE: 'cloud-1|shop',
        ROCKETMQ_NAMESPACE_V2: 'rmq-instance'
      }
      const messages = async (words: string[], bodies: string[] = []): Promise<string[]> => {
        await using command = new Cli(['messages', ...words, '-t', 'ProxyExport'], env)
        command.stdin.end(bodies.map(body => `${JSON.stringify({ body, keys: body })}\n`).join(''))
        assert.equal(await command.exited(), 0, command.stderr)
        const lines = command.lines.map(line => JSON.parse(line) as { body: string; properties: { KEYS: string } })
        for (const { body, properties } of lines) assert.equal(properties.KEYS, body)
        return lines.map(({ body }) => body).toSorted()
      }
      const [early, late] = [numbered('early', 100), numbered('late', 10)]
      await messages(['import'], early)
      const between = String(Date.now())
      await messages(['import'], late)
      assert.deepEqual(await messages(['export']), [...early, ...late])
      assert.deepEqual(await messages(['export', '--begin', between]), late)
      assert.deepEqual(await messages(['export', '--end', between]), early)
    })

    it('has no administration, and says so', async () => {
      await using behind = new Admin({ ...PATIENT, namesrvAddr: proxied.nameServerAddress })
      await behind.start()
      await assert.rejects(behind.groups.list(), NotSupportedError)
    })
  })

  it('without its master, serves consumers from the slave and refuses administration', async () => {
    await proxy.process.kill()
    const topic = await createTopic(direct, 'AppFailover')
    // A slave copies topics only once a minute.
    await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 }, { brokers: [slave.address] })
    await using producer = await startProducer(direct, { ...PATIENT, credentials: APP })
    await sendTexts(producer, topic, ['a', 'b', 'c'])
    await until('the slave has them', async () =>
      (await admin.groups.lag(topic, { topic, brokers: [slave.address] })).lag.eq(3)
    )
    const queue = new MessageQueue(topic, 'broker-apache', 0)
    assert.equal((await admin.offsets.max(queue)).toNumber(), 3)
    await master.process.kill()
    await until('the master is gone', async () => (await admin.brokers.list())[0]?.brokerAddrs.size === 1)

    for (const call of [
      () => admin.groups.list(),
      () => admin.groups.lag(topic, { topic }),
      () => admin.topics.update(topic, { perm: 4 }),
      () => admin.offsets.reset(topic, topic, 'end'),
      () => admin.offsets.set(topic, queue, 1),
      () => admin.access.deleteUser(APP.accessKey)
    ])
      await assert.rejects(call, /broker broker-apache has no master/)
    await using lag = new Cli(['lag', '-n', nameServer.address], AS_ROOT)
    await lag.failsWith(/has no master/)
    await using consumer = await TestConsumer.start(direct, {
      ...PATIENT,
      topic,
      consumerGroup: topic,
      credentials: APP
    })
    await consumer.untilReceived(3)
    assert.deepEqual(consumer.bodies, ['a', 'b', 'c'])
  })
})

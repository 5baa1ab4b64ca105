/** Clients and commands that reach a cluster through one address. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { describe, it } from 'node:test'
import { Admin, NameServer, SimpleConsumer, TransactionProducer, startServer } from '../../../ts/index.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { bodies, take } from '../../support/checks/lite-topics.js'
import { Cli, cli, succeeds } from '../../support/cli.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { freePort } from '../../support/ports.js'
import { FROM_FIRST, next } from '../../support/servers/group-setup.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { env } from '../../support/servers/secured-site.js'
import { Site } from '../../support/servers/site.js'
import { tlsFixture } from '../../support/tls.js'
import { untilMastersAreSpread } from '../../support/servers/masters.js'
import { until } from '../../support/until.js'
import { BALANCER_HOST, Balancer } from '../helpers/balancer.js'
import { onLinux } from '../helpers/held-files.js'

allowInFile(OUTAGE)

const ca = tlsFixture('ca.pem')
const MESSAGE = { topic: 'Orders', body: 'paid' }
const ONCE = { retryTimesWhenSendFailed: 0, sendMsgTimeout: 1_000 }
/** The server listens on 127.0.0.1 alone, as a container advertises an address that only its own network has. */
const HIDDEN = { advertise: '127.0.0.3' }

/** A user that only connections through the balancer can be. */
async function addOutsider(admin: Admin): Promise<void> {
  await admin.access.createUser('shop', { password: keyOf('shop').secretKey })
  const from = { decision: 'Allow', actions: ['Pub', 'Sub'], sourceIps: [BALANCER_HOST] } as const
  await admin.access.allow('User:shop', [
    { resource: 'Topic:*', ...from },
    { resource: 'Group:*', ...from }
  ])
}

describe('a tunnel to a single server', onLinux, () => {
  it('reaches a broker whose address cannot be reached, and the error without it names the option', async () => {
    await using server = await startServer({ ...HIDDEN, allowTunnels: true })
    await using direct = await startProducer(server, ONCE)
    await assert.rejects(direct.send(MESSAGE), /set the option tunnel/)
    const command = cli('send', '-t', 'Orders', 'paid', '-n', server.nameServerAddress)
    assert.equal(await command.exited(), 1)
    assert.match(command.stderr, /^rocketmq-native: .*add --tunnel/m)

    const large = Buffer.alloc(3 << 20, 'x')
    await using producer = await startProducer(server, { tunnel: true, compressMsgBodyOverHowmuch: 4 << 20 })
    await producer.send({ topic: 'Orders', body: large })
    await succeeds(['send', '-t', 'Orders', 'paid', '-n', server.nameServerAddress], { ROCKETMQ_TUNNEL: 'true' })
    await using consumer = await TestConsumer.start(server, { topic: 'Orders', tunnel: true })
    await consumer.untilReceived(2)
    assert.ok(consumer.received.some(({ body }) => body.equals(large)))
  })

  it('is not suggested once the broker has been reached', async () => {
    await using nameServer = await NameServer.start({ port: 0 })
    await using server = await startServer({ nameServers: [nameServer.address], port: await freePort() })
    await using producer = await startProducer(server, ONCE)
    await producer.send(MESSAGE)
    await server.shutdown()
    await assert.rejects(producer.send(MESSAGE), (error: Error) => !error.message.includes('tunnel'))
  })

  it('says why an entry opens none, and uses the next entry', async () => {
    await using off = await startServer()
    await using on = await startServer({ ...HIDDEN, allowTunnels: true })
    await using hangsUp = createServer(socket => socket.once('data', () => socket.destroy())).listen(0, '127.0.0.1')
    await once(hangsUp, 'listening')
    const older = `127.0.0.1:${(hangsUp.address() as AddressInfo).port}`
    const causes = {
      [off.nameServerAddress]: /does not allow tunnels: start it with --allow-tunnels/,
      [off.brokerAddress]: /not the main port of a name server/,
      [older]: /neither Apache's nor of a release without tunnels/
    }
    for (const [nameServerAddress, cause] of Object.entries(causes)) {
      await using producer = await startProducer({ nameServerAddress }, { ...ONCE, tunnel: true })
      await assert.rejects(producer.send(MESSAGE), cause)
    }
    const nameServerAddress = `${older};${on.nameServerAddress}`
    await using producer = await startProducer({ nameServerAddress }, { ...ONCE, tunnel: true })
    await producer.send(MESSAGE)
  })

  it('shows policies the address that the entry saw, and never loopback', async () => {
    await using secured = await setUpSecured(['Orders'], { allowTunnels: true })
    await addOutsider(secured.admin)
    await secured.admin.access.createUser('local', { password: keyOf('local').secretKey })
    const rule = { resource: 'Topic:*', decision: 'Allow', actions: ['Pub'], sourceIps: ['127.0.0.1'] } as const
    await secured.admin.access.allow('User:local', [rule])
    using balancer = await new Balancer([secured.namesrvAddr]).listen()
    const outside = { nameServerAddress: balancer.address }
    await using shop = await startProducer(outside, { tunnel: true, credentials: keyOf('shop') })
    await shop.send(MESSAGE)
    await using local = await startProducer(outside, { ...ONCE, tunnel: true, credentials: keyOf('local') })
    await assert.rejects(local.send(MESSAGE), /permission/i)
  })
})

it('a cluster without credentials opens tunnels to the brokers of its peers, and to no other port there', async () => {
  await using site = await (await Site.plan({ flags: ['--allow-tunnels'] })).start()
  await using admin = new Admin({ namesrvAddr: site.nameServerAddress.split(';')[0]!, tunnel: true })
  await admin.start()
  for (const { address } of site.nodes) await admin.brokers.runtime(address)

  await using stranger = await startServer({
    nameServers: site.nameServerAddress.split(';'),
    config: { brokerName: 'stranger' }
  })
  await assert.rejects(admin.brokers.runtime(stranger.brokerAddress), /no node of the cluster runs a broker/)
})

describe('tunnels through a balancer, with TLS and a user', onLinux, () => {
  it('serve every kind of client and the commands, through the loss of a master that is also the entry', async () => {
    const certificate = ['--tls-cert', tlsFixture('server.pem'), '--tls-key', tlsFixture('server.key')]
    await using site = await Site.plan({
      groups: 2,
      flags: ['--auth', '--allow-tunnels', '--tls-mode', 'enforcing', '--name-server-ca', ca, ...certificate],
      settings: { transactionTimeOut: 100, transactionCheckInterval: 100, transactionCheckMax: 10_000 },
      env,
      client: { credentials: keyOf('root'), tls: { ca } }
    })
    await site.start()
    const { admin, nodes } = site
    await untilMastersAreSpread(admin)
    await addOutsider(admin)
    await admin.apply({
      topics: { Orders: { queues: 1 }, Payments: { queues: 1 }, Chat: { attributes: { 'message.type': 'LITE' } } }
    })
    const { master } = await admin.replicas.get('broker-a')
    const entry = nodes.find(({ address }) => address === master?.address)!
    using balancer = await new Balancer([entry.nameServer]).listen()

    const outside = { nameServerAddress: balancer.address }
    const client = { tunnel: true, tls: { ca }, credentials: keyOf('shop') }
    const connection = { ...client, namesrvAddr: balancer.address }
    await using producer = await startProducer(outside, { ...client, sendMsgTimeout: 30_000 })
    await using consumer = await TestConsumer.start(outside, { ...client, topic: 'Orders' })
    await using worker = new SimpleConsumer({ ...connection, ...FROM_FIRST, consumerGroup: 'workers' })
    worker.subscribe('Payments')
    await worker.start()
    await using transactions = new TransactionProducer({
      ...connection,
      producerGroup: 'payments',
      sendMsgTimeout: 30_000,
      transactionListener: { checkLocalTransaction: () => 'COMMIT_MESSAGE' }
    })
    await transactions.start()
    const followed = take(2, { ...connection, topic: 'Chat', liteTopic: 'room' })

    async function useEverything(round: string): Promise<void> {
      await transactions.sendMessageInTransaction({ topic: 'Payments', body: round }, () => 'UNKNOW')
      await until(`the checked transaction ${round} is popped`, async () => {
        const popped = await next(worker)
        await worker.ack(popped)
        return popped.body.toString() === round
      })
      await producer.send({ topic: 'Chat', liteTopic: 'room', body: round })
    }

    await useEverything('before')
    const texts = numbered('order', 60)
    for (const [index, body] of texts.entries()) {
      const sent = ['a', 'b', 'c', 'd'].map(key =>
        producer.send({ topic: 'Orders', body: key + body, orderingKey: key })
      )
      if (index === 30) {
        balancer.backends = nodes.map(({ nameServer }) => nameServer)
        await entry.stop('SIGKILL')
      }
      await Promise.all(sent)
    }
    await useEverything('after')
    assert.deepEqual(bodies(await followed), ['before', 'after'])
    await until('every order is received', () => new Set(consumer.bodies).size === 4 * texts.length)
    const ofKey = [...new Set(bodies(consumer.received))].filter(body => body.startsWith('a'))
    assert.deepEqual(
      ofKey,
      texts.map(body => `a${body}`)
    )

    const flags = ['-n', balancer.address, '--tunnel', '--tls-ca', ca]
    balancer.backends = balancer.backends.filter(backend => backend !== entry.nameServer)
    await succeeds(['backup', site.path('backup'), ...flags], env)
    await entry.start(site.asCluster)
    await site.ready()
    const doctor = new Cli(['doctor', ...flags], env)
    await doctor.exited()
    for (const { nameServer } of nodes) assert.ok(doctor.stdout.includes(`${nameServer} responds`), doctor.stdout)
    assert.doesNotMatch(doctor.stdout, /cannot be reached|does not respond/)
  })
})

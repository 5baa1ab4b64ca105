/** The command line and the console on our broker, with enforced TLS, client certificates and users. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, type Server, startServer } from '../../../ts/index.js'
import { itManagesAccess } from '../../support/checks/access-commands.js'
import { Cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { tlsFixture } from '../../support/tls.js'

const credentials = { accessKey: 'root', secretKey: 'the-secret-of-root' }
const tls = { ca: tlsFixture('ca.pem'), cert: tlsFixture('client.pem'), key: tlsFixture('client.key') }

describe('commands on a secured broker', () => {
  let server: Server

  before(async () => {
    server = await startServer({
      tls: { mode: 'enforcing', cert: tlsFixture('server.pem'), key: tlsFixture('server.key'), ca: tls.ca },
      auth: { admin: credentials },
      nameServerCredentials: { accessKey: 'broker', secretKey: 'the-secret-of-brokers' }
    })
  })

  after(() => server.shutdown())

  const signed = () => ({
    NAMESRV_ADDR: server.nameServerAddress,
    ROCKETMQ_ACCESS_KEY: credentials.accessKey,
    ROCKETMQ_SECRET_KEY: credentials.secretKey
  })
  const secured = () => ({
    ...signed(),
    ROCKETMQ_TLS_CA: tls.ca,
    ROCKETMQ_TLS_CERT: tls.cert,
    ROCKETMQ_TLS_KEY: tls.key
  })

  itManagesAccess(secured)

  it('administer it with the TLS flags, and print no secret', async () => {
    await using producer = await startProducer(server, { tls, credentials, sendMsgTimeout: 20_000 })
    const { offsetMsgId } = await producer.send({ topic: 'T', body: 'x' })
    await using failing = await TestConsumer.start(server, {
      tls,
      credentials,
      topic: 'T',
      consumerGroup: 'g',
      maxReconsumeTimes: 0,
      listener: () => 'RECONSUME_LATER'
    })
    await failing.untilReceived(1)
    await failing.consumer.shutdown()
    for (const [line, expected] of Object.entries({
      cluster: / \d+\.\d+\.\d+ /,
      config: /brokerName/,
      'doctor -t T': /topic T has 4 queues/,
      lag: /group g: 1 dead letter/,
      [`messages show -t T ${offsetMsgId}`]: /DEAD_LETTER/,
      'dlq replay -g g --only-group': /replayed 1 dead letter of group g/,
      'offsets reset -g g -t T --to begin -y': /FROM +TO/,
      'groups delete g -y': /was deleted/,
      'topics delete T -y': /was deleted/
    })) {
      await using command = new Cli(
        [...line.split(' '), '--tls-ca', tls.ca, '--tls-cert', tls.cert, '--tls-key', tls.key],
        signed()
      )
      await command.exited()
      assert.match(command.stdout + command.stderr, expected)
      assert.doesNotMatch(command.stdout + command.stderr, /the-secret/)
    }
  })

  it('end consume with the permission that its user lacks', async () => {
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress, tls, credentials })
    await admin.start()
    await admin.topics.create('Closed')
    await admin.access.createUser('guest', { password: 'the-secret-of-guest' })
    await admin.access.allow('User:guest', [{ resource: 'Group:guests', actions: ['Sub'], decision: 'Allow' }])
    const env = { ...secured(), ROCKETMQ_ACCESS_KEY: 'guest', ROCKETMQ_SECRET_KEY: 'the-secret-of-guest' }
    await using consume = new Cli(['consume', '-t', 'Closed', '-g', 'guests'], env)
    await consume.failsWith(/User:guest has no permission to access Topic:Closed/)
  })

  it('have doctor name what is wrong with a connection', async () => {
    for (const [env, expected] of [
      [signed(), /--tls/],
      [{ ...secured(), ROCKETMQ_TLS_CA: tlsFixture('other-ca.pem') }, /option --tls-ca/],
      [{ ...secured(), ROCKETMQ_SECRET_KEY: 'wrong' }, /ROCKETMQ_SECRET_KEY/]
    ] as const) {
      await using doctor = new Cli(['doctor'], env)
      assert.equal(await doctor.exited(), 1)
      assert.match(doctor.stdout, expected)
    }
  })

  it('serve the console', async () => {
    await using page = new Cli(['console', '--console-port', '0'], secured())
    await page.untilServing()
    const { ROCKETMQ_ACCESS_KEY, ROCKETMQ_SECRET_KEY } = secured()
    const headers = { authorization: `Basic ${btoa(`${ROCKETMQ_ACCESS_KEY}:${ROCKETMQ_SECRET_KEY}`)}` }
    const response = await fetch(`${/http:\S+/.exec(page.stdout)![0]}/api/brokers`, { headers })
    assert.match(await response.text(), /"version":"\d+\.\d+\.\d+"/)
  })
})

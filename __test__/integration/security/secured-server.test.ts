/** Our client and command line on our server with TLS and users. The request table is walked in crates/broker. */
import assert from 'node:assert/strict'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import {
  Admin,
  NameServer,
  NonRetryableError,
  Producer,
  PushConsumer,
  type ServerOptions,
  SimpleConsumer,
  startServer
} from '../../../ts/index.js'
import { ACCESS_DENIED, LISTENER_FAILURE, NOT_FOUND, allow, allowInFile } from '../../support/background-errors.js'
import { Cli } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'
import { onLinux } from '../helpers/held-files.js'

allowInFile(NOT_FOUND, ACCESS_DENIED)

const ROOT = { accessKey: 'root', secretKey: 'root-secret "with\\ ü' }
const SHOP = { accessKey: 'shop', secretKey: 'shop-secret' }
const BROKERS = { accessKey: 'brokers', secretKey: 'brokers-secret' }
const ca = tlsFixture('ca.pem')
const SERVER_TLS = { mode: 'enforcing', cert: tlsFixture('server.pem'), key: tlsFixture('server.key') } as const
const CLIENT_TLS = { ca, cert: tlsFixture('client.pem'), key: tlsFixture('client.key') }

function broker(directory: TemporaryDirectory, flags: string[], env: NodeJS.ProcessEnv = {}): Cli {
  return new Cli(['broker', '--port', '0', '--name-server-port', '0', '--data', directory.path, ...flags], env)
}

describe('a secured server', () => {
  it('lets a user with Pub and Sub send, consume and retry over mutual TLS, and nothing else', async () => {
    const log: string[] = []
    await using server = await startServer({
      tls: { ...SERVER_TLS, ca },
      auth: { admin: ROOT },
      nameServerCredentials: BROKERS,
      config: { messageDelayLevel: '1s' },
      onEvent: line => log.push(line)
    })
    assert.deepEqual([server.warnings, server.security], [[], { tlsMode: 'enforcing', requiresCredentials: true }])
    const connection = { namesrvAddr: server.nameServerAddress, tls: CLIENT_TLS, credentials: SHOP }
    await using admin = new Admin({ ...connection, credentials: ROOT })
    await admin.start()
    await admin.topics.create('Orders')
    await admin.access.createUser('shop', { password: SHOP.secretKey })
    await admin.access.allow('User:shop', [{ resource: 'Topic:Orders', actions: ['Pub', 'Sub'], decision: 'Allow' }])
    await admin.access.allow('User:shop', [{ resource: 'Group:billing', actions: ['Sub'], decision: 'Allow' }])
    await using producer = new Producer({ ...connection, producerGroup: 'shop' })
    await producer.start()
    await producer.send({ topic: 'Orders', body: 'first' })
    await using consumer = new PushConsumer({
      ...connection,
      consumerGroup: 'billing',
      onError: allow(LISTENER_FAILURE)
    })
    let attempts = 0
    consumer.subscribe('Orders')
    consumer.eachMessage(() => assert.ok(++attempts > 1))
    await consumer.start()
    await until('the retry', () => attempts === 2)
    await consumer.shutdown()

    const reports: string[] = []
    await using simple = new SimpleConsumer({
      ...connection,
      consumerGroup: 'billing',
      onError: error => reports.push(error.message)
    })
    simple.subscribe('Orders')
    await simple.start()
    await producer.send({ topic: 'Orders', body: 'popped' })
    await simple.nack((await simple.receive())[0]!, { delayMs: 0 })
    await simple.nack((await simple.receive())[0]!, { error: new NonRetryableError() })
    await simple.shutdown()
    assert.deepEqual(reports, [])
    assert.doesNotMatch(log.join('\n'), /refused/)

    await assert.rejects(producer.send({ topic: 'Payroll', body: 'no' }), /User:shop .* Topic:Payroll .* Pub/)
    await admin.topics.delete('Orders')
    await until('the name server logs it', () => log.some(line => /^name server: User:root .* Orders$/.test(line)))
    assert.doesNotMatch(log.join('\n'), /-secret/)
  })

  it("verifies the host name in a name server's certificate beyond loopback, unless told not to", onLinux, async () => {
    await using nameServer = await NameServer.start({ port: 0, tls: SERVER_TLS })
    await using admin = new Admin({ namesrvAddr: nameServer.address, tls: { ca } })
    await admin.start()
    const dialing = (host: string) => ({
      nameServers: [nameServer.address.replace('127.0.0.1', host)],
      tls: { ...SERVER_TLS, nameServerCa: ca }
    })
    {
      let log = ''
      // Linux connects this address to loopback. The certificate names neither it nor localhost.
      await using _ = await startServer({ ...dialing('0.0.0.0'), onEvent: line => (log += line) })
      await until('the name is refused', () => /not valid for name "0.0.0.0".*verifyHostName/.test(log))
    }
    for (const options of [
      dialing('localhost'),
      { ...dialing('0.0.0.0'), config: { 'tls.client.verifyHostName': false } }
    ]) {
      await using _ = await startServer(options)
      await admin.topics.create('Orders')
    }
  })

  it('registers with an external name server only with its credentials, and verifies its certificate', async () => {
    await using nameServer = await NameServer.start({ port: 0, tls: SERVER_TLS, credentials: BROKERS })
    await using admin = new Admin({ namesrvAddr: nameServer.address, tls: { ca } })
    await admin.start()
    const right = {
      nameServers: [nameServer.address],
      tls: { ...SERVER_TLS, nameServerCa: ca },
      nameServerCredentials: BROKERS
    }
    for (const [wrong, cause] of [
      [{ nameServerCredentials: SHOP }, /requires credentials/],
      [{ tls: { nameServerCa: tlsFixture('other-ca.pem') } }, /certificate is not accepted/]
    ] as const) {
      let log = ''
      await using _ = await startServer({ ...right, ...wrong, onEvent: line => (log += line) })
      await until(`${cause} is logged`, () => cause.test(log))
      await assert.rejects(admin.topics.create('Orders'))
    }
    await using _ = await startServer(right)
    await admin.topics.create('Orders')
  })

  it('does not start with options that it cannot honour, and quotes no secret', async () => {
    const key = readFileSync(SERVER_TLS.key, 'utf8')
    const secret = key.split('\n')[1]!
    const cases: [ServerOptions, RegExp][] = [
      [{ tls: { ...SERVER_TLS, key } }, /key must be the path of a file/],
      [{ tls: { ...SERVER_TLS, key: tlsFixture('client.key') } }, /client\.key: it is not the key of .*server\.pem/],
      [{ auth: {} }, /there is no user/],
      [{ auth: { admin: ROOT, aclFile: 'missing.yml' } }, /missing\.yml/],
      [{ auth: { admin: { accessKey: '', secretKey: secret } } }, /accessKey and secretKey/],
      [{ configText: `initAuthenticationUser={"username":"a","password":"${secret}` }, /line 1: initAuthenticationUser/]
    ]
    for (const [options, cause] of cases) {
      await assert.rejects(startServer(options), error => cause.test(String(error)) && !inspect(error).includes(secret))
    }
  })
})

describe('the broker command', () => {
  it('is secure in one step, stays so without the flag, and keeps the password out of its output', async () => {
    using directory = new TemporaryDirectory()
    const file = (name: string): string => join(directory.path, 'security', name)
    for (const flags of [['--secure'], []]) {
      await using server = broker(directory, flags)
      await server.untilServing()
      const lines = readFileSync(file('client.env'), 'utf8').matchAll(/^export (\w+)='(.*)'$/gm)
      const env = Object.fromEntries([...lines].map(([, name, value]) => [name!, value!]))
      const send = ['send', '-t', 'Orders', 'hello']
      await using allowed = new Cli(send, env)
      assert.equal(await allowed.exited(), 0, allowed.stderr)
      await using refused = new Cli(send, { ...env, ROCKETMQ_SECRET_KEY: 'guess' })
      assert.equal(await refused.exited(), 1)
      assert.match(refused.stderr, /authentication failed for User:admin/)
      assert.equal(await server.interrupt(), 0)
      assert.match(server.stdout, /TLS enforcing, credentials required/)
      assert.doesNotMatch(server.stdout + server.stderr, new RegExp(`warning|${env['ROCKETMQ_SECRET_KEY']}`))
    }
    for (const name of ['client.env', 'credentials.json', 'server.key', '../config/users.json']) {
      if (process.platform !== 'win32') assert.equal(statSync(file(name)).mode & 0o777, 0o600, name)
    }
    await broker(directory, ['--console-host', '192.0.2.1']).failsWith(/--console-login/)
    writeFileSync(file('credentials.json'), '{')
    await broker(directory, []).failsWith(/credentials\.json/)
  })

  it('refuses half of the credentials, and says that it ignores NAMESRV_ADDR', async () => {
    using directory = new TemporaryDirectory()
    await broker(directory, [], { ROCKETMQ_NAMESRV_ACCESS_KEY: 'brokers' }).failsWith(/ROCKETMQ_NAMESRV_SECRET_KEY/)
    await using other = await NameServer.start({ port: 0 })
    await using server = broker(directory, [], { NAMESRV_ADDR: other.address })
    await until('the warning', () => /NAMESRV_ADDR .* -n /.test(server.stderr))
  })
})

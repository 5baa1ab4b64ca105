/** Apache's client and mqadmin on our server with TLS and ACL. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, type ServerTlsOptions, startServer } from '../../ts/index.js'
import { ACCESS_DENIED, allowInFile } from '../support/background-errors.js'
import { TemporaryDirectory } from '../support/owned.js'
import { tlsFixture } from '../support/tls.js'
import { javaOutput, runJava } from './helpers/java-program.js'
import { tlsFlags } from './helpers/secured-flags.js'

allowInFile(ACCESS_DENIED)

const ROOT = { accessKey: 'root', secretKey: 'root-secret' }
const AUTH = 'org.apache.rocketmq.auth'

/** With the keys that Apache's broker takes. */
function start(tls: ServerTlsOptions, log: string[] = []) {
  const config = {
    authenticationEnabled: true,
    authenticationProvider: `${AUTH}.authentication.provider.DefaultAuthenticationProvider`,
    authorizationEnabled: true,
    authorizationMetadataProvider: `${AUTH}.authorization.provider.LocalAuthorizationMetadataProvider`,
    initAuthenticationUser: JSON.stringify({ username: ROOT.accessKey, password: ROOT.secretKey }),
    messageDelayLevel: '1s',
    transactionTimeOut: 200,
    transactionCheckInterval: 500
  }
  return startServer({
    config,
    tls: { mode: 'enforcing', ...tls },
    nameServerCredentials: ROOT,
    onEvent: line => log.push(line)
  })
}

/** Both ends read the same tls.properties, and verify each other. */
function mutualTls(directory: TemporaryDirectory): { tls: ServerTlsOptions; flags: string[] } {
  const flag = tlsFlags(directory, { mode: 'enforcing', clientAuth: true }).at(-1)!
  return { tls: { configFile: flag.replace('-Dtls.config.file=', '') }, flags: [flag] }
}

describe("Apache's tools on our secured server", () => {
  for (const [serializeType, setUp] of [
    ['JSON', 'no certificate configured'],
    ['ROCKETMQ', 'mutual TLS']
  ]) {
    it(`the Java client sends, retries and commits with Pub and Sub alone (${serializeType}, ${setUp})`, async () => {
      using directory = new TemporaryDirectory()
      const { tls, flags } = setUp === 'mutual TLS' ? mutualTls(directory) : { tls: {}, flags: [] }
      const log: string[] = []
      await using server = await start(tls, log)
      const clientTls = { rejectUnauthorized: false, cert: tlsFixture('client.pem'), key: tlsFixture('client.key') }
      await using admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials: ROOT, tls: clientTls })
      await admin.start()
      await admin.topics.create('Orders')
      await admin.access.createUser('shop', { password: 'shop-secret' })
      await admin.access.allow('User:shop', [
        { resource: 'Topic:Orders', actions: ['Pub', 'Sub'], decision: 'Allow' },
        { resource: 'Group:billing', actions: ['Sub'], decision: 'Allow' }
      ])
      const client = ['SecuredClient', server.nameServerAddress, 'shop', 'shop-secret', 'Orders', 'billing', 'Payroll']
      const { received, refusal } = await runJava<{ received: string[]; refusal: string }>(
        `-Drocketmq.serialize.type=${serializeType}`,
        '-Drocketmq.client.rebalance.waitInterval=500',
        ...flags,
        ...client
      )
      assert.deepEqual(
        log.filter(line => line.includes('refused') && !line.includes('Payroll')),
        []
      )
      assert.deepEqual(received, ['batch 1', 'batch 2', 'checked', 'retried'])
      assert.match(refusal, /CODE: 16.*User:shop has no permission to access Topic:Payroll .* Pub/)
    })
  }

  it('mqadmin manages users and policies over mutual TLS, and is shown no password', async () => {
    using directory = new TemporaryDirectory()
    const { tls, flags } = mutualTls(directory)
    await using server = await start(tls)
    const commands = [
      'createUser -u shop -p first-secret',
      'updateUser -u shop -s disable',
      'getUser -u shop',
      'createAcl -s User:shop -r Topic:Order*,Group:billing -a Pub,Sub -i 10.0.0.0/8 -d Allow',
      'getAcl -s User:shop',
      'updateAcl -s User:shop -r Topic:Order* -a Get -d Deny',
      'deleteAcl -s User:shop -r Group:billing',
      'listAcl',
      'deleteUser -u shop',
      'listUser'
    ].map(command => `${command} -b ${server.brokerAddress}`)
    const jvm = [...flags, '-Dtls.enable=true', `-Drocketmq.namesrv.addr=${server.nameServerAddress}`]
    const output = await javaOutput(...jvm, 'SecuredAdmin', ROOT.accessKey, ROOT.secretKey, ...commands)
    const rows = output.split('\n').filter(line => /^(?:User:|shop|root)/.test(line))
    assert.deepEqual(
      rows.map(row => row.trim().replaceAll(/\s+/g, ' ')),
      [
        'shop null Normal disable',
        'User:shop Custom Group:billing [Pub, Sub] [10.0.0.0/8] Allow',
        'User:shop Custom Topic:Order* [Pub, Sub] [10.0.0.0/8] Allow',
        'User:shop Custom Topic:Order* [Get] [] Deny',
        'root null Super enable'
      ]
    )
  })
})

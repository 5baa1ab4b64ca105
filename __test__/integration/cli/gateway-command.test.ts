/** `gateway`, and the same flags of `broker`. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { after, before, describe, it } from 'node:test'
import { type Server, startServer } from '../../../ts/index.js'
import { Cli, succeeds } from '../../support/cli.js'
import { as, call } from '../../support/gateway.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

const ADMIN = { ROCKETMQ_ACCESS_KEY: 'admin', ROCKETMQ_SECRET_KEY: 'the-secret-of-admin' }
const MESSAGES = '/v1/topics/Orders/messages'
const ANY_PORT = ['--gateway-port', '0']

const broker = (data: string) => ['broker', '--port', '0', '--name-server-port', '0', '--data', data, ...ANY_PORT]

async function served(command: Cli): Promise<{ url: string }> {
  await command.untilServing()
  return { url: /^ {2}gateway +(\S+)/m.exec(command.stdout)![1]! }
}

async function statusOf(sent: ReturnType<typeof request>): Promise<number | undefined> {
  const [response]: IncomingMessage[] = await once(sent, 'response')
  return response!.resume().statusCode
}

describe('rocketmq-native gateway', () => {
  let server: Server
  before(async () => {
    const admin = { accessKey: ADMIN.ROCKETMQ_ACCESS_KEY, secretKey: ADMIN.ROCKETMQ_SECRET_KEY }
    server = await startServer({ auth: { admin }, allowTunnels: true })
  })
  after(() => server.shutdown())
  const env = () => ({ ...ADMIN, NAMESRV_ADDR: server.nameServerAddress })
  const start = (...flags: string[]) => new Cli(['gateway', ...ANY_PORT, ...flags], env())

  it('sends as its caller, in a namespace, and never as the user of its environment', async () => {
    await using command = start('--namespace', 'shop')
    const gateway = await served(command)
    assert.equal((await call(gateway, MESSAGES, { body: 'anonymous' })).status, 401)
    assert.equal((await call(gateway, MESSAGES, { body: 'signed', headers: as('admin') })).status, 201)
    const { stdout } = await succeeds(['consume', '-t', 'shop%Orders', '--from-first', '--count', '1'], env())
    assert.match(stdout, / signed\n$/)
  })

  it('reaches the cluster through a tunnel', async () => {
    await using command = start('--tunnel')
    assert.equal((await call(await served(command), MESSAGES, { body: 'x', headers: as('admin') })).status, 201)
  })

  it('takes several origins and host names, and a limit', async () => {
    const origins = ['https://a.example', 'https://b.example']
    const flags = origins.flatMap(origin => ['--gateway-origin', origin])
    await using command = start(...flags, '--gateway-host-name', 'MQ.example', '--gateway-max-message-size', '4')
    const { url } = await served(command)
    const post = (headers: object, body = 'four') =>
      statusOf(request(url + MESSAGES, { method: 'POST', headers: { ...as('admin'), ...headers } }).end(body))
    for (const origin of origins) assert.equal(await post({ origin }), 201)
    assert.equal(await post({ origin: 'https://c.example' }), 403)
    assert.equal(await post({ host: 'mq.example' }), 201)
    assert.notEqual(await post({ host: 'other.example' }), 201)
    assert.equal(await post({}, 'too long'), 413)
    assert.equal(command.stderr, '')
  })

  it('serves HTTPS', async () => {
    await using command = start('--gateway-cert', tlsFixture('server.pem'), '--gateway-key', tlsFixture('server.key'))
    const { url } = await served(command)
    const ca = readFileSync(tlsFixture('ca.pem'))
    assert.equal(await statusOf(httpsRequest(`${url}/health`, { ca }).end()), 200)
  })

  it('finishes a request in flight at SIGTERM', async () => {
    await using command = start()
    const { url } = await served(command)
    const sent = request(url + MESSAGES, { method: 'POST', headers: { ...as('admin'), expect: '100-continue' } })
    await once(sent, 'continue')
    const exited = command.interrupt('SIGTERM')
    await command.untilPrinted(/^stopping \(SIGTERM\)/m)
    assert.equal(await statusOf(sent.end('late')), 201)
    assert.equal(await exited, 0)
  })

  it('logs only a few of many failures, and counts the rest', async () => {
    await using command = start('-n', `127.0.0.1:${await freePort()}`, '--gateway-send-timeout', '200ms')
    const gateway = await served(command)
    const sends = Array.from({ length: 100 }, (_, n) => call(gateway, `/v1/topics/T${n}/messages`, { body: 'x' }))
    for (const { status } of await Promise.all(sends)) assert.equal(status, 503)
    await until('a failure is logged', () => command.stderr.includes('warning: '))
    assert.equal(await command.interrupt(), 0)
    assert.ok(command.stderr.trim().split('\n').length <= 11, command.stderr)
  })

  for (const [flags, error] of [
    ['--access-key admin', /takes no --access-key or --secret-key: each caller/],
    ['--gateway-origin shop.example', /--gateway-origin must be .* https:\/\/shop\.example\.com/],
    ['--gateway-cert server.pem', /--gateway-cert and --gateway-key must be given together/]
  ] as const) {
    it(`refuses ${flags}`, async () => {
      await using command = start(...flags.split(' '))
      await command.failsWith(error)
    })
  }
})

describe('rocketmq-native broker --gateway-port', () => {
  it('reaches a secured broker over TLS, and only as its callers', async () => {
    using data = new TemporaryDirectory()
    await using command = new Cli([...broker(data.path), '--secure'])
    const gateway = await served(command)
    assert.equal((await call(gateway, MESSAGES, { body: 'anonymous' })).status, 401)
    assert.equal(await command.interrupt('SIGTERM'), 0)
  })

  it('sends, and warns of more connections than the store can spare', async () => {
    using data = new TemporaryDirectory()
    await using command = new Cli([...broker(data.path), '--gateway-max-connections', '257'])
    assert.equal((await call(await served(command), MESSAGES, { body: 'hello' })).status, 201)
    assert.equal(await command.interrupt('SIGTERM'), 0)
    assert.match(command.stderr, /may take file descriptors that are kept for the store/)
  })
})

/** Whom the gateway serves. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { get } from 'node:https'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import {
  Admin,
  ConfigError,
  type GatewayOptions,
  type Server,
  ServerError,
  startGateway,
  startServer
} from '../../../ts/index.js'
import { ACCESS_DENIED, allowInFile } from '../../support/background-errors.js'
import { ask } from '../../support/checks/console.js'
import { as, assertSchema, call } from '../../support/gateway.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

allowInFile(ACCESS_DENIED)

const MESSAGES = '/v1/topics/Orders/messages'

const upload = (gateway: { url: string }, headers: Record<string, string>, bytes: number) => {
  const sent = request(`${gateway.url}/v1/topics/Orders/batches`, {
    method: 'POST',
    agent: false,
    headers: { ...headers, connection: 'keep-alive', 'content-length': bytes + 1 }
  })
  sent.on('error', () => undefined).write(Buffer.alloc(bytes, ' '))
  return sent
}

describe('the gateway', () => {
  const credentials = { accessKey: 'admin', secretKey: 'the-secret-of-admin' }
  let server: Server
  let admin: Admin
  const start = (options: GatewayOptions = {}) => startGateway({ namesrvAddr: server.nameServerAddress, ...options })
  const storedCount = async () =>
    (await admin.topics.stats('Orders')).queues.reduce((sum, each) => sum + each.maxOffset.toNumber(), 0)

  before(async () => {
    server = await startServer({ auth: { admin: credentials } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials })
    await admin.start()
    await admin.topics.create('Orders')
    for (const [user, action] of [
      ['shop', 'Pub'],
      ['reader', 'Sub']
    ] as const) {
      await admin.access.createUser(user, { password: `the-secret-of-${user}` })
      await admin.access.allow(`User:${user}`, [{ resource: 'Topic:Orders', actions: [action], decision: 'Allow' }])
    }
  })

  after(async () => {
    for (const each of [admin, server]) await each.shutdown()
  })

  it("lets the caller's own user decide, also after another has been served", async () => {
    await using gateway = await start()
    const send = (headers: Record<string, string>) => call(gateway, MESSAGES, { body: 'x', headers })
    assert.equal((await send(as('shop'))).status, 201)
    const anonymous = await send({})
    assert.deepEqual([anonymous.status, anonymous.headers.get('www-authenticate')?.slice(0, 5)], [401, 'Basic'])
    const [wrong, unknown] = [await send(as('shop', 'guess')), await send(as('nobody'))]
    assert.deepEqual([wrong.status, wrong.body], [401, unknown.body])
    assert.equal((await send({ authorization: 'Bearer abc' })).status, 401)
    const { status, body } = await send(as('reader'))
    assert.deepEqual([status, body.detail], [403, 'the user needs a permission on Topic:Orders'])
    assert.equal((await call(gateway, '/v1/topics/Orders/events', { headers: as('shop') })).status, 403)
    assert.equal((await call(gateway, '/v1/topics/Orders/batches', { body: '{"body":"x"}' })).status, 401)
  })

  it('refuses a caller without a password before its body has arrived, and does not count that as a guess', async () => {
    await using gateway = await start()
    for (let count = 0; count < 12; count++) {
      const stalled = upload(gateway, {}, 10)
      const [response] = await once(stalled, 'response')
      assert.equal(response.statusCode, 401)
      stalled.destroy()
    }
    assert.equal((await call(gateway, MESSAGES, { body: 'x', headers: as('shop') })).status, 201)
  })

  it("leaves room for others beside one user's stalled uploads", async () => {
    await using gateway = await start()
    const stalled = Array.from({ length: 18 }, () => upload(gateway, as('shop'), 15 * 1024 * 1024))
    const statuses: number[] = []
    for (const each of stalled) each.on('response', ({ statusCode }) => statuses.push(statusCode!))
    await until('those beyond half the room are refused', () => statuses.length >= 10)
    assert.deepEqual(new Set(statuses), new Set([503]))
    assert.equal((await call(gateway, MESSAGES, { body: 'x'.repeat(4e6), headers: as('admin') })).status, 201)
    for (const each of stalled) each.destroy()
  })

  it('serves a caller without a password if the broker has sends on its whitelist', async () => {
    const sends = '10,310,320'
    const config = { authenticationWhitelist: sends, authorizationWhitelist: sends }
    await using open = await startServer({ auth: { admin: credentials }, config })
    await using gateway = await startGateway({ namesrvAddr: open.nameServerAddress })
    assert.equal((await call(gateway, MESSAGES, { body: 'x', headers: as('admin') })).status, 201)
    assert.equal((await call(gateway, MESSAGES, { body: 'x' })).status, 201)
  })

  it("keeps each user's deduplication ids apart, however they are given", async () => {
    await using gateway = await start()
    const send = async (user: string, key: string) =>
      (await call(gateway, MESSAGES, { body: 'x', headers: { ...as(user), 'idempotency-key': key } })).status
    for (const key of ['order-7', 'k'.repeat(256)])
      assert.deepEqual([await send('admin', key), await send('shop', key), await send('shop', key)], [201, 201, 200])

    const body = JSON.stringify({ body: 'x', deduplicationId: 'user=shop:in-a-line' })
    assert.equal((await call(gateway, '/v1/topics/Orders/batches', { body, headers: as('admin') })).status, 200)
    const property = `${MESSAGES}?properties[__DEDUPLICATION_ID]=user%3Dshop:as-a-property`
    assert.equal((await call(gateway, property, { body: 'x', headers: as('admin') })).status, 201)
    assert.deepEqual([await send('shop', 'in-a-line'), await send('shop', 'as-a-property')], [201, 201])
  })

  it('answers a probe with HEAD', async () => {
    await using gateway = await start()
    const response = await fetch(`${gateway.url}/health`, { method: 'HEAD' })
    assert.deepEqual([response.status, await response.text()], [200, ''])
  })

  it('has no user of its own', async () => {
    await assert.rejects(start({ credentials } as GatewayOptions), ConfigError)
  })

  it('stops an address that guesses passwords, but not the users who are at work', async () => {
    await using gateway = await start()
    const send = async (headers: Record<string, string>) =>
      (await call(gateway, MESSAGES, { body: 'x', headers })).status
    await send(as('shop'))
    for (let guess = 0; guess < 10; guess++) assert.equal(await send(as('admin', `guess-${guess}`)), 401)
    assert.deepEqual([await send(as('admin')), await send(as('shop'))], [429, 201])
  })

  it('takes an outdated password that is repeated for one guess', async () => {
    await using gateway = await start()
    const send = async (headers: Record<string, string>) =>
      (await call(gateway, MESSAGES, { body: 'x', headers })).status
    for (let repeat = 0; repeat < 12; repeat++) assert.equal(await send(as('admin', 'outdated')), 401)
    assert.equal(await send(as('shop')), 201)
  })

  it('counts guesses that come at once, and accepts a reader that has got no message yet', async () => {
    await using gateway = await start()
    const follow = async (headers: Record<string, string>) => {
      const response = await fetch(`${gateway.url}/v1/topics/Missing/events`, { headers })
      await response.body!.cancel()
      return response.status
    }
    assert.deepEqual([await follow({}), await follow(as('reader'))], [401, 200])
    const statuses = await Promise.all(Array.from({ length: 30 }, (_, guess) => follow(as('admin', `guess-${guess}`))))
    assert.deepEqual(
      [401, 429].map(status => statuses.filter(each => each === status).length),
      [10, 20]
    )
    assert.equal(await follow(as('reader')), 200)
  })

  it('responds to a send that is followed by surplus bytes, and frees the streams of a pipeline', async () => {
    await using gateway = await start({ maxStreams: 3 })
    const open = (requests: string) => {
      const socket = connect(Number(new URL(gateway.url).port), '127.0.0.1')
      socket.write(
        requests.replaceAll('HTTP/1.1', `HTTP/1.1\r\nhost: localhost\r\nauthorization: ${as('admin').authorization}`)
      )
      return socket
    }
    assert.match(await text(open(`POST ${MESSAGES} HTTP/1.1\r\ncontent-length: 1\r\n\r\n{}}`)), /^HTTP\/1.1 201 /)

    const pipeline = open('GET /v1/topics/Orders/events HTTP/1.1\r\n\r\n'.repeat(3))
    await once(pipeline, 'data')
    pipeline.destroy()
    await until('three streams fit again', async () => {
      const url = `${gateway.url}/v1/topics/Orders/events`
      const responses = await Promise.all([1, 2, 3].map(() => fetch(url, { headers: as('admin') })))
      await Promise.all(responses.map(({ body }) => body!.cancel()))
      return responses.every(({ ok }) => ok)
    })
  })

  it('keeps clients for a limited number of users, and makes room if one is idle', async () => {
    await using gateway = await start({ maxUsers: 1 })
    const send = () => call(gateway, MESSAGES, { body: 'x', headers: as('shop') })
    assert.equal((await send()).status, 201)
    const events = await fetch(`${gateway.url}/v1/topics/Orders/events`, { headers: as('reader') })
    assert.deepEqual([events.status, (await send()).body.code], [200, 'busy'])
    await events.body!.cancel()
    await until('there is room', async () => (await send()).status === 201)
  })

  it('refuses a web page whose origin is not listed before any work', async () => {
    await using gateway = await start({ origins: ['https://shop.example.com'] })
    const count = await storedCount()
    for (const page of [{ origin: 'https://evil.example.com' }, { origin: 'null' }, { origin: gateway.url }]) {
      const { status, headers, body } = await call(gateway, MESSAGES, {
        body: 'x',
        headers: { ...as('shop'), ...page }
      })
      assert.deepEqual([status, body.code, headers.has('access-control-allow-origin')], [403, 'origin-refused', false])
    }
    assert.equal((await ask(`${gateway.url}/v1/topics/Orders/events`, { 'sec-fetch-site': 'cross-site' })).status, 403)
    assert.equal(await storedCount(), count)

    const origin = 'https://shop.example.com'
    const preflight = await ask(
      gateway.url + MESSAGES,
      { origin, 'access-control-request-headers': 'ce-id' },
      'OPTIONS'
    )
    assert.deepEqual([preflight.status, preflight.headers['access-control-allow-headers']], [204, 'ce-id'])
    const { status, headers } = await call(gateway, MESSAGES, { body: 'x', headers: { ...as('shop'), origin } })
    assert.deepEqual([status, headers.get('access-control-allow-origin')], [201, origin])
  })

  it('refuses a host name that is not its own, except for the probe', async () => {
    await using gateway = await start({ hostNames: ['mq.example.com'] })
    const statusAs = async (host: string, path = '/openapi.json') => (await ask(gateway.url + path, { host })).status
    const hosts = ['rebound.example.com', 'MQ.example.com:80', 'localhost:1']
    assert.deepEqual(await Promise.all(hosts.map(host => statusAs(host))), [403, 200, 200])
    assert.equal(await statusAs(hosts[0]!, '/health'), 200)
  })

  it('listens on loopback, serves HTTPS, and names a port that is taken', async () => {
    const [cert, key, ca] = ['server.pem', 'server.key', 'ca.pem'].map(name => readFileSync(tlsFixture(name)))
    await using gateway = await start({ https: { cert, key } })
    assert.match(gateway.url, /^https:\/\/127\.0\.0\.1:\d+$/)
    const [response] = await once(get(`${gateway.url}/openapi.json`, { ca, agent: false }), 'response')
    assert.equal(JSON.parse(await text(response)).openapi, '3.1.0')
    await assert.rejects(start({ port: Number(new URL(gateway.url).port) }), ServerError)
  })

  it('responds with a problem to whatever it does not serve', async () => {
    await using gateway = await start()
    assert.equal((await call(gateway, '/v1/stream/x')).status, 404)
    assert.equal((await call(gateway, '/v1/topics/rmq_sys_wheel_timer/events', { headers: as('admin') })).status, 400)
    const { status, headers } = await call(gateway, MESSAGES)
    assert.deepEqual([status, headers.get('allow')], [405, 'POST'])
    const socket = connect(Number(new URL(gateway.url).port), '127.0.0.1')
    socket.write('nonsense\r\n\r\n')
    const [head, body] = (await text(socket)).split('\r\n\r\n')
    assert.match(head!, /^HTTP\/1.1 400 [^]*problem\+json/)
    assertSchema('#/components/schemas/Problem', JSON.parse(body!))
  })

  it('finishes a send that has begun when it shuts down', async () => {
    const gateway = await start()
    const socket = connect(Number(new URL(gateway.url).port), '127.0.0.1')
    const head = `POST ${MESSAGES} HTTP/1.1\r\nhost: localhost\r\nauthorization: ${as('shop').authorization}`
    socket.write(`${head}\r\nexpect: 100-continue\r\ncontent-length: 1\r\n\r\n`)
    await once(socket, 'data')
    const closed = gateway.shutdown()
    socket.write('x')
    assert.match(await text(socket), /^HTTP\/1.1 201 [^]*connection: close/)
    await closed
  })
})

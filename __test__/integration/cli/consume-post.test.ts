/** `consume --post`, against a function that the test serves. */
import assert from 'node:assert/strict'
import { createHmac, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingHttpHeaders, type ServerResponse, createServer } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { examineGroup } from '../../../ts/doctor/group.js'
import { Admin, type MessageInit, Producer, type Server, startGateway, startServer } from '../../../ts/index.js'
import '../../support/background-errors.js'
import { Cli, spawnCli, succeeds } from '../../support/cli.js'
import { call as callGateway } from '../../support/gateway.js'
import { freePort } from '../../support/ports.js'
import { until } from '../../support/until.js'

const KEYS = [randomBytes(32), randomBytes(24)]
const SECRETS = KEYS.map(key => `whsec_${key.toString('base64')}`)

interface Posted {
  readonly url: string | undefined
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  readonly atMs: number
  readonly clientPort: number | undefined
}

/** @param respond gets the number of the call, from 1 */
async function serve(respond: (response: ServerResponse, call: number) => unknown = response => response.end()) {
  const calls: Posted[] = []
  const server = createServer(async (request, response) => {
    const { url, headers, socket } = request
    const body = await buffer(request)
    respond(response, calls.push({ url, headers, body, atMs: performance.now(), clientPort: socket.remotePort }))
  })
  const port = await freePort()
  await once(server.listen(port, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${port}/hook?token=hidden`
  return { url, calls, [Symbol.dispose]: () => server.close().closeAllConnections() }
}

const words = (topic: string, url: string, flags: string) =>
  `consume -t ${topic} -g ${topic} --from-first --post ${url} ${flags}`.trim().split(' ')

describe('rocketmq-native consume --post', () => {
  let server: Server
  let producer: Producer
  before(async () => {
    server = await startServer()
    producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'senders' })
    await producer.start()
  })
  after(async () => {
    await producer.shutdown()
    await server.shutdown()
  })
  const env = () => ({ NAMESRV_ADDR: server.nameServerAddress, ROCKETMQ_WEBHOOK_SECRET: SECRETS.join(' ') })
  const send = (topic: string, fields: Partial<MessageInit> = {}) => producer.send({ topic, body: 'x', ...fields })
  const deadLetters = (group: string) =>
    until('there is a dead letter', async () => {
      const { stdout } = await succeeds(['dlq', 'ls', '-g', group, '--json'], env())
      return stdout.includes('WebhookError') && stdout
    })

  it('posts the body, signed with each secret, and the fields as text', async () => {
    using endpoint = await serve()
    const body = Buffer.of(0, 255, 10)
    const properties = { Region: 'a&b=c+d', region: '中', 'webhook-id': 'x\r\nhost: other' }
    const { msgId } = await send('Plain', { body, tags: 'grün', keys: ['a', 'b'], orderingKey: '1%\n', properties })
    const { stderr } = await succeeds(words('Plain', endpoint.url, '--count 1'), env())
    assert.equal(stderr, 'posted 1 message, 0 calls failed\n')
    const { headers, ...call } = endpoint.calls[0]!
    assert.deepEqual([call.url, call.body, headers['webhook-id']], ['/hook?token=hidden', body, msgId])
    const signed = Buffer.concat([Buffer.from(`${msgId}.${headers['webhook-timestamp']}.`), body])
    const signatures = KEYS.map(key => `v1,${createHmac('sha256', key).update(signed).digest('base64')}`)
    assert.equal(headers['webhook-signature'], signatures.join(' '))
    assert.deepEqual(
      ['topic', 'tags', 'keys', 'ordering-key', 'attempt'].map(name => headers[`rocketmq-${name}`]),
      ['Plain', 'gr%C3%BCn', 'a%20b', '1%25%0A', '1']
    )
    assert.deepEqual(Object.fromEntries(new URLSearchParams(String(headers['rocketmq-properties']))), properties)
  })

  it('posts a CloudEvent in binary mode, also without data', async () => {
    using endpoint = await serve()
    const attributes = { CE_specversion: '1.0', CE_id: '7', CE_source: '/shop', CE_type: 'paid €' }
    const properties = { ...attributes, CE_contenttype: 'text/plain; charset=utf-8', CE_ID: 'other' }
    await send('Events', { body: Buffer.of(0), properties })
    await succeeds(words('Events', endpoint.url, '--count 1'), env())
    const { headers, body } = endpoint.calls[0]!
    assert.deepEqual(
      ['ce-id', 'ce-source', 'ce-type', 'content-type', 'rocketmq-properties'].map(name => headers[name]),
      ['7', '/shop', 'paid%20%E2%82%AC', 'text/plain; charset=utf-8', 'CE_ID=other']
    )
    assert.equal(body.length, 0)
  })

  /** The headers with which some requests to a gateway reach the function, in their order. */
  async function relay(topic: string, flags: string, requests: (RequestInit & { path?: string })[]) {
    using endpoint = await serve()
    await using gateway = await startGateway({ namesrvAddr: server.nameServerAddress })
    const ids: string[] = []
    for (const { path = 'messages', ...init } of requests) {
      const { body } = await callGateway(gateway, `/v1/topics/${topic}/${path}`, { body: 'x', ...init })
      ids.push(body.msgId ?? body.results[0].msgId)
    }
    await succeeds(words(topic, endpoint.url, `--count ${ids.length} ${flags}`), env())
    return ids.map(id => endpoint.calls.find(({ headers }) => headers['webhook-id'] === id)!.headers)
  }
  const EVENT = { 'ce-specversion': '1.0', 'ce-id': '7', 'ce-source': '/shop', 'ce-type': 'paid' }
  const [BYTES, JSON_TYPE, FORM] = ['application/octet-stream', 'application/json', 'application/x-www-form-urlencoded']

  for (const [topic, flags, types] of [
    ['Untyped', '', [BYTES, BYTES, BYTES, JSON_TYPE, BYTES, BYTES, 'a/b']],
    ['Fixed', '--content-type c/d', ['c/d', 'c/d', 'c/d', 'c/d', 'c/d', 'c/d', 'a/b']],
    ['Auto', '--content-type auto', ['text/csv', JSON_TYPE, FORM, JSON_TYPE, BYTES, BYTES, 'a/b']]
  ] as const) {
    it(`names the media types of ${flags || 'the default'}, and shows no property for them`, async () => {
      const got = await relay(topic, flags, [
        { body: '[1]', headers: { 'content-type': 'text/csv' } },
        { body: '{}', headers: { 'content-type': FORM } },
        { body: 'a=1', headers: { 'content-type': FORM } },
        ...[' [1]', '[1', '1'].map(text => ({ body: Buffer.from(text) })),
        { headers: { ...EVENT, 'content-type': 'a/b' } }
      ])
      assert.deepEqual(
        got.map(headers => headers['content-type']),
        types
      )
      assert.ok(got.every(headers => headers['rocketmq-properties'] === undefined))
    })
  }

  it('keeps the media type through a dead letter and through an export', async () => {
    await using gateway = await startGateway({ namesrvAddr: server.nameServerAddress })
    await callGateway(gateway, '/v1/topics/Typed/messages', { body: 'a,b', headers: { 'content-type': 'text/csv' } })
    using endpoint = await serve((response, call) => response.writeHead(call === 1 ? 415 : 200).end())
    await using _ = new Cli(words('Typed', endpoint.url, '--content-type auto --post-attempts 1'), env())
    assert.match(await deadLetters('Typed'), /415.*--content-type/)
    const { stdout } = await succeeds(['messages', 'export', '-t', 'Typed'], env())
    await succeeds(['dlq', 'replay', '-g', 'Typed', '--all', '--to-topic'], env())
    await using importing = new Cli(['messages', 'import', '-t', 'Typed'], env())
    importing.stdin.end(stdout)
    assert.equal(await importing.exited(), 0, importing.stderr)
    await until('both copies are posted', () => endpoint.calls.length === 3)
    assert.ok(endpoint.calls.every(({ headers }) => headers['content-type'] === 'text/csv'))
  })

  it("passes on a valid trace, and prefers the message's own", async () => {
    const [traceparent, own] = ['1', '2'].map(digit => `00-${digit.repeat(32)}-${digit.repeat(16)}-01`) as [
      string,
      string
    ]
    const headers = { traceparent, tracestate: 'a=1' }
    const got = await relay('Traced', '', [
      { headers },
      { headers, path: 'batches', body: '{"body":"x"}' },
      { headers, path: `messages?properties[traceparent]=${own}` },
      { headers: { ...headers, traceparent: 'none' } },
      { path: `messages?properties[traceparent]=${own}%0Ahost:other` }
    ])
    const none = [undefined, undefined]
    assert.deepEqual(
      got.map(each => [each['traceparent'], each['tracestate']]),
      [[traceparent, 'a=1'], [traceparent, 'a=1'], [own, undefined], none, none]
    )
  })

  it("passes on a CloudEvent's headers as they were spelled", async () => {
    const subjects = ['Q3 report.pdf', 'Q3%20report.pdf', 'a%2Fb', '50% off', '%E2%82%AC']
    const got = await relay(
      'Spelled',
      '',
      subjects.map(subject => ({ headers: { ...EVENT, 'ce-subject': subject } }))
    )
    assert.deepEqual(
      got.map(headers => headers['ce-subject']),
      subjects
    )
    assert.ok(got.every(headers => headers['rocketmq-properties'] === undefined))
  })

  it('goes through a proxy if that is switched on, and otherwise names the switch', async () => {
    using proxy = await serve()
    const url = `http://127.0.0.1:${await freePort()}/hook`
    const proxied = { ...env(), http_proxy: new URL(proxy.url).origin, no_proxy: 'other', NODE_USE_ENV_PROXY: '' }
    await Promise.all([send('Direct'), send('Proxied')])
    await using direct = new Cli(words('Direct', url, ''), proxied)
    await until('it fails', () => direct.stderr.includes('to use the proxy in http_proxy, set NODE_USE_ENV_PROXY=1'))
    await succeeds(words('Proxied', url, '--count 1'), { ...proxied, NODE_USE_ENV_PROXY: '1' })
    assert.deepEqual(
      proxy.calls.map(each => each.url),
      [url]
    )
  })

  it('fails a call whose proxy opens no tunnel, or does not respond', async () => {
    const responses = ['HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n']
    const proxy = createServer().on('connect', (_request, socket) =>
      socket
        .resume()
        .on('end', () => socket.end())
        .write(responses.shift() ?? '')
    )
    using _ = { [Symbol.dispose]: () => proxy.close() }
    const port = await freePort()
    await once(proxy.listen(port, '127.0.0.1'), 'listening')
    await send('Tunnel')
    const proxied = { ...env(), https_proxy: `127.0.0.1:${port}`, no_proxy: 'other', NODE_USE_ENV_PROXY: '1' }
    const flags = '--post-timeout 1s --post-attempts 2 --post-backoff 10ms'
    await using command = new Cli(words('Tunnel', `https://127.0.0.1:${await freePort()}/`, flags), proxied)
    await deadLetters('Tunnel')
    assert.match(command.stderr, /status 403 from the proxy.*proxy in https_proxy.*\n.*timeout of 1000 ms/)
  })

  it('shows its failures to doctor', async () => {
    using endpoint = await serve(response => response.writeHead(500).end())
    await send('Broken')
    await using _ = new Cli(words('Broken', endpoint.url, '--post-backoff 100ms'), env())
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await until('it is retried', () => endpoint.calls.length > 1)
    const findings = JSON.stringify(await examineGroup(admin, 'Broken', 'Broken', 0))
    assert.match(findings, /every delivery to group Broken failed.*responded with status 500/)
  })

  it('retries with the same id on one connection, follows no redirect, and ends in a dead letter', async () => {
    using endpoint = await serve(response => response.writeHead(307, { location: '/elsewhere' }).end('moved'))
    const { msgId } = await send('Moved')
    await using command = new Cli(words('Moved', endpoint.url, '--post-attempts 2 --post-backoff 10ms'), env())
    const letters = await deadLetters('Moved')
    assert.match(letters, /responded with status 307/)
    assert.match(command.stderr, /^warning: .*responded with status 307.*attempt=1/m)
    assert.doesNotMatch(letters + command.stderr, /hidden|whsec_/)
    assert.deepEqual(
      endpoint.calls.map(({ url, headers }) => [url, headers['webhook-id'], headers['rocketmq-attempt']]),
      ['1', '2'].map(attempt => ['/hook?token=hidden', msgId, attempt])
    )
    assert.equal(endpoint.calls[0]!.clientPort, endpoint.calls[1]!.clientPort)
  })

  it('makes a dead letter of a message whose headers are too large for the endpoint', async () => {
    using endpoint = await serve()
    await send('Large', { properties: { note: 'é'.repeat(4_000) } })
    await using _ = new Cli(words('Large', endpoint.url, '--post-attempts 2 --post-backoff 10ms'), env())
    assert.match(await deadLetters('Large'), /responded with status 431/)
  })

  it('retries after a timeout, waits for Retry-After, and does not read an endless body', async () => {
    using endpoint = await serve((response, call) => {
      if (call === 2) response.writeHead(429, { 'retry-after': '2' }).end()
      if (call === 3) response.write(Buffer.alloc(1 << 20))
    })
    await send('Slow')
    const flags = '--count 1 --post-timeout 1s --post-backoff 10ms'
    const { stderr } = await succeeds(words('Slow', endpoint.url, flags), env())
    assert.match(stderr, /timeout of 1000 ms.*\n.*429 Too Many Requests.*\nposted 1 message, 2 calls failed\n$/)
    assert.ok(endpoint.calls[2]!.atMs - endpoint.calls[1]!.atMs >= 1_900)
  })

  it('uses no attempt when a kept connection turns out to be closed', async () => {
    using endpoint = await serve((response, call) => (call === 2 ? response.destroy() : response.end()))
    await Promise.all([send('Stale'), send('Stale')])
    const { stderr } = await succeeds(words('Stale', endpoint.url, '--count 2 --post-concurrency 1'), env())
    assert.equal(stderr, 'posted 2 messages, 0 calls failed\n')
  })

  it('pauses while the endpoint is down, and logs only the first failures', async () => {
    using endpoint = await serve((response, call) => response.writeHead(call <= 5 ? 503 : call <= 15 ? 400 : 200).end())
    await Promise.all(Array.from({ length: 16 }, () => send('Down')))
    const { stderr } = await succeeds(words('Down', endpoint.url, '--count 1 --post-concurrency 1'), env())
    assert.ok(endpoint.calls[5]!.atMs - endpoint.calls[4]!.atMs >= 900)
    assert.match(stderr, /^(warning: .*\n){10}warning: 5 more failures not shown\nposted 1 message, 15 calls failed\n$/)
  })

  it('posts no more than can count, and leaves the others their attempts', async () => {
    using endpoint = await serve((response, call) => response.writeHead(call === 1 ? 400 : 200).end())
    await Promise.all(Array.from({ length: 8 }, () => send('Counted')))
    await succeeds(words('Counted', endpoint.url, '--count 3 --post-backoff 1h'), env())
    assert.equal(endpoint.calls.length, 4)
    await succeeds(words('Counted', endpoint.url, '--count 4'), env())
    assert.deepEqual(
      endpoint.calls.map(({ headers }) => headers['rocketmq-attempt']),
      Array(8).fill('1')
    )
  })

  it('names the topic without its namespace', async () => {
    using endpoint = await serve()
    await send('shop%Spaced')
    await succeeds(words('Spaced', endpoint.url, '--namespace shop --count 1'), env())
    assert.equal(endpoint.calls[0]!.headers['rocketmq-topic'], 'Spaced')
  })

  it('finishes and acknowledges a call in progress at Ctrl-C', async () => {
    const held: ServerResponse[] = []
    using endpoint = await serve(response => held.push(response))
    await send('Held')
    await using command = spawnCli(words('Held', endpoint.url, ''), env())
    const response = await until('it is called', () => held[0])
    const exited = command.interrupt()
    await until('it stops', () => command.stderr.includes('stopping'))
    response.end()
    assert.equal(await exited, 0)
    assert.match(command.stderr, /\nposted 1 message, 0 calls failed\n$/)
  })

  for (const [line, secret, error] of [
    ['--post http://127.0.0.1/ --namespace shop', SECRETS[0], /--post needs a consumer group of its own/],
    ['-g G --post http://ann:hidden%@127.0.0.1/', SECRETS[0], /password has a %.*%25/],
    ['-g G --post http://127.0.0.1/ --content-type json', SECRETS[0], /must be auto, or a media type/],
    ['-g G --post ftp://hidden', SECRETS[0], /--post must be a URL/],
    ['-g G --post http://127.0.0.1/', '', /export ROCKETMQ_WEBHOOK_SECRET="whsec_\$\(openssl rand/],
    ['-g G --post http://127.0.0.1/', `${SECRETS[0]},whsec_hidden`, /secret 2 in ROCKETMQ_WEBHOOK_SECRET must be/]
  ] as const) {
    it(`fails with ${error}, and quotes no secret`, async () => {
      await using command = new Cli(`consume -t Never ${line}`.split(' '), {
        ...env(),
        ROCKETMQ_WEBHOOK_SECRET: secret
      })
      await command.failsWith(error)
      assert.doesNotMatch(command.stderr, /hidden/)
    })
  }
})

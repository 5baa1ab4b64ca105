/** Whatever a request has, a gateway with a small heap answers it without a fault of its own. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, it } from 'node:test'
import * as fc from 'fast-check'
import { ROUTES } from '../../../ts/http/routes.js'
import { LINE_FIELDS } from '../../../ts/http/send/lines.js'
import { type Server, startServer } from '../../../ts/index.js'

const HEAP_MIB = 96
const MIB = 1024 * 1024
const PROGRAM = `
  require(${JSON.stringify(join(__dirname, '../../../ts/index.js'))})
    .startGateway({ namesrvAddr: process.argv[1], onError() {} })
    .then(({ url }) => console.log(url))
  process.stdin.on('close', () => process.exit()).resume()`

let server: Server
let child: ChildProcess
let url: string

before(async () => {
  server = await startServer()
  const flags = [`--max-old-space-size=${HEAP_MIB}`, '-e', PROGRAM, server.nameServerAddress]
  child = spawn(process.execPath, flags, { stdio: ['pipe', 'pipe', 'inherit'] })
  url = String(await once(child.stdout!, 'data')).trim()
  assert.equal((await ask('POST', '/messages', '', 'first')).status, 201)
})

after(async () => {
  child.kill()
  await server.shutdown()
})

/** Of a stream it reads only the status. */
function ask(method: string, path: string, query: string, body?: string | Buffer, headers = {}) {
  return new Promise<{ status: number; detail: string }>((resolve, reject) => {
    const target = `${url}/v1/topics/Orders${path.replace('{group}', 'billing')}?${query}`
    const sent = request(target, { method, headers }, async response => {
      const status = response.statusCode!
      resolve({ status, detail: status < 400 ? '' : await text(response) })
      if (status < 400) response.destroy()
    })
    sent.on('error', reject).end(body)
  })
}

const repeated = (...parts: string[]): fc.Arbitrary<string> =>
  fc.tuple(fc.constantFrom(...parts), fc.constantFrom(1, 17, 1_000, 40_000)).map(([part, count]) => part.repeat(count))

const WORD = fc.oneof(
  fc.string({ unit: 'binary', maxLength: 8 }),
  fc.constantFrom(
    '0',
    '-1',
    '1',
    '1e9',
    '9007199254740993',
    'end',
    'a || b',
    '__proto__',
    'TAGS',
    'DELAY',
    ' ',
    '\u0001'
  )
)
const FIELD = fc.constantFrom(...Object.keys(LINE_FIELDS), 'ack', 'fail', 'extend', 'handle', 'reason', 'toString')
const VALUE = fc.letrec(tie => ({
  value: fc.oneof(
    { maxDepth: 3 },
    WORD,
    fc.jsonValue({ maxDepth: 1 }),
    repeated('x', '"', '\\'),
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(fc.oneof(FIELD, WORD), tie('value'), { maxKeys: 3 })
  )
})).value
const OBJECT = fc
  .tuple(fc.dictionary(FIELD, VALUE, { maxKeys: 2 }), fc.boolean())
  .map(([fields, hasBody]) => JSON.stringify({ ...(hasBody && { body: 'x' }), ...fields }))
const BODY = fc.oneof(
  { weight: 4, arbitrary: OBJECT },
  fc
    .array(fc.oneof(OBJECT, repeated('[', '{"a":', '{},', ']', '\n', '"', '\\"')), { maxLength: 4 })
    .map(all => all.join('\n')),
  fc.uint8Array({ maxLength: 16 }).map(bytes => Buffer.from(bytes))
)
const HEADERS = fc.dictionary(
  fc.constantFrom(
    'idempotency-key',
    'last-event-id',
    'content-type',
    'traceparent',
    'ce-id',
    'ce-type',
    'ce-source',
    'ce-specversion'
  ),
  fc.oneof(fc.string({ unit: 'grapheme-ascii' }), fc.constantFrom('1.0', '%', '"\\"', 'A'.repeat(9_000))),
  { maxKeys: 5 }
)

for (const { method, path, parameters } of ROUTES) {
  it(`answers any request to ${path}`, async () => {
    const name = fc.constantFrom(...Object.keys(parameters), 'properties[a]', 'properties[]', 'other')
    const encoded = WORD.map(word => encodeURIComponent(word))
    const pair = fc.tuple(name, fc.oneof({ weight: 9, arbitrary: encoded }, fc.constantFrom('%', '%ff', '')))
    const query = fc.oneof(fc.constant([]), fc.array(pair, { maxLength: 2 }))
    const headers = fc.oneof({ weight: 3, arbitrary: fc.constant({}) }, HEADERS)
    const property = fc.property(query, BODY, headers, async (pairs, body, given) => {
      const all = 'waitMs' in parameters ? [['waitMs', '0'], ...pairs] : pairs
      const written = all.map(each => each.join('=')).join('&')
      const { status, detail } = await ask(method, path, written, method === 'POST' ? body : undefined, given)
      assert.ok(status < 500, detail)
      assert.ok(detail.length < 2_000, `a problem of ${detail.length} characters`)
    })
    await fc.assert(property, { seed: 116, numRuns: 200, endOnFailure: true })
  })
}

const LARGEST = 15 * MIB
const many = (count: number): Record<string, string> =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`p${at.toString(36)}`, 'x']))

for (const [what, bodyOf, limit] of [
  ['nested lists', () => `{"body":${'['.repeat(LARGEST / 2)}${']'.repeat(LARGEST / 2)}}`, /nested 16 levels/],
  ['a list of empty objects', () => `{"body":"x","keys":[${'{},'.repeat(LARGEST / 3)}{}]}`, /32768 values/],
  ['many properties', () => JSON.stringify({ body: 'x', properties: many(400_000) }), /32768 values/],
  ['a long name', () => JSON.stringify({ ['x'.repeat(LARGEST)]: 1 }), /unknown field/],
  ['blank lines', () => `${'\n'.repeat(LARGEST)}1`, /line 15728641: each line must be/]
] as const) {
  it(`refuses a batch of ${what} that fills the largest body`, async () => {
    const { status, detail } = await ask('POST', '/batches', '', bodyOf())
    assert.equal(status, 400)
    assert.match(detail, limit)
  })
}

const lineOf = (at: number): string => {
  const names = Array.from({ length: 1_500 }, (_, index) => (at * 1_500 + index).toString(36))
  return `{"body":"x","properties":{${names.map(name => `"p${name}":"x"`).join(',')}}}\n`
}

it('refuses a batch whose lines have too many properties together', async () => {
  const body = Array.from({ length: 800 }, (_, at) => lineOf(at)).join('')
  const { status, detail } = await ask('POST', '/batches', '', body)
  assert.equal(status, 413)
  assert.match(detail, /500000 properties/)
})

it('refuses a batch of short lines that fills the largest body', async () => {
  const { status, detail } = await ask('POST', '/batches', '', '{"body":"x"}\n'.repeat(LARGEST / 13))
  assert.equal(status, 413)
  assert.match(detail, /10000 messages/)
})

it('refuses a list of handles that fills the largest body', async () => {
  const { status, detail } = await ask('POST', '/groups/{group}/settle', '', `{"fail":[${'{},'.repeat(340_000)}{}]}`)
  assert.equal(status, 400)
  assert.match(detail, /32768 values/)
})

it('takes a body in which each byte is a chunk of its own', async () => {
  const socket = connect(Number(new URL(url).port), '127.0.0.1')
  const head =
    'POST /v1/topics/Chunks/messages HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ntransfer-encoding: chunked'
  const body = Array.from({ length: 700_000 }, (_, at) => at % 7).join('')
  socket.write(`${head}\r\n\r\n${body.replaceAll(/./g, '1\r\n$&\r\n')}0\r\n\r\n`)
  assert.match(await text(socket), /^HTTP\/1.1 201 /)
  const received = await fetch(`${url}/v1/topics/Chunks/groups/g/receive`, { method: 'POST' })
  const { messages } = (await received.json()) as { messages: { body: string }[] }
  assert.ok(messages[0]!.body === body)
})

const written = (value: unknown): string => `\ufeff${JSON.stringify(value, undefined, 2).replaceAll('\n', '\r\n')}\r\n`

it('reads JSON by one rule: with a byte order mark, over several lines, and with null for an absent field', async () => {
  const batch = await ask('POST', '/batches', '', written({ body: 'x', tags: null, properties: { a: null } }))
  assert.equal(batch.status, 200, batch.detail)
  const receive = await ask('POST', '/groups/{group}/receive', 'waitMs=0', written({ max: null }))
  assert.equal(receive.status, 200, receive.detail)
  const settle = await ask(
    'POST',
    '/groups/{group}/settle',
    '',
    written({ ack: null, fail: [{ handle: 'h', reason: null }] })
  )
  assert.match(settle.detail, /the handle is altered/)
})

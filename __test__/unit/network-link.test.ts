/** The link that other tests rely on. Load makes it slower, so only lower bounds of time are checked. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import { type TestContext, describe, it } from 'node:test'
import type { LinkShape } from '../support/network-link.js'
import { TcpProxy } from '../support/tcp-proxy.js'
import { until } from '../support/until.js'

async function setUp(t: TestContext, shape: LinkShape) {
  const chunks: Buffer[] = []
  const server = createServer(socket =>
    socket.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', () => undefined)
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const proxy = await new TcpProxy().listen()
  proxy.target = (server.address() as AddressInfo).port
  proxy.link.shape(shape)
  t.after(() => {
    proxy[Symbol.dispose]()
    server.close()
  })
  async function open() {
    const near = connect(proxy.port, '127.0.0.1').on('error', () => undefined)
    t.after(() => near.destroy())
    const [far] = (await once(server, 'connection')) as [Socket]
    return { near, far, connection: [...proxy.connections].at(-1)! }
  }
  return { link: proxy.link, open, received: () => Buffer.concat(chunks) }
}

describe('a link', () => {
  it('shares its rate among its connections', async t => {
    const { link, open } = await setUp(t, { upMbits: 8 })
    const pairs = [await open(), await open()]
    const began = performance.now()
    for (const { near } of pairs) near.end(Buffer.alloc(100_000))
    await Promise.all(pairs.map(({ far }) => once(far, 'end')))
    assert.ok(performance.now() - began >= 200)
    assert.equal(link.up.carriedBytes, 200_000)
  })

  it('delays a response by its round-trip time', async t => {
    const { near, far } = await (await setUp(t, { roundTripMs: 100 })).open()
    far.pipe(far)
    const began = performance.now()
    near.write('ping')
    await once(near, 'data')
    assert.ok(performance.now() - began >= 100)
  })

  it('stops reading from a fast sender, and keeps the order of its bytes when the shape changes', async t => {
    const { link, open, received } = await setUp(t, { mbits: 0.2, roundTripMs: 100 })
    const { near, far, connection } = await open()
    const bytes = randomBytes(4 << 20)
    near.end(bytes)
    await once(far, 'data')
    assert.ok(connection.client.bytesRead < 1 << 20)
    link.shape({})
    await once(far, 'end')
    assert.ok(received().equals(bytes))
  })

  it('resets a connection', async t => {
    const { near, connection } = await (await setUp(t, {})).open()
    connection.reset()
    await assert.rejects(once(near, 'end'), { code: 'ECONNRESET' })
  })

  it('delivers the bytes of a connection that the client has left after those of its next one', async t => {
    const { open, received } = await setUp(t, {})
    const first = await open()
    first.connection.silence()
    first.near.end('first')
    await until('the client has left', () => first.connection.client.destroyed)
    const second = await open()
    second.near.write('second,')
    await once(second.far, 'data')
    first.connection.deliverLate()
    await once(first.far, 'end')
    assert.equal(received().toString(), 'second,first')
  })
})

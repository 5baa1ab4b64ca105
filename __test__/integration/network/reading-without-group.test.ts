/** `follow()`, the reads of `Admin` and the commands that use them, when connections and brokers fail. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { MessageExt, RPCHook } from '../../../ts/index.js'
import { RouteError, follow, startCluster, startServer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { bodies, numbers, take } from '../../support/checks/lite-topics.js'
import { succeeds } from '../../support/cli.js'
import { startAdmin, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { startBehindLink } from '../../support/servers/linked-server.js'
import { type Connection, TcpProxy } from '../../support/tcp-proxy.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const topic = 'Orders'
/** More than one read returns. */
const BODIES = numbers(100)

async function fill(server: { nameServerAddress: string }): Promise<void> {
  await using producer = await startProducer(server, { sendMsgTimeout: 30_000 })
  await producer.sendBatch(BODIES.map(body => ({ topic, body, orderingKey: 'a' })))
}

async function bodiesOf(messages: AsyncIterable<MessageExt>): Promise<string[]> {
  const read = []
  for await (const message of messages) read.push(message)
  return bodies(read)
}

/** Resets the first connection that it gets, at its first request. */
class FirstReset extends TcpProxy {
  hasReset = false

  override intercept(connection: Connection): void {
    if (this.hasReset) return
    this.hasReset = true
    connection.up.onBytes = () => connection.reset()
  }
}

/** Each resolves with the bodies that it has read, or that the topic `Copy` has got. */
const READERS: Record<string, (namesrvAddr: string, direct: string) => Promise<string[]>> = {
  'follow()': async namesrvAddr => bodies(await take(BODIES.length, { namesrvAddr, topic })),

  async 'admin.messages.read()'(namesrvAddr) {
    await using admin = await startAdmin({ nameServerAddress: namesrvAddr })
    return await bodiesOf(admin.messages.read(topic))
  },

  async 'an export'(namesrvAddr) {
    const { stdout } = await succeeds(['messages', 'export', '-t', topic, '-n', namesrvAddr])
    return stdout
      .trim()
      .split('\n')
      .map(line => (JSON.parse(line) as { body: string }).body)
  },

  async 'restore --topic'(namesrvAddr, direct) {
    using directory = new TemporaryDirectory()
    await succeeds(['backup', directory.path, '-n', direct])
    await succeeds(['restore', directory.path, '--topic', topic, '--as', 'Copy', '-n', namesrvAddr])
    return bodies(await take(BODIES.length, { namesrvAddr: direct, topic: 'Copy' }))
  }
}

describe('a reset of the first connection', () => {
  for (const [name, read] of Object.entries(READERS)) {
    for (const peer of ['name server', 'broker']) {
      it(`to a ${peer} does not fail ${name}`, async () => {
        await using server = await startBehindLink({})
        await fill(server.direct)
        using proxy = await new FirstReset().listen()
        proxy.target = Number(server.nameServerAddress.split(':')[1])
        if (peer === 'broker') server.onBrokerConnection(connection => proxy.intercept(connection))
        const namesrvAddr = peer === 'broker' ? server.nameServerAddress : proxy.address
        assert.deepEqual(await read(namesrvAddr, server.direct.nameServerAddress), BODIES)
        assert.ok(proxy.hasReset)
      })
    }
  }
})

describe('admin.messages.read()', () => {
  it('continues at the new master after a failover', async () => {
    await using cluster = await startCluster()
    await fill(cluster)
    await using admin = await startAdmin(cluster)
    const read = []
    for await (const message of admin.messages.read(topic)) {
      if (read.push(message) === 1) await (await cluster.master()).stop()
    }
    assert.deepEqual(bodies(read), BODIES)
  })

  it('waits for a master that is lost between two queues, but not for one that is missing from the start', async t => {
    await using server = await startServer()
    await fill(server)
    await using admin = await startAdmin(server)
    const { mock } = t.mock.method(Object.getPrototypeOf(admin.offsets), 'max')
    for (const call of [0, 2]) mock.mockImplementationOnce(() => Promise.reject(new RouteError('no master')), call)
    await assert.rejects(admin.messages.read(topic).next(), /no master/)
    const read = []
    for await (const message of admin.messages.read(topic)) read.push(message)
    assert.deepEqual(bodies(read), BODIES)
    assert.ok(mock.callCount() > 3)
  })

  it('ends at its signal while it waits for a server', async () => {
    await using server = await startServer()
    await fill(server)
    const stopping = new AbortController()
    let isDown = false
    const rpcHook: RPCHook = {
      doBeforeRequest(_address, { code }) {
        if (isDown && code === RequestCode.GET_ROUTEINFO_BY_TOPIC) stopping.abort()
      },
      doAfterResponse() {}
    }
    await using admin = await startAdmin(server, { rpcHook })
    const messages = admin.messages.read(topic, { signal: stopping.signal })
    await messages.next()
    await server.shutdown()
    isDown = true
    await assert.rejects(bodiesOf(messages), { code: 'RMQ_ABORTED' })
  })
})

describe('follow()', () => {
  it('throws if no name server responds at its start', async () => {
    using refusing = await new TcpProxy().listen()
    const errors: Error[] = []
    const messages = follow({ namesrvAddr: refusing.address, topic, onError: error => errors.push(error) })
    await assert.rejects(messages.next(), { code: 'RMQ_ROUTE' })
    assert.deepEqual(errors, [])
  })

  it('from the end gets what is sent right after its call, on a topic whose first messages are gone', async () => {
    await using server = await startServer()
    await fill(server)
    const namesrvAddr = server.nameServerAddress
    await using admin = await startAdmin({ nameServerAddress: namesrvAddr })
    await until(
      'they are dropped',
      async () => (await admin.topics.purge(topic, { before: new Date() })).messages === 0
    )
    await admin.messages.publish({ topic, body: 'before', orderingKey: 'a' })
    const reading = take(1, { namesrvAddr, topic, from: 'end' })
    await admin.messages.publish({ topic, body: 'after', orderingKey: 'a' })
    assert.deepEqual(bodies(await reading), ['after'])
  })

  it('sends no heartbeat through a failover, even with the instanceName of a producer', async () => {
    await using cluster = await startCluster()
    const options = { instanceName: 'shared' }
    await using producer = await startProducer(cluster, { ...options, sendMsgTimeout: 30_000 })
    await producer.send({ topic, body: 'before' })
    const codes = new Set<number>()
    const rpcHook: RPCHook = { doBeforeRequest: (_address, { code }) => void codes.add(code), doAfterResponse() {} }
    const reading = take(2, { ...options, namesrvAddr: cluster.nameServerAddress, topic, rpcHook })
    await until('it reads', () => codes.has(RequestCode.READ_MESSAGES))
    await (await cluster.master()).stop()
    await producer.send({ topic, body: 'after' })
    assert.deepEqual(bodies(await reading).sort(), ['after', 'before'])
    assert.ok(!codes.has(RequestCode.HEART_BEAT))
  })
})

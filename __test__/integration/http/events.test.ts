/** Following a topic as server-sent events. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:http'
import { describe, it } from 'node:test'
import { EventSource } from 'eventsource'
import { Admin, startCluster, startGateway, startServer } from '../../../ts/index.js'
import { ACCESS_DENIED, OUTAGE, allowInFile } from '../../support/background-errors.js'
import { numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { as, assertSchema, call } from '../../support/gateway.js'
import { freePort } from '../../support/ports.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE, ACCESS_DENIED)

/** An `EventSource`, and the data that it has got by event. */
function listen(url: string, headers = {}) {
  const source = new EventSource(url, {
    fetch: (input, init) => fetch(input, { ...init, headers: { ...init?.headers, ...headers } })
  })
  const got = { start: [] as object[], gap: [] as object[], problem: [] as { code: string }[], bodies: [] as string[] }
  for (const name of ['start', 'gap', 'problem'] as const) {
    source.addEventListener(name, ({ data }) => got[name].push(JSON.parse(data)))
  }
  source.addEventListener('message', ({ data }) => {
    assertSchema('#/components/schemas/Message', JSON.parse(data))
    got.bodies.push(JSON.parse(data).body)
  })
  return { ...got, source, [Symbol.dispose]: () => source.close() }
}

describe('the events of a topic', () => {
  it('have its messages as text that cannot end an event, by tag or by lite topic', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    await using gateway = await startGateway({ namesrvAddr: server.nameServerAddress })
    const tricky = ' a\r\n\ndata: b\nid: c'
    using tagged = listen(`${gateway.url}/v1/topics/Orders/events?tags=paid`)
    using lite = listen(`${gateway.url}/v1/topics/Chats/events?liteTopic=s1`)
    await until('both are open before their topics exist', () => tagged.start.length + lite.start.length === 2)
    for (const tags of ['new', 'paid']) await producer.send({ topic: 'Orders', tags, body: tags + tricky })
    for (const liteTopic of ['s2', 's1']) await producer.send({ topic: 'Chats', liteTopic, body: liteTopic })
    await until('both have a message', () => tagged.bodies.length + lite.bodies.length === 2)
    assert.deepEqual([tagged.bodies, lite.bodies], [[`paid${tricky}`], ['s1']])
    for (const query of [
      'from=yesterday',
      'from=2027-01-01T10:00',
      'from=2027-02-31T00:00:00Z',
      'liteTopic=s1&tags=a'
    ]) {
      assert.equal((await call(gateway, `/v1/topics/Orders/events?${query}`)).status, 400, query)
    }
  })

  it('resume from the end without a gap, even if the gateway stops before the first message', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    await sendTexts(producer, 'Orders', ['old'])
    const options = { namesrvAddr: server.nameServerAddress, port: await freePort() }
    const first = await startGateway(options)
    using reader = listen(`${first.url}/v1/topics/Orders/events?from=end`)
    await until('it is open', () => reader.start.length === 1)
    await first.shutdown()
    await sendTexts(producer, 'Orders', ['meanwhile'])
    await using _ = await startGateway(options)
    await until('it has a message', () => reader.bodies.length > 0)
    assert.deepEqual(reader.bodies, ['meanwhile'])
  })

  it('resume through a failover and a new gateway, with each message once', async () => {
    await using cluster = await startCluster()
    await using producer = await startProducer(cluster, { sendMsgTimeout: 30_000 })
    const options = { namesrvAddr: cluster.nameServerAddress, port: await freePort() }
    const bodies = numbered('event', 90)
    await sendTexts(producer, 'Orders', bodies.slice(0, 30))
    const first = await startGateway(options)
    using reader = listen(`${first.url}/v1/topics/Orders/events`)
    await until('it reads', () => reader.bodies.length > 0)
    const master = await cluster.master()
    await Promise.all([master.stop(), sendTexts(producer, 'Orders', bodies.slice(30, 60))])
    await first.shutdown()
    await sendTexts(producer, 'Orders', bodies.slice(60))
    await using _ = await startGateway(options)
    await until('it has all', () => reader.bodies.length >= 90)
    assert.deepEqual(reader.bodies.toSorted(), bodies)
  })

  it("name their charset, and repeat the reader's id in a problem", async () => {
    await using away = await startGateway({ namesrvAddr: `127.0.0.1:${await freePort()}`, maxStreams: 1 })
    const headers = { accept: 'text/event-stream', 'last-event-id': 'end' }
    const response = await fetch(`${away.url}/v1/topics/Orders/events`, { headers })
    assert.equal(response.headers.get('content-type'), 'text/event-stream; charset=utf-8')
    assert.match(await response.text(), /^event: problem\nid: end\nretry: 1000\ndata: .*\n\n$/)
  })

  it('keep an EventSource trying while the cluster is away or the gateway is full, and tell other callers so', async () => {
    await using away = await startGateway({ namesrvAddr: `127.0.0.1:${await freePort()}`, maxStreams: 1 })
    assert.equal((await call(away, '/v1/topics/Orders/events')).status, 503)
    using first = listen(`${away.url}/v1/topics/Orders/events`)
    using second = listen(`${away.url}/v1/topics/Orders/events`)
    const codes = () => new Set([...first.problem, ...second.problem].map(({ code }) => code))
    await until('they are told both', () => codes().has('busy') && codes().has('unavailable'))
    assert.ok([first, second].every(({ source }) => source.readyState !== EventSource.CLOSED))
  })

  it('say that messages were purged before they were read', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.topics.create('Orders', { readQueueNums: 1, writeQueueNums: 1 })
    await sendTexts(producer, 'Orders', ['read'])
    const options = { namesrvAddr: server.nameServerAddress, port: await freePort() }
    const first = await startGateway(options)
    using reader = listen(`${first.url}/v1/topics/Orders/events`)
    await until('it reads', () => reader.bodies.length === 1)
    await first.shutdown()
    await sendTexts(producer, 'Orders', ['lost', 'lost'])
    await admin.topics.purge('Orders', { before: Date.now() + 60_000 })
    await using _ = await startGateway(options)
    assert.deepEqual(await until('it is told', () => reader.gap[0]), { reason: 'expired', count: 2 })
  })

  it('end when their user is revoked', async () => {
    const credentials = { accessKey: 'admin', secretKey: 'the-secret-of-admin' }
    await using server = await startServer({ auth: { admin: credentials } })
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials })
    await using producer = await startProducer(server, { credentials })
    await using gateway = await startGateway({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.access.createUser('reader', { password: 'the-secret-of-reader' })
    await admin.access.allow('User:reader', [{ resource: 'Topic:Orders', actions: ['Sub'], decision: 'Allow' }])
    await sendTexts(producer, 'Orders', ['allowed'])
    using reader = listen(`${gateway.url}/v1/topics/Orders/events`, as('reader'))
    await until('it reads', () => reader.bodies.length === 1)
    await admin.access.deleteUser('reader')
    await sendTexts(producer, 'Orders', ['secret'])
    await until('it has given up', () => reader.source.readyState === EventSource.CLOSED)
    assert.deepEqual([reader.bodies, reader.problem.length], [['allowed'], 1])
  })

  it('are not read ahead for a reader that stalls', async () => {
    await using server = await startServer()
    await using producer = await startProducer(server, { compressMsgBodyOverHowmuch: 2 ** 30 })
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    const body = 'x'.repeat(100_000)
    const count = 1_000
    for (let sent = 0; sent < count; sent++) await producer.send({ topic: 'Large', body })
    await using gateway = await startGateway({ namesrvAddr: server.nameServerAddress })
    const [stalled] = await once(get(`${gateway.url}/v1/topics/Large/events`), 'response')
    // Once another reader has got everything, the gateway has had the time to do the same for this one.
    using other = listen(`${gateway.url}/v1/topics/Large/events`)
    await until('the other has all', () => other.bodies.length === count)
    const [broker] = await admin.brokers.list()
    const read = Number((await admin.brokers.runtime(broker!.brokerName))['msgGetTotalTodayNow'])
    assert.ok(read >= count && read < 1.5 * count, `${read} messages were read`)
    stalled.destroy()
  })
})

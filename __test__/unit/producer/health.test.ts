import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { RETIRED_AFTER_MS } from '../../../ts/client/absent-masters.js'
import type { ClientInstance } from '../../../ts/client/client-instance.js'
import { ConnectionError, Producer, type ProducerOptions, RouteError } from '../../../ts/index.js'
import type { ProducerContext } from '../../../ts/producer/send/context.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { timers } from '../../../ts/timers.js'
import { FakeRemoting, registryOf, routeBody } from '../../support/fakes/fake-remoting.js'
import { refused } from '../../support/fakes/lists.js'
import { until } from '../../support/until.js'

const A = 'a:10911'
const B = 'b:10911'

class OpenProducer extends Producer {
  instance!: ClientInstance

  protected override onStart({ instance }: ProducerContext): void {
    this.instance = instance
  }
}

/** The masters in `down` take no connection. */
async function started(routes: Record<string, Record<string, number>>, options: Partial<ProducerOptions> = {}) {
  const remoting = new FakeRemoting()
  const down = new Set<string>()
  remoting.route(routes)
  remoting.answers.set(RequestCode.HEART_BEAT, ({ address }) =>
    down.has(address) ? new ConnectionError(`cannot connect to ${address}`, address) : {}
  )
  remoting.onSend = send => send.pending.onSent(0, send.template.queueId, 7, 0, 'ID', true, undefined)
  const all = { namesrvAddr: '127.0.0.1:1', producerGroup: 'g', onError: () => undefined, ...options }
  const producer = new OpenProducer(all, registryOf(remoting))
  await producer.start()
  return { producer, remoting, down, [Symbol.asyncDispose]: () => producer.shutdown() }
}

function listMasters(remoting: FakeRemoting, names: readonly string[]): void {
  const entries = names.map(name => [name, { brokerName: name, brokerAddrs: { 0: `${name}:10911` } }])
  const body = Buffer.from(JSON.stringify({ brokerAddrTable: Object.fromEntries(entries) }))
  remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, () => ({ body }))
}

function advance(t: TestContext, ms: number): void {
  const nowMs = timers.now() + ms
  t.mock.method(timers, 'now', () => nowMs)
}

describe("a producer's health", () => {
  it('is bad before the start and after the shutdown', async () => {
    const fresh = await new Producer({ namesrvAddr: '127.0.0.1:1', producerGroup: 'g' }).health()
    assert.deepEqual([fresh.healthy, fresh.state], [false, 'CREATE_JUST'])
    assert.match(fresh.error!.message, /start\(\)/)
    await using at = await started({ T: { a: 1 } }, { topics: ['T'] })
    const [during] = await Promise.all([at.producer.health(), at.producer.shutdown()])
    assert.deepEqual([during.healthy, (await at.producer.health()).state], [false, 'SHUTDOWN_ALREADY'])
  })

  it('is bad while a master keeps refusing the sends that wait for it', async t => {
    await using at = await started({ T: { a: 1 } }, { topics: ['T'], sendMsgTimeout: 60_000 })
    const store = at.remoting.onSend
    at.remoting.onSend = send => refused(send, 14, 'the disk is full')
    const sent = at.producer.send({ topic: 'T', body: 'x', orderingKey: 'k' })
    await until('it has been refused twice', () => at.remoting.sends.length > 2)
    advance(t, 1_000)
    assert.match(`${(await at.producer.health()).error}`, /no working master.*the disk is full/)
    at.remoting.onSend = store
    await sent
    assert.equal((await at.producer.health()).healthy, true)
  })

  it('lists the topics by the names that the program uses, and their masters', async () => {
    await using at = await started({ 'shop%T': { a: 1 }, 'shop%U': { b: 1 } }, { topics: ['T'], namespace: 'shop' })
    await at.producer.send({ topic: 'U', body: 'x' })
    assert.deepEqual(await at.producer.health(), {
      healthy: true,
      state: 'RUNNING',
      brokers: [A, B].map(address => ({ address, reached: true, error: undefined })),
      topics: ['T', 'U'].map(topic => ({ topic, error: undefined, keysWaitFor: [] })),
      missingTopics: []
    })
  })

  it('names the master for which keys wait, and is bad only when a topic has no other', async () => {
    await using at = await started({ T: { a: 1, b: 1 } }, { topics: ['T'] })
    at.down.add(A)
    const partial = await at.producer.health()
    assert.deepEqual([partial.healthy, partial.topics[0]!.keysWaitFor], [true, ['a']])
    assert.deepEqual(
      partial.brokers.map(({ reached }) => reached),
      [false, true]
    )
    at.down.add(B)
    const { healthy, error } = await at.producer.health()
    assert.equal(healthy, false)
    assert.match(error!.message, /topic T has no working master: cannot connect to a:10911; cannot connect to b:10911/)
    at.down.clear()
    assert.equal((await at.producer.health()).healthy, true)
  })

  it('names a master that has left the route while it keeps its keys', async () => {
    await using at = await started({ T: { a: 1, b: 1 } }, { topics: ['T'] })
    at.down.add(B)
    at.remoting.healthHandler(B, `cannot connect to ${B}`, false)
    at.remoting.route({ T: { a: 1 } })
    await at.producer.instance.updateTopicRoute('T')
    const { healthy, topics, brokers } = await at.producer.health()
    assert.deepEqual([healthy, topics[0]!.keysWaitFor, brokers.at(-1)!.address], [true, ['b'], B])
  })

  it('is bad while a topic of the option is missing or read-only, but not after a send to an unknown one', async () => {
    await using at = await started({}, { topics: ['T'] })
    listMasters(at.remoting, ['a'])
    const missing = await at.producer.health()
    assert.deepEqual([missing.healthy, missing.missingTopics], [false, ['T']])
    assert.match(missing.error!.message, /topic T: it does not exist/)
    at.remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => ({ body: routeBody({ a: 1 }, 4) }))
    assert.match((await at.producer.health()).error!.message, /topic T: it is not writable/)
    at.remoting.route({ T: { a: 1 } })
    await assert.rejects(at.producer.send({ topic: 'Typo', body: 'x' }), RouteError)
    assert.equal((await at.producer.health()).healthy, true)
  })

  it('is bad if the masters refuse its credentials', async () => {
    await using at = await started({ T: { a: 1 } }, { topics: ['T'] })
    at.remoting.answers.set(RequestCode.HEART_BEAT, () => ({ code: 16, remark: 'check signature failed' }))
    const { healthy, brokers, error } = await at.producer.health()
    assert.deepEqual([healthy, brokers[0]!.reached], [false, true])
    assert.match(error!.message, /check signature failed/)
  })

  it('reports that no name server responds, and stays good on the known routes', async () => {
    await using at = await started({ T: { a: 1 } }, { topics: ['T'] })
    at.remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, ({ address }) => new ConnectionError('down', address))
    const { healthy, nameServerError } = await at.producer.health()
    assert.equal(healthy, true)
    assert.match(nameServerError!.message, /no name server responds/)
  })

  it('needs a name server and any master of the cluster while there is no topic', async () => {
    await using at = await started({})
    at.remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, ({ address }) => new ConnectionError('down', address))
    assert.match((await at.producer.health()).error!.message, /no name server responds/)
    listMasters(at.remoting, [])
    assert.match((await at.producer.health()).error!.message, /no working master: none is registered/)
    listMasters(at.remoting, ['a', 'b'])
    at.down.add(A)
    assert.equal((await at.producer.health()).healthy, true)
    at.down.add(B)
    assert.equal((await at.producer.health()).healthy, false)
  })

  it('keeps the last result of a slow master, probes it between the calls, and reports its silence', async () => {
    await using at = await started({ T: { a: 1 } }, { topics: ['T'] })
    await at.producer.health()
    const { promise, resolve } = Promise.withResolvers<object>()
    at.remoting.answers.set(RequestCode.HEART_BEAT, () => promise)
    assert.equal((await at.producer.health()).healthy, true)
    await until('it is probed', () => at.remoting.requestsOf(RequestCode.UNREGISTER_CLIENT).length > 0)
    at.remoting.healthHandler(A, `no response from ${A}`, true)
    resolve({})
    assert.match((await at.producer.health()).error!.message, /no response from a:10911/)
  })

  it('is bad while a master lets sends time out, and good again without a send', async t => {
    await using at = await started({ T: { a: 1 } }, { topics: ['T'] })
    const { sendHealth } = at.producer.instance
    const timeOut = (): Promise<void> => sendHealth.suspect(A, { topic: 'T', timeoutMs: 3_000 }, timers.now())
    await timeOut()
    await timeOut()
    assert.match((await at.producer.health()).error!.message, /a:10911 lets its sends time out/)
    advance(t, 6_000)
    assert.equal((await at.producer.health()).healthy, true)
  })

  it('forgets a topic that has gone with its broker, once that counts as retired', async t => {
    await using at = await started({ T: { a: 1 }, Old: { b: 1 } }, { topics: ['T'] })
    await at.producer.send({ topic: 'Old', body: 'x' })
    at.down.add(B)
    at.remoting.route({ T: { a: 1 } })
    assert.equal((await at.producer.health()).healthy, false)
    advance(t, RETIRED_AFTER_MS + 1)
    const { healthy, topics } = await at.producer.health()
    assert.deepEqual([healthy, topics.map(({ topic }) => topic)], [true, ['T']])
  })

  it('rejects if its signal is aborted', async () => {
    await using at = await started({ T: { a: 1 } }, { topics: ['T'] })
    await assert.rejects(at.producer.health({ signal: AbortSignal.abort() }), { code: 'RMQ_ABORTED' })
  })
})

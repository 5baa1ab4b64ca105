import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import { CLIENT_OPTIONS } from '../../../ts/client/client-config.js'
import type { ClientInstance, ConsumerInner, ProducerInner } from '../../../ts/client/client-instance.js'
import { ClientStatus } from '../../../ts/client/client-status.js'
import { buildSubscriptionData } from '../../../ts/consumer/subscription/subscription.js'
import type { ClientEvent } from '../../../ts/diagnostics.js'
import { ConnectionError } from '../../../ts/errors.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import { readOptions } from '../../../ts/options.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf, routeBody, settle } from '../../support/fakes/fake-remoting.js'
import { golden } from '../../support/golden.js'
import { mockTimers, withEndlessSlices } from '../helpers/mock-timers.js'

withEndlessSlices()

const NAME_SERVER = '127.0.0.1:9876'

function producer(topics: string[] = []): ProducerInner {
  return {
    publishTopics: () => topics,
    isPublishTopicNeedUpdate: () => false,
    updateTopicRoute: () => undefined
  }
}

function consumer(rebalances: { count: number } = { count: 0 }): ConsumerInner {
  return {
    consumerData: () => ({
      groupName: 'CG',
      consumeType: 'CONSUME_PASSIVELY',
      messageModel: 'CLUSTERING',
      consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
      subscriptionDataSet: [buildSubscriptionData('TopicTest', 'TagA', 1_700_000_000_000)],
      unitMode: false
    }),
    subscribedTopics: () => ['TopicTest'],
    updateTopicRoute: () => undefined,
    doRebalance: async () => {
      rebalances.count++
      return true
    },
    persistConsumerOffset: () => undefined,
    resetOffset: async () => undefined,
    offsetsOf: () => [],
    runningInfo: () => Promise.reject(new Error('not asked for here')),
    consumeMessageDirectly: () => Promise.reject(new Error('not asked for here'))
  }
}

function instanceOf(remoting: FakeRemoting, options = {}): ClientInstance {
  const config = readOptions('X', CLIENT_OPTIONS, { namesrvAddr: NAME_SERVER, clientIP: '10.0.0.1', ...options })
  return registryOf(remoting).getOrCreate(config, false)
}

/** An instance with a consumer that notes when it rebalances, in ms from the start; whether the first rounds settle. */
async function rebalancing(
  t: TestContext,
  settled: boolean[] = []
): Promise<{
  instance: ClientInstance
  rounds: number[]
  pass: (ms: number, stepMs: number, each?: () => void) => Promise<void>
}> {
  mockTimers(t)
  const instance = instanceOf(new FakeRemoting())
  const rounds: number[] = []
  const doRebalance = async (): Promise<boolean> => {
    rounds.push(Date.now() - 1_000_000)
    return settled.shift() ?? true
  }
  instance.registerConsumer('CG', { ...consumer(), doRebalance })
  await instance.start()
  const pass = async (ms: number, stepMs: number, each: () => void = () => undefined): Promise<void> => {
    for (let passed = 0; passed < ms; passed += stepMs) {
      each()
      t.mock.timers.tick(stepMs)
      await settle()
    }
  }
  return { instance, rounds, pass }
}

it('the first commit comes after one interval', async t => {
  mockTimers(t)
  const instance = instanceOf(new FakeRemoting())
  const persistConsumerOffset = t.mock.fn(() => undefined)
  instance.registerConsumer('CG', { ...consumer(), persistConsumerOffset })
  await instance.start()
  t.mock.timers.tick(5_000)
  await settle()
  assert.equal(persistConsumerOffset.mock.callCount(), 1)
  instance.unregisterConsumer('CG')
  await instance.shutdownIfUnused()
})

describe('the client registry', () => {
  it('has one instance for one client id, and forgets it when its last member leaves', async () => {
    const registry = registryOf(new FakeRemoting())
    const config = readOptions('X', CLIENT_OPTIONS, { namesrvAddr: NAME_SERVER, instanceName: 'one' })
    const instance = registry.getOrCreate(config, true)
    assert.equal(registry.getOrCreate(config, true), instance)
    instance.registerProducer('a', producer())
    instance.registerProducer('b', producer())
    await instance.unregisterProducer('a')
    assert.equal(registry.size, 1)
    await instance.unregisterProducer('b')
    assert.equal(registry.size, 0)
  })

  it('gives clients of the default name an instance each', () => {
    const registry = registryOf(new FakeRemoting())
    const config = readOptions('X', CLIENT_OPTIONS, { namesrvAddr: NAME_SERVER })
    assert.notEqual(registry.getOrCreate(config, true), registry.getOrCreate(config, true))
  })

  it('refuses to share an instance between clusters', () => {
    const registry = registryOf(new FakeRemoting())
    const registryConfig = { instanceName: 'one' }
    const config = (namesrvAddr: string) => readOptions('X', CLIENT_OPTIONS, { ...registryConfig, namesrvAddr })
    registry.getOrCreate(config('a:1;b:1'), true)
    registry.getOrCreate(config('b:1;a:1'), true)
    assert.throws(
      () => registry.getOrCreate(config('c:1'), true),
      /in use with name servers from the option namesrvAddr \(a:1;b:1\), not from the option namesrvAddr \(c:1\)/
    )
  })
})

describe('the client instance', () => {
  it('sends the heartbeat that Java sends', async () => {
    const remoting = new FakeRemoting()
    remoting.route({ TopicTest: { a: 1 } })
    const instance = instanceOf(remoting, { clientIP: '10.0.0.1', instanceName: '1#2' })
    instance.registerProducer('PG', producer())
    instance.registerConsumer('CG', consumer())
    await instance.start()
    await instance.updateTopicRoute('TopicTest')
    assert.equal(await instance.sendHeartbeatToAllBrokers(), true)
    const heartbeat = remoting.requestsOf(RequestCode.HEART_BEAT).at(-1)
    assert.equal(heartbeat!.address, 'a:10911')
    const expected = JSON.parse(golden('bodies.txt', 'heartbeat')) as { producerDataSet: object[] }
    expected.producerDataSet.push({ groupName: 'CLIENT_INNER_PRODUCER' })
    assert.deepEqual(JSON.parse(heartbeat!.body.toString()), expected)
    await instance.unregisterProducer('PG')
    await instance.unregisterConsumer('CG')
    assert.equal(remoting.closed, true)
    assert.deepEqual(
      remoting
        .requestsOf(RequestCode.UNREGISTER_CLIENT)
        .map(({ extFields }) => [extFields['producerGroup'], extFields['consumerGroup']]),
      [
        ['PG', undefined],
        [undefined, 'CG'],
        ['CLIENT_INNER_PRODUCER', undefined]
      ]
    )
  })

  it('greets nobody while it knows no broker', async () => {
    const remoting = new FakeRemoting()
    const instance = instanceOf(remoting)
    instance.registerProducer('PG', producer())
    assert.equal(await instance.sendHeartbeatToAllBrokers(), false)
    assert.equal(remoting.requests.length, 0)
  })

  it('looks a topic up once for all who ask at the same time', async () => {
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    const instance = instanceOf(remoting)
    await instance.start()
    await Promise.all([instance.updateTopicRoute('T'), instance.updateTopicRoute('T')])
    assert.equal(remoting.requestsOf(RequestCode.GET_ROUTEINFO_BY_TOPIC).length, 1)
    await instance.shutdownIfUnused()
  })

  it('reports a refresh of a route that fails, but none that the shutdown has cut off', async () => {
    const remoting = new FakeRemoting()
    const instance = instanceOf(remoting)
    await instance.start()
    const reports: string[] = []
    const failRefresh = async (): Promise<void> => {
      instance.refreshRoute('T', (_error, doing) => reports.push(doing))
      await settle()
    }
    remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => ({ code: 1 }))
    await failRefresh()
    assert.deepEqual(reports, ['refreshing topic routes'])
    remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () =>
      instance.shutdownIfUnused().then(() => ({ code: 1 }))
    )
    await failRefresh()
    assert.equal(remoting.closed, true)
    assert.equal(reports.length, 1)
  })

  it('shares out queues when a broker says that members have changed, and knows no other request', async t => {
    mockTimers(t)
    const remoting = new FakeRemoting()
    const instance = instanceOf(remoting)
    const rebalances = { count: 0 }
    instance.registerConsumer('CG', consumer(rebalances))
    await instance.start()
    const request = { version: 0, remark: undefined, extFields: {}, body: Buffer.alloc(0) }
    assert.deepEqual(
      await remoting.requestHandler('a:10911', { ...request, code: RequestCode.NOTIFY_CONSUMER_IDS_CHANGED }),
      { code: 0 }
    )
    t.mock.timers.tick(1)
    await settle()
    assert.equal(rebalances.count, 1)
    for (const code of [99_999]) {
      assert.equal(await remoting.requestHandler('a:10911', { ...request, code }), undefined)
    }
    await instance.unregisterConsumer('CG')
  })

  it('rebalances every 20 s, and sooner after a round that did not settle or was called for', async t => {
    const { instance, rounds, pass } = await rebalancing(t, [true, false])
    await pass(95_000, 100)
    assert.deepEqual(rounds.splice(0), [20_000, 40_000, 41_000, 61_000, 81_000])
    instance.rebalanceImmediately()
    await pass(55_000, 100)
    assert.deepEqual(
      rounds,
      [95_000, 96_000, 98_000, 102_000, 110_000, 126_000, 146_000].map(ms => ms + 100)
    )
    await instance.unregisterConsumer('CG')
  })

  it('rebalances at once when it is called for, and less often while that goes on', async t => {
    const { instance, rounds, pass } = await rebalancing(t)
    await pass(1000, 1, () => instance.rebalanceImmediately())
    const rests = rounds.map((time, index) => time - (rounds[index - 1] ?? 0))
    assert.deepEqual(rests, [1, 5, 10, 20, 40, 80, 160, 160, 160, 160, 160])
    await instance.unregisterConsumer('CG')
  })

  it('greets a broker again that broke the connection, until it answers', async t => {
    mockTimers(t)
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    const reports: string[] = []
    const instance = instanceOf(remoting, { onError: (_error: Error, doing: string) => reports.push(doing) })
    instance.registerProducer('PG', producer(['T']))
    await instance.start()
    await instance.updateTopicRoute('T')
    t.mock.timers.tick(1000)
    await settle()
    remoting.requests.length = 0
    let down = true
    remoting.answers.set(RequestCode.HEART_BEAT, ({ address }) => (down ? new ConnectionError('refused', address) : {}))
    remoting.closeHandler('a:10911', 'reset')
    for (let round = 0; round < 2; round++) {
      t.mock.timers.tick(1000)
      await settle()
    }
    assert.deepEqual(reports, ['heartbeat to a:10911', 'heartbeat to a:10911'])
    down = false
    t.mock.timers.tick(1000)
    await settle()
    const answered = remoting.requestsOf(RequestCode.HEART_BEAT).length
    t.mock.timers.tick(5000)
    await settle()
    assert.equal(answered, 3)
    assert.equal(remoting.requestsOf(RequestCode.HEART_BEAT).length, 3)
    await instance.unregisterProducer('PG')
  })

  it('greets a broker as soon as a route names it, and follows one that has moved', async t => {
    mockTimers(t)
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    const instance = instanceOf(remoting, { onError: () => undefined })
    instance.registerProducer('PG', producer(['T']))
    await instance.start()
    await instance.updateTopicRoute('T')
    await settle()
    assert.deepEqual(
      remoting.requestsOf(RequestCode.HEART_BEAT).map(({ address }) => address),
      ['a:10911']
    )
    t.mock.timers.tick(1000)
    await settle()
    const moved = routeBody({ a: 1 }).toString().replace('a:10911', 'elsewhere:10911')
    remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => ({ body: Buffer.from(moved) }))
    remoting.answers.set(RequestCode.HEART_BEAT, ({ address }) =>
      address === 'a:10911' ? new ConnectionError('refused', address) : {}
    )
    remoting.closeHandler('a:10911', 'reset')
    for (const ms of [5, 1000]) {
      t.mock.timers.tick(ms)
      await settle()
    }
    assert.equal(instance.routes.masterAddress('a'), 'elsewhere:10911')
    assert.equal(remoting.requestsOf(RequestCode.HEART_BEAT).at(-1)!.address, 'elsewhere:10911')
    await instance.unregisterProducer('PG')
  })

  it('asks whether another producer has the name it was given, and says so', async t => {
    mockTimers(t)
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    const reports: string[] = []
    const instance = instanceOf(remoting, {
      instanceName: 'mine',
      onError: (error: Error) => reports.push(error.message)
    })
    const connection = { clientId: instance.clientId }
    remoting.answers.set(RequestCode.GET_PRODUCER_CONNECTION_LIST, () => ({
      body: Buffer.from(JSON.stringify({ connectionSet: [connection, connection] }))
    }))
    instance.registerProducer('PG', producer(['T']))
    await instance.start()
    await instance.updateTopicRoute('T')
    for (let minute = 0; minute < 4; minute++) {
      t.mock.timers.tick(60_000)
      await settle()
    }
    assert.equal(reports.length, 1)
    assert.match(reports[0]!, /another live client has the same id 10\.0\.0\.1@mine/)
    // All clients are in the inner producer's group, whatever groups of their own they have.
    const groups = remoting
      .requestsOf(RequestCode.GET_PRODUCER_CONNECTION_LIST)
      .map(request => request.extFields['producerGroup'])
    const inner = 'CLIENT_INNER_PRODUCER'
    assert.deepEqual(groups, [inner, inner, inner, 'PG'])
    await instance.unregisterProducer('PG')
  })

  it('lists all clients of a broker only once if none of the others has its name', async t => {
    mockTimers(t)
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    const instance = instanceOf(remoting, { instanceName: 'mine' })
    remoting.answers.set(RequestCode.GET_PRODUCER_CONNECTION_LIST, () => ({
      body: Buffer.from(JSON.stringify({ connectionSet: [{ clientId: instance.clientId }, { clientId: 'other' }] }))
    }))
    instance.registerProducer('PG', producer(['T']))
    await instance.start()
    await instance.updateTopicRoute('T')
    for (let minute = 0; minute < 3; minute++) {
      t.mock.timers.tick(60_000)
      await settle()
    }
    const requests = remoting.requestsOf(RequestCode.GET_PRODUCER_CONNECTION_LIST)
    const groups = requests.map(request => request.extFields['producerGroup'])
    assert.deepEqual(groups, ['CLIENT_INNER_PRODUCER', 'PG', 'PG'])
    await instance.unregisterProducer('PG')
  })

  it('tells its members what happens', async () => {
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1 } })
    const status = new ClientStatus({ onError: undefined, logger: undefined })
    const events: ClientEvent[] = []
    const reading = (async () => {
      for await (const event of status.stream()) events.push(event)
    })()
    const instance = instanceOf(remoting)
    instance.registerProducer('PG', { ...producer(['T']), status })
    await instance.start()
    await instance.updateTopicRoute('T')
    await settle()
    remoting.closeHandler('a:10911', 'reset')
    remoting.closeHandler(NAME_SERVER, 'gone')
    await instance.unregisterProducer('PG')
    status.end()
    await reading
    assert.deepEqual(events, [
      { type: 'connect', peer: 'nameServer', address: NAME_SERVER },
      { type: 'routeChange', topic: 'T', brokers: { a: 'a:10911' } },
      { type: 'connect', peer: 'broker', address: 'a:10911' },
      { type: 'disconnect', peer: 'broker', address: 'a:10911', reason: 'reset' },
      { type: 'disconnect', peer: 'nameServer', address: NAME_SERVER, reason: 'gone' }
    ])
  })

  it('leaves subscriptions out of heartbeats that a broker knows, with the second version', async () => {
    const remoting = new FakeRemoting()
    remoting.route({ TopicTest: { a: 1 } })
    let subChange = 'false'
    remoting.answers.set(RequestCode.HEART_BEAT, () => ({
      extFields: { IS_SUPPORT_HEART_BEAT_V2: 'true', IS_SUB_CHANGE: subChange }
    }))
    const instance = instanceOf(remoting, { useHeartbeatV2: true })
    let data = consumer().consumerData()!
    instance.registerConsumer('CG', { ...consumer(), consumerData: () => data })
    await instance.start()
    await instance.updateTopicRoute('TopicTest')
    await settle()
    const said = async (): Promise<[withoutSub: boolean, subscriptions: number, fingerprint: number]> => {
      remoting.requests.length = 0
      await instance.sendHeartbeatToAllBrokers()
      const body = JSON.parse(remoting.requestsOf(RequestCode.HEART_BEAT)[0]!.body.toString()) as {
        withoutSub: boolean
        heartbeatFingerprint: number
        consumerDataSet: { subscriptionDataSet: object[] }[]
      }
      return [body.withoutSub, body.consumerDataSet[0]!.subscriptionDataSet.length, body.heartbeatFingerprint]
    }
    const [, , fingerprint] = await said()
    assert.notEqual(fingerprint, 0)
    assert.deepEqual(await said(), [true, 0, fingerprint])
    data = { ...data, subscriptionDataSet: [{ ...data.subscriptionDataSet[0]!, subVersion: 1_800_000_000_000 }] }
    assert.deepEqual(await said(), [false, 1, fingerprint], 'a newer version is said, under the same fingerprint')
    subChange = 'true'
    assert.deepEqual(await said(), [true, 0, fingerprint])
    assert.deepEqual(await said(), [false, 1, fingerprint], 'the broker asked for it')
    subChange = 'false'
    await said()
    assert.deepEqual(await said(), [true, 0, fingerprint])
    remoting.closeHandler('a:10911', 'reset')
    assert.deepEqual(await said(), [false, 1, fingerprint], 'a broker that lost us has forgotten it')
    await instance.unregisterConsumer('CG')
  })

  it('forgets brokers that are in no route any more', async t => {
    mockTimers(t)
    const remoting = new FakeRemoting()
    remoting.route({ T: { a: 1, b: 1 } })
    const instance = instanceOf(remoting)
    instance.registerProducer('PG', producer(['T']))
    await instance.start()
    await instance.updateTopicRoute('T')
    assert.equal(instance.routes.masterAddress('b'), 'b:10911')
    remoting.route({ T: { a: 1 } })
    for (let half = 0; half < 3; half++) {
      t.mock.timers.tick(30_000)
      await settle()
    }
    assert.equal(instance.routes.masterAddress('b'), undefined)
    assert.equal(instance.routes.masterAddress('a'), 'a:10911')
    await instance.unregisterProducer('PG')
  })
})

/** A consumer of Orders on broker a and of Legacy on broker b. It uses the topics that are in `topics`. */
async function onTwoBrokers(t: TestContext) {
  mockTimers(t)
  const remoting = new FakeRemoting()
  remoting.route({ Orders: { a: 1 }, Legacy: { b: 1 }, Other: { c: 1 } })
  const instance = instanceOf(remoting, { onError: () => undefined })
  const topics = new Set(['Orders', 'Legacy'])
  instance.registerConsumer('CG', { ...consumer(), subscribedTopics: () => topics })
  t.after(() => instance.unregisterConsumer('CG'))
  await instance.start()
  const pass = async (ms: number): Promise<void> => {
    t.mock.timers.tick(ms)
    await settle()
  }
  await pass(10)
  await pass(1_000)
  remoting.requests.length = 0
  const unsubscribe = (topic: string): Promise<void> => {
    topics.delete(topic)
    instance.rebalanceImmediately()
    return pass(5)
  }
  /** The heartbeats to a broker and the groups that were unregistered there, in order. */
  const sentTo = (broker: string): unknown[] =>
    remoting.requests
      .filter(({ address }) => address === `${broker}:10911`)
      .map(({ code, extFields: { consumerGroup, producerGroup } }) =>
        code === RequestCode.HEART_BEAT ? 'heartbeat' : (consumerGroup ?? producerGroup)
      )
  return { remoting, instance, topics, pass, unsubscribe, sentTo }
}

describe('a route that loses its last user', () => {
  it('is forgotten: the client unregisters from its broker, and sends no heartbeats or reconnects', async t => {
    const { remoting, instance, pass, unsubscribe, sentTo } = await onTwoBrokers(t)
    await unsubscribe('Legacy')
    assert.equal(instance.routes.get('Legacy'), undefined)
    remoting.closeHandler('b:10911', 'reset')
    await pass(30_000)
    assert.deepEqual(sentTo('b'), ['CG', 'CLIENT_INNER_PRODUCER'])
    assert.deepEqual(sentTo('a'), ['heartbeat'])
  })

  it("leaves its broker's address for commits and acknowledgements", async t => {
    const { instance, unsubscribe } = await onTwoBrokers(t)
    await unsubscribe('Legacy')
    await instance.sendHeartbeatToAllBrokers()
    instance.routes.cleanOfflineBrokers()
    assert.deepEqual(instance.routes.addresses(false), ['a:10911'])
    assert.equal(instance.requireMaster('b'), 'b:10911')
    assert.throws(() => instance.requireMaster('c'), /broker c has no master/)
  })

  it('is kept for another member, until that one leaves', async t => {
    const { instance, unsubscribe, sentTo } = await onTwoBrokers(t)
    instance.registerProducer('PG', producer(['Legacy']))
    await unsubscribe('Legacy')
    assert.deepEqual(sentTo('b'), [])
    await instance.unregisterProducer('PG')
    assert.deepEqual(instance.routes.addresses(false), ['a:10911'])
    assert.deepEqual(sentTo('b'), ['PG', 'CG', 'CLIENT_INNER_PRODUCER'])
  })

  it('is not kept by the copies that a departed member sent', async t => {
    const { instance } = await onTwoBrokers(t)
    instance.registerConsumer('other', consumer())
    const fields = { sysFlag: 0, flag: 0, bornTimestampMs: 0, properties: '', body: Buffer.alloc(1), reconsumeTimes: 0 }
    await instance.innerProducer.send('Other', fields)
    assert.equal(instance.routes.isUsed('c'), true)
    await instance.unregisterConsumer('other')
    assert.equal(instance.routes.isUsed('c'), false)
  })

  it('ends with a heartbeat if it is used again while the client unregisters', async t => {
    const { remoting, instance, topics, unsubscribe, sentTo } = await onTwoBrokers(t)
    const respond: (() => void)[] = []
    remoting.answers.set(RequestCode.UNREGISTER_CLIENT, () => new Promise(resolve => respond.push(() => resolve({}))))
    await unsubscribe('Legacy')
    remoting.answers.delete(RequestCode.UNREGISTER_CLIENT)
    topics.add('Legacy')
    await instance.updateTopicRoute('Legacy')
    await settle()
    remoting.requests.length = 0
    for (const each of respond) each()
    await settle()
    assert.deepEqual(sentTo('b'), ['heartbeat'])
  })

  it('is never kept for a one-off lookup', async t => {
    const { remoting, instance, sentTo } = await onTwoBrokers(t)
    const found = await Promise.all([0, 1].map(id => instance.masterAddress(new MessageQueue('Other', 'c', id))))
    assert.deepEqual(found, ['c:10911', 'c:10911'])
    assert.equal(remoting.requestsOf(RequestCode.GET_ROUTEINFO_BY_TOPIC).length, 1)
    await instance.sendHeartbeatToAllBrokers()
    assert.deepEqual(sentTo('c'), [])
  })
})

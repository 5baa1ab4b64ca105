import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { AbsentMasters } from '../../../ts/client/absent-masters.js'
import { ConnectionError } from '../../../ts/errors.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { parseTopicRouteData } from '../../../ts/route/topic-route-data.js'
import { FakeRemoting, registryOf, routeBody, settle } from '../../support/fakes/fake-remoting.js'
import { mockTimers } from '../helpers/mock-timers.js'

const BOTH = parseTopicRouteData(routeBody({ a: 1, b: 1 }))
const ONLY_A = parseTopicRouteData(routeBody({ a: 1 }))
const TOPICS = Array.from({ length: 20 }, (_, index) => `T${index}`)

async function pass(t: TestContext, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    t.mock.timers.tick(1000)
    await settle()
  }
}

function afterLeaving(t: TestContext) {
  mockTimers(t)
  const nameServer = { route: ONLY_A, lookups: 0 }
  const absent: AbsentMasters = new AbsentMasters({
    async refresh(topic) {
      nameServer.lookups++
      absent.note(topic, nameServer.route, ONLY_A)
    },
    publishAgain() {}
  })
  for (const topic of TOPICS) absent.note(topic, ONLY_A, BOTH)
  async function lookupsIn(seconds: number): Promise<number> {
    nameServer.lookups = 0
    await pass(t, seconds)
    return nameServer.lookups
  }
  return { absent, nameServer, lookupsIn }
}

describe('a master that has left the routes', () => {
  it('is looked for in one topic at a time, and is back in all within seconds', async t => {
    const { absent, nameServer, lookupsIn } = afterLeaving(t)
    assert.equal(await lookupsIn(12), 5)
    assert.deepEqual([absent.expectedFor(TOPICS), absent.expectedFor(['Other'])], [['b:10911'], []])
    nameServer.route = BOTH
    assert.equal(await lookupsIn(4), TOPICS.length)
    assert.deepEqual(absent.expectedFor(TOPICS), [])
    assert.equal(await lookupsIn(10), 0)
  })

  it('is expected for 35 seconds, and looked for during ten minutes', async t => {
    const { absent, lookupsIn } = afterLeaving(t)
    await lookupsIn(36)
    assert.deepEqual(absent.expectedFor(TOPICS), [])
    assert.ok((await lookupsIn(564)) > 100)
    assert.equal(await lookupsIn(10), 0)
  })
})

const NAMES = Array.from({ length: 30 }, (_, index) => `customer-${index * 37}`)
const FIELDS = ['orderingKey', 'liteTopic', 'deduplicationId'] as const

/** Three masters, of which `b` can leave. */
function installation(t: TestContext, { tellsOfAbsence = false, isProxy = false } = {}) {
  mockTimers(t)
  const b = { isUp: true, isRegistered: true, hasTopic: true, leftAtMs: 0 }
  const nameServer = { isUp: true }
  const whenUp = <T>(response: T): T => (nameServer.isUp ? response : ({ code: 1, remark: 'down' } as T))
  const listed = () => (b.isRegistered && b.hasTopic ? { a: 4, b: 4, c: 4 } : { a: 4, c: 4 })

  function route(): Buffer {
    const absentMs = Date.now() - b.leftAtMs
    const isTold = tellsOfAbsence && !b.isRegistered && b.hasTopic && absentMs < 600_000
    const queueData = { brokerName: 'b', perm: 6, readQueueNums: 4, writeQueueNums: 4 }
    const plain = JSON.parse(String(routeBody(listed() as Record<string, number>)))
    return Buffer.from(JSON.stringify({ ...plain, ...(isTold && { absentMasters: [{ absentMs, queueData }] }) }))
  }

  function brokers() {
    const brokerAddrTable = { a: {}, c: {}, ...(b.isRegistered && { b: {} }) }
    const absentMasters = tellsOfAbsence && !b.isRegistered ? ['b'] : []
    return isProxy
      ? { code: 3, remark: 'not supported' }
      : { body: Buffer.from(JSON.stringify({ brokerAddrTable, absentMasters })) }
  }

  /** The function that it returns sends each name, and gives its place, or `failed`. */
  async function startProducer(field: (typeof FIELDS)[number] = 'orderingKey') {
    const remoting = new FakeRemoting()
    remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => whenUp({ body: route() }))
    remoting.answers.set(RequestCode.GET_BROKER_CLUSTER_INFO, () => whenUp(brokers()))
    remoting.answers.set(RequestCode.HEART_BEAT, () => ({ extFields: { sharedSends: 'true', checksOrder: 'true' } }))
    remoting.onSend = ({ pending, template: { brokerName, queueId } }) => {
      if (b.isUp || brokerName !== 'b') return pending.onSent(0, queueId, 0, 0, '0'.repeat(32), true, undefined)
      if (!isProxy) remoting.healthHandler('b:10911', 'refused')
      pending.onFailed(new ConnectionError('refused', 'b:10911', { outage: true }))
    }
    const options = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', sendMsgTimeout: 1_000, onError() {} }
    const producer = new Producer(options, registryOf(remoting))
    await producer.start()
    t.after(() => producer.shutdown())
    const placeOf = (name: string) =>
      producer.send({ topic: 'T', body: 'b', [field]: name }).then(
        ({ messageQueue: mq }) => (field === 'deduplicationId' ? mq.brokerName : `${mq.brokerName}${mq.queueId}`),
        () => 'failed'
      )
    return async function places(): Promise<string[]> {
      const all = Promise.all(NAMES.map(placeOf))
      while (!(await Promise.race([all, settle()]))) t.mock.timers.tick(100)
      return all
    }
  }

  const leave = () => Object.assign(b, { isUp: false, isRegistered: false, leftAtMs: Date.now() })
  return { b, nameServer, leave, startProducer }
}

const whileAway = (before: string[]) => before.map(place => (place.startsWith('b') ? 'failed' : place))

function assertOnlyItsOwnMoved(now: string[], before: string[]): void {
  assert.ok(before.some(place => place.startsWith('b')))
  for (const [at, place] of before.entries()) assert.match(now[at]!, place.startsWith('b') ? /^[ac]/ : RegExp(place))
}

for (const field of FIELDS) {
  describe(`while a master is away, each ${field}`, () => {
    it('stays for 35 seconds, then moves only if it is on that master, and returns with it', async t => {
      const { b, leave, startProducer } = installation(t)
      const places = await startProducer(field)
      const before = await places()
      leave()
      assert.deepEqual(await places(), whileAway(before))
      await pass(t, 31)
      assert.deepEqual(await places(), whileAway(before))
      await pass(t, 3)
      assertOnlyItsOwnMoved(await places(), before)
      Object.assign(b, { isUp: true, isRegistered: true })
      await pass(t, 5)
      assert.deepEqual(await places(), before)
    })

    it('has the same place for a producer that starts meanwhile, if the name server reports the master', async t => {
      const { b, leave, startProducer } = installation(t, { tellsOfAbsence: true })
      const running = await startProducer(field)
      const before = await running()
      leave()
      await pass(t, 20)
      const newcomer = await startProducer(field)
      assert.deepEqual([await newcomer(), await running()], [whileAway(before), whileAway(before)])
      await pass(t, 14)
      assertOnlyItsOwnMoved(await newcomer(), before)
      assert.deepEqual(await newcomer(), await running())
      Object.assign(b, { isUp: true, isRegistered: true })
      await pass(t, 5)
      assert.deepEqual(await newcomer(), before)
    })

    it('has the place that a new producer gives it, once the master counts as retired', async t => {
      const { leave, startProducer } = installation(t)
      const running = await startProducer(field)
      await running()
      leave()
      await running()
      await pass(t, 600)
      assert.deepEqual(await running(), await (await startProducer(field))())
    })

    it('has that place at once when the master returns without the topic', async t => {
      const { b, leave, startProducer } = installation(t)
      const running = await startProducer(field)
      await running()
      leave()
      await running()
      Object.assign(b, { isUp: true, isRegistered: true, hasTopic: false })
      await pass(t, 5)
      assert.deepEqual(await running(), await (await startProducer(field))())
    })
  })
}

describe('a running producer agrees with a new one', () => {
  it('after the topic was made again without the absent master', async t => {
    const { b, leave, startProducer } = installation(t, { tellsOfAbsence: true })
    const running = await startProducer()
    await running()
    leave()
    await running()
    b.hasTopic = false
    await pass(t, 5)
    assert.deepEqual(await running(), await (await startProducer())())
  })

  it('after the master was back for a moment between two lookups', async t => {
    const { leave, startProducer } = installation(t, { tellsOfAbsence: true })
    const running = await startProducer()
    const before = await running()
    leave()
    await running()
    await pass(t, 28)
    leave()
    await pass(t, 10)
    assert.deepEqual(await running(), whileAway(before))
  })
})

it('the keys of an absent master move after 35 seconds although the name server is down by then', async t => {
  const { nameServer, leave, startProducer } = installation(t)
  const places = await startProducer()
  const before = await places()
  leave()
  await places()
  nameServer.isUp = false
  await pass(t, 35)
  assertOnlyItsOwnMoved(await places(), before)
})

describe('a master that the only name server lacks', () => {
  it('gets its sends for 35 seconds while it responds', async t => {
    const { b, startProducer } = installation(t)
    const places = await startProducer()
    const before = await places()
    await pass(t, 29)
    b.isRegistered = false
    // The periodic heartbeat in this time forgets the addresses that are in no route.
    await pass(t, 34)
    assert.deepEqual(await places(), before)
    await pass(t, 4)
    assertOnlyItsOwnMoved(await places(), before)
  })

  it('is away if the name server is a proxy, which responds in the name of every master', async t => {
    const { b, startProducer } = installation(t, { isProxy: true })
    const places = await startProducer()
    const before = await places()
    await pass(t, 29)
    b.isRegistered = false
    await pass(t, 33)
    assert.deepEqual(await places(), whileAway(before))
  })
})

import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { IDLE_MS, IdleMap } from '../../../ts/client/idle-map.js'
import { RetryTimer } from '../../../ts/client/send/flow/clock.js'
import { Lanes } from '../../../ts/client/send/lane.js'
import type { SendContext } from '../../../ts/client/send/transport/transport.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { mockTimers } from '../helpers/mock-timers.js'

const REFRESH_MS = 30_000
const MINUTE = 60_000

/** @param routes the queues of each topic by broker, which the test may change */
async function start(t: TestContext, routes: Record<string, Record<string, number>>, topics: string[] = []) {
  mockTimers(t)
  const remoting = new FakeRemoting()
  remoting.route(routes)
  remoting.onSend = ({ pending }) => pending.onSent(0, 0, 0, 0, 'id', true, undefined)
  const producer = new Producer({ namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', topics }, registryOf(remoting))
  await producer.start()
  async function pass(ms: number, meanwhile?: () => Promise<unknown>): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += REFRESH_MS) {
      await meanwhile?.()
      t.mock.timers.tick(REFRESH_MS)
      await settle()
    }
  }
  /** The topics that the next refresh looks up. */
  async function refreshed(): Promise<string[]> {
    remoting.requests.length = 0
    await pass(REFRESH_MS)
    const lookups = remoting.requestsOf(RequestCode.GET_ROUTEINFO_BY_TOPIC)
    return [...new Set(lookups.map(({ extFields }) => String(extFields['topic'])))].sort()
  }
  const send = (topic: string) => producer.send({ topic, body: 'b', orderingKey: 'k' })
  return { pass, refreshed, send, [Symbol.asyncDispose]: () => producer.shutdown() }
}

describe("a producer's topic", () => {
  it('is no longer looked up two minutes after its deletion, and works when it is created again', async t => {
    const routes: Record<string, Record<string, number>> = { Kept: { a: 1 }, Deleted: { a: 1 } }
    await using site = await start(t, routes)
    await Promise.all([site.send('Kept'), site.send('Deleted')])
    delete routes['Deleted']
    await site.pass(MINUTE)
    assert.deepEqual(await site.refreshed(), ['Deleted', 'Kept'])
    await site.pass(2 * MINUTE)
    assert.deepEqual(await site.refreshed(), ['Kept'])
    routes['Deleted'] = { a: 1 }
    await site.send('Deleted')
  })

  it('keeps its route while it is used, even if the name servers have lost it', async t => {
    const routes: Record<string, Record<string, number>> = { Busy: { a: 1 } }
    await using site = await start(t, routes)
    await site.send('Busy')
    delete routes['Busy']
    await site.pass(2 * IDLE_MS, () => site.send('Busy'))
  })

  it('stays while the name servers lack its broker too, however long the producer is quiet', async t => {
    const routes: Record<string, Record<string, number>> = { First: { a: 1 }, Second: { a: 1 } }
    await using site = await start(t, routes)
    for (const topic of Object.keys(routes)) await site.send(topic)
    await site.pass(3 * MINUTE)
    for (const topic of Object.keys(routes)) delete routes[topic]
    await site.pass(5 * MINUTE)
    assert.deepEqual(await site.refreshed(), ['First', 'Second'])
    await site.pass(IDLE_MS)
    assert.deepEqual(await site.refreshed(), ['First'])
  })

  it('is forgotten when it is idle, unless it is in the option topics or the last one of a broker', async t => {
    const routes = { Busy: { a: 1 }, Idle: { a: 1 }, Named: { a: 1 }, OnB: { b: 1 }, OnBToo: { b: 1 } }
    await using site = await start(t, routes, ['Named'])
    for (const topic of Object.keys(routes)) await site.send(topic)
    await site.pass(IDLE_MS + MINUTE, () => site.send('Busy'))
    assert.deepEqual(await site.refreshed(), ['Busy', 'Named', 'OnB'])
  })
})

describe('a send queue', () => {
  it('is forgotten when it is idle and empty, and its successor continues above its last number', t => {
    mockTimers(t)
    // A logical queue has no broker of its own, so its lane reads only these fields.
    const lanes = new Lanes({ retryTimer: new RetryTimer(), table: { wireTopic: String } } as unknown as SendContext)
    const of = (topic: string) => lanes.of(new MessageQueue(topic, '__syslo__', 0)).queue
    const [idle, busy] = [of('Idle'), of('Busy')]
    for (let count = 0; count < 5; count++) idle.sequence.advance()
    busy.attemptBegan('a:10911')
    for (const topic of ['First', 'Second']) {
      t.mock.timers.tick(IDLE_MS)
      of(topic)
    }
    assert.equal(of('Busy'), busy)
    assert.notEqual(of('Idle'), idle)
    assert.equal(of('Idle').sequence.number, 6)
  })
})

describe('a table of topics that come and go', () => {
  it('stops growing, and keeps the entries that are read or have to stay', t => {
    mockTimers(t)
    const forgotten: string[] = []
    const table = new IdleMap<string>({ keeps: value => value === 'held', forgotten: value => forgotten.push(value) })
    for (const name of ['read', 'held']) table.set(name, name)
    for (let minute = 0; minute < 1_000; minute++) {
      t.mock.timers.tick(MINUTE)
      table.set(`T${minute}`, `T${minute}`)
      if (minute % 19 === 0) assert.equal(table.get('read'), 'read')
      assert.ok(table.size <= 2 + (2 * IDLE_MS) / MINUTE)
    }
    assert.deepEqual([table.get('held'), table.get('T980'), table.get('T0')], ['held', 'T980', undefined])
    assert.equal(forgotten.length + table.size, 1_002)
  })
})

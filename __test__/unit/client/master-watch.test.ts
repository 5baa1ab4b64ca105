import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import { MasterWatch } from '../../../ts/client/master-watch.js'
import type { NameServerSource } from '../../../ts/client/name-server-source.js'
import { NameServers } from '../../../ts/client/name-servers.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting } from '../../support/fakes/fake-remoting.js'
import { mockTimers } from '../helpers/mock-timers.js'

/** Two name servers, of which `a` is chosen. Both name the master `old` at first. */
async function setUp(t: TestContext, epoch: number) {
  mockTimers(t)
  const views: Record<string, [master: string | undefined, epoch: number]> = { a: ['old', epoch], b: ['old', epoch] }
  const [remoting, events] = [new FakeRemoting(), [] as string[]]
  remoting.answers.set(RequestCode.GET_BROKER_MEMBER_GROUP, ({ address }) => {
    const brokerMemberGroup = { brokerName: 'x', brokerAddrs: { 0: views[address]![0], 1: 'slave' } }
    return {
      extFields: { masterEpoch: String(views[address]![1]) },
      body: Buffer.from(JSON.stringify({ brokerMemberGroup }))
    }
  })
  const nameServers = new NameServers({ fetch: async () => ['a', 'b'] } as unknown as NameServerSource)
  await nameServers.refresh()
  nameServers.prefer('a')
  const watch = new MasterWatch({
    remoting,
    nameServers,
    isUsed: () => true,
    elected: () => events.push('elected'),
    outdated: () => events.push('outdated')
  })
  /** The master that the client uses after it has looked up a route with these addresses. */
  const masterAfter = (addresses: Record<number, string>): string | undefined => {
    const brokerAddrs = new Map(Object.entries(addresses).map(([id, address]) => [Number(id), address]))
    const route = {
      orderTopicConf: undefined,
      queueDatas: [],
      brokerDatas: [{ cluster: '', brokerName: 'x', brokerAddrs }]
    }
    return watch.correct(route).brokerDatas[0]!.brokerAddrs.get(0)
  }
  const pass = async (ms: number): Promise<void> => {
    await settled()
    t.mock.timers.tick(ms)
    await settled()
  }
  return { views, remoting, events, nameServers, watch, masterAfter, pass }
}

test('a broker without slaves is not polled', async t => {
  const { masterAfter, pass, remoting } = await setUp(t, 0)
  masterAfter({ 0: 'old' })
  await pass(10_000)
  assert.deepEqual(remoting.requests, [])
})

test('the highest epoch wins over the routes of a stale name server', async t => {
  const { views, masterAfter, pass, events, nameServers } = await setUp(t, 1)
  masterAfter({ 0: 'old', 1: 'slave' })
  views['b'] = ['new', 2]
  await pass(500)
  assert.equal(masterAfter({ 0: 'old' }), 'new')
  await pass(10_000)
  assert.deepEqual([masterAfter({ 0: 'old' }), nameServers.chosen, events], ['new', 'b', ['elected']])
})

test('routes keep the master during a failover, but not during a long outage', async t => {
  const { views, masterAfter, pass } = await setUp(t, 1)
  masterAfter({ 0: 'old', 1: 'slave' })
  await pass(0)
  views['a'] = views['b'] = [undefined, 0]
  await pass(500)
  assert.equal(masterAfter({ 1: 'slave' }), 'old')
  await pass(3_000)
  assert.equal(masterAfter({ 1: 'slave' }), undefined)
})

test('without epochs, a failure and another master lead to one route refresh', async t => {
  const { views, masterAfter, pass, events, watch } = await setUp(t, 0)
  masterAfter({ 0: 'old', 1: 'slave' })
  await pass(0)
  views['a'] = ['new', 0]
  watch.suspect('old')
  await pass(500)
  assert.deepEqual([events, watch.failsOver('x')], [['outdated'], false])
})

test('a replica that the routes lack leads to one route refresh for each name server that lists it', async t => {
  const { masterAfter, pass, events } = await setUp(t, 1)
  masterAfter({ 0: 'old', 1: 'slave' })
  await pass(500)
  assert.deepEqual(events, [])
  masterAfter({ 0: 'old' })
  for (let round = 0; round < 3; round++) await pass(500)
  assert.deepEqual(events, ['outdated', 'outdated'])
})

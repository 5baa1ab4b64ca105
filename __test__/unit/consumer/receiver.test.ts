import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import type { SubscriptionData } from '../../../ts/client/heartbeat.js'
import type { GroupMember } from '../../../ts/consumer/member/group-member.js'
import { TICK_MS } from '../../../ts/consumer/pop/leases.js'
import { Receiver } from '../../../ts/consumer/pop/receiver.js'
import type { Part } from '../../../ts/consumer/pop/source.js'
import { Sources } from '../../../ts/consumer/pop/sources.js'
import { ConsumeStats } from '../../../ts/consumer/queues/consume-stats.js'
import { buildSubscriptionData } from '../../../ts/consumer/subscription/subscription.js'
import { viewRecords } from '../../../ts/message/message-ext.js'
import { PermName } from '../../../ts/route/topic-route-data.js'
import { settle } from '../../support/fakes/fake-remoting.js'
import { recordsAt } from '../../support/fakes/records.js'
import { FakeSource } from '../helpers/fake-source.js'
import { mockTimers } from '../helpers/mock-timers.js'

const INVISIBLE_MS = 30_000
const FROM = { brokerName: 'a', offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }
const PLACE = { brokerName: 'a', topic: 'T', retryFlag: '0', queueId: 0, reviveQueueId: 0 } as const

class FakeSources extends Sources<FakeSource> {
  readonly queues = []

  async prepare(): Promise<void> {}

  shareOf(count: number): number {
    return count
  }

  protected create({ topic }: SubscriptionData, brokerName: string): FakeSource {
    return Object.assign(new FakeSource(topic, brokerName), { freshUntilMs: Infinity })
  }
}

/** A running receiver with the sources `a` and `b`, whose sink wants nothing yet. */
async function setUp(t: TestContext) {
  mockTimers(t)
  const handedBack: number[] = []
  const invoke = async (_address: string, _code: number, { offset }: { offset: number }) => {
    handedBack.push(offset)
    return { extFields: { popTime: 0, invisibleTime: 0, reviveQid: 0 } }
  }
  const route = { queueDatas: ['a', 'b'].map(brokerName => ({ brokerName, perm: PermName.READ })) }
  const routes = { get: () => route, findBroker: () => undefined }
  const features = { latest: () => undefined }
  const instance = { routes, features, brokerApi: { invoke }, requireMaster: () => 'a:1', waitOptions: () => ({}) }
  const stats = new ConsumeStats()
  const member = {
    instance,
    config: { consumerGroup: 'g', mqClientApiTimeout: 3_000 },
    subscriptions: { current: new Map([['T', buildSubscriptionData('T', '*', 0)]]) },
    stats: () => stats,
    retryLimit: async () => Infinity,
    report: assert.ifError
    // The cast is needed because this fake has only what a receiver uses.
  } as unknown as GroupMember
  const demand = { count: 0, invisibleTimeMs: INVISIBLE_MS, waitMs: Infinity }
  const sink = { renews: true, demand: () => demand, withdraw: () => [] }
  const receiver = new Receiver(member, sink, {}, () => new FakeSources(member))
  await receiver.start()
  const [a, b] = [receiver.sources.all[0]!, receiver.sources.all[1]!]
  async function pass(ms: number): Promise<void> {
    await settle()
    t.mock.timers.tick(ms)
    await settle()
    await settle()
  }
  async function want(count: number): Promise<void> {
    demand.count = count
    await pass(TICK_MS)
  }
  /** Of each source, what its pops in flight ask for. */
  const asked = () =>
    [a, b].map(({ pops }) => pops.map(({ count, pollMs }) => `${count} ${pollMs > 0 ? 'long' : 'short'}`).join())
  return { receiver, a, b, handedBack, pass, want, asked }
}

function partAt(offset: number): Part {
  const checkpoint = { ...PLACE, startOffset: offset, popTime: Date.now(), invisibleTime: INVISIBLE_MS }
  return { checkpoint, messages: viewRecords(recordsAt([offset]), FROM) }
}

describe('a receiver', () => {
  it('asks only the source with an offer, until that has responded', async t => {
    const { b, want, asked, pass } = await setUp(t)
    b.setBacklog(true, 1)
    await want(3)
    assert.deepEqual(asked(), ['', '3 short'])
    b.setBacklog(false)
    b.end()
    await pass(0)
    assert.deepEqual(asked(), ['3 long', '3 long'])
  })

  it('gives the workers of a pop that is no longer expected to another source', async t => {
    const { a, b, want, asked, pass } = await setUp(t)
    a.shortPollMs = 1_000
    for (const source of [a, b]) source.setBacklog(true)
    await want(3)
    assert.deepEqual(asked(), ['3 short', ''])
    await pass(1_000)
    assert.deepEqual([asked(), a.hasBacklog], [['3 short', '3 short'], false])
  })

  it('hands back all messages of a response whose delivery fails', async t => {
    const { receiver, a, want, handedBack, pass } = await setUp(t)
    const { deliveries, leases } = receiver
    await want(3)
    t.mock.method(a, 'admit').mock.mockImplementationOnce(() => Promise.reject(new Error('no good')), 1)
    a.end(deliveries.deliver(deliveries.hold(a, [0, 1, 2].map(partAt), a.pops[0]!, true)))
    await pass(TICK_MS)
    assert.deepEqual([a.error?.message, leases.heldCount, handedBack], ['no good', 0, [0, 1, 2]])
  })

  it('hands back what its sink has not finished when it closes, and what a long poll brings later', async t => {
    const { receiver, a, b, want, handedBack, pass } = await setUp(t)
    const { deliveries } = receiver
    await want(3)
    a.end(deliveries.deliver(deliveries.hold(a, [partAt(0)], a.pops[0]!, true)))
    await want(0)
    receiver.stop()
    const closed = receiver.close()
    await pass(TICK_MS)
    await closed
    b.end(deliveries.deliver(deliveries.hold(b, [partAt(1)], b.pops[0]!, true)))
    await pass(0)
    await pass(TICK_MS)
    assert.deepEqual(handedBack, [0, 1])
  })

  it('notices a held message that is on no way to its sink', async t => {
    const { receiver, a, want, pass } = await setUp(t)
    await want(1)
    receiver.deliveries.hold(a, [partAt(0)], a.pops[0]!, true)
    await assert.rejects(pass(TICK_MS), /broken its own rule that each held message is/)
  })
})

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import { PushConsumer } from '../../../../ts/consumer/push-consumer.js'
import { RequestCode } from '../../../../ts/remoting/request-code.js'
import type { FakeAnswer } from '../../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf, settle } from '../../../support/fakes/fake-remoting.js'
import { mockTimers, withEndlessSlices } from '../../helpers/mock-timers.js'

withEndlessSlices()

const A = 'a:10911'
const B = 'b:10911'

/** The first of two members, on Apache's masters `a` and `b` with two queues each. */
class Member {
  readonly remoting = new FakeRemoting()
  readonly reports: string[] = []
  readonly consumer: PushConsumer
  /** By address, the entries beside this member's first. A master without any hangs. */
  readonly others = new Map([A, B].map(address => [address, ['z']]))
  /** Makes the masters this package's. */
  agreement: string | undefined
  /** The highest version of the group's subscriptions. */
  subVersion = 0
  readonly #t: TestContext

  private constructor(t: TestContext) {
    this.#t = t
    mockTimers(t)
    const { remoting } = this
    const onError = (error: Error): void => void this.reports.push(error.message)
    const options = { namesrvAddr: 'n:1', consumerGroup: 'cg', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const
    this.consumer = new PushConsumer({ ...options, pollNameServerInterval: 600_000, onError }, registryOf(remoting))
    remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, ({ address }) => this.#listAt(address))
    remoting.answers.set(RequestCode.GET_CONSUMER_CONNECTION_LIST, () => {
      const subscriptionTable = { T: { subString: '*', subVersion: this.subVersion } }
      return { body: Buffer.from(JSON.stringify({ messageModel: 'CLUSTERING', subscriptionTable })) }
    })
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ extFields: { offset: '0' } }))
    remoting.answers.set(RequestCode.LOCK_BATCH_MQ, ({ body }) => ({
      body: Buffer.from(JSON.stringify({ lockOKMQSet: JSON.parse(String(body)).mqSet }))
    }))
    this.consumer.subscribe('T', '*', () => undefined)
  }

  static async start(
    t: TestContext,
    agreement?: string,
    brokers: Record<string, number> = { a: 2, b: 2 },
    onA = ['z']
  ) {
    const member = new Member(t)
    member.others.set(A, onA)
    member.agreement = agreement
    member.route(brokers)
    await member.consumer.start()
    await member.pass(6_000)
    return member
  }

  #listAt(address: string): FakeAnswer | Promise<FakeAnswer> {
    const others = this.others.get(address)
    if (others === undefined) return new Promise(() => undefined)
    const body = Buffer.from(JSON.stringify({ consumerIdList: [this.consumer.clientId, ...others] }))
    return { body, extFields: this.agreement === undefined ? {} : { agreement: this.agreement } }
  }

  route(brokers: Record<string, number>): void {
    this.remoting.route({ T: brokers, '%RETRY%cg': brokers })
  }

  /** The member finds a new route by itself. */
  async finds(brokers: Record<string, number>): Promise<void> {
    this.route(brokers)
    await this.#request('n:1', RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'T' })
  }

  notified(address = A): Promise<void> {
    return this.#request(address, RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, { consumerGroup: 'cg' })
  }

  async #request(address: string, code: number, extFields: Record<string, string>): Promise<void> {
    const request = { code, version: 0, remark: undefined, extFields, body: Buffer.alloc(0) }
    await this.remoting.requestHandler(address, request)
    await settle()
  }

  /** Lets time pass, and returns the member's queues. */
  async pass(ms: number): Promise<string> {
    for (let passed = 0; passed < ms; passed += 250) {
      this.#t.mock.timers.tick(250)
      await settle()
    }
    const queues = this.consumer.assignedMessageQueues.filter(({ topic }) => topic === 'T')
    return queues.map(({ brokerName, queueId }) => brokerName + queueId).join(' ')
  }

  count(code: number): number {
    return this.remoting.requestsOf(code).length
  }

  /** The topics in the heartbeats to `a`, from this number of all heartbeats on. */
  topicsOfHeartbeats(from: number): string[] {
    const heartbeats = this.remoting.requestsOf(RequestCode.HEART_BEAT).slice(from)
    return heartbeats
      .filter(({ address }) => address === A)
      .map(({ body }) => JSON.parse(String(body)).consumerDataSet[0].subscriptionDataSet as { topic: string }[])
      .map(subscriptions => subscriptions.map(({ topic }) => topic).join(' '))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.consumer.shutdown()
  }
}

describe('the list of members', () => {
  it('comes from the first master', async t => {
    await using member = await Member.start(t)
    const atStart = member.count(RequestCode.GET_CONSUMER_LIST_BY_GROUP)
    await member.pass(30_000)
    const asked = member.remoting.requestsOf(RequestCode.GET_CONSUMER_LIST_BY_GROUP).slice(atStart)
    assert.deepEqual(new Set(asked.map(({ address }) => address)), new Set([A]))
  })

  it('comes from the next master after the first one was frozen, because that may list a member which has left', async t => {
    await using member = await Member.start(t)
    member.others.set(A, ['!left', 'z'])
    member.remoting.closeHandler(A, 'it does not respond')
    await member.notified()
    assert.equal(await member.pass(120_000), 'a0 a1')
  })

  it('comes from the next master if a new member finds more members on the first', async t => {
    await using member = await Member.start(t, undefined, undefined, ['!left', 'z'])
    assert.equal(await member.pass(250), 'a0 a1')
  })

  it('comes from the next master within a second if the first one hangs', async t => {
    await using member = await Member.start(t)
    member.others.delete(A)
    member.others.set(B, [])
    await member.notified(B)
    assert.equal(await member.pass(1_500), 'a0 a1 b0 b1')
  })

  it('comes from the next master for as long as the first one lacks a member after its restart', async t => {
    await using member = await Member.start(t)
    member.others.set(A, [])
    member.remoting.closeHandler(A, 'it has stopped')
    for (let second = 0; second < 30; second++) {
      await member.notified()
      assert.equal(await member.pass(1_000), 'a0 a1')
    }
  })

  it("counts each id once with several masters, and each entry with one, as Java's members do", async t => {
    await using member = await Member.start(t, undefined, { a: 4, b: 4 })
    member.others.set(A, ['z', 'z', 'z'])
    await member.notified()
    assert.equal(await member.pass(1_000), 'a0 a1 a2 a3')
    await member.finds({ a: 8 })
    await member.notified()
    assert.equal(await member.pass(1_000), 'a0 a1')
  })

  it('shows a second process with this id only if the entry outlasts those of lost connections', async t => {
    await using member = await Member.start(t)
    const reported = () => member.reports.filter(report => report.includes('has the same id')).length
    member.remoting.closeHandler(A, 'it does not respond')
    for (const address of [A, B]) member.others.set(address, [member.consumer.clientId!, 'z'])
    await member.pass(130_000)
    assert.equal(reported(), 0)
    await member.pass(45_000)
    assert.equal(reported(), 1)
  })
})

describe('a topic that has grown', () => {
  it("makes the member that finds it have Apache's broker notify the group", async t => {
    await using member = await Member.start(t)
    const before = member.count(RequestCode.HEART_BEAT)
    await member.finds({ a: 4, b: 4 })
    await member.pass(1_000)
    assert.deepEqual(member.topicsOfHeartbeats(before), ['T', 'T %RETRY%cg'])
  })

  it('is divided and announced although its new master is slow to accept a heartbeat', async t => {
    await using member = await Member.start(t)
    const never = new Promise<FakeAnswer>(() => undefined)
    member.remoting.answers.set(RequestCode.HEART_BEAT, ({ address }) => (address === 'c:10911' ? never : {}))
    const before = member.count(RequestCode.HEART_BEAT)
    member.route({ a: 1, b: 1, c: 1 })
    await member.notified()
    assert.equal(await member.pass(500), 'a0')
    assert.ok(member.topicsOfHeartbeats(before).includes('T'))
  })

  for (const agreement of [undefined, 'nothing', 'strategy']) {
    it(`is found at once after a notification: agreement ${agreement}`, async t => {
      await using member = await Member.start(t, agreement)
      member.route({ a: 4, b: 4 })
      await member.notified()
      assert.equal(await member.pass(1_000), 'a0 a1 a2 a3')
    })
  }

  it('is found once the members stay the same, because a new one may know of it', async t => {
    await using member = await Member.start(t)
    member.route({ a: 6, b: 3 })
    member.others.set(A, ['y', 'z'])
    await member.notified()
    assert.equal(await member.pass(250), 'a0 a1')
    assert.equal(await member.pass(2_000), 'a0 a1 a2')
  })

  it('is looked for by only the first three after a change of the members, and by all after a notification', async t => {
    await using member = await Member.start(t)
    const lookups = (): number => member.count(RequestCode.GET_ROUTEINFO_BY_TOPIC)
    const atStart = lookups()
    member.others.set(A, ['!1', '!2', '!3'])
    await member.notified()
    await member.pass(5_000)
    const before = lookups()
    assert.ok(before > atStart, 'new members would find no change')
    member.others.set(A, ['!1', '!2', '!3', 'y'])
    await member.notified()
    await member.pass(5_000)
    assert.equal(lookups(), before)
    await member.notified()
    await member.pass(250)
    assert.ok(lookups() > before)
  })

  it('is looked for once after a start, because a notification in that moment passes for that of the start', async t => {
    await using member = await Member.start(t)
    const lookups = member.remoting.requestsOf(RequestCode.GET_ROUTEINFO_BY_TOPIC)
    assert.ok(lookups.filter(({ extFields }) => extFields['topic'] === 'T').length > 1)
  })

  it('is not looked for while the broker says that all members have the same queues', async t => {
    await using member = await Member.start(t, 'queues')
    const before = member.count(RequestCode.GET_ROUTEINFO_BY_TOPIC)
    member.others.set(A, ['y', 'z'])
    await member.notified()
    await member.pass(5_000)
    assert.equal(member.count(RequestCode.GET_ROUTEINFO_BY_TOPIC), before)
  })
})

async function withoutB(t: TestContext, agreement?: string): Promise<Member> {
  const member = await Member.start(t, agreement)
  // As it does for every change of the group.
  await member.notified(B)
  await member.pass(250)
  member.remoting.closeHandler(B, 'it has stopped')
  await member.finds({ a: 2 })
  assert.equal(await member.pass(2_000), 'a0 a1')
  return member
}

describe('the queues of a master that is away', () => {
  for (const agreement of [undefined, 'queues']) {
    it(`keep their place in the division for 35 seconds: agreement ${agreement}`, async t => {
      await using member = await withoutB(t, agreement)
      assert.equal(await member.pass(32_000), 'a0 a1')
      assert.equal(await member.pass(2_000), 'a0')
    })
  }

  it('are not reserved if a member has joined just before, because it may not know the master', async t => {
    await using member = await Member.start(t)
    member.others.set(A, ['y'])
    await member.notified()
    await member.pass(3_000)
    await member.finds({ a: 2 })
    assert.equal(await member.pass(1_000), 'a0')
  })

  it('leave and return without a renewal, which the others would take for another division', async t => {
    await using member = await Member.start(t, undefined, { a: 1, b: 3 })
    const before = member.count(RequestCode.HEART_BEAT)
    member.remoting.closeHandler(B, 'it has stopped')
    await member.finds({ a: 1 })
    assert.equal(await member.pass(2_000), 'a0')
    member.route({ a: 1, b: 3 })
    assert.equal(await member.pass(4_000), 'a0 b0')
    assert.deepEqual(member.topicsOfHeartbeats(before), [])
  })

  it('are read again soon after their master accepts a heartbeat', async t => {
    await using member = await Member.start(t, undefined, { a: 1, b: 3 })
    const { answers } = member.remoting
    answers.set(RequestCode.HEART_BEAT, ({ address }) => (address === B ? new Error('refused') : {}))
    member.remoting.closeHandler(B, 'it has stopped')
    await member.finds({ a: 1 })
    // The search for the master has reached its longest pause, and has just begun one.
    assert.equal(await member.pass(10_000), 'a0')
    answers.delete(RequestCode.HEART_BEAT)
    member.route({ a: 1, b: 3 })
    assert.equal(await member.pass(2_500), 'a0 b0')
  })

  const signs: Record<string, (member: Member) => unknown> = {
    'another member has renewed its subscriptions': member => (member.subVersion = Date.now()),
    'the broker notifies the group': member => member.notified(),
    'a member has come': member => member.others.set(A, ['y']),
    'our broker finds other queues among the members': member => (member.agreement = 'strategy')
  }
  for (const [sign, give] of Object.entries(signs)) {
    it(`are given up until its return if ${sign}`, async t => {
      await using member = await withoutB(t)
      await give(member)
      assert.equal(await member.pass(3_000), 'a0')
      member.agreement &&= 'queues'
      assert.equal(await member.pass(8_000), 'a0')
      await member.finds({ a: 2, b: 2 })
      assert.equal(await member.pass(1_000), 'a0 a1')
    })
  }
})

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import Long from 'long'
import type { PushConsumerInit } from '../../../../ts/consumer/config/options.js'
import type { MessageListenerConcurrently } from '../../../../ts/consumer/listener/types.js'
import { PushConsumer } from '../../../../ts/consumer/push-consumer.js'
import { RequestCode } from '../../../../ts/remoting/request-code.js'
import { recordsIn } from '../../../../ts/remoting/completion-reader.js'
import type { FakePull } from '../../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf, settle } from '../../../support/fakes/fake-remoting.js'
import { recordsAt } from '../../../support/fakes/records.js'
import { mockTimers, withEndlessSlices } from '../../helpers/mock-timers.js'

withEndlessSlices()

/** A consumer of a topic T with two queues on one broker, whose group has the members that the test says. */
class Member {
  readonly remoting = new FakeRemoting()
  readonly reports: string[] = []
  readonly consumer: PushConsumer
  /** Client ids of others in the group, all after ours. */
  others: string[] = []
  /** What the broker has stored, by queue. */
  readonly stored = new Map<unknown, number>()
  maxOffset = 100
  mayLackMembers = false
  /** The requests that have released queues. */
  unlocked = 0
  readonly #t: TestContext

  constructor(t: TestContext, options: Partial<PushConsumerInit> = {}, listener?: MessageListenerConcurrently) {
    this.#t = t
    mockTimers(t)
    const { remoting } = this
    remoting.route({ T: { a: 2 } })
    const onError = (error: Error, doing: string): void => void this.reports.push(`${doing}: ${error.message}`)
    this.consumer = new PushConsumer(
      { namesrvAddr: 'n:1', consumerGroup: 'cg', instanceName: 'me', onError, ...options },
      registryOf(remoting)
    )
    remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => ({
      extFields: { mayLackMembers: String(this.mayLackMembers) },
      body: Buffer.from(JSON.stringify({ consumerIdList: [this.consumer.clientId, ...this.others] }))
    }))
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, ({ extFields }) => {
      const offset = this.stored.get(extFields['queueId'])
      return offset === undefined ? { code: 22 } : { extFields: { offset: String(offset) } }
    })
    remoting.answers.set(RequestCode.UPDATE_CONSUMER_OFFSET, ({ extFields }) => {
      this.stored.set(extFields['queueId'], Number(extFields['commitOffset']))
      return {}
    })
    remoting.answers.set(RequestCode.LOCK_BATCH_MQ, ({ body }) => ({
      body: Buffer.from(JSON.stringify({ lockOKMQSet: JSON.parse(String(body)).mqSet }))
    }))
    remoting.answers.set(RequestCode.UNLOCK_BATCH_MQ, () => (this.unlocked++, {}))
    remoting.answers.set(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, () => ({ extFields: { offset: '0' } }))
    remoting.answers.set(RequestCode.GET_MAX_OFFSET, () => ({ extFields: { offset: String(this.maxOffset) } }))
    this.consumer.subscribe('T')
    this.consumer.registerMessageListener(listener ?? (() => undefined))
  }

  async start(): Promise<void> {
    await this.consumer.start()
    await this.pass(1)
  }

  async pass(ms: number): Promise<void> {
    this.#t.mock.timers.tick(ms)
    await settle()
  }

  /** A broker says that the group has other members. */
  async membersAre(...others: string[]): Promise<void> {
    this.others = others
    await this.asked(40, {})
    await this.pass(160)
  }

  /** The broker was greeted last by a member with this subscription. */
  lastGreeting(topic: string, tags: string[], messageModel = 'CLUSTERING'): void {
    const retry = { subString: '*', tagsSet: [] }
    const subscriptionTable = { [topic]: { subString: tags.join('||') || '*', tagsSet: tags }, '%RETRY%cg': retry }
    this.remoting.answers.set(RequestCode.GET_CONSUMER_CONNECTION_LIST, () => ({
      body: Buffer.from(JSON.stringify({ messageModel, subscriptionTable }))
    }))
  }

  /** Heartbeats are answered when what is returned is called. */
  holdHeartbeats(): () => void {
    let answer!: (command: object) => void
    const answered = new Promise<object>(resolve => (answer = resolve))
    this.remoting.answers.set(RequestCode.HEART_BEAT, () => answered)
    return () => answer({})
  }

  async asked(code: number, extFields: Record<string, string>): Promise<void> {
    await this.remoting.requestHandler('a:1', { code, version: 0, remark: undefined, extFields, body: Buffer.alloc(0) })
    await settle()
  }

  /** Queue and offset of all pulls. */
  get pulled(): unknown[][] {
    return this.remoting.pulls.map(({ extFields }) => [extFields['queueId'], extFields['queueOffset']])
  }

  pullOf(queueId: number): FakePull {
    return this.remoting.pulls.findLast(({ extFields }) => extFields['queueId'] === queueId)!
  }

  async receive(queueId: number, ...offsets: number[]): Promise<void> {
    const next = Long.fromNumber(offsets.at(-1)! + 1)
    this.pullOf(queueId).answer({ records: recordsIn(recordsAt(offsets)), nextBeginOffset: next })
    await settle()
  }
}

/** A listener whose calls end when the test says so. */
function slowListener(): { listener: MessageListenerConcurrently; end: () => Promise<void> } {
  const calls: (() => void)[] = []
  return {
    listener: () => new Promise<void>(resolve => void calls.push(resolve)),
    end: async () => {
      for (const call of calls.splice(0)) call()
      await settle()
    }
  }
}

describe('a queue that nobody else can have', () => {
  it('is pulled at once', async t => {
    const member = new Member(t)
    await member.start()
    assert.deepEqual(member.pulled, [
      [0, 100],
      [1, 100]
    ])
    await member.consumer.shutdown()
  })

  it('waits for the answer of the broker to the first heartbeat: pulls of groups it does not know are refused', async t => {
    const member = new Member(t)
    const answer = member.holdHeartbeats()
    const started = member.consumer.start()
    await settle()
    await member.membersAre()
    assert.deepEqual(member.pulled, [])
    answer()
    await started
    await member.pass(5)
    assert.equal(member.pulled.length, 2)
    await member.consumer.shutdown()
  })

  it('is pulled by a version of the subscription that the broker knows for sure', async t => {
    const member = new Member(t)
    member.remoting.route({ T: { a: 2 }, U: { a: 1 } })
    await member.start()
    const answer = member.holdHeartbeats()
    member.consumer.subscribe('U')
    await settle()
    await member.membersAre()
    const pull = member.remoting.pulls.at(-1)!
    assert.deepEqual([pull.extFields['topic'], pull.extFields['subVersion']], ['U', 0])
    answer()
    await member.consumer.shutdown()
  })

  it('is pulled as soon as its topic is there, which a name server tells or the consumer finds', async t => {
    for (const isTold of [true, false]) {
      const member = new Member(t)
      member.remoting.route({})
      await member.start()
      await member.pass(10_000)
      const { length } = member.remoting
        .requestsOf(RequestCode.GET_ROUTEINFO_BY_TOPIC)
        .filter(({ extFields }) => extFields['topic'] === 'T')
      assert.ok(length < 16, `${length} looks in 10 s`)
      member.remoting.route({ T: { a: 2 } })
      if (isTold) await member.asked(105, { topic: 'T' })
      else await member.pass(1000)
      await member.pass(5)
      assert.equal(member.pulled.length, 2)
      await member.consumer.shutdown()
      t.mock.timers.reset()
    }
  })
})

describe('a queue that comes from another member', () => {
  it('is left to it for half a second, and goes on from the offset that is stored then', async t => {
    const member = new Member(t)
    member.stored.set(0, 7)
    member.others = ['zzz']
    await member.start()
    await member.pass(450)
    assert.deepEqual(member.pulled, [])
    member.stored.set(0, 42)
    await member.pass(50)
    assert.deepEqual(member.pulled, [[0, 42]])
    await member.consumer.shutdown()
  })

  it('begins after the messages there were when it came, if no offset is stored', async t => {
    const member = new Member(t)
    member.others = ['zzz']
    await member.start()
    member.maxOffset = 105
    await member.pass(500)
    assert.deepEqual(member.pulled, [[0, 100]])
    await member.consumer.shutdown()
  })

  it('does not come when it is given to somebody else before', async t => {
    const member = new Member(t)
    member.others = ['zzz']
    await member.start()
    await member.membersAre('000', '111', 'zzz')
    await member.pass(1000)
    assert.deepEqual(member.pulled, [])
    await member.consumer.shutdown()
  })
})

it('stores its offsets again if a master has left the routes before its connection closed', async t => {
  const member = new Member(t, { pollNameServerInterval: 1_000 })
  await member.start()
  await member.pass(5_000)
  member.remoting.route({ T: { b: 2 } })
  member.others = []
  const listed = member.remoting.answers.get(RequestCode.GET_CONSUMER_LIST_BY_GROUP)!
  // No rebalance takes the queues away meanwhile.
  member.remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => ({ code: 14 }))
  await member.pass(1_000)
  member.remoting.closeHandler('a:10911', 'it has stopped')
  member.stored.clear()
  member.remoting.route({ T: { a: 2 } })
  await member.pass(1_000)
  member.remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, listed)
  await member.pass(5_000)
  for (const pull of member.remoting.pulls) pull.answer({ code: 19, nextBeginOffset: Long.fromNumber(100) })
  await member.pass(5_000)
  assert.deepEqual([...member.stored.values()], [100, 100])
  await member.consumer.shutdown()
})

describe('a queue that goes to another member', () => {
  it('is handed on no more; its listener may end, and then the offset is stored', async t => {
    const { listener, end } = slowListener()
    const member = new Member(t, { consumeThreadMax: 2 }, listener)
    await member.start()
    await member.receive(1, 100, 101, 102)
    await member.membersAre('zzz')
    assert.deepEqual(
      member.consumer.assignedMessageQueues.map(mq => mq.queueId),
      [0]
    )
    assert.deepEqual([...member.stored.values()], [100, 100])
    await end()
    assert.deepEqual([...member.stored.values()], [100, 102])
    await member.consumer.shutdown()
    assert.equal(member.stored.get(1), 102, 'and never again')
  })

  it('waits 30 seconds for a call that lasts, and no longer', async t => {
    const { listener, end } = slowListener()
    const member = new Member(t, { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }, listener)
    await member.start()
    await member.receive(1, 0)
    await member.membersAre('zzz')
    await member.pass(29_000)
    assert.equal(member.unlocked, 0)
    await member.pass(1_000)
    assert.deepEqual([member.stored.get(1), member.unlocked], [0, 1])
    await end()
    await member.consumer.shutdown()
    assert.equal(member.stored.get(1), 0)
  })

  it('is stored where it was begun when nothing came, so that the next member misses nothing', async t => {
    const member = new Member(t)
    await member.start()
    await member.membersAre('zzz')
    assert.equal(member.stored.get(1), 100)
    await member.consumer.shutdown()
  })

  it('goes too while the listener of a consumer that shuts down is waited for', async t => {
    const { listener, end } = slowListener()
    const member = new Member(t, {}, listener)
    await member.start()
    await member.receive(0, 100)
    const ended = member.consumer.shutdown()
    await member.membersAre('zzz')
    member.stored.set(1, 150)
    await end()
    await ended
    assert.equal(member.stored.get(1), 150, 'how far the other member is stays')
  })

  it('comes back from where it was when the other member leaves at once', async t => {
    const { listener, end } = slowListener()
    const member = new Member(t, {}, listener)
    await member.start()
    await member.receive(1, 100)
    await member.membersAre('zzz')
    await member.membersAre()
    const pulls = member.pulled.length
    await end()
    assert.deepEqual(member.pulled.slice(pulls), [[1, 101]])
    await member.consumer.shutdown()
  })
})

async function restarted(t: TestContext) {
  const member = new Member(t)
  member.others = ['z']
  await member.start()
  await member.pass(500)
  member.others = []
  member.remoting.closeHandler('a:10911', 'the peer closed the connection')
  return member
}

async function queuesAfter(member: Member, ms: number) {
  for (let passed = 0; passed < ms; passed += 100) await member.pass(100)
  return member.consumer.assignedMessageQueues.map(({ queueId }) => queueId)
}

describe('a member that a restarted broker does not list yet', () => {
  it('keeps its queues for four seconds', async t => {
    const member = await restarted(t)
    assert.deepEqual(await queuesAfter(member, 3_800), [0])
    assert.deepEqual(await queuesAfter(member, 1_700), [0, 1])
    await member.consumer.shutdown()
  })

  it('loses them at once if it returns and then leaves', async t => {
    const member = await restarted(t)
    await queuesAfter(member, 500)
    await member.membersAre('z')
    await member.membersAre()
    assert.deepEqual(await queuesAfter(member, 100), [0, 1])
    await member.consumer.shutdown()
  })

  it('loses them although the connection keeps closing', async t => {
    const member = await restarted(t)
    for (let second = 0; second < 6; second++) {
      await queuesAfter(member, 1_000)
      member.remoting.closeHandler('a:10911', 'the peer closed the connection')
    }
    assert.deepEqual(await queuesAfter(member, 100), [0, 1])
    await member.consumer.shutdown()
  })
})

describe('a member that a former master does not list any more', () => {
  it('keeps its queues for four seconds', async t => {
    const member = new Member(t)
    member.others = ['z']
    await member.start()
    await member.pass(500)
    member.mayLackMembers = true
    await member.membersAre()
    assert.deepEqual(await queuesAfter(member, 3_000), [0])
    assert.deepEqual(await queuesAfter(member, 2_500), [0, 1])
    await member.consumer.shutdown()
  })
})

describe('a queue of a topic that is not subscribed any more', () => {
  it('is stored when its listener has ended', async t => {
    const { listener, end } = slowListener()
    const member = new Member(t, {}, listener)
    await member.start()
    await member.receive(1, 100)
    member.consumer.unsubscribe('T')
    await settle()
    await member.pass(160)
    assert.deepEqual(member.consumer.assignedMessageQueues, [])
    await end()
    assert.equal(member.stored.get(1), 101)
    await member.consumer.shutdown()
  })
})

describe('members of a group that subscribe to different things', () => {
  it('are named with both subscriptions, once for each change', async t => {
    const member = new Member(t)
    await member.start()
    assert.equal(
      member.remoting.requestsOf(RequestCode.GET_CONSUMER_CONNECTION_LIST).length,
      0,
      'a member that is alone does not ask'
    )
    member.lastGreeting('U', ['B', 'A'])
    await member.membersAre('zzz')
    for (let round = 0; round < 3; round++) await member.pass(20_000)
    assert.equal(member.reports.length, 1)
    const text = `consumer group cg .* this one \\(${member.consumer.clientId}\\) subscribes to T: \\*, and another \\(zzz\\) to U: A \\|\\| B;`
    assert.match(member.reports[0]!, new RegExp(text))
    assert.equal(member.remoting.requestsOf(RequestCode.GET_CONSUMER_CONNECTION_LIST).length, 2)
    member.lastGreeting('T', [], 'BROADCASTING')
    await member.membersAre('xxx', 'yyy')
    assert.match(member.reports[1]!, /another \(one of xxx, yyy\) to T: \* \(broadcasting\);/)
    member.lastGreeting('T', [])
    await member.membersAre('yyy')
    await member.pass(500)
    assert.equal(member.reports.length, 2)
    await member.consumer.shutdown()
  })

  it('are reported only after 15 minutes without a change if every broker defers their messages', async t => {
    const member = new Member(t)
    member.remoting.route({ T: { a: 2, b: 2 } })
    await member.start()
    const own = { topic: 'T', subString: '*', tagsSet: [] }
    const memberFilters = [own, { topic: 'T', subString: 'A', tagsSet: ['A'] }]
    const deferring = new Set(['a:10911', 'b:10911'])
    member.remoting.answers.set(RequestCode.GET_CONSUMER_CONNECTION_LIST, ({ address }) => {
      const group = { messageModel: 'CLUSTERING', subscriptionTable: { T: own }, memberFilters }
      return { body: Buffer.from(JSON.stringify({ ...group, defersMessages: deferring.has(address) })) }
    })
    for (const other of ['yyy', 'zzz']) {
      await member.membersAre(other)
      await member.pass(500)
      await member.pass(14 * 60_000)
    }
    assert.equal(member.reports.join(), '')
    await member.pass(60_000)
    assert.match(member.reports.join(), /different filters for 15 minutes.* \(zzz\) to T: A; .* are delayed/)
    deferring.delete('b:10911')
    await member.membersAre('yyy')
    assert.match(member.reports[1]!, /each gets only a part of its messages/)
    await member.consumer.shutdown()
  })

  it('are looked for at once by a new member and the first three, and by the others when the changes have ended', async t => {
    const member = new Member(t)
    const checks = (): number => member.remoting.requestsOf(RequestCode.GET_CONSUMER_CONNECTION_LIST).length
    member.lastGreeting('T', ['A'])
    member.others = ['!1', '!2', '!3']
    await member.start()
    await member.pass(500)
    assert.deepEqual([checks(), member.reports.length], [1, 1])
    for (const joined of ['x', 'y', 'z']) {
      await member.membersAre('!1', '!2', '!3', joined)
      await member.pass(20_000)
    }
    assert.equal(checks(), 1)
    await member.pass(20_000)
    assert.deepEqual([checks(), member.reports.length], [2, 2])
    await member.membersAre('!1', '!2', 'z')
    assert.deepEqual([checks(), member.reports.length], [3, 3])
    await member.consumer.shutdown()
  })

  it('are not suspected when the broker has not heard yet of what this one subscribes to', async t => {
    const member = new Member(t)
    await member.start()
    member.lastGreeting('T', [])
    await member.membersAre('zzz')
    const answer = member.holdHeartbeats()
    member.consumer.subscribe('U')
    await member.pass(500)
    answer()
    await member.pass(1)
    assert.deepEqual(
      [member.remoting.requestsOf(RequestCode.GET_CONSUMER_CONNECTION_LIST).length, member.reports],
      [2, []]
    )
    await member.consumer.shutdown()
  })

  it('are the reason why a broker refuses a pull; without them a refusal is reported when it repeats', async t => {
    for (const others of [[], ['zzz']]) {
      const member = new Member(t)
      await member.start()
      member.lastGreeting('T', [])
      await member.membersAre(...others)
      member.lastGreeting('U', [])
      for (let again = 0; again < 3; again++) {
        member.pullOf(0).answer({ code: 24, remark: "the consumer's subscription not exist" })
        await settle()
        await member.pass(1000)
      }
      const expected = others.length === 0 ? [/^pulling .*not exist/, /^pulling/] : [/another \(zzz\) to U: \*/]
      assert.equal(member.reports.length, expected.length)
      for (const [index, text] of expected.entries()) assert.match(member.reports[index]!, text)
      await member.consumer.shutdown()
      t.mock.timers.reset()
    }
  })
})

it('sends a few heartbeats when it starts with 100 topics, and when all of them get more queues', async t => {
  const member = new Member(t, { pollNameServerInterval: 5_000, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' })
  const heartbeats = (): number => member.remoting.requestsOf(RequestCode.HEART_BEAT).length
  const topics = ['T', ...Array.from({ length: 99 }, (_, index) => `T${index}`)]
  const routeAll = (a: number): void => member.remoting.route(Object.fromEntries(topics.map(topic => [topic, { a }])))
  routeAll(1)
  for (const topic of topics) member.consumer.subscribe(topic)
  await member.start()
  assert.equal((await queuesAfter(member, 4_000)).length, 100)
  const atStart = heartbeats()
  assert.ok(atStart <= 4, `${atStart} heartbeats`)
  routeAll(2)
  assert.equal((await queuesAfter(member, 5_000)).length, 200)
  assert.ok(heartbeats() - atStart <= 2, `${heartbeats() - atStart} more heartbeats`)
  await member.consumer.shutdown()
})

it('asks for one notification at a time only while there is no other master to ask for the members', async t => {
  const member = new Member(t)
  const asksForOne = (): unknown =>
    member.remoting.requestsOf(RequestCode.GET_CONSUMER_LIST_BY_GROUP).at(-1)!.extFields['notifiesOnce']
  await member.start()
  assert.equal(asksForOne(), true)
  member.remoting.route({ T: { a: 2, b: 2 } })
  await member.pass(30_000)
  await member.membersAre()
  assert.equal(asksForOne(), undefined)
  await member.consumer.shutdown()
})

describe('a broker that knows no member of the group', () => {
  it('is reported only if it still knows none at the next rebalance', async t => {
    const member = new Member(t)
    member.remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => ({ code: 1, remark: 'no consumer' }))
    await member.start()
    assert.deepEqual(member.reports.slice(), [])
    await member.pass(1_000)
    assert.match(member.reports.join(), /rebalancing topic T: .*no consumer/)
    await member.consumer.shutdown()
  })
})

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import Long from 'long'
import { PushConsumer } from '../../../../ts/consumer/push-consumer.js'
import { ConnectionError } from '../../../../ts/errors.js'
import { RequestCode } from '../../../../ts/remoting/request-code.js'
import { pause } from '../../../../ts/timers.js'
import { recordsIn } from '../../../../ts/remoting/completion-reader.js'
import { FakeRemoting, registryOf, settle } from '../../../support/fakes/fake-remoting.js'
import { recordsAt } from '../../../support/fakes/records.js'
import { mockTimers, withEndlessSlices } from '../../helpers/mock-timers.js'
import { MASTER, SLAVE, ScriptedQueue } from '../../helpers/scripted-queue.js'

withEndlessSlices()

type Queue = { topic: string; brokerName: string; queueId: number }

/** A broker that locks queues, but for those that another member has; its group is at offset 5 in each queue. */
class Fixture {
  readonly remoting = new FakeRemoting()
  readonly consumer: PushConsumer
  readonly received: number[] = []
  readonly reports: string[] = []
  readonly others = new Set<number>()
  stored = 5
  #timers: TestContext['mock']['timers']

  constructor(t: TestContext) {
    mockTimers(t)
    this.#timers = t.mock.timers
    const { remoting } = this
    remoting.route({ T: { a: 2 } })
    const onError = (error: Error, doing: string): void => void this.reports.push(`${doing}: ${error.message}`)
    const options = { namesrvAddr: '127.0.0.1:9876', consumerGroup: 'cg', instanceName: 'me', onError }
    this.consumer = new PushConsumer(options, registryOf(remoting))
    remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => ({
      body: json({ consumerIdList: [this.consumer.clientId, 'other'] })
    }))
    remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ extFields: { offset: String(this.stored) } }))
    remoting.answers.set(RequestCode.LOCK_BATCH_MQ, ({ body }) => {
      const { mqSet } = JSON.parse(body.toString()) as { mqSet: Queue[] }
      return { body: json({ lockOKMQSet: mqSet.filter(({ queueId }) => !this.others.has(queueId)) }) }
    })
    this.consumer.subscribe('T')
    this.consumer.registerMessageListener(([message]) => void this.received.push(message!.queueOffsetNumber), {
      orderly: true
    })
  }

  async pass(ms: number): Promise<void> {
    this.#timers.tick(ms)
    await settle()
    await settle()
  }

  async started(): Promise<void> {
    await this.consumer.start()
    await this.pass(1)
  }

  /** The queues that are read. */
  get queueIds(): number[] {
    return this.consumer.assignedMessageQueues.map(mq => mq.queueId)
  }

  async answerPull(offsets: number[]): Promise<void> {
    const next = Long.fromNumber(offsets.at(-1)! + 1)
    const { pulls } = this.remoting
    pulls.at(-1)!.answer({ records: recordsIn(recordsAt(offsets)), nextBeginOffset: next })
    await settle()
  }
}

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value))
}

/** The allocation gives this member, one of two, the first queue. */
const OWN = [0]

describe('an orderly member', () => {
  it('reads a queue once the broker has locked it, renews the lock, and unlocks at the end', async t => {
    const fixture = new Fixture(t)
    const { remoting, consumer } = fixture
    fixture.others.add(0)
    await fixture.started()
    assert.deepEqual(fixture.queueIds, [])
    fixture.others.clear()
    await fixture.pass(500)
    assert.deepEqual(fixture.queueIds, OWN)
    const { length } = remoting.requestsOf(RequestCode.LOCK_BATCH_MQ)
    await fixture.pass(20_000)
    assert.equal(remoting.requestsOf(RequestCode.LOCK_BATCH_MQ).length, length + 1)
    const renewal = JSON.parse(remoting.requestsOf(RequestCode.LOCK_BATCH_MQ).at(-1)!.body.toString()) as Record<
      string,
      unknown
    >
    assert.deepEqual(renewal, {
      consumerGroup: 'cg',
      clientId: consumer.clientId,
      mqSet: [{ brokerName: 'a', queueId: 0, topic: 'T' }]
    })
    await consumer.shutdown()
    assert.deepEqual(JSON.parse(remoting.requestsOf(RequestCode.UNLOCK_BATCH_MQ)[0]!.body.toString()), renewal)
  })

  it('keeps its locks although each renewal takes 12 seconds', async t => {
    const fixture = new Fixture(t)
    const { remoting, consumer } = fixture
    await fixture.started()
    const grant = remoting.answers.get(RequestCode.LOCK_BATCH_MQ)!
    remoting.answers.set(RequestCode.LOCK_BATCH_MQ, request => pause(12_000).then(() => grant(request)))
    for (let second = 0; second < 60; second++) await fixture.pass(1_000)
    assert.deepEqual([fixture.queueIds, remoting.pulls.length], [OWN, 1])
    await consumer.shutdown()
  })

  it('unlocks a queue at the end whose lock request failed, because the broker may have granted it', async t => {
    const fixture = new Fixture(t)
    const { remoting, consumer } = fixture
    remoting.answers.set(RequestCode.LOCK_BATCH_MQ, ({ address }) => new ConnectionError('gone', address))
    await fixture.started()
    await consumer.shutdown()
    assert.match(remoting.requestsOf(RequestCode.UNLOCK_BATCH_MQ)[0]!.body.toString(), /"queueId":0/)
  })

  it('leaves a queue that another member has locked, and goes on where that one ended', async t => {
    const fixture = new Fixture(t)
    const { remoting, consumer } = fixture
    await fixture.started()
    await fixture.answerPull([5, 6])
    assert.deepEqual(fixture.received, [5, 6])
    fixture.others.add(0)
    await fixture.pass(20_000)
    assert.deepEqual(fixture.queueIds, [])
    fixture.stored = 9
    fixture.others.clear()
    await fixture.pass(500)
    assert.equal(remoting.pulls.at(-1)!.extFields['queueOffset'], 9)
    await consumer.shutdown()
  })

  it('stops when its lock cannot be renewed, and does not ask again for what it has consumed', async t => {
    const fixture = new Fixture(t)
    const { remoting, consumer } = fixture
    await fixture.started()
    const lock = remoting.answers.get(RequestCode.LOCK_BATCH_MQ)!
    remoting.answers.set(RequestCode.LOCK_BATCH_MQ, ({ address }) => new ConnectionError('gone', address))
    await fixture.answerPull([5, 6])
    for (let second = 0; second < 31; second++) await fixture.pass(1_000)
    assert.deepEqual(fixture.queueIds, [])
    assert.match(fixture.reports.join(), /locking 1 queues of broker a for group cg: gone/)
    remoting.answers.set(RequestCode.LOCK_BATCH_MQ, lock)
    await fixture.pass(500)
    assert.equal(remoting.pulls.at(-1)!.extFields['queueOffset'], 7)
    await consumer.shutdown()
  })

  it('says that it is orderly, and which queues it has locked', async t => {
    const fixture = new Fixture(t)
    const { remoting, consumer } = fixture
    await fixture.started()
    const ask = {
      code: RequestCode.GET_CONSUMER_RUNNING_INFO,
      version: 0,
      remark: undefined,
      extFields: { consumerGroup: 'cg' },
      body: Buffer.alloc(0)
    }
    const answer = await remoting.requestHandler('a:10911', ask)
    const text = Buffer.from(answer!.body!).toString()
    assert.match(text, /"PROP_CONSUMEORDERLY":"true"/)
    assert.match(text, /"locked":true/)
    await consumer.shutdown()
  })
})

const slow = (): Promise<void> => new Promise(resolve => setTimeout(resolve, 100))

describe('an orderly member whose broker may have restarted', () => {
  it('stops at once, and stores nothing without the lock', async t => {
    await using queue = await new ScriptedQueue(t).start(slow, true)
    await queue.deliver([10, 11, 12])
    queue.grantsLock = false
    queue.remoting.closeHandler(MASTER, 'reset')
    await queue.pass(100)
    await queue.pass(10_000)
    assert.deepEqual([queue.received, queue.stored], [[10], 10])
  })

  for (const [what, stored, contested, expected] of [
    ['from its own progress if nobody else had the queue', 10, false, 13],
    ['from the offset that another member stored', 11, false, 11],
    ['from the stored offset if another member held the lock', 10, true, 10]
  ] as const) {
    it(`continues ${what}`, async t => {
      await using queue = await new ScriptedQueue(t).start(undefined, true)
      await queue.deliver([10, 11, 12])
      Object.assign(queue, { stored, grantsLock: !contested })
      queue.remoting.pulls.length = 0
      queue.remoting.closeHandler(MASTER, 'reset')
      await queue.pass(0)
      queue.grantsLock = true
      await queue.pass(500)
      assert.equal(queue.pulledOffset, expected)
    })
  }

  it('does not start on a lock that was lost while it read the offset', async t => {
    await using queue = new ScriptedQueue(t)
    queue.remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => {
      queue.grantsLock = false
      queue.remoting.closeHandler(MASTER, 'reset')
      return { extFields: { offset: '10' } }
    })
    await queue.start(undefined, true)
    assert.deepEqual([queue.grantsLock, queue.remoting.pulls], [false, []])
  })

  it('does not trust its lock at a new master', async t => {
    await using queue = await new ScriptedQueue(t).start(undefined, true)
    Object.assign(queue, { brokerAddrs: { 0: SLAVE }, grantsLock: false })
    await queue.pass(10)
    assert.deepEqual(queue.consumer.assignedMessageQueues, [])
  })
})

const unlockedAt = ({ remoting }: ScriptedQueue): string[] =>
  remoting.requestsOf(RequestCode.UNLOCK_BATCH_MQ).map(({ address }) => address)

async function passSeconds(queue: ScriptedQueue, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) await queue.pass(1_000)
}

/** @param refusals how many unlock requests fail */
async function givenUp(t: TestContext, refusals: number): Promise<ScriptedQueue> {
  const queue = await new ScriptedQueue(t).start(undefined, true)
  queue.remoting.answers.set(RequestCode.UNLOCK_BATCH_MQ, () => (refusals-- > 0 ? { code: 14 } : {}))
  queue.consumer.unsubscribe('T')
  for (let ticks = 0; ticks < 10; ticks++) await queue.pass(10)
  assert.deepEqual(unlockedAt(queue), [MASTER])
  return queue
}

describe('an orderly member that gives a queue up', () => {
  it('repeats the unlock until the broker has taken it', async t => {
    await using queue = await givenUp(t, 2)
    await passSeconds(queue, 10)
    assert.deepEqual(unlockedAt(queue), [MASTER, MASTER, MASTER])
  })

  it('unlocks it at a new master too, which may have missed that', async t => {
    await using queue = await givenUp(t, 0)
    queue.brokerAddrs = { 0: SLAVE }
    await passSeconds(queue, 40)
    assert.deepEqual(unlockedAt(queue), [MASTER, SLAVE])
  })

  it('stops repeating when the lock has expired', async t => {
    await using queue = await givenUp(t, Infinity)
    await passSeconds(queue, 61)
    const { length } = unlockedAt(queue)
    await passSeconds(queue, 10)
    assert.equal(unlockedAt(queue).length, length)
  })

  it('does not unlock a queue that it has taken again', async t => {
    await using queue = await givenUp(t, Infinity)
    queue.consumer.subscribe('T')
    await passSeconds(queue, 5)
    assert.equal(queue.consumer.assignedMessageQueues.length, 1)
    const { length } = unlockedAt(queue)
    await passSeconds(queue, 20)
    assert.equal(unlockedAt(queue).length, length)
  })
})

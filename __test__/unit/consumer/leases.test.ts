import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { Leases } from '../../../ts/consumer/pop/leases.js'
import type { Change, PopCheckpoint, PopRequests } from '../../../ts/consumer/pop/requests.js'
import { ConnectionError } from '../../../ts/errors.js'
import { viewRecords } from '../../../ts/message/message-ext.js'
import { settle } from '../../support/fakes/fake-remoting.js'
import { recordsAt } from '../../support/fakes/records.js'
import { mockTimers } from '../helpers/mock-timers.js'

const INVISIBLE_MS = 30_000
const ACK_RETRY_MS = 3_000
const FROM = { brokerName: 'a', offsetDelta: 0, minOffset: undefined, maxOffset: undefined, retryTopic: undefined }
const PLACE = { brokerName: 'a', topic: 'T', retryFlag: '0', queueId: 0, startOffset: 0, reviveQueueId: 0 } as const

/** One held message. The test ends its requests. @param ageMs by the broker's clock */
function setUp(t: TestContext, { ageMs = 0, transitMs = 0 } = {}) {
  mockTimers(t)
  const changes: (Change & { respond(): void; fail(error: Error): void })[] = []
  const acks: { offsets: number[]; fail(error: Error): void }[] = []
  const reports: string[] = []
  const requests: Pick<PopRequests, 'ack' | 'changeInvisibleTime' | 'successorOf'> = {
    successorOf: () => undefined,
    ack: (_broker, offsets) => new Promise((_, fail) => acks.push({ offsets: [...offsets.values()].flat(), fail })),
    changeInvisibleTime: (old, _offset, change) =>
      new Promise((resolve, fail) => changes.push({ ...change, respond: () => resolve(old), fail }))
  }
  const leases = new Leases(requests as PopRequests, ACK_RETRY_MS, error => reports.push(error.message))
  const message = viewRecords(recordsAt([0]), FROM)[0]!
  const checkpoint: PopCheckpoint = { ...PLACE, popTime: Date.now() - ageMs, invisibleTime: INVISIBLE_MS }
  leases.hold(message, checkpoint, Date.now(), transitMs)
  async function pass(ms: number): Promise<void> {
    await settle()
    t.mock.timers.tick(ms)
    await settle()
  }
  /** Refuses the connection of the latest request, again and again. */
  async function beDown(sent: { fail(error: Error): void }[], ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 100) {
      await settle()
      sent.at(-1)?.fail(new ConnectionError('refused', 'a:1', { outage: true }))
      await pass(100)
    }
  }
  return { leases, message, checkpoint, changes, acks, reports, pass, beDown }
}

describe('a popped message', () => {
  it('is reported if it expires before it is handed back', async t => {
    const { leases, changes, reports, pass } = setUp(t)
    await pass(INVISIBLE_MS)
    leases.release()
    await leases.flush()
    assert.match(reports.join(), /expired before it was handed back/)
    assert.deepEqual(changes, [])
  })

  it('is handed back without an attempt although the response to its renewal is late', async t => {
    const { leases, changes, reports, pass } = setUp(t)
    await pass(INVISIBLE_MS / 2)
    leases.renew()
    await pass(INVISIBLE_MS / 2)
    leases.release()
    changes[0]!.respond()
    await pass(10)
    assert.deepEqual([changes[1]?.suspend, reports], [true, []])
  })

  for (const [when, transitMs, renewals] of [
    ['at once if its pop has taken most of the invisible time', 20_000, 1],
    ["no sooner because the broker's clock is behind", 5, 0]
  ] as const) {
    it(`is renewed ${when}`, async t => {
      const { leases, changes, pass } = setUp(t, { ageMs: 20_000, transitMs })
      leases.renew()
      await pass(10)
      assert.equal(changes.length, renewals)
    })
  }

  it('is acknowledged again after a connection that was silent for a whole timeout', async t => {
    const { leases, message, acks, reports, pass } = setUp(t)
    leases.finish([message])
    await pass(ACK_RETRY_MS)
    acks[0]!.fail(new ConnectionError('silent', 'a:1'))
    await pass(100)
    assert.deepEqual([acks.length, reports], [2, []])
  })

  it('is acknowledged again until its lease ends', async t => {
    const { leases, message, acks, reports, beDown } = setUp(t)
    leases.finish([message])
    await beDown(acks, INVISIBLE_MS - 1_000)
    assert.deepEqual(reports, [])
    await beDown(acks, 1_000)
    assert.deepEqual(reports, ['refused'])
  })

  it('shares the repeated acknowledgement of an earlier one', async t => {
    const { leases, message, checkpoint, acks, pass, beDown } = setUp(t)
    const later = viewRecords(recordsAt([1]), FROM)[0]!
    leases.hold(later, checkpoint, Date.now())
    leases.finish([message])
    await beDown(acks, 100)
    acks[1]!.fail(new ConnectionError('refused', 'a:1'))
    await settle()
    leases.finish([later])
    await pass(100)
    assert.deepEqual(
      acks.slice(2).map(({ offsets }) => offsets),
      [[0, 1]]
    )
  })

  it('delays a shutdown by one timeout at most', async t => {
    const { leases, message, acks, reports, beDown } = setUp(t)
    leases.finish([message])
    await beDown(acks, 2 * ACK_RETRY_MS)
    leases.stop()
    await beDown(acks, ACK_RETRY_MS - 500)
    assert.deepEqual(reports, [])
    await beDown(acks, 600)
    assert.deepEqual(reports, ['refused'])
  })

  it('shares that timeout with the requests that follow it', async t => {
    const { leases, message, checkpoint, acks, reports, beDown } = setUp(t)
    const later = viewRecords(recordsAt([1]), FROM)[0]!
    leases.hold(later, checkpoint, Date.now())
    leases.stop()
    leases.finish([message])
    await beDown(acks, ACK_RETRY_MS + 100)
    leases.finish([later])
    await beDown(acks, 200)
    assert.deepEqual(reports, ['refused', 'refused'])
  })

  it('keeps a caller of ack() waiting for one timeout, and is acknowledged again afterwards', async t => {
    const { leases, message, acks, beDown } = setUp(t)
    leases.handOut(message, 0)
    const rejected = assert.rejects(leases.acknowledge(message), ConnectionError)
    await beDown(acks, ACK_RETRY_MS + 200)
    await rejected
    const count = acks.length
    await beDown(acks, 2 * ACK_RETRY_MS)
    assert.ok(acks.length > count + ACK_RETRY_MS / 100, `${acks.length - count} more requests`)
  })

  it('is handed back again until its lease ends, unless the broker may have got the request', async t => {
    const { leases, changes, reports, pass, beDown } = setUp(t)
    await pass(10)
    leases.release()
    await beDown(changes, INVISIBLE_MS / 2)
    assert.deepEqual(reports, [])
    const count = changes.length
    changes.at(-1)!.fail(new ConnectionError('closed', 'a:1'))
    await pass(1_000)
    assert.deepEqual([changes.length, reports], [count, ['closed']])
  })
})

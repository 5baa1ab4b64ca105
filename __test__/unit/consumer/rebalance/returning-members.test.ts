import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { ReturningMembers } from '../../../../ts/consumer/rebalance/returning-members.js'
import { mockTimers } from '../../helpers/mock-timers.js'

/** Broker `a` has listed these members, and is doubted now. */
function setUp(t: TestContext, known: string[]) {
  mockTimers(t)
  const members = new ReturningMembers()
  /** Takes the lists of one round by broker, and returns the last one as completed. */
  function roundAfter(ms: number, lists: Record<string, string[]>): string[] {
    t.mock.timers.tick(ms)
    members.startRound()
    const completed = Object.entries(lists).map(([address, listed]) => members.complete(address, listed))
    return completed.at(-1)!.toSorted()
  }
  roundAfter(0, { a: known })
  members.distrustList('a')
  return roundAfter
}

describe('a member that a doubted broker does not list', () => {
  it('is awaited at a master that returns, although a wait there has begun long ago', t => {
    const roundAfter = setUp(t, ['me', 'other'])
    assert.deepEqual(roundAfter(0, { a: ['me'] }), ['me', 'other'])
    roundAfter(100, { b: ['me', 'other'] })
    assert.deepEqual(roundAfter(60_000, { a: ['me'] }), ['me', 'other'])
  })

  it('gets its whole time, although the wait for another member ends', t => {
    const roundAfter = setUp(t, ['dead', 'me', 'other'])
    roundAfter(0, { a: ['me', 'other'] })
    assert.deepEqual(roundAfter(3_000, { a: ['me'] }), ['dead', 'me', 'other'])
    assert.deepEqual(roundAfter(1_000, { a: ['me'] }), ['me', 'other'])
    assert.deepEqual(roundAfter(3_000, { a: ['me'] }), ['me'])
  })

  it('gets no more time because the broker of another topic lists it', t => {
    const roundAfter = setUp(t, ['dead', 'me'])
    const lists = { b: ['dead', 'me'], a: ['me'] }
    assert.deepEqual(roundAfter(0, lists), ['dead', 'me'])
    assert.deepEqual(roundAfter(3_000, lists), ['dead', 'me'])
    assert.deepEqual(roundAfter(1_000, lists), ['me'])
  })
})

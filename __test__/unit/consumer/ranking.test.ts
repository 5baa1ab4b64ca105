import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Ranking } from '../../../ts/consumer/pop/ranking.js'
import type { Source } from '../../../ts/consumer/pop/source.js'
import { FakeSource, popAt } from '../helpers/fake-source.js'

function source(offer: number | undefined, topic = 'Jobs'): Source {
  const made = new FakeSource(topic)
  made.setBacklog(true, offer)
  return made
}

describe('the ranking of brokers', () => {
  it('stops waiting for one that does not respond', () => {
    const [silent, other] = [source(3), source(0)]
    silent.pops.push(popAt(silent, { count: 0 }))
    const at = (nowMs: number): boolean[] => {
      const ranking = Ranking.of([silent, other], nowMs)
      return [ranking.awaitsOffer, ranking.isOutranked(other)]
    }
    assert.deepEqual([...at(100), ...at(1_000)], [true, true, false, false])
  })

  it('ends the long poll of one that is outranked at once', () => {
    const idle = Object.assign(source(undefined), { hasBacklog: false, isHeld: true, freshUntilMs: 100 })
    idle.pops.push(popAt(idle, { pollMs: 15_000 }))
    assert.deepEqual(Ranking.of([source(0), idle], 0).outdated(), [])
    assert.deepEqual(Ranking.of([source(1), idle], 0).outdated(), [idle])
  })

  it('leaves out one that states no offer, and those of other topics', () => {
    const all = [source(3), source(undefined), source(0, 'Mail')]
    const ranking = Ranking.of(all, 0)
    assert.deepEqual(ranking.outdated(), [])
    assert.ok(all.every(each => !ranking.isOutranked(each) && ranking.minPriority(each) === 0))
  })
})

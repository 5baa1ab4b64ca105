import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { FetchLimit } from '../../../ts/consumer/queues/fetch-limit.js'
import { Ranking } from '../../../ts/consumer/pop/ranking.js'
import { Source } from '../../../ts/consumer/pop/sources.js'
import { buildSubscriptionData } from '../../../ts/consumer/subscription/subscription.js'

function source(offer: number | undefined, topic = 'Jobs'): Source {
  const made = new Source(buildSubscriptionData(topic, '*', 0), 'broker', true, new FetchLimit())
  return Object.assign(made, { isReady: true, hasBacklog: true, offer })
}

describe('the ranking of brokers', () => {
  it('stops waiting for one that does not respond', () => {
    const [silent, other] = [source(3), source(0)]
    Object.assign(silent, { probes: 1, inFlight: 1 }).sentMs.push(0)
    const at = (nowMs: number): boolean[] => {
      const ranking = new Ranking([silent, other], nowMs)
      return [ranking.awaitsOffer, ranking.isOutranked(other)]
    }
    assert.deepEqual([...at(100), ...at(1_000)], [true, true, false, false])
  })

  it('ends the long poll of one that is outranked at once', () => {
    const idle = Object.assign(source(undefined), { hasBacklog: false, isHeld: true, inFlight: 1, freshUntilMs: 100 })
    assert.deepEqual(new Ranking([source(0), idle], 0).outdated(), [])
    assert.deepEqual(new Ranking([source(1), idle], 0).outdated(), [idle])
  })

  it('leaves out one that states no offer, and those of other topics', () => {
    const all = [source(3), source(undefined), source(0, 'Mail')]
    const ranking = new Ranking(all, 0)
    assert.deepEqual(ranking.outdated(), [])
    assert.ok(all.every(each => !ranking.isOutranked(each) && ranking.minPriority(each) === 0))
  })
})

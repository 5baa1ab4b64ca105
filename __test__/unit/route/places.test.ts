import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { MessageQueue } from '../../../ts/message/message-queue.js'
import { TopicPublishInfo } from '../../../ts/route/topic-publish-info.js'
import { parseTopicRouteData } from '../../../ts/route/topic-route-data.js'
import { routeBody } from '../../support/fakes/fake-remoting.js'

const NAMES = Array.from({ length: 24 }, (_, index) => `customer-${index * 37}`)
const short = ({ brokerName, queueId }: MessageQueue) => `${brokerName}${queueId}`

/** Producers of several releases share a topic, so these places must never change. */
describe('while all masters are there', () => {
  const info = new TopicPublishInfo('T', parseTopicRouteData(routeBody({ a: 4, b: 2, c: 3 })))

  it('ordering keys have the queues that they have had in every release', () => {
    const queues = NAMES.map(name => short(info.queueOfKey(name)))
    assert.equal(queues.join(' '), 'c0 a3 c2 c0 c1 a2 a0 a1 b1 a3 c1 a2 c0 a1 b1 a0 b0 c2 a3 a1 b1 c0 b0 c2')
  })

  it('so have lite topics', () => {
    const queues = NAMES.map(name => short(info.queueOfLiteTopic(name)))
    assert.equal(queues.join(' '), 'b0 c2 a2 a0 b1 b1 c2 a1 b0 c2 a0 b0 c2 c1 b1 a2 c1 a1 a2 b0 b1 b0 c2 c1')
  })

  it('and deduplication ids have their brokers', () => {
    assert.equal(NAMES.map(name => info.brokerOfId(name)).join(' '), 'a a a a c b a b b b a b c c c b b c c b a b c b')
  })
})

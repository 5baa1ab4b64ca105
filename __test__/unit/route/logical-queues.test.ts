/** Static topics: queues that are not tied to brokers. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { TopicPublishInfo } from '../../../ts/route/topic-publish-info.js'
import type { TopicRouteData } from '../../../ts/route/topic-route-data.js'
import {
  parseTopicRouteData,
  publishQueues,
  subscribeQueues,
  topicRouteChanged
} from '../../../ts/route/topic-route-data.js'
import { FakeRemoting, registryOf, routeBody } from '../../support/fakes/fake-remoting.js'
import { until } from '../../support/until.js'

const LOGICAL = '__syslo__global__'

/** A route as name servers give it: which broker has which logical queues, at which epoch. */
function staticRoute(total: number, brokers: Record<string, { epoch?: number; ids: number[] }>): Buffer {
  const route = JSON.parse(routeBody({ a: 3, b: 3 }).toString()) as object
  const mappings = Object.entries(brokers).map(([bname, { epoch = 1, ids }]) => {
    const currIdMap = Object.fromEntries(ids.map((id, physical) => [id, physical]))
    return [bname, { bname, epoch, scope: '__global__', totalQueues: total, currIdMap }]
  })
  return Buffer.from(JSON.stringify({ ...route, topicQueueMappingByBroker: Object.fromEntries(mappings) as object }))
}

function parse(...given: Parameters<typeof staticRoute>): TopicRouteData {
  return parseTopicRouteData(staticRoute(...given))
}

describe('the queues of a static topic', () => {
  it('are the logical ones for producers and consumers, those included that no broker tells of', () => {
    const route = parse(4, { a: { ids: [0, 2] }, b: { ids: [1] } })
    const expected = [0, 1, 2, 3].map(id => `T@${LOGICAL}@${id}`)
    for (const queues of [publishQueues('T', route), subscribeQueues('T', route)]) {
      assert.deepEqual(
        queues.map(mq => mq.key),
        expected
      )
    }
  })

  it('are chosen in turn, on another broker after a failure, and never where there is none', () => {
    const info = new TopicPublishInfo('T', parse(4, { a: { ids: [0, 2] }, b: { ids: [1] } }))
    const chosen = (last?: string): number[] =>
      [...new Set(Array.from({ length: 8 }, () => info.selectOneMessageQueue(last).queueId))].toSorted()
    assert.deepEqual(chosen(), [0, 1, 2])
    assert.deepEqual(chosen('a'), [1])
    assert.deepEqual(chosen('b'), [0, 2])
  })

  it('are another route when one of them moves', () => {
    const before = parse(2, { a: { ids: [0, 1] } })
    assert.equal(topicRouteChanged(before, parse(2, { a: { ids: [0, 1] } })), false)
    assert.equal(topicRouteChanged(before, parse(2, { a: { ids: [0] }, b: { ids: [1] } })), true)
  })

  it('cannot be more than a client takes', () => {
    const route = parse(2_000_000_000, { a: { ids: [0] } })
    assert.throws(() => publishQueues('T', route), { code: 'RMQ_ROUTE' })
  })
})

/** Brokers a and b both claim the only queue, a at epoch 2. */
function claimed(epochOfB: number): { body: Buffer } {
  return { body: staticRoute(1, { a: { epoch: 2, ids: [0] }, b: { epoch: epochOfB, ids: [0] } }) }
}

it('sends to a logical queue go to the broker with the higher epoch, by its own name, and follow the queue', async () => {
  const remoting = new FakeRemoting()
  remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => claimed(1))
  remoting.onSend = send => send.pending.onSent(0, 0, 0, 0, '0A00000100002A9F0000000000000001', true, undefined)
  const options = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', namespace: 'ns', pollNameServerInterval: 10 }
  const producer = new Producer(options, registryOf(remoting))
  await producer.start()
  const { messageQueue } = await producer.send({ topic: 'T', body: 'b' })
  assert.equal(messageQueue.key, `T@${LOGICAL}@0`)
  remoting.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => claimed(3))
  await until('the queue has moved', async () => {
    await producer.send({ topic: 'T', body: 'b' }, messageQueue)
    return remoting.sends.at(-1)!.address === 'b:10911'
  })
  await producer.shutdown()
  const ways = new Set(remoting.sends.map(({ address, template }) => `${address} ${template.brokerName}`))
  assert.deepEqual([...ways], ['a:10911 a', 'b:10911 b'])
})

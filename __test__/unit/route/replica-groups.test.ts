import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { TopicPublishInfo } from '../../../ts/route/topic-publish-info.js'
import { parseTopicRouteData } from '../../../ts/route/topic-route-data.js'

const NAMES = Array.from({ length: 40 }, (_, index) => `order ${index}`)

/** For each broker, the groups that its replicas name by their ids; 0 is the master. */
type Brokers = Record<string, Record<number, string>>
const WHOLE: Brokers = { a: { 0: 'abc', 2: 'abc' }, b: { 0: 'abc' }, c: { 0: 'abc' } }

function infoOf(brokers: Brokers, topic = 'T', absentMasters?: object[]): TopicPublishInfo {
  const filterServerTable: Record<string, string[]> = {}
  const brokerDatas = Object.entries(brokers).map(([brokerName, replicas]) => {
    const addresses = Object.entries(replicas).map(([id, groups]) => {
      filterServerTable[`${brokerName}:${id}`] = ['grpc://x:1', ...groups.split('').map(name => `group://${name}`)]
      return [id, `${brokerName}:${id}`]
    })
    return { brokerName, brokerAddrs: Object.fromEntries(addresses) as object }
  })
  const queueDatas = brokerDatas.map(({ brokerName }) => ({ brokerName, perm: 6, readQueueNums: 2, writeQueueNums: 2 }))
  const body = Buffer.from(JSON.stringify({ brokerDatas, queueDatas, filterServerTable, absentMasters }))
  return new TopicPublishInfo(topic, parseTopicRouteData(body))
}

function places(info: TopicPublishInfo): unknown[] {
  return NAMES.map(name => [info.queueOfKey(name).key, info.brokerOfId(name), info.queueOfLiteTopic(name).key])
}

function brokersOfKeys(info: TopicPublishInfo): string {
  return [...new Set(NAMES.map(name => info.queueOfKey(name).brokerName))].sort().join('')
}

describe('keys, ids and lite topics among replica groups', () => {
  it('have the places that they have among other brokers while all are there', () => {
    assert.deepEqual(places(infoOf(WHOLE)), places(infoOf({ a: { 0: '' }, b: { 0: '' }, c: { 0: '' } })))
  })

  it('keep their places for a producer that starts while groups are away or have no master', () => {
    assert.deepEqual(places(infoOf({ b: { 0: 'abc' } })), places(infoOf(WHOLE)))
    assert.deepEqual(places(infoOf({ ...WHOLE, a: { 2: 'abc' } })), places(infoOf(WHOLE)))
  })

  it('keep them however long a group is away', () => {
    const queues = { brokerName: 'a', perm: 6, readQueueNums: 2, writeQueueNums: 2 }
    const absent = [{ queueData: queues, absentMs: 599_000 }]
    assert.deepEqual(places(infoOf({ b: { 0: 'abc' } }, 'T', absent)), places(infoOf(WHOLE)))
  })

  it('leave other sends to the groups that have a master', () => {
    const { messageQueues } = infoOf({ a: { 2: 'abc' }, b: { 0: 'abc' } })
    assert.equal(messageQueues.map(({ brokerName }) => brokerName).join(''), 'bb')
  })

  it('do not wait for a group that is not on every node yet, or for another kind of broker', () => {
    assert.equal(brokersOfKeys(infoOf({ a: { 0: 'abc', 2: '' } })), 'a')
    assert.equal(brokersOfKeys(infoOf({ ...WHOLE, x: { 1: '' } })), 'abc')
  })

  it('stay on the one broker of a topic that groups do not share', () => {
    for (const topic of ['%DLQ%billing', 'b']) assert.equal(brokersOfKeys(infoOf({ b: { 0: 'abc' } }, topic)), 'b')
  })
})

import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { AbsentMasters } from '../../../ts/client/absent-masters.js'
import { parseTopicRouteData } from '../../../ts/route/topic-route-data.js'
import { routeBody, settle } from '../../support/fakes/fake-remoting.js'
import { mockTimers } from '../helpers/mock-timers.js'

const BOTH = parseTopicRouteData(routeBody({ a: 1, b: 1 }))
const ONLY_A = parseTopicRouteData(routeBody({ a: 1 }))
const TOPICS = Array.from({ length: 20 }, (_, index) => `T${index}`)

function afterLeaving(t: TestContext) {
  mockTimers(t)
  const nameServer = { route: ONLY_A, lookups: 0 }
  const absent: AbsentMasters = new AbsentMasters(async topic => {
    nameServer.lookups++
    absent.routeChanged(topic, ONLY_A, nameServer.route)
  })
  for (const topic of TOPICS) absent.routeChanged(topic, BOTH, ONLY_A)
  async function lookupsIn(seconds: number): Promise<number> {
    nameServer.lookups = 0
    for (let second = 0; second < seconds; second++) {
      t.mock.timers.tick(1000)
      await settle()
    }
    return nameServer.lookups
  }
  return { absent, nameServer, lookupsIn }
}

describe('a master that has left the routes', () => {
  it('is looked for in one topic at a time, and is back in all within seconds', async t => {
    const { absent, nameServer, lookupsIn } = afterLeaving(t)
    assert.equal(await lookupsIn(12), 5)
    assert.deepEqual([absent.expectedFor(TOPICS), absent.expectedFor(['Other'])], [['b:10911'], []])
    nameServer.route = BOTH
    assert.equal(await lookupsIn(4), TOPICS.length)
    assert.deepEqual(absent.expectedFor(TOPICS), [])
    assert.equal(await lookupsIn(10), 0)
  })

  it('is expected for 35 seconds, and looked for during ten minutes', async t => {
    const { absent, lookupsIn } = afterLeaving(t)
    await lookupsIn(36)
    assert.deepEqual(absent.expectedFor(TOPICS), [])
    assert.ok((await lookupsIn(564)) > 100)
    assert.equal(await lookupsIn(10), 0)
  })
})

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { DuplicateIdDetector } from '../../../ts/client/duplicate-id-detector.js'
import { mockTimers } from '../helpers/mock-timers.js'

describe('a client whose id somebody else has too', () => {
  it('says so once, when the other one stays', t => {
    mockTimers(t)
    const reports: string[] = []
    const watch = new DuplicateIdDetector('me', 'all is lost', error => reports.push(error.message))
    const check = (seconds: number, ...members: string[]): void => {
      t.mock.timers.setTime(1_000_000 + seconds * 1000)
      watch.check('G', members)
    }
    check(0, 'me', 'other')
    check(20, 'me', 'me')
    check(40, 'me', 'other')
    check(50, 'me', 'me')
    check(100, 'me', 'me')
    assert.deepEqual(reports, [], 'a connection that broke may be listed for a while')
    check(110, 'me', 'other', 'me')
    check(130, 'me', 'other', 'me')
    assert.equal(reports.length, 1)
    assert.match(reports[0]!, /another live client has the same id me .* group G\): all is lost; .* instanceName/)
  })
})

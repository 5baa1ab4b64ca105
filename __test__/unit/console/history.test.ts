import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { History } from '../../../ts/console/history.js'

const PERIOD_MS = 10_000

describe('the lag of groups over time', () => {
  it('is a curve with holes where a group was not there', () => {
    const history = new History()
    history.add(1, new Map([['old', 5]]))
    history.add(
      2,
      new Map([
        ['old', 6],
        ['new', 1]
      ])
    )
    history.add(3, new Map([['new', 2]]))
    assert.deepEqual(history.curve('old'), { times: [1, 2, 3], values: [5, 6, null] })
    assert.deepEqual(history.curve('new'), { times: [1, 2, 3], values: [null, 1, 2] })
    assert.deepEqual(history.curve('other'), { times: [], values: [] })
  })

  it('keeps the last two hours', () => {
    const history = new History()
    for (let look = 0; look < 1_000; look++) history.add(look * PERIOD_MS, new Map([['group', look]]))
    const { times, values } = history.curve('group')
    assert.deepEqual([times.length, times[0], times.at(-1)], [720, 280 * PERIOD_MS, 999 * PERIOD_MS])
    assert.deepEqual([values[0], values.at(-1)], [280, 999])
  })

  it('tells how much a lag grew over a time, once that time has passed', () => {
    const history = new History()
    history.add(0, new Map([['group', 100]]))
    history.add(PERIOD_MS, new Map([['group', 130]]))
    assert.equal(history.growth('group', 2 * PERIOD_MS), undefined)
    history.add(2 * PERIOD_MS, new Map([['group', 90]]))
    assert.equal(history.growth('group', 2 * PERIOD_MS), -10)
    assert.equal(history.growth('group', PERIOD_MS), -40)
  })

  it('forgets groups that are gone', () => {
    const history = new History()
    history.add(0, new Map([['gone', 1]]))
    for (let look = 1; look <= 720; look++) history.add(look, new Map())
    assert.deepEqual(history.curve('gone'), { times: [], values: [] })
  })
})

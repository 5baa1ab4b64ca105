import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { mapPaced } from '../../../ts/client/paced.js'

const ITEMS = Array.from({ length: 100 }, (_, index) => index)

describe('paced work', () => {
  it('leaves turns of the event loop to others, and does not wait for an item that hangs', async () => {
    let started = 0
    let release!: () => void
    const released = new Promise<void>(resolve => (release = resolve))
    const results = mapPaced(ITEMS, async item => {
      started++
      await released
      return item * 2
    })
    await nextTurn()
    assert.ok(started > 0 && started < ITEMS.length, `${started} have started`)
    for (const _ of ITEMS) await nextTurn()
    assert.equal(started, ITEMS.length)
    release()
    assert.deepEqual(
      await results,
      ITEMS.map(item => item * 2)
    )
  })

  it('finishes every item before it rejects', async () => {
    let finished = 0
    const failing = mapPaced(ITEMS, async item => {
      if (item === 0) throw new Error('the first failed')
      await nextTurn()
      finished++
    })
    await assert.rejects(failing, /the first failed/)
    assert.equal(finished, ITEMS.length - 1)
  })
})

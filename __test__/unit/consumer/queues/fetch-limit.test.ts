import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { FetchLimit } from '../../../../ts/consumer/queues/fetch-limit.js'

describe('the limit of a fetch', () => {
  it('is not set by quick or empty responses', () => {
    const limit = new FetchLimit()
    for (const elapsedMs of [0, 200, 1_000]) limit.record(1, 100_000, elapsedMs)
    limit.record(0, 0, 15_000)
    assert.equal(limit.count, Infinity)
  })

  it('shrinks to what arrives in a second, and grows again at 200 ms', () => {
    const limit = new FetchLimit()
    limit.record(32, 320_000, 8_000)
    assert.equal(limit.count, 4)
    limit.record(4, 40_000, 200)
    assert.equal(limit.count, 20)
  })

  it('leaves at least one message, and 16 KiB', () => {
    const limit = new FetchLimit()
    limit.record(1, 4_000_000, 60_000)
    assert.equal(limit.count, 1)
    limit.record(1, 256, 60_000)
    assert.equal(limit.count, 64)
  })
})

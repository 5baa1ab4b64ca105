import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { countReasons, reasonOf } from '../../../ts/admin/dead-letters/failure-reasons.js'

const failure = (message: string, timestamp = 1) => ({ name: 'Error', message, timestamp, clientId: 'c' })

describe('failure reasons', () => {
  it('ignore ids, addresses and times, but keep status codes', () => {
    for (const [message, reason] of [
      ['order 17 has no price.', 'order * has no price.'],
      ['order 123e4567-e89b-12d3-a456-426614174000 of ann@example.com', 'order * of *'],
      ['connect ECONNREFUSED 10.0.0.7:5432', 'connect ECONNREFUSED *'],
      ['expired at 2026-12-31T10:30:00Z,\n  sorry', 'expired at *, sorry'],
      ['订单42不存在', '订单*不存在'],
      ['HTTP 503 after 1200ms', 'HTTP 503 after *'],
      ['failed with status code 404', 'failed with status code 404'],
      ["Cannot read properties of undefined (reading 'price')", "Cannot read properties of undefined (reading 'price')"]
    ]) {
      assert.equal(reasonOf(failure(message!)), `Error: ${reason}`)
    }
  })

  it('are counted, the most frequent first, with the latest failure of each', async () => {
    async function* letters() {
      for (const each of [undefined, failure('order 1', 9), failure('order 2', 3)]) yield { failure: each }
    }
    assert.deepEqual(await countReasons(letters()), [
      { reason: 'Error: order *', count: 2, latest: failure('order 1', 9) },
      { reason: 'no reason recorded', count: 1 }
    ])
  })
})

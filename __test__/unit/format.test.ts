import assert from 'node:assert/strict'
import { it } from 'node:test'
import { localTime, span } from '../../ts/format.js'

it('spans of time have one unit, which fits their length', () => {
  const [second, minute, hour] = [1_000, 60_000, 3_600_000]
  const spans = [-5, 59 * second, 75 * second, 59 * minute, 47 * hour, 49 * hour].map(span)
  assert.deepEqual(spans, ['0 s', '59 s', '1 min', '59 min', '47 h', '2 d'])
})

it('a time is that of this place', () => {
  assert.equal(localTime(new Date(2026, 11, 31, 10, 30, 5).getTime()), '2026-12-31 10:30:05')
})
